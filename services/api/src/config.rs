//! Settings of the API server.

use std::path::PathBuf;

use nova_bus_kafka::BusSettings;
use nova_service_kit::config::Checks;
use nova_service_kit::{EncryptionSettings, TlsSettings};
use nova_telemetry::TraceSettings;
use serde::{Deserialize, Serialize};

use crate::access::OidcSettings;
use crate::{RetentionSettings, ScalingSettings};

/// Keeps an address, which may contain a password, out of the printed configuration.
pub(crate) fn redacted<S: serde::Serializer>(url: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(if url.is_empty() { "" } else { "(redacted)" })
}

fn is_empty_or_url(text: &str, schemes: [&str; 2]) -> bool {
    text.is_empty() || url::Url::parse(text).is_ok_and(|url| schemes.contains(&url.scheme()))
}

/// Certificate for clients of the API.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpsSettings {
    /// Certificate with its chain, PEM. If it is empty, the API uses HTTP.
    pub certificate: PathBuf,
    /// Private key of the certificate, PEM.
    pub key: PathBuf,
    /// Whether the port also accepts HTTP, until all clients use HTTPS.
    pub accept_http: bool,
}

impl HttpsSettings {
    /// Whether there is a certificate.
    #[must_use]
    pub fn is_set(&self) -> bool {
        !self.certificate.as_os_str().is_empty()
    }
}

/// Who may use the API.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuthSettings {
    /// Whether every request needs a credential.
    pub required: bool,
    /// Maximum number of requests of each caller per minute. 0 means no limit.
    pub requests_per_minute: u32,
    /// File to which each request that changes something is written. If it is empty, there is no audit log.
    pub audit: PathBuf,
}

/// Settings of the API server.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Name of the cluster, the same for all its services.
    pub cluster: String,
    /// Connection to the bus.
    pub bus: BusSettings,
    /// Addresses of coordinators, `http://host:port` each. Some of them are enough, because each member knows the
    /// leader.
    pub coordinators: Vec<String>,
    /// Encryption of the connections between the services of the cluster.
    pub tls: TlsSettings,
    /// Address of the HTTP port, `host:port`.
    pub listen: String,
    /// Certificate for clients of the API. Without one, the API uses HTTP.
    pub https: HttpsSettings,
    /// Additional host names under which clients and web pages use the API. They are compared with the headers `Host`
    /// and `Origin`; `*` allows any name.
    pub hosts: Vec<String>,
    /// Who may use the API.
    pub auth: AuthSettings,
    /// The OpenID Connect provider whose tokens are accepted.
    pub oidc: OidcSettings,
    /// Keys of the secrets that the cluster stores.
    pub encryption: EncryptionSettings,
    /// Partition of the reply topic that this process reads, from 0. Every API server needs its own partition.
    pub instance: u32,
    /// SQLite file with the history of executions.
    pub history: PathBuf,
    /// PostgreSQL database that all API servers use instead of the file: `postgres://user:password@host/database`.
    #[serde(serialize_with = "redacted")]
    pub history_url: String,
    /// How long executions and logs are kept.
    pub retention: RetentionSettings,
    /// How other systems learn the wanted sizes of pools.
    pub scaling: ScalingSettings,
    /// Where payloads above 16 KiB are stored, the same for all services of the cluster: `s3://bucket/prefix`, or a
    /// directory that all of them share. If it is empty, such payloads are rejected.
    pub object_store: String,
    /// Maximum number of open connections, 16 to 65,536. The limit is never more than a quarter of the files that the
    /// process may open.
    pub max_connections: usize,
    /// Maximum total size in bytes of all request bodies that are being received or processed. Above it, requests get
    /// 503.
    pub max_bodies_bytes: usize,
    /// Maximum size of one request body, in bytes.
    pub max_body_bytes: usize,
    /// Maximum number of submissions of one shard that wait for their answer. Above it, submissions get 429.
    pub window: usize,
    /// Maximum number of submissions of all shards that the cluster has not decided yet. Above it, namespaces that use
    /// more than an equal share get 429.
    pub max_undecided: usize,
    /// Decision time, 5 to 10,000 milliseconds, up to which submissions are never refused because of overload. Longer
    /// decisions count as overload if they also take more than three times as long as in a calm cluster.
    pub quick_answer_ms: u64,
    /// Number of open executions of one shard from which on submissions to it get 429, 1 to 1,000,000. At 1,000,000,
    /// the engine itself rejects them.
    pub max_open_per_shard: u64,
    /// Number of records that the owner of a shard has not read yet, from which on submissions to it get 429.
    pub max_read_lag: u64,
    /// Maximum time that a request waits until its submission is committed, in milliseconds. After it, the response is
    /// 504.
    pub patience_ms: u64,
    /// Maximum waiting time for `Prefer: wait`, in seconds.
    pub max_wait_seconds: u64,
    /// Share of submissions without `traceparent` that are traced, 0.0 to 1.0.
    pub trace_ratio: f64,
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
            listen: "127.0.0.1:7700".into(),
            https: HttpsSettings::default(),
            hosts: Vec::new(),
            auth: AuthSettings::default(),
            oidc: OidcSettings::default(),
            encryption: EncryptionSettings::default(),
            instance: 0,
            history: "data/api/history.db".into(),
            history_url: String::new(),
            retention: RetentionSettings::default(),
            scaling: ScalingSettings::default(),
            object_store: String::new(),
            max_connections: 4_096,
            max_bodies_bytes: 128 << 20,
            max_body_bytes: 9 << 20,
            window: 4_096,
            max_undecided: 4_096,
            quick_answer_ms: 100,
            max_open_per_shard: 900_000,
            max_read_lag: 20_000,
            patience_ms: 10_000,
            max_wait_seconds: 60,
            trace_ratio: 0.0,
            trace: TraceSettings::default(),
        }
    }
}

impl Config {
    /// Returns everything that is wrong with the settings, one sentence each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let others = self
            .bus
            .problems()
            .into_iter()
            .chain(self.tls.problems())
            .chain(self.oidc.problems())
            .chain(self.retention.problems())
            .chain(self.trace.problems());
        let mut checks = Checks::of_service(&self.cluster, &self.coordinators, others);
        let key = self.https.key.as_os_str().is_empty();
        checks.check(self.https.is_set() != key, "https: certificate and key must be set together");
        checks.check((1_024..=64 << 20).contains(&self.max_body_bytes), "max_body_bytes: must be 1024 to 67108864");
        checks
            .check(self.max_bodies_bytes >= self.max_body_bytes, "max_bodies_bytes: must not be below max_body_bytes");
        checks.check((16..=65_536).contains(&self.max_connections), "max_connections: must be 16 to 65536");
        checks.check(self.window > 0, "window: must be above 0");
        checks.check(self.max_undecided > 0, "max_undecided: must be above 0");
        checks.check((5..=10_000).contains(&self.quick_answer_ms), "quick_answer_ms: must be 5 to 10000");
        checks.check((1..=1_000_000).contains(&self.max_open_per_shard), "max_open_per_shard: must be 1 to 1000000");
        checks.check(self.max_read_lag > 0, "max_read_lag: must be above 0");
        checks.check(self.patience_ms > 0, "patience_ms: must be above 0");
        let is_database = is_empty_or_url(&self.history_url, ["postgres", "postgresql"]);
        checks.check(is_database, "history_url: must be postgres://user:password@host/database");
        checks.check(
            is_empty_or_url(&self.scaling.webhook, ["http", "https"]),
            "scaling.webhook: must be an HTTP address",
        );
        let is_apart = self.retention.archive.is_empty() || self.retention.archive != self.object_store;
        checks.check(is_apart, "retention.archive: must differ from object_store");
        checks.ratio("trace_ratio", self.trace_ratio);
        checks.into_problems()
    }
}
