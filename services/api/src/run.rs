//! Startup of the API server, its routes and its middleware.

mod guard;
mod media;
mod middleware;

use futures::future::{BoxFuture, LocalBoxFuture};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::{HeaderValue, StatusCode, header};
use nova_bus::{BusError, SharedBus, Topic};
use nova_client::Coordinators;
use nova_client::load::{self, Marks};
use nova_client::records::Records;
use nova_client::secrets::Secrets;
use nova_history::{History, HistoryError, Ingester};
use nova_host::ConnectionTimeouts;
use nova_payloads::Payloads;
use nova_service_kit::http;
use nova_service_kit::{Acceptor, Certificates, KeysError, TlsError, encryption, observe};
use nova_telemetry::MetricsPage;
use nova_wire::ClusterId;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::guard::Guard;
use self::middleware::Middleware;
use crate::access::oidc::{Oidc, ProviderError};
use crate::access::rates::Rates;
use crate::access::{Access, Keys, Routes, Table};
use crate::admission::{Admission, Gate, Limits};
use crate::audit::Audit;
use crate::config::Config;
use crate::drafts::Drafts;
use crate::erasures::{self, Erasures};
use crate::machines;
use crate::metrics::{self as names, Requests};
use crate::payloads;
use crate::pools::{self, Pools};
use crate::problem::Problem;
use crate::replies::Replies;
use crate::retention::{self, declared::InputLabels};
use crate::routes;
use crate::state::{App, Shared};
use crate::submitter::Submitter;
use crate::usage::quotas::{self, Quotas};
use crate::workflows::Workflows;

/// Why the API server ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The port cannot be opened.
    #[error("cannot listen on {address}")]
    Listen {
        /// The address to listen on.
        address: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The topics do not exist or cannot be reached.
    #[error(transparent)]
    Bus(#[from] BusError),
    /// The history cannot be opened.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The object store cannot be used.
    #[error(transparent)]
    ObjectStore(#[from] nova_payloads::OpenError),
    /// The certificate cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The identity provider cannot be used.
    #[error(transparent)]
    Provider(#[from] ProviderError),
    /// The encryption keys cannot be used.
    #[error(transparent)]
    Keys(#[from] KeysError),
    /// The data directory cannot be created.
    #[error("cannot make the data directory {path}")]
    Data {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Outbox size from which on submissions to a shard are refused: three quarters of the size at which the shard accepts
/// no more records (rule 35).
const OUTBOX_BYTES: u64 = nova_engine::limits::OUTBOX_BYTES / 4 * 3;

/// Longest wait for the bus at startup.
const BUS_STARTS: Duration = Duration::from_secs(30);

/// Longest wait until the history is closed.
const CLOSING: Duration = Duration::from_secs(5);

/// An API server that is ready to run.
pub struct Api {
    listener: TcpListener,
    app: App,
    acceptor: Acceptor,
    metrics: MetricsPage,
    others: Router,
    stop: CancellationToken,
}

impl Api {
    /// Opens the port and the history, and starts to read replies and events.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn start(
        config: Config,
        coordinators: Coordinators,
        bus: SharedBus,
        metrics: MetricsPage,
        stop: CancellationToken,
    ) -> LocalBoxFuture<'static, Result<Self, RunError>> {
        // Boxed, so that its code is compiled in this crate, and not in each one that calls it.
        Box::pin(Self::open(config, coordinators, bus, metrics, stop))
    }

    async fn open(
        config: Config,
        coordinators: Coordinators,
        bus: SharedBus,
        metrics: MetricsPage,
        stop: CancellationToken,
    ) -> Result<Self, RunError> {
        let listener = listen(&config.listen).await?;
        let keda = if config.scaling.keda.is_empty() { None } else { Some(listen(&config.scaling.keda).await?) };
        let acceptor = match config.https.is_set() {
            true => {
                let certificates = Certificates::open(&config.https.certificate, &config.https.key, None)?;
                encryption::watch(certificates.clone(), "https", stop.clone());
                Acceptor::new(certificates, config.https.accept_http)
            }
            false => Acceptor::default(),
        };
        encryption::report("api", &config.listen, !config.https.is_set() || config.https.accept_http);
        let cluster = ClusterId::of_name(&config.cluster);
        // Opened before the bus is used, so that the history of another cluster is refused even if the bus cannot be
        // reached.
        let history = open_history(&config, cluster).await?;
        let missing = || BusError::NoSuchPartition { topic: Topic::Commands, partition: 0 };
        let asking = once_it_answers(async || {
            let shards = bus.partitions(&Topic::Commands).await?.ok_or_else(missing)?;
            Ok((shards, bus.offsets(&Topic::Replies, config.instance).await?.end))
        });
        let stopped = || BusError::Unavailable { why: "the service was stopped while it waited for the bus".into() };
        let (shards, replies_end) = stop.run_until_cancelled(asking).await.ok_or_else(stopped)??;
        let marks = Marks {
            open_executions: config.max_open_per_shard,
            read_lag: config.max_read_lag,
            outbox_bytes: OUTBOX_BYTES,
        };
        let (load, looking) = load::watch(coordinators.clone(), marks);
        tokio::spawn(stop.clone().run_until_cancelled_owned(looking));
        let access = Access {
            required: config.auth.required,
            table: Table::new(routes::permissions()),
            keys: Keys::start(coordinators.clone(), stop.clone()),
            oidc: Oidc::start(&config.oidc, stop.clone())?,
        };
        let keys = config.encryption.open()?;
        let secrets = Secrets::new(coordinators.clone(), keys.clone());
        tokio::spawn(stop.clone().run_until_cancelled_owned(secrets.follow()));
        let audit = match config.auth.audit.as_path() {
            path if path.as_os_str().is_empty() => None,
            path => {
                let failed = |source| RunError::Data { path: path.into(), source };
                Some(Audit::open(path).map_err(failed)?)
            }
        };
        let payloads = Payloads::open(&config.object_store)?.with_keys(keys.clone(), config.encryption.payloads);
        let beside_history = || Payloads::open(&config.history.with_extension("drafts").to_string_lossy());
        let drafts = match payloads.is_open() {
            true => payloads.clone(),
            false => beside_history().unwrap_or_default().with_keys(keys, config.encryption.payloads),
        };
        let labels = Box::new(InputLabels::new(coordinators.clone(), payloads.clone()));
        let app = Arc::new(Shared {
            rates: Rates::new(config.auth.requests_per_minute),
            audit,
            access,
            secrets,
            erasures: Erasures::new(coordinators.clone()),
            machines: machines::Machines::new(&coordinators),
            drafts: Drafts::new(coordinators.clone(), drafts),
            pools: Pools::new(&coordinators),
            pauses: Records::new(coordinators.clone()),
            quotas: Quotas::new(&coordinators),
            payloads,
            load,
            admission: Admission::new(Limits {
                quick: Duration::from_millis(config.quick_answer_ms),
                most: config.max_undecided,
            }),
            workflows: Workflows::start(coordinators.clone(), stop.clone()),
            replies: Replies::start(Arc::clone(&bus), cluster, config.instance, replies_end, stop.clone()),
            submitter: Submitter::start(&bus, cluster, shards, config.window),
            submissions: names::Submissions::new(),
            ingester: Ingester::start(history.clone(), Arc::clone(&bus), cluster, Some(labels), stop.clone()),
            history,
            coordinators,
            bus,
            config,
        });
        start_tasks(&app, keda, &stop)?;
        Ok(Self { listener, acceptor, app, metrics, others: Router::new(), stop })
    }

    /// Serves the routes of another service on the same port. They check their own credentials and limits.
    #[must_use]
    pub fn with_routes(self, others: Router) -> Self {
        Self { others, ..self }
    }

    /// The address that the server listens on.
    ///
    /// # Errors
    /// When the operating system does not report the address.
    pub fn address(&self) -> io::Result<std::net::SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves requests until the service is stopped. Requests in progress then have 5 seconds to finish.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn run(self) -> BoxFuture<'static, Result<(), RunError>> {
        Box::pin(self.work())
    }

    async fn work(self) -> Result<(), RunError> {
        let Self { listener, acceptor, app, metrics, others, stop } = self;
        let measured = Arc::new(Requests::default());
        let failed = |source| RunError::Listen { address: app.config.listen.clone(), source };
        let guard = Guard::new(&app.config.listen, listener.local_addr().map_err(failed)?, &app.config.hosts);
        let limit = app.config.max_body_bytes;
        let around = Middleware { app: Arc::clone(&app), limit, measured: Arc::clone(&measured), guard };
        let router = router(Arc::clone(&app), metrics, Arc::new(around)).merge(others);
        let gate = Gate::new(router, Arc::clone(&app), measured);
        let limits = http::Limits {
            connections: app.config.max_connections,
            body_bytes: app.config.max_bodies_bytes,
            timeouts: ConnectionTimeouts::DEFAULT,
        };
        let serving = http::serve(listener, acceptor, gate, limits, stop.clone());
        let overtime = async {
            stop.cancelled().await;
            tokio::time::sleep(Duration::from_secs(5)).await;
        };
        tokio::select! {
            () = serving => {}
            () = overtime => {}
        }
        if tokio::time::timeout(CLOSING, app.history.close()).await.is_err() {
            tracing::warn!(
                "the history was not closed within {CLOSING:?}; the next start recovers its last rows from the WAL file"
            );
        }
        Ok(())
    }
}

async fn listen(address: &str) -> Result<TcpListener, RunError> {
    TcpListener::bind(address).await.map_err(|source| RunError::Listen { address: address.into(), source })
}

async fn open_history(config: &Config, cluster: ClusterId) -> Result<History, RunError> {
    if config.history_url.is_empty() {
        if let Some(folder) = config.history.parent() {
            std::fs::create_dir_all(folder).map_err(|source| RunError::Data { path: folder.to_owned(), source })?;
        }
        return Ok(History::open(&config.history, cluster).await?);
    }
    let history = History::at(&config.history_url)?;
    match history.prepare(cluster).await {
        // Submissions do not need it, and the reader of events tries again.
        Err(error) if !error.is_unreachable() => Err(error.into()),
        _ => Ok(history),
    }
}

fn start_tasks(app: &App, keda: Option<TcpListener>, stop: &CancellationToken) -> Result<(), RunError> {
    let start = |task: BoxFuture<'static, ()>| drop(tokio::spawn(stop.clone().run_until_cancelled_owned(task)));
    start(Box::pin(retention::run(Arc::clone(app), Payloads::open(&app.config.retention.archive)?)));
    start(Box::pin(names::run(Arc::clone(app))));
    start(Box::pin(erasures::follow(Arc::clone(app))));
    start(Box::pin(machines::run(Arc::clone(app))));
    start(Box::pin(pools::autoscaler::run(Arc::clone(app))));
    start(Box::pin(quotas::run(Arc::clone(app))));
    let own = Arc::clone(app);
    start(Box::pin(async move { own.drafts.records.follow().await }));
    if app.payloads.is_open() {
        start(Box::pin(payloads::sweep(Arc::clone(app))));
    }
    if let Some(listener) = keda {
        start(Box::pin(pools::keda::serve(Arc::clone(app), listener)));
    }
    Ok(())
}

/// Repeats a request to the bus, which may still be starting, until the bus answers.
async fn once_it_answers<T>(ask: impl AsyncFn() -> Result<T, BusError>) -> Result<T, BusError> {
    let begun = Instant::now();
    loop {
        match ask().await {
            Err(error @ BusError::Unavailable { .. }) if begun.elapsed() < BUS_STARTS => {
                tracing::warn!(%error, "the request to the bus is repeated");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            answer => return answer,
        }
    }
}

fn router(app: App, metrics: MetricsPage, around: Arc<Middleware>) -> Router {
    let own = Arc::clone(&app);
    let ready: observe::Ready = Arc::new(move || {
        let app = Arc::clone(&own);
        Box::pin(async move {
            if !app.workflows.is_ready() {
                return Err("no coordinator was reached yet".into());
            }
            if let Some(why) = app.cannot_commit() {
                return Err(why);
            }
            app.bus.health().await.map_err(|error| error.to_string())
        })
    });
    let observed = Routes::under("").with(observe::routes("api", metrics, ready), &routes::OBSERVE);
    let (observed, _) = observed.into_parts();
    let (api, _) = routes::api().into_parts();
    let (login, _) = routes::login().into_parts();
    let (webhooks, _) = routes::webhooks().into_parts();
    api.merge(observed)
        .merge(login)
        .merge(routes::console().into_parts().0)
        .merge(webhooks)
        .fallback(|| async { Problem::not_found("no such path") })
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", "the path does not support this method")
        })
        .layer(DefaultBodyLimit::max(around.limit))
        // One layer for everything, because each layer costs some microseconds per request.
        .layer(axum::middleware::from_fn(move |request, next| {
            let answering = middleware::answer(Arc::clone(&around), request, next);
            async move {
                let mut response = answering.await;
                // Browsers must not guess another content type, because they could then run text from a user as a
                // script.
                response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
                response
            }
        }))
        .with_state(app)
}
