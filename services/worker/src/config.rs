//! Settings of the worker.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::GatewaySettings;
use crate::session::VaultSettings;
use nova_bus_kafka::BusSettings;
use nova_service_kit::config::Checks;
use nova_service_kit::{EncryptionSettings, TlsSettings};
use nova_telemetry::TraceSettings;
use serde::{Deserialize, Serialize};

/// Settings of a worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Name of the cluster; the same for all its services.
    pub cluster: String,
    /// Connection to Kafka.
    pub bus: BusSettings,
    /// Addresses of coordinators, `http://host:port` each. Some of them are enough, because each member knows the
    /// leader.
    pub coordinators: Vec<String>,
    /// Encryption of the connections between the services of the cluster.
    pub tls: TlsSettings,
    /// Name of this worker. Every worker needs its own name.
    pub name: String,
    /// Pool of this worker.
    pub pool: String,
    /// Number of attempts that run at the same time, 1 to 100,000.
    pub slots: u32,
    /// Labels: at most 256, and at most 256 bytes for each name and value.
    pub labels: BTreeMap<String, String>,
    /// Directory for the lock of the worker's name and its last session. No other process may use it.
    pub data: PathBuf,
    /// Time in milliseconds that running attempts have to finish after a stop signal. Attempts that still run after it
    /// are stopped.
    pub drain_ms: u64,
    /// Whether tasks can connect to the worker's own machine and to private networks.
    pub allow_private: bool,
    /// Time limit of one `http` request in milliseconds, if its node sets no limit.
    pub http_timeout_ms: u64,
    /// Maximum number of `http` requests per second to one host. 0 means no limit.
    pub http_rate: f64,
    /// Whether the worker offers the kind `process`, with which workflows run commands on its machine.
    pub processes: bool,
    /// The user as which commands run: a name, a number, `number:group`, or `self` for the user of the worker. If it is
    /// empty, a worker that runs as root uses `nobody`, and any other its own user.
    pub process_user: String,
    /// Mail server for the kind `email`: `smtps://user:password@host`. If it is empty, the worker does not offer the kind.
    pub smtp_url: String,
    /// Sender of emails whose node names none.
    pub smtp_from: String,
    /// JSON file with the prices of language models.
    pub llm_prices: Option<PathBuf>,
    /// Maximum cost of language models for each namespace and day, in US dollars. 0 means no limit.
    pub llm_budget_usd: f64,
    /// Directory with one file for each secret, named like the secret. If it is not set, secrets are read only from the
    /// environment variables `NOVA_SECRET_<NAME>`.
    pub secrets_dir: Option<PathBuf>,
    /// Keys of the secrets that the cluster stores.
    pub encryption: EncryptionSettings,
    /// The port at which programs take tasks of their own kinds.
    pub gateway: GatewaySettings,
    /// HashiCorp Vault or OpenBao, from which secrets are read.
    pub vault: VaultSettings,
    /// File to which the start and the end of every attempt is written and synced, for verification in tests. If it is
    /// not set, nothing is written.
    pub ledger: Option<PathBuf>,
    /// Where payloads above 16 KiB are stored: `s3://bucket/prefix`, or a directory that all services share. It must be
    /// the same for all services of the cluster. If it is empty, such payloads are rejected.
    pub object_store: String,
    /// Address of the HTTP port for metrics and health: `host:port`.
    pub observe: String,
    /// Where the service sends spans.
    pub trace: TraceSettings,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: "nova".into(),
            bus: BusSettings::default(),
            coordinators: vec!["http://127.0.0.1:7710".into()],
            tls: TlsSettings::default(),
            name: "worker-1".into(),
            pool: "default".into(),
            slots: 64,
            labels: BTreeMap::new(),
            data: "data/worker".into(),
            drain_ms: 30_000,
            allow_private: false,
            http_timeout_ms: 30_000,
            http_rate: 0.0,
            processes: false,
            process_user: String::new(),
            smtp_url: String::new(),
            smtp_from: String::new(),
            llm_prices: None,
            llm_budget_usd: 0.0,
            secrets_dir: None,
            encryption: EncryptionSettings::default(),
            gateway: GatewaySettings::default(),
            vault: VaultSettings::default(),
            ledger: None,
            object_store: String::new(),
            observe: "127.0.0.1:7731".into(),
            trace: TraceSettings::default(),
        }
    }
}

impl Config {
    /// All invalid values, one sentence each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let others = self.bus.problems().into_iter().chain(self.tls.problems()).chain(self.trace.problems());
        let others = others.chain(self.vault.problems());
        let mut checks = Checks::of_service(&self.cluster, &self.coordinators, others);
        checks.check(!self.name.is_empty() && self.name.len() <= 256, "name: 1 to 256 bytes");
        checks.check(!self.pool.is_empty() && self.pool.len() <= 256, "pool: 1 to 256 bytes");
        let fits = |(name, value): (&String, &String)| !name.is_empty() && name.len() <= 256 && value.len() <= 256;
        let labels = self.labels.len() <= 256 && self.labels.iter().all(fits);
        checks.check(labels, "labels: at most 256, each name 1 to 256 bytes and value at most 256");
        checks.check((1..=100_000).contains(&self.slots), "slots: must be 1 to 100000");
        checks.check(self.http_timeout_ms > 0, "http_timeout_ms: must be above 0");
        checks.check((0.0..=1e6).contains(&self.http_rate), "http_rate: must be 0 to 1000000");
        checks.check((0.0..=1e9).contains(&self.llm_budget_usd), "llm_budget_usd: must be 0 to 1000000000");
        checks.check(
            !self.gateway.is_exposed(),
            "gateway.token_file: required unless gateway.listen is a loopback address",
        );
        checks.into_problems()
    }
}
