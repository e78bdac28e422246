//! Opens one session after the other until the worker is stopped.

mod secrets;
mod vault;

use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use metrics::{counter, gauge};
use nova_bus::{BusError, SharedBus, Topic};
use nova_bus_kafka::BusSettings;
use nova_client::Coordinators;
use nova_client::secrets::Secrets as Store;
use nova_executors::jq::Jq;
use nova_executors::kafka::{Brokers, Connect, Kafka};
use nova_executors::process::{Process, User};
use nova_executors::{Egress, EgressConfig, EgressError, Email, Files, Models, Prices};
use nova_executors::{Registry, Secrets};
use nova_journal::{DirLock, LockError};
use nova_keyring::KeyRing;
use nova_payloads::Payloads;
use nova_plants::Plant;
use nova_service_kit::KeysError;
use nova_wire::ClusterId;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::Config;
use crate::feed::Feed;
use crate::files::StoredFiles;
use crate::gateway::{port, program::Program};
use crate::inbox::Inbox;
use crate::ledger::Ledger;
use crate::live::Live;
use crate::machines::Machines;
use crate::memory::{self, Memory};
use crate::metrics::{self as names, Attempts};
use crate::name::Name;
use crate::renewal::Renewal;
use crate::results::Results;
use crate::spending::StoredSpending;
use crate::validity::Validity;
use secrets::Kept;
use vault::Vault;
pub use vault::{VaultError, VaultSettings};

pub(crate) const PATIENCE: Duration = Duration::from_secs(5);
pub(crate) const PAUSE: Duration = Duration::from_millis(200);
/// Interval between updates of the gauges.
pub(crate) const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Reason for which a worker ended with an error.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Another process uses the data directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The keys of stored secrets cannot be used.
    #[error(transparent)]
    Keys(#[from] KeysError),
    /// The settings of the Vault client cannot be used.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// The data directory or the ledger cannot be read or written.
    #[error("cannot use {path}")]
    Data {
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: std::io::Error,
    },
    /// The data directory was used in another cluster.
    #[error("{path} belongs to another cluster, {found}: give the worker a directory of its own")]
    ForeignCluster {
        /// The file that names the other cluster.
        path: PathBuf,
        /// The other cluster.
        found: String,
    },
    /// The HTTP client cannot be created.
    #[error(transparent)]
    Egress(#[from] EgressError),
    /// The object store cannot be used.
    #[error(transparent)]
    ObjectStore(#[from] nova_payloads::OpenError),
    /// The settings of the mail server are invalid.
    #[error("{0}")]
    Email(String),
    /// The gateway cannot be opened.
    #[error("gateway: {0}")]
    Gateway(String),
    /// The prices of language models cannot be read.
    #[error("llm_prices: {0}")]
    Prices(String),
    /// The user for commands does not exist, or cannot be used.
    #[error("process_user: {0}")]
    ProcessUser(String),
    /// The coordinators reject the worker's name or settings permanently.
    #[error("the worker is refused: {0}")]
    Refused(String),
    /// An attempt blocks a thread although it was stopped. Only the end of the process ends it.
    #[error("attempt {token} does not stop")]
    Stuck {
        /// The token of the attempt.
        token: u64,
    },
}

/// A worker.
#[derive(Clone)]
pub struct Worker {
    pub(crate) config: Config,
    bus: SharedBus,
    pub(crate) coordinators: Coordinators,
    pub(crate) registry: Registry,
    secrets: Arc<Store>,
    pub(crate) attempts: BTreeMap<&'static str, Attempts>,
    pub(crate) cluster: ClusterId,
    memory: Memory,
    pub(crate) ledger: Ledger,
    pub(crate) payloads: Payloads,
    pub(crate) boot: u64,
    pub(crate) resolver: Arc<dyn Secrets>,
    /// The sessions of the programs at its gateway.
    pub(crate) programs: TaskTracker,
    /// Set in the copy that stands for one of them.
    pub(crate) program: Option<Arc<Program>>,
    _lock: Arc<DirLock>,
}

/// What follows after a session.
pub(crate) enum Next {
    Again,
    Stop,
}

impl Worker {
    /// Creates a worker with the built-in executors, and locks its data directory.
    ///
    /// # Errors
    /// See [`RunError`].
    pub fn new(config: Config, coordinators: Coordinators, bus: SharedBus) -> Result<Self, RunError> {
        let egress = Egress::new(EgressConfig {
            allow_private: config.allow_private,
            timeout: Duration::from_millis(config.http_timeout_ms),
            rate: config.http_rate,
            ..EgressConfig::default()
        })?;
        let prices = config.llm_prices.as_deref().map_or_else(|| Ok(Prices::default()), Prices::read);
        let keys = config.encryption.open()?;
        let payloads = Payloads::open(&config.object_store)?.with_keys(keys.clone(), config.encryption.payloads);
        let spending = Arc::new(StoredSpending::new(payloads.clone()));
        let models = Models::new(prices.map_err(RunError::Prices)?, config.llm_budget_usd, spending);
        let files: Arc<dyn Files> = Arc::new(StoredFiles::new(payloads.clone()));
        let connect: Connect = Arc::new(|brokers: &Brokers| {
            let settings = BusSettings {
                bootstrap: brokers.servers.clone(),
                properties: brokers.properties.clone(),
                ..BusSettings::default()
            };
            settings.connect().map_err(|error| error.to_string())
        });
        let kafka = Kafka::new(Arc::clone(&bus), connect, config.allow_private);
        let mut registry = nova_executors::registry(egress, models, &files)
            .with(Arc::new(kafka))
            .with(Arc::new(Jq::of_this_program()))
            .with(Arc::new(Machines::new(&coordinators, payloads.clone())));
        if !config.smtp_url.is_empty() {
            let email = Email::new(&config.smtp_url, &config.smtp_from, Arc::clone(&files)).map_err(RunError::Email)?;
            registry = registry.with(Arc::new(email));
        }
        if config.processes {
            let user = User::find(&config.process_user).map_err(RunError::ProcessUser)?;
            registry = registry.with(Arc::new(Process::of_this_program(user)));
        }
        Self::on(config, coordinators, bus, registry, payloads, keys)
    }

    /// Creates a worker with the given executors, and locks its data directory.
    ///
    /// # Errors
    /// See [`RunError`].
    pub fn with(
        config: Config,
        coordinators: Coordinators,
        bus: SharedBus,
        registry: Registry,
    ) -> Result<Self, RunError> {
        let keys = config.encryption.open()?;
        let payloads = Payloads::open(&config.object_store)?.with_keys(keys.clone(), config.encryption.payloads);
        Self::on(config, coordinators, bus, registry, payloads, keys)
    }

    fn on(
        config: Config,
        coordinators: Coordinators,
        bus: SharedBus,
        registry: Registry,
        payloads: Payloads,
        keys: Option<Arc<KeyRing>>,
    ) -> Result<Self, RunError> {
        let lock = DirLock::take(&config.data)?;
        let cluster = ClusterId::of_name(&config.cluster);
        let memory = memory::load(&config.data, cluster)?;
        let store = Arc::new(Store::new(coordinators.clone(), keys));
        let vault = Vault::new(config.vault.clone())?;
        let secrets: Arc<dyn Secrets> =
            Arc::new(Kept::new(Some(Arc::clone(&store)), vault, config.secrets_dir.clone()));
        let registry = registry.with_secrets(&secrets);
        let ledger = Ledger::open(config.ledger.as_deref())
            .map_err(|source| RunError::Data { path: config.ledger.clone().unwrap_or_default(), source })?;
        Ok(Self {
            coordinators,
            payloads,
            attempts: Attempts::of(registry.kinds()),
            registry,
            secrets: store,
            cluster,
            ledger,
            memory,
            boot: rand::random(),
            config,
            bus,
            resolver: secrets,
            programs: TaskTracker::new(),
            program: None,
            _lock: Arc::new(lock),
        })
    }

    /// Runs until `stop` is cancelled, and then drains for up to `drain_ms`.
    ///
    /// # Errors
    /// See [`RunError`].
    #[must_use]
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, Result<(), RunError>> {
        // Boxed, so that its code is compiled in this crate, and not in each one that calls it.
        Box::pin(self.serve(stop))
    }

    async fn serve(self, stop: CancellationToken) -> Result<(), RunError> {
        tokio::spawn(stop.clone().run_until_cancelled_owned(self.secrets.follow()));
        let _port = port::listen(&self, &stop).await?;
        let mut name = Name::new(&self.memory);
        while !stop.is_cancelled() {
            match self.session(&mut name, &stop).await? {
                Next::Again => {}
                Next::Stop => break,
            }
            tokio::select! {
                () = tokio::time::sleep(PAUSE) => {}
                () = stop.cancelled() => {}
            }
        }
        self.programs.close();
        self.programs.wait().await;
        Ok(())
    }

    pub(crate) async fn session(&self, name: &mut Name, stop: &CancellationToken) -> Result<Next, RunError> {
        // The ends are read first, because an assignment may arrive as soon as the registration is applied.
        let ends = match self.inbox_ends().await {
            Ok(ends) => ends,
            Err(error) => {
                tracing::warn!(%error, "the task topic cannot be reached");
                return Ok(Next::Again);
            }
        };
        let asked = Instant::now();
        let session = tokio::select! {
            session = name.register(self) => session?,
            () = stop.cancelled() => return Ok(Next::Stop),
        };
        let Some(session) = session else { return Ok(Next::Again) };
        let ends =
            if nova_plants::is(Plant::RegisterBeforeSeek) { self.inbox_ends().await.unwrap_or(ends) } else { ends };
        counter!(names::SESSIONS).increment(1);
        tracing::info!(worker = session.worker, session = session.session, inbox = session.inbox, "session opened");
        let Some(from) = ends.get(session.inbox as usize).copied() else {
            return Err(RunError::Refused(format!("inbox {} is not a partition of the task topic", session.inbox)));
        };
        let reader = match self.bus.reader() {
            Ok(reader) => reader,
            Err(_) => return Ok(Next::Again),
        };
        let mut feed = Feed::new(reader, session.inbox, from);
        let validity = Arc::new(Validity::new(session.valid_until(asked)));
        let results = Arc::new(Results::new(Arc::clone(&self.bus), self.cluster, validity.over().clone()));
        let inbox = Inbox::new(self.cluster, session);
        let renewal = Renewal {
            coordinators: self.coordinators.clone(),
            session,
            validity: Arc::clone(&validity),
            holding: Arc::clone(&results.holding),
            seen: Arc::clone(&inbox.seen),
            last: AtomicU64::new(0),
        };
        let renewing = tokio::spawn(renewal.keep());
        let read = Arc::new(AtomicU64::new(from));
        let live = Live { worker: self, session, results, inbox, read, validity };
        if let Some(program) = &self.program {
            let _ = program.validity.set(Arc::clone(&live.validity));
            return live.run(&mut feed, renewing, stop).await;
        }
        let lag = lag(Arc::clone(&self.bus), session.inbox, Arc::clone(&live.read));
        tokio::spawn(live.validity.over().clone().run_until_cancelled_owned(lag));
        let next = live.run(&mut feed, renewing, stop).await?;
        for gauge in [names::RUNNING, names::OLDEST, names::RESULTS_WAITING, names::LAG] {
            gauge!(gauge).set(0.0);
        }
        Ok(next)
    }

    async fn inbox_ends(&self) -> Result<Vec<u64>, BusError> {
        let missing = || BusError::NoSuchPartition { topic: Topic::Tasks, partition: 0 };
        let count = self.bus.partitions(&Topic::Tasks).await?.ok_or_else(missing)?;
        let mut ends = Vec::with_capacity(count as usize);
        for partition in 0..count {
            ends.push(self.bus.offsets(&Topic::Tasks, partition).await?.end);
        }
        Ok(ends)
    }
}

/// Updates the metric of unread inbox records every second.
async fn lag(bus: SharedBus, inbox: u32, read: Arc<AtomicU64>) {
    loop {
        if let Ok(range) = bus.offsets(&Topic::Tasks, inbox).await {
            gauge!(names::LAG).set(range.end.saturating_sub(read.load(Ordering::Relaxed)) as f64);
        }
        tokio::time::sleep(MEASURE_EVERY).await;
    }
}
