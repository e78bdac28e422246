//! The coordinator: a member of the replicated state machine.
//!
//! Owns: the engine behind the Raft log, the leader's clock, leases of shards, sessions of workers, the gRPC service.
//! Must not know: the bus, expressions, the meaning of payloads.
//!
//! ```text
//! requests ─▶ proposer: one Raft entry for all that is waiting ─▶ log ─▶ machine: engine ─▶ verdicts
//!                                                                            │
//! schedulers ◀─ subscriptions: outbox, evaluation requests ◀─ view of state ─┘
//! ```

mod approvals;
mod arguments;
pub mod backup;
mod clock;
mod clocks;
mod config;
mod feed;
mod founding;
pub mod joining;
mod level;
mod machine;
mod metrics;
mod number;
mod proposer;
mod reads;
mod service;
mod sessions;
mod shards;
mod status;
mod subscribe;
mod ticker;
mod waits;

use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

pub use level::highest as highest_level;
use nova_host::tls::{Certificates, TlsError};
use nova_host::{Activity, ConnectionLimiter, ConnectionTimeouts, Dialer, Listener};
pub use nova_replication::is_address;
use nova_replication::{Group, GroupConfig, OpenGroup, Standing, StartError};
use nova_wire::ClusterId;
use nova_wire::v1::coordinator_server::{self, CoordinatorServer};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::codegen::http;
use tower::util::MapRequestLayer;

use clock::{Clock, SharedClock};
pub use config::{Config, LogChoice};
use founding::{Found, Founding};
use machine::{EngineMachine, View};
use proposer::Proposer;
use service::Service;
use sessions::Sessions;
use shards::ShardLeases;

/// Time that requests in progress have after the coordinator was told to stop.
const GRACE: std::time::Duration = std::time::Duration::from_secs(1);
/// Maximum number of concurrent requests on a connection.
const STREAMS: u32 = 1_024;
/// Maximum size of the headers of a request, in bytes.
const HEAD_BYTES: u32 = 16 << 10;
/// Maximum number of streams that a client has opened and reset before the server accepted them. One more closes the
/// connection.
const RESETS: usize = 128;
/// Maximum number of streams that the server has reset because of errors of the client. One more closes the connection.
const ERRORS: usize = 1_024;

/// Why a coordinator ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The member did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The port cannot be opened.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address.
        address: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The gRPC server failed.
    #[error("the gRPC server failed")]
    Serve(#[from] tonic::transport::Error),
    /// The file with the feature level cannot be read.
    #[error("cannot use {path}")]
    Level {
        /// The file.
        path: std::path::PathBuf,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The cluster has a feature level that this build does not know.
    #[error(
        "{path}: the cluster is at feature level {found}, and this build knows {known} and no higher one: start the build that \
         it was upgraded to"
    )]
    NewerLevel {
        /// The file.
        path: std::path::PathBuf,
        /// Feature level of the cluster.
        found: u32,
        /// Highest feature level that this build knows.
        known: u32,
    },
    /// The member belonged to the group earlier, but its directory is empty.
    #[error(
        "{path} is empty, but member {member} has voted or stored entries before: its data was lost. It cannot return \
         under this number. Start a member with a number that was never used and members = [], and add it with nova \
         admin replace --member {member}"
    )]
    DataLost {
        /// Directory of the member.
        path: std::path::PathBuf,
        /// Member number.
        member: u64,
    },
    /// The member must not continue: its disk has failed, or it cannot apply a log entry.
    #[error("the member stopped: {0}")]
    Fatal(String),
}

/// A coordinator that is ready to run.
pub struct Coordinator {
    listener: Listener,
    group: Group<EngineMachine>,
    service: Arc<Service>,
    clock: SharedClock,
    dialer: Dialer,
    max_connections: usize,
    data: std::path::PathBuf,
    /// First members by number, as in the settings.
    members: BTreeMap<u64, String>,
    raises: bool,
}

/// A coordinator whose directory is open but which does not take part in its group yet.
pub struct OpenCoordinator {
    listener: Listener,
    dialer: Dialer,
    config: Config,
    view: Arc<View>,
    group: OpenGroup<EngineMachine>,
}

impl Coordinator {
    /// Opens the port, the log and the newest snapshot. The coordinator serves requests from [`Coordinator::run`] until
    /// `stop`.
    ///
    /// # Errors
    /// See [`RunError`].
    pub async fn start(config: Config, stop: CancellationToken) -> Result<Self, RunError> {
        let listener = TcpListener::bind(&config.listen)
            .await
            .map_err(|source| RunError::Listen { address: config.listen.clone(), source })?;
        let tls = config.tls.open()?;
        Self::open_on(tls.listener(listener), tls.dialer(), config).await?.start(stop).await
    }

    /// Like [`Coordinator::start`], but with a port that is open already. The coordinator does not take part in its
    /// group before [`OpenCoordinator::start`].
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn open_on(
        listener: Listener,
        dialer: Dialer,
        config: Config,
    ) -> BoxFuture<'static, Result<OpenCoordinator, RunError>> {
        // Boxed, so that its code is compiled in this crate, and not in each one that calls it.
        Box::pin(Self::open(listener, dialer, config))
    }

    async fn open(listener: Listener, dialer: Dialer, config: Config) -> Result<OpenCoordinator, RunError> {
        level::check(&config.data)?;
        let config = Config { member: number::of(&config), ..config };
        if let Some((path, text)) = nova_replication::unread_warning(&config.data) {
            let path = path.display();
            tracing::warn!(%path, text, "this group was recovered without a majority; remove the file once that is dealt with");
        }
        let view = Arc::new(View::new(config.shards));
        let cluster = ClusterId::of_name(&config.cluster);
        let group_config = GroupConfig {
            member: config.member,
            cluster: cluster.0,
            dir: config.data.clone(),
            log: config.log.into(),
            heartbeat_ms: config.heartbeat_ms,
            election_min_ms: config.election_min_ms,
            election_max_ms: config.election_max_ms,
            snapshot_entries: config.snapshot_entries,
            dialer: dialer.clone(),
        };
        let group = Group::open(group_config, EngineMachine::new(Arc::clone(&view))).await?;
        Ok(OpenCoordinator { listener, dialer, config, view, group })
    }

    /// Lets the only member of a group raise the feature level to the highest one that this build knows. No other
    /// member has to agree.
    #[must_use]
    pub fn raising_the_level(self) -> Self {
        Self { raises: true, ..self }
    }

    /// The certificates of its connections, if they are encrypted.
    #[must_use]
    pub fn certificates(&self) -> Option<&Certificates> {
        match (&self.dialer, &self.listener) {
            (Dialer::Tls(certificates), _) => Some(certificates),
            (_, Listener::Tls(_, acceptor)) => acceptor.certificates(),
            _ => None,
        }
    }

    /// Returns the service for clients within this process.
    #[must_use]
    pub fn server(&self) -> CoordinatorServer<impl coordinator_server::Coordinator + use<>> {
        CoordinatorServer::from_arc(Arc::clone(&self.service))
            .max_decoding_message_size(nova_client::MAX_MESSAGE_BYTES)
            .max_encoding_message_size(nova_client::MAX_MESSAGE_BYTES)
    }

    /// Serves requests until the coordinator is stopped.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn run(self) -> BoxFuture<'static, Result<(), RunError>> {
        Box::pin(self.work())
    }

    async fn work(self) -> Result<(), RunError> {
        let service = self.server();
        let Self { listener, group, service: own, clock, dialer, max_connections, data, members, raises } = self;
        let alone = members.keys().eq([&own.member]);
        let raises = alone && (raises || group.standing() == Standing::Empty);
        if alone {
            group.initialize(members.clone()).await?;
        }
        let lost = RunError::DataLost { path: data.clone(), member: own.member };
        let founding = Founding { cluster: own.cluster, member: own.member, members, dialer: dialer.clone() };
        let (view, proposer) = (Arc::clone(&own.view), own.proposer.clone());
        let background = [
            tokio::spawn(level::keep(data, Arc::clone(&own.view))),
            tokio::spawn(clocks::run(group.clone(), own.member, dialer, Arc::clone(&clock))),
            tokio::spawn(ticker::run(group.clone(), Arc::clone(&view), clock, proposer.clone())),
            tokio::spawn(metrics::run(group.clone(), view, own.leases.clone(), proposer)),
        ];
        let (health, health_service) = tonic_health::server::health_reporter();
        health.set_serving::<CoordinatorServer<Service>>().await;
        let server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(std::time::Duration::from_secs(5)))
            .http2_keepalive_timeout(Some(std::time::Duration::from_secs(5)))
            .max_concurrent_streams(Some(STREAMS))
            .http2_max_header_list_size(Some(HEAD_BYTES))
            .http2_max_pending_accept_reset_streams(Some(RESETS))
            .http2_max_local_error_reset_streams(Some(ERRORS))
            .initial_stream_window_size(Some(4 << 20))
            .initial_connection_window_size(Some(16 << 20))
            .layer(MapRequestLayer::new(note_request))
            .add_service(group.server())
            .add_service(health_service)
            .add_service(service);
        let limiter = ConnectionLimiter::new(max_connections, ConnectionTimeouts::DEFAULT);
        let stopped = own.stop.clone().cancelled_owned();
        let serving = server.serve_with_incoming_shutdown(listener.through(limiter), stopped);
        let stop = own.stop.clone();
        let overtime = async {
            stop.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        let result = tokio::select! {
            result = serving => result.map_err(RunError::Serve),
            // A leader keeps its stream to this member open, so the server may not end by itself.
            () = overtime => Ok(()),
            why = fatal(&group) => Err(RunError::Fatal(why)),
            failed = found(founding, &own, raises, lost) => Err(failed),
        };
        for task in background {
            task.abort();
        }
        group.shutdown().await;
        result
    }
}

impl OpenCoordinator {
    /// Starts the member, which takes part in its group from now on. The coordinator serves requests from
    /// [`Coordinator::run`] until `stop`.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn start(self, stop: CancellationToken) -> BoxFuture<'static, Result<Coordinator, RunError>> {
        Box::pin(self.join(stop))
    }

    async fn join(self, stop: CancellationToken) -> Result<Coordinator, RunError> {
        let Self { listener, dialer, config, view, group } = self;
        let group = group.start().await?;
        let cluster = ClusterId::of_name(&config.cluster);
        let clock = SharedClock::new(Clock::new());
        let proposer = Proposer::start(group.clone(), Arc::clone(&view), Arc::clone(&clock));
        let sessions = Sessions::start(group.clone(), Arc::clone(&view), proposer.clone(), config.session_ttl_ms);
        let leases = ShardLeases::new(group.clone(), Arc::clone(&view), proposer.clone(), config.shard_lease_ms);
        let (member, inboxes) = (config.member, config.inboxes);
        let cluster_name = config.cluster.clone();
        let service = Service {
            publishing: Default::default(),
            cluster,
            cluster_name,
            member,
            inboxes,
            dialer: dialer.clone(),
            group: group.clone(),
            view,
            proposer,
            sessions,
            leases,
            stop,
        };
        let members = config.members.iter().filter_map(|member| member.split_once('@')).filter_map(parse_member);
        let (members, max_connections, data) = (members.collect(), config.max_connections, config.data);
        let service = Arc::new(service);
        let raises = false;
        Ok(Coordinator { listener, group, service, clock, dialer, max_connections, data, members, raises })
    }
}

/// Tells the connection limiter that the connection is in use. The client shows that it is alive by answering pings.
fn note_request<B>(request: http::Request<B>) -> http::Request<B> {
    if let Some(activity) = request.extensions().get::<Activity>() {
        drop(activity.begin_request(true));
    }
    request
}

fn parse_member((id, address): (&str, &str)) -> Option<(u64, String)> {
    Some((id.parse().ok()?, address.to_owned()))
}

/// Founds the group, and raises its feature level if necessary. Returns only if the member must stop.
async fn found(founding: Founding, own: &Service, raises: bool, lost: RunError) -> RunError {
    let group = &own.group;
    let found = async {
        match founding.run(group).await {
            Ok(found @ (Found::Done | Found::New)) => {
                if raises || found == Found::New {
                    level::raise(own).await;
                }
                std::future::pending().await
            }
            Ok(Found::Lost) => None,
            Err(error) => Some(error.into()),
        }
    };
    let failed = tokio::select! {
        failed = found => failed,
        () = group.data_lost() => None,
    };
    failed.unwrap_or(lost)
}

fn fatal(group: &Group<EngineMachine>) -> impl Future<Output = String> + use<> {
    let mut status = group.status();
    async move {
        let why = status.wait_for(|status| status.fatal.is_some()).await.map(|status| status.fatal.clone());
        match why {
            Ok(why) => why.unwrap_or_default(),
            Err(_) => std::future::pending().await,
        }
    }
}
