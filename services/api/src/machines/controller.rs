//! Stores the decisions of [`nova_vm_lifecycle::Fleet`], expires leases, and deletes machines whose execution has ended.

use std::time::Duration;

use futures::future::join_all;
use nova_client::Repeat;
use nova_client::records::{Key, RecordError};
use nova_vm_lifecycle::{Change, Expiry, Host, Machine, Wanted};
use nova_wire::v1;
use tokio::time::{Instant, sleep};

use super::Machines;
use crate::state::Shared;

/// Number of decisions that are stored together.
const BATCH: usize = 256;
/// Interval between two checks of leases, pressure and balance, and pause after a failure.
const TICK: Duration = Duration::from_millis(500);
/// Number of machines whose execution is looked up in each tick.
const CHECKED: usize = 25;

pub(super) async fn run(app: &Shared) {
    tokio::join!(decide(&app.machines), watch_hosts(&app.machines), delete_orphans(app));
}

async fn decide(machines: &Machines) {
    let (mut records, mut hosts) = (machines.records.changes(), machines.hosts.changes());
    loop {
        let changes = machines.fleet().plan(BATCH);
        if changes.is_empty() {
            tokio::select! {
                _ = records.changed() => {}
                _ = hosts.changed() => {}
            }
        }
        store(machines, &changes).await;
    }
}

/// Replaces what the fleet has assumed by what is on record, also if the leadership ends meanwhile.
struct Assumed<'a>(&'a Machines, &'a [Change]);

impl Drop for Assumed<'_> {
    fn drop(&mut self) {
        let mut fleet = self.0.fleet();
        self.1.iter().for_each(|change| fleet.set_machine(&change.key, self.0.records.get(&change.key)));
    }
}

async fn store(machines: &Machines, changes: &[Change]) {
    if changes.is_empty() {
        return;
    }
    let _assumed = Assumed(machines, changes);
    let swaps = changes.iter().map(|it| machines.records.swap(&it.key, Some(&it.old), it.new.as_deref().cloned()));
    let failure = join_all(swaps).await.into_iter().find_map(Result::err);
    if let Some(error) = failure.or(machines.records.refresh().await.err().map(Into::into)) {
        tracing::warn!(%error, "a decision about a machine is not stored yet");
        sleep(TICK).await;
    }
}

async fn watch_hosts(machines: &Machines) {
    let (mut expiry, begun) = (Expiry::default(), Instant::now());
    loop {
        sleep(TICK).await;
        // After an outage of the coordinators, every host has a whole lease to come back.
        if machines.hosts.refresh().await.is_err() {
            expiry = Expiry::default();
            continue;
        }
        // The time is read after the records, so that no renewal seems older than it is.
        let (hosts, now_ms) = (machines.hosts.all(), begun.elapsed().as_millis() as u64);
        let due: Vec<_> = hosts.into_iter().filter(|(_, host)| expiry.is_due(host, now_ms)).collect();
        for (key, host) in due {
            let lost = Host { lost: true, ..Host::clone(&host) };
            if machines.hosts.swap(&key, Some(&host), Some(lost)).await.unwrap_or(false) {
                tracing::warn!(host = host.name, "a host of machines has lost its lease");
            }
        }
        let changes = machines.fleet().relieve(now_ms);
        store(machines, &changes).await;
    }
}

/// A worker deletes the machine of its task, unless it dies just when the task ends.
async fn delete_orphans(app: &Shared) {
    let mut last = Key::default();
    loop {
        sleep(TICK).await;
        let some = app.machines.records.after(&last, CHECKED);
        last = some.last().map(|(key, _)| key.clone()).unwrap_or_default();
        for (key, machine) in some.iter().filter(|(_, machine)| machine.wanted != Wanted::Deleted) {
            if let Err(error) = delete_if_orphan(app, key, machine).await {
                tracing::debug!(%error, machine = key.1, "the execution of a machine is not checked");
            }
        }
    }
}

async fn delete_if_orphan(app: &Shared, key: &Key, machine: &Machine) -> Result<(), RecordError> {
    let Ok(id) = u128::from_str_radix(&machine.execution, 16) else { return Ok(()) };
    let asking = app.coordinators.call(TICK, Repeat::Read, |mut member| async move {
        member
            .get_execution(v1::GetExecutionRequest {
                with_waits: false,
                execution: id.to_be_bytes().to_vec().into(),
                without_nodes: true,
            })
            .await
    });
    let mut deleted = machine.clone();
    if asking.await?.execution.is_none() && deleted.want(Wanted::Deleted).is_ok() {
        app.machines.records.swap(key, Some(machine), Some(deleted)).await?;
    }
    Ok(())
}
