//! Drains the workers and the hosts of machines on cordoned nodes. It only ends drains that it has begun.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use nova_client::Repeat;
use nova_client::machines::{host_key, wall_ms};
use nova_client::records::Record;
use nova_vm_lifecycle::Host;
use nova_wire::v1;
use serde::{Deserialize, Serialize};

use crate::{Operator, RunError};

/// A drain because of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Drain {
    /// A worker has the name of its pod.
    Worker(String),
    /// A host has the name of its node.
    Host(String),
}

impl Record for Drain {
    const KIND: &str = "node-drain";
}

impl Operator {
    async fn cordoned(&self) -> Result<BTreeSet<Drain>, RunError> {
        let (nodes, pods) =
            (Api::<Node>::all(self.kubernetes.clone()), Api::<Pod>::default_namespaced(self.kubernetes.clone()));
        let own = format!("app.kubernetes.io/instance={},novaflow.dev/service=worker", self.release);
        let mut all = BTreeSet::new();
        for node in nodes.list_metadata(&ListParams::default().fields("spec.unschedulable=true")).await? {
            let there = ListParams::default().labels(&own).fields(&format!("spec.nodeName={}", node.name_any()));
            all.extend(pods.list_metadata(&there).await?.iter().map(|pod| Drain::Worker(pod.name_any())));
            all.insert(Drain::Host(node.name_any()));
        }
        Ok(all)
    }

    pub(crate) async fn reconcile_nodes(&self, workers: &[v1::WorkerView]) -> Result<(), RunError> {
        tokio::try_join!(self.drains.refresh(), self.hosts.refresh())?;
        let wanted = self.cordoned().await?;
        for (key, drain) in self.drains.all() {
            if !wanted.contains(&drain) {
                self.set(&drain, false, workers).await?;
                self.drains.update(&key, |_| None).await?;
            }
        }
        for drain in &wanted {
            let (name, is_open) = match drain {
                Drain::Worker(name) => {
                    (format!("worker/{name}"), workers.iter().any(|it| it.name == *name && !it.draining))
                }
                Drain::Host(name) => {
                    (format!("host/{name}"), self.hosts.get(&host_key(name)).is_some_and(|it| it.drain.is_none()))
                }
            };
            if is_open {
                self.drains.update(&(String::new(), name), |_| Some(drain.clone())).await?;
                self.set(drain, true, workers).await?;
            }
        }
        Ok(())
    }

    async fn set(&self, drain: &Drain, draining: bool, workers: &[v1::WorkerView]) -> Result<(), RunError> {
        tracing::info!(?drain, draining, "a drain follows the state of its node");
        match drain {
            Drain::Host(name) => {
                self.hosts
                    .update(&host_key(name), |host| Some(Host { drain: draining.then(wall_ms), ..host? }))
                    .await?;
            }
            Drain::Worker(name) => {
                let Some(worker) = workers.iter().find(|it| it.name == *name) else { return Ok(()) };
                let (request, timeout) = (v1::Drain { worker: worker.worker, draining }, Duration::from_secs(5));
                self.coordinators
                    .call(timeout, Repeat::Harmless, |mut it| async move { it.drain_worker(request).await })
                    .await?;
            }
        }
        Ok(())
    }
}
