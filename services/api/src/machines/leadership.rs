//! Chooses the API server that is the controller of machines.
//!
//! Two at once cannot make a machine run twice, because each decision replaces exactly one record. They could only give the same
//! room to two machines.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nova_client::records::{Key, Record, RecordError, Records};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{controller, events};
use crate::state::Shared;

const RENEW: Duration = Duration::from_secs(2);
/// Time without a renewal after which another API server takes over.
const EXPIRY: Duration = Duration::from_secs(6);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Leader {
    instance: u32,
    renewals: u64,
    /// All events up to this time are on the bus.
    published_ms: u64,
}

impl Record for Leader {
    const KIND: &str = "machine-controller";
}

struct Candidate<'a> {
    app: &'a Shared,
    records: Records<Leader>,
    published_ms: &'a AtomicU64,
    /// The last renewal of another server, and when it was first seen.
    seen: (u64, Instant),
}

impl Candidate<'_> {
    /// Takes or renews the leadership. Returns whether this server has it.
    async fn leads(&mut self) -> Result<bool, RecordError> {
        let (key, instance) = ((String::new(), "leader".to_owned()), self.app.config.instance);
        self.records.refresh().await?;
        let old = self.records.get(&key);
        let last = old.as_deref().cloned().unwrap_or(Leader { instance, ..Leader::default() });
        if self.seen.0 != last.renewals {
            self.seen = (last.renewals, Instant::now());
        }
        if last.instance != instance && self.seen.1.elapsed() < EXPIRY {
            return Ok(false);
        }
        self.app.machines.refresh().await?;
        let published_ms = self.published_ms.fetch_max(last.published_ms, Ordering::Relaxed).max(last.published_ms);
        self.records
            .swap(&key, old.as_deref(), Some(Leader { instance, renewals: last.renewals + 1, published_ms }))
            .await
    }
}

pub(super) async fn run(app: &Shared) {
    // A cluster without machines writes nothing.
    let (records, hosts) = (&app.machines.records, &app.machines.hosts);
    let (mut machine_changes, mut host_changes) = (records.changes(), hosts.changes());
    tokio::select! {
        _ = machine_changes.wait_for(|()| !records.after(&Key::default(), 1).is_empty()) => {}
        _ = host_changes.wait_for(|()| !hosts.after(&Key::default(), 1).is_empty()) => {}
    }
    let published_ms = &AtomicU64::new(0);
    let mut candidate =
        Candidate { app, records: Records::new(app.coordinators.clone()), published_ms, seen: (0, Instant::now()) };
    loop {
        while !candidate.leads().await.unwrap_or(false) {
            drop(app.machines.fleet());
            app.machines.unpublished.lock().clear();
            sleep(RENEW).await;
        }
        tracing::info!("this server is the controller of machines");
        let renewing = async {
            sleep(RENEW).await;
            // Without coordinators, no other server can take over either.
            while candidate.leads().await.unwrap_or(true) {
                sleep(RENEW).await;
            }
        };
        tokio::select! {
            () = renewing => {}
            () = controller::run(app) => {}
            () = events::publish(app, published_ms) => {}
        }
    }
}
