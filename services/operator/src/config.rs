//! Settings of the operator.

use nova_service_kit::TlsSettings;
use nova_service_kit::config::Checks;
use nova_telemetry::TraceSettings;
use serde::{Deserialize, Serialize};

/// Settings of the operator. It finds Kubernetes and its namespace as `kubectl` does, or as a pod.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Name of the cluster; the same for all its services.
    pub cluster: String,
    /// Addresses of coordinators, `http://host:port` each.
    pub coordinators: Vec<String>,
    /// Encryption of the connections between the services of the cluster.
    pub tls: TlsSettings,
    /// Name of the Helm release.
    pub release: String,
    /// Address of the HTTP port for metrics and health: `host:port`.
    pub observe: String,
    /// Where the service sends spans.
    pub trace: TraceSettings,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: "nova".into(),
            coordinators: vec!["http://127.0.0.1:7710".into()],
            tls: TlsSettings::default(),
            release: "nova".into(),
            observe: "127.0.0.1:7761".into(),
            trace: TraceSettings::default(),
        }
    }
}

impl Config {
    /// All invalid values, one sentence each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let others = self.tls.problems().into_iter().chain(self.trace.problems());
        Checks::of_service(&self.cluster, &self.coordinators, others).into_problems()
    }
}
