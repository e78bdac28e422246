//! Runs all services in one process, on the embedded bus.
//!
//! Owns: the settings of a cluster in one process, and the order in which its services start and stop.
//! Must not know: what the services do.

use futures::future::{BoxFuture, LocalBoxFuture};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nova_api::Api;
use nova_bus::{BusError, Layout, SharedBus};
use nova_bus_embedded::{EmbeddedBus, OpenBusError};
use nova_client::{Coordinators, Repeat};
use nova_coordinator::{Coordinator, OpenCoordinator};
use nova_journal::{DirLock, LockError};
use nova_payloads::Payloads;
use nova_scheduler::Scheduler;
use nova_service_kit::EncryptionSettings;
use nova_telemetry::MetricsPage;
use nova_trigger::Trigger;
use nova_wire::ClusterId;
use nova_worker::Worker;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Options of a cluster in one process.
#[derive(Clone, Debug)]
pub struct Options {
    /// Data directory. No other process may use it.
    pub data: PathBuf,
    /// Port of the api on 127.0.0.1; 0 chooses a free port. The coordinator uses the port plus 10.
    pub port: u16,
    /// Number of attempts that the worker runs at the same time.
    pub slots: u32,
    /// Settings of the API. The address, the files and the name of the cluster in them are not used.
    pub api: nova_api::Config,
    /// Whether tasks can connect to this machine and to private networks.
    pub allow_private: bool,
    /// Mail server for the kind `email`; empty if there is none.
    pub smtp_url: String,
    /// Sender of emails whose node names none.
    pub smtp_from: String,
    /// JSON file with the prices of language models.
    pub llm_prices: Option<PathBuf>,
    /// Share of the submissions that are traced, including those of triggers, 0.0 to 1.0.
    pub trace_ratio: f64,
    /// File to which the worker writes the start and the end of every attempt, for verification in tests.
    pub ledger: Option<PathBuf>,
    /// Name of the cluster. Data of another cluster is rejected.
    pub cluster: String,
    /// Addresses of external coordinators of the same cluster, with [`SHARDS`] shards. If it is empty, this process
    /// runs its own coordinator.
    pub coordinators: Vec<String>,
}

/// Reason for which the process ended with an error.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Another process uses the data directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The bus cannot be opened.
    #[error(transparent)]
    OpenBus(#[from] OpenBusError),
    /// The directory for large payloads cannot be used.
    #[error(transparent)]
    ObjectStore(#[from] nova_payloads::OpenError),
    /// The topics cannot be created.
    #[error(transparent)]
    Bus(#[from] BusError),
    /// The coordinator ended with an error.
    #[error("coordinator: {0}")]
    Coordinator(#[from] nova_coordinator::RunError),
    /// The worker ended with an error.
    #[error("worker: {0}")]
    Worker(#[from] nova_worker::RunError),
    /// The api ended with an error.
    #[error("api: {0}")]
    Api(#[from] nova_api::RunError),
    /// The address of a port cannot be determined.
    #[error("cannot listen")]
    Listen(#[from] std::io::Error),
    /// A service panicked.
    #[error("a part of the process panicked")]
    Broken(#[from] tokio::task::JoinError),
}

/// A running cluster.
pub struct AllInOne {
    address: SocketAddr,
    is_secure: bool,
    coordinators: Vec<String>,
    parts: Parts,
    stop: CancellationToken,
    _lock: DirLock,
}

struct Parts {
    bus: SharedBus,
    coordinator: Option<JoinHandle<Result<(), nova_coordinator::RunError>>>,
    scheduler: JoinHandle<()>,
    worker: JoinHandle<Result<(), nova_worker::RunError>>,
    trigger: JoinHandle<()>,
    api: JoinHandle<Result<(), nova_api::RunError>>,
    /// Services stop in the order in which work flows, so that each can pass on what it has.
    stops: [CancellationToken; 5],
}

/// Default name of the cluster.
pub const CLUSTER: &str = "dev";
/// Number of shards. It is small, because all of them are in one process and each has a cost.
pub const SHARDS: u32 = 8;
/// Owner number of the only scheduler.
const OWNER: u64 = 1;
/// Interval between attempts to resume the bus, and time limit of each request for the positions.
const RESUME_EVERY: Duration = Duration::from_secs(1);

impl AllInOne {
    /// Starts all services. The cluster answers as soon as its coordinator leads, which takes a moment.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn start(
        options: Options,
        metrics: MetricsPage,
        stop: CancellationToken,
    ) -> LocalBoxFuture<'static, Result<Self, RunError>> {
        // Boxed, so that its code is compiled in this crate, and not in each one that calls it.
        Box::pin(Self::open(options, metrics, stop))
    }

    async fn open(options: Options, metrics: MetricsPage, stop: CancellationToken) -> Result<Self, RunError> {
        let lock = DirLock::take(&options.data)?;
        let layout = Layout { shards: SHARDS, events: 4, inboxes: 4, apis: 1 };
        // Both are opened in parallel, because each reads all of its data. If one of them rejects its directory, it
        // leaves it unchanged, and the coordinator joins its group only after the bus is open.
        let (embedded, coordinator) =
            tokio::join!(open_bus(options.data.join("bus"), &options.cluster), open_coordinator(&options, &layout));
        let (embedded, coordinator) = (embedded?, coordinator?);
        let bus: SharedBus = Arc::<EmbeddedBus>::clone(&embedded);
        bus.ensure_topics(&layout.topics()).await?;
        let stops: [CancellationToken; 5] = Default::default();
        let [stop_trigger, stop_api, stop_worker, stop_scheduler, stop_coordinator] = stops.clone();
        let (addresses, coordinators, coordinator) = if let Some((address, coordinator)) = coordinator {
            let coordinator = coordinator.start(stop_coordinator).await?.raising_the_level();
            let coordinators = Coordinators::here(coordinator.server());
            (vec![address], coordinators, Some(tokio::spawn(coordinator.run())))
        } else {
            (options.coordinators.clone(), Coordinators::new(options.coordinators.clone()), None)
        };
        let resumed = resume(embedded, coordinators.clone());
        let object_store = options.data.join("payloads").to_string_lossy().into_owned();
        let encryption = encryption(&options.data)?;
        let scheduler =
            nova_scheduler::Config { cluster: options.cluster.clone(), ..nova_scheduler::Config::default() };
        let scheduler = Scheduler::new(&scheduler, coordinators.clone(), Arc::clone(&bus))
            .with_owner(OWNER)
            .with_payloads(Payloads::open(&object_store)?);
        let scheduler = tokio::spawn(async move {
            if stop_scheduler.run_until_cancelled(resumed).await.is_some() {
                scheduler.run(stop_scheduler).await;
            }
        });
        let token_file = Some(options.data.join("gateway.token")).filter(|it| it.exists());
        let has_gateway = token_file.is_some() || !options.api.auth.required;
        let worker = nova_worker::Config {
            gateway: nova_worker::GatewaySettings { token_file: token_file.unwrap_or_default(), ..Default::default() },
            cluster: options.cluster.clone(),
            name: "dev".into(),
            slots: options.slots,
            data: options.data.join("worker"),
            drain_ms: 2_000,
            allow_private: options.allow_private,
            processes: true,
            process_user: "self".into(),
            smtp_url: options.smtp_url,
            smtp_from: options.smtp_from,
            llm_prices: options.llm_prices,
            secrets_dir: Some(options.data.join("secrets")),
            encryption: encryption.clone(),
            ledger: options.ledger,
            object_store: object_store.clone(),
            ..nova_worker::Config::default()
        };
        let worker = Worker::new(worker, coordinators.clone(), Arc::clone(&bus))?;
        let gateway = if has_gateway { worker.gateway(&stop_worker)? } else { Default::default() };
        let worker = tokio::spawn(worker.run(stop_worker));
        let trigger = nova_trigger::Config {
            cluster: options.cluster.clone(),
            trace_ratio: options.trace_ratio,
            ..nova_trigger::Config::default()
        };
        let trigger = Trigger::new(&trigger, coordinators.clone(), Arc::clone(&bus))
            .with_payloads(Payloads::open(&object_store)?);
        let trigger = tokio::spawn(trigger.run(stop_trigger));
        let is_secure = options.api.https.is_set();
        let api = nova_api::Config {
            cluster: options.cluster.clone(),
            listen: format!("127.0.0.1:{}", options.port),
            history: options.data.join("api").join("history.db"),
            trace_ratio: options.trace_ratio,
            object_store,
            encryption,
            ..options.api
        };
        let api = Api::start(api, coordinators, Arc::clone(&bus), metrics, stop_api).await?;
        let address = api.address()?;
        let api = tokio::spawn(api.with_routes(gateway).run());
        let parts = Parts { bus, coordinator, scheduler, worker, trigger, api, stops };
        Ok(Self { address, is_secure, coordinators: addresses, parts, stop, _lock: lock })
    }

    /// The address of the api.
    #[must_use]
    pub fn url(&self) -> String {
        let scheme = if self.is_secure { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// The addresses of the coordinators.
    #[must_use]
    pub fn coordinators(&self) -> &[String] {
        &self.coordinators
    }

    /// Runs until it is stopped. If one service ends by itself, all of them end.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn run(self) -> BoxFuture<'static, Result<(), RunError>> {
        Box::pin(self.work())
    }

    async fn work(self) -> Result<(), RunError> {
        let Self { parts, stop, .. } = self;
        let Parts { bus, mut coordinator, mut scheduler, mut worker, mut trigger, mut api, stops } = parts;
        let own = async {
            match &mut coordinator {
                Some(coordinator) => coordinator.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            ended = own => return Ok(ended??),
            ended = &mut worker => return Ok(ended??),
            ended = &mut api => return Ok(ended??),
            ended = &mut scheduler => return Ok(ended?),
            ended = &mut trigger => return Ok(ended?),
        }
        let [stop_trigger, stop_api, stop_worker, stop_scheduler, stop_coordinator] = stops;
        stop_trigger.cancel();
        let _ = tokio::time::timeout(Duration::from_secs(6), trigger).await;
        stop_api.cancel();
        let _ = tokio::time::timeout(Duration::from_secs(6), api).await;
        stop_worker.cancel();
        let _ = tokio::time::timeout(Duration::from_secs(10), worker).await;
        stop_scheduler.cancel();
        let _ = tokio::time::timeout(Duration::from_secs(5), scheduler).await;
        stop_coordinator.cancel();
        if let Some(coordinator) = coordinator {
            let _ = tokio::time::timeout(Duration::from_secs(5), coordinator).await;
        }
        drop(bus);
        Ok(())
    }
}

/// The keys of stored secrets. They are created at the first start.
fn encryption(data: &Path) -> std::io::Result<EncryptionSettings> {
    let keys = data.join("encryption.keys");
    if !keys.exists() {
        let line = format!("{}\n", nova_keyring::new_line("dev", rand::random()));
        let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&keys)?;
        file.write_all(line.as_bytes())?;
        file.sync_all()?;
    }
    Ok(EncryptionSettings { keys, ..EncryptionSettings::default() })
}

/// Opens the coordinator. Returns `None` if external coordinators are used.
async fn open_coordinator(options: &Options, layout: &Layout) -> Result<Option<(String, OpenCoordinator)>, RunError> {
    if !options.coordinators.is_empty() {
        return Ok(None);
    }
    let port = if options.port == 0 { 0 } else { options.port.saturating_add(10) };
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port))
        .await
        .map_err(|source| nova_coordinator::RunError::Listen { address: format!("127.0.0.1:{port}"), source })?;
    let address = format!("http://{}", listener.local_addr()?);
    let config = coordinator(options, layout, &address);
    Ok(Some((address, Coordinator::open_on(listener.into(), nova_host::Dialer::Tcp, config).await?)))
}

/// Passes the positions of all shards to the bus. Until then, the bus accepts no commands.
async fn resume(bus: Arc<EmbeddedBus>, coordinators: Coordinators) {
    let begun = Instant::now();
    loop {
        let asking = coordinators.call(RESUME_EVERY, Repeat::Read, |mut member| async move {
            member.get_shards(nova_wire::v1::GetShardsRequest {}).await
        });
        // If no coordinator answers, the request is repeated. Meanwhile, the api reports that it waits for the
        // coordinators.
        let Ok(answer) = asking.await else { continue };
        let applied = answer.shards.iter().filter_map(|it| Some((it.shard, it.position.as_ref()?.next_offset)));
        match bus.resume(applied).await {
            Ok(()) => {
                tracing::info!(ms = begun.elapsed().as_millis() as u64, "the coordinator leads; the bus resumes");
                return;
            }
            Err(error) => tracing::error!(%error, "the bus cannot resume; this is tried again"),
        }
        tokio::time::sleep(RESUME_EVERY).await;
    }
}

/// Opens the bus on a blocking thread, because it reads its journal.
async fn open_bus(dir: PathBuf, cluster: &str) -> Result<Arc<EmbeddedBus>, RunError> {
    let own = nova_bus_embedded::Config::new(dir, ClusterId::of_name(cluster).0);
    let config = nova_bus_embedded::Config { early_commands: true, ..own };
    let opening = tokio::task::spawn_blocking(move || EmbeddedBus::open(config));
    Ok(Arc::new(opening.await??))
}

fn coordinator(options: &Options, layout: &Layout, address: &str) -> nova_coordinator::Config {
    nova_coordinator::Config {
        cluster: options.cluster.clone(),
        member: 1,
        members: vec![format!("1@{address}")],
        data: options.data.join("coordinator"),
        shards: layout.shards as u16,
        inboxes: layout.inboxes,
        // There are no other members, so elections do not have to wait for them.
        heartbeat_ms: 50,
        election_min_ms: 100,
        election_max_ms: 200,
        ..nova_coordinator::Config::default()
    }
}
