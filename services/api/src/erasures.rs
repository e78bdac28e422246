//! Erases the data of executions that have ended, for example because a person demands it.
//!
//! The ids are a setting of the cluster, so that every API server erases them from its own history, also from one that it
//! reads from the event topic again later.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nova_client::settings::Settings;
use nova_client::{Coordinators, Repeat};
use nova_wire::v1;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::access::keys::now_ms;
use crate::problem::Problem;
use crate::state::{App, PATIENCE, Shared};

/// Kind of the settings.
const KIND: &str = "erasure";
/// Interval at which the histories are searched again.
const AGAIN: Duration = Duration::from_secs(60 * 60);
/// Interval between two attempts to reach the event topic.
const PAUSE: Duration = Duration::from_secs(2);
/// Age at which an erasure is forgotten. No event topic reaches so far back.
const FORGOTTEN_MS: u64 = 400 * 24 * 60 * 60 * 1_000;

/// Executions whose data was erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Erasure {
    /// Their ids, 32 hexadecimal digits each.
    executions: Vec<String>,
    at_ms: u64,
    by: String,
}

/// What was erased in the whole cluster.
pub(crate) struct Erasures {
    settings: Arc<Settings>,
    known: Arc<Mutex<Vec<(String, String, Erasure)>>>,
    changed: Arc<Notify>,
}

impl Erasures {
    pub(crate) fn new(coordinators: Coordinators) -> Self {
        let (known, changed) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Notify::new()));
        let (own, tell) = (Arc::clone(&known), Arc::clone(&changed));
        let take = move |all: Vec<v1::Setting>| {
            let read = |it: v1::Setting| Some((it.namespace, it.name, serde_json::from_slice(&it.value).ok()?));
            *own.lock() = all.into_iter().filter_map(read).collect();
            tell.notify_one();
        };
        Self { settings: Settings::new(coordinators, &[KIND], Box::new(take)), known, changed }
    }

    /// Erases executions everywhere. They are gone from this history and the object store when it returns.
    pub(crate) async fn erase(
        &self,
        app: &Shared,
        namespace: &str,
        executions: BTreeSet<u128>,
        by: String,
    ) -> Result<(), Problem> {
        if executions.is_empty() {
            return Ok(());
        }
        let ids = executions.iter().map(|id| format!("{id:032x}")).collect();
        let erasure = Erasure { executions: ids, at_ms: now_ms(), by };
        let name = format!("{:016x}-{:08x}", erasure.at_ms, rand::random::<u32>());
        let value = serde_json::to_vec(&erasure)?.into();
        let setting = v1::Setting { kind: KIND.into(), namespace: namespace.into(), name, value };
        let put = v1::PutSetting { setting: Some(setting), only_new: true, replaces: None };
        let asking = app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| {
            let put = put.clone();
            async move { member.put_setting(put).await }
        });
        if let Some(v1::put_response::Result::Refused(refusal)) = asking.await?.result {
            return Err(Problem::refused(&refusal));
        }
        remove(app, namespace, &executions).await
    }
}

async fn remove(app: &Shared, namespace: &str, executions: &BTreeSet<u128>) -> Result<(), Problem> {
    for id in executions {
        let deleted = app.payloads.delete_all(namespace, &id.to_be_bytes()).await;
        deleted.map_err(|error| Problem::unavailable(error.to_string()))?;
    }
    Ok(app.history.erase(namespace, executions).await?)
}

/// Erases what any API server has erased, whenever that changes, and from time to time.
pub(crate) async fn follow(app: App) {
    tokio::spawn(Arc::clone(&app.erasures.settings).follow());
    loop {
        let _ = tokio::time::timeout(AGAIN, app.erasures.changed.notified()).await;
        // A history that is being read again may not have the executions yet.
        while let Err(error) = app.ingester.all_caught_up().await {
            tracing::debug!(%error, "erasures wait for the event topic");
            tokio::time::sleep(PAUSE).await;
        }
        let known = app.erasures.known.lock().clone();
        for (namespace, name, erasure) in known {
            let executions = erasure.executions.iter().filter_map(|id| u128::from_str_radix(id, 16).ok()).collect();
            if let Err(problem) = remove(&app, &namespace, &executions).await {
                tracing::warn!(why = problem.title, "executions are not erased yet, trying again within an hour");
            }
            if now_ms().saturating_sub(erasure.at_ms) > FORGOTTEN_MS {
                let delete = v1::DeleteSetting { kind: KIND.into(), namespace, name, replaces: None };
                let asking = app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| {
                    let delete = delete.clone();
                    async move { member.delete_setting(delete).await }
                });
                if let Err(error) = asking.await {
                    tracing::debug!(%error, "an old erasure is not removed yet");
                }
            }
        }
    }
}
