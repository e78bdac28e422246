//! Virtual machines. Requests change their records, one API server decides where they run, and their hosts act on that.

mod bodies;
mod controller;
mod events;
pub(crate) mod handlers;
pub(crate) mod hosts;
mod leadership;

use std::collections::BTreeSet;

use axum::http::StatusCode;
use nova_client::machines::host_key;
use nova_client::records::{Key, RecordError, Records};
use nova_client::{ClientError, Coordinators};
use nova_vm_lifecycle::{Fleet, Host, Machine};
use parking_lot::{Mutex, MutexGuard};

use crate::problem::Problem;
use crate::state::App;

/// A copy of all hosts and machines.
pub(crate) struct Machines {
    records: Records<Machine>,
    hosts: Records<Host>,
    fleet: Mutex<Fleet>,
    /// Machines that may have events which are not on the bus.
    unpublished: Mutex<BTreeSet<Key>>,
}

impl Machines {
    pub(crate) fn new(coordinators: &Coordinators) -> Self {
        let (records, hosts) = (Records::new(coordinators.clone()), Records::new(coordinators.clone()));
        Self { records, hosts, fleet: Mutex::default(), unpublished: Mutex::default() }
    }

    async fn refresh(&self) -> Result<(), ClientError> {
        tokio::try_join!(self.records.refresh(), self.hosts.refresh()).map(drop)
    }

    /// Sent and remaining bytes of the migration of a machine.
    fn progress(&self, machine: &Machine) -> Option<(u64, u64)> {
        machine.migration.as_ref()?;
        self.hosts.get(&host_key(&machine.host))?.progress.get(&machine.id).copied()
    }

    /// The fleet with all records that were read so far.
    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        let mut fleet = self.fleet.lock();
        for key in self.hosts.take_changed() {
            fleet.set_host(&key.1, self.hosts.get(&key));
        }
        for key in self.records.take_changed() {
            fleet.set_machine(&key, self.records.get(&key));
            self.unpublished.lock().insert(key);
        }
        fleet
    }
}

/// Follows the records, and is their controller whenever no other API server is.
pub(crate) async fn run(app: App) {
    tokio::join!(app.machines.records.follow(), app.machines.hosts.follow(), leadership::run(&app));
}

fn conflict(code: &str, detail: impl ToString) -> Problem {
    Problem::new(StatusCode::CONFLICT, code, "this is not possible now").detail(detail.to_string())
}

fn problem<E: std::fmt::Display>(what: &str, error: RecordError<E>) -> Problem {
    match error {
        RecordError::Missing => Problem::not_found(what),
        RecordError::Refused(why) => conflict("machine.refused", why),
        other => other.into(),
    }
}
