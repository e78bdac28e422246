//! Runs pools of workers on Kubernetes, and drains what is on cordoned nodes.
//!
//! Owns: the StatefulSet and the status of each `WorkerPool`.
//! Must not know: how the size of a pool is decided, and where machines move.
//!
//! Each round compares everything anew, and each change is conditional or repeatable. So several operators may run at once.

mod config;
mod nodes;
mod pools;

use std::time::Duration;

use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind};
use nova_client::records::{RecordError, Records};
use nova_client::{ClientError, Coordinators};
use tokio::sync::watch;

pub use config::Config;

const INTERVAL: Duration = Duration::from_secs(2);

/// Why a round has failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Kubernetes has refused a request, or did not answer.
    #[error("Kubernetes: {0}")]
    Kubernetes(#[from] kube::Error),
    /// The coordinators did not answer.
    #[error(transparent)]
    Coordinators(#[from] ClientError),
    /// A record was not changed.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// A resource is not valid.
    #[error("{0}")]
    Invalid(String),
}

/// The operator of one release.
pub struct Operator {
    release: String,
    kubernetes: kube::Client,
    coordinators: Coordinators,
    pools: Records<nova_scaling::Pool>,
    hosts: Records<nova_vm_lifecycle::Host>,
    drains: Records<nodes::Drain>,
    health: watch::Sender<Result<(), String>>,
}

impl Operator {
    /// Finds the address and the credentials of Kubernetes.
    ///
    /// # Errors
    /// If there are none.
    pub async fn new(config: &Config, coordinators: Coordinators) -> Result<Self, RunError> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut found = kube::Config::infer().await.map_err(kube::Error::InferConfig)?;
        found.read_timeout = Some(Duration::from_secs(30));
        Ok(Self {
            release: config.release.clone(),
            kubernetes: found.try_into()?,
            pools: Records::new(coordinators.clone()),
            hosts: Records::new(coordinators.clone()),
            drains: Records::new(coordinators.clone()),
            health: watch::Sender::new(Err("the first round has not ended".into())),
            coordinators,
        })
    }

    /// The result of the last round.
    #[must_use]
    pub fn health(&self) -> watch::Receiver<Result<(), String>> {
        self.health.subscribe()
    }

    /// Works without end.
    pub async fn run(self) {
        loop {
            let result = self.round().await.map_err(|error| error.to_string());
            if self.health.send_replace(result.clone()) != result
                && let Err(why) = result
            {
                tracing::warn!(why, "pools or nodes cannot be reconciled");
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn round(&self) -> Result<(), RunError> {
        let workers = self.coordinators.workers().await?;
        self.reconcile_pools(&workers).await.and(self.reconcile_nodes(&workers.workers).await)
    }

    fn objects(&self, group: &str, kind: &str) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
        Api::default_namespaced_with(self.kubernetes.clone(), &resource)
    }
}
