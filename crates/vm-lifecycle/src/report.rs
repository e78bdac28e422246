//! What hosts report about a machine. Reports name a process by its instance, so that outdated ones change nothing.

use std::collections::BTreeMap;

use crate::machine::{CHECKPOINT, Machine, Purpose, Saved, State, Wanted};

/// What a host has seen. The first number is that of an instance, which for a target is that of its migration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Seen {
    /// It has loaded the saved state, and has not continued yet.
    Loaded(u64),
    /// It runs.
    Runs(u64),
    /// These ports accept connections.
    Ports(u64, BTreeMap<u16, String>),
    /// It is time for a checkpoint.
    CheckpointDue(u64),
    /// It has ended, with an error or without.
    Ended(u64, Option<String>),
    /// It is certainly gone, for a reason that lies with its host. The machine starts again.
    Vanished(u64, String),
    /// The target of a migration listens at this address.
    Listens(u64, String),
    /// The source of this migration stands still, and its memory was sent.
    Left(u64),
    /// The source of this migration has ended while it stood still for the last part.
    Lost(u64, String),
    /// The target of a migration is loaded.
    Arrived(u64),
    /// A migration cannot be completed.
    Broken(u64, String),
    /// A job is done. Unless it was a snapshot, the process is gone.
    Saved(Saved),
    /// The job with this number has failed.
    NotSaved(u64, String),
    /// This host has no copy any more.
    Cleaned(String),
}

impl Machine {
    /// Applies a report.
    pub fn report(&mut self, seen: &Seen) {
        let is_own = |instance: &u64| self.grant.is_some() && self.instance == *instance;
        let is_target = |instance: &u64| self.migration.as_ref().is_some_and(|it| it.number == *instance);
        match seen {
            Seen::Loaded(instance) if is_own(instance) => self.load = None,
            Seen::Runs(instance)
                if is_own(instance) && (self.wanted, self.state) == (Wanted::Running, State::Pending) =>
            {
                (self.state, self.recovers, self.has_disks) = (State::Running, false, true);
                self.note("running", &self.host.clone());
            }
            Seen::Ports(instance, ports) if is_own(instance) => self.ports.clone_from(ports),
            Seen::CheckpointDue(instance) if is_own(instance) && self.check_running().is_ok() => {
                self.save(Purpose::Snapshot(CHECKPOINT.into()));
            }
            Seen::Ended(instance, failure) if is_own(instance) => self.end(failure.as_deref()),
            Seen::Vanished(instance, why) if is_own(instance) => self.vanished(why),
            Seen::Broken(number, why) if is_target(number) => self.abort(why),
            Seen::Saved(saved) => self.finish_job(saved.number, Ok(saved)),
            Seen::NotSaved(number, why) => self.finish_job(*number, Err(why)),
            Seen::Cleaned(host) => drop(self.left_behind.remove(host)),
            _ => self.advance(seen),
        }
        // The commit point. Neither report alone proves anything: a target can be loaded after its source has continued.
        if let Some(migration) = self.migration.take_if(|it| (it.left || !it.lost.is_empty()) && it.arrived) {
            self.assign(&migration.to, migration.epoch, migration.number);
            self.next_number();
            self.note("migrated", &migration.to);
        }
    }

    fn advance(&mut self, seen: &Seen) {
        let Some(migration) = &mut self.migration else { return };
        match seen {
            Seen::Listens(number, address) if *number == migration.number => migration.address = Some(address.clone()),
            Seen::Left(number) if *number == migration.number => migration.left = true,
            Seen::Lost(number, why) if *number == migration.number => migration.lost.clone_from(why),
            Seen::Arrived(number) if *number == migration.number => migration.arrived = true,
            _ => {}
        }
    }

    fn vanished(&mut self, why: &str) {
        if self.wanted != Wanted::Running {
            return self.end(Some(why));
        }
        // The source may have continued after the target was loaded. Shared disks would then be newer than that memory.
        if let Some(migration) = self.migration.as_mut().filter(|it| it.arrived && !self.spec.writes_shared_disks()) {
            migration.left = true;
            return;
        }
        self.release();
        (self.state, self.recovers) = (State::Pending, true);
        self.complain("lost", why);
        let checkpoint = self.snapshots.get(CHECKPOINT).filter(|_| self.spec.checkpoint_seconds.is_some());
        if let Some(saved) = checkpoint.filter(|_| self.load.is_none()) {
            self.start_from(saved.clone());
        }
    }

    fn finish_job(&mut self, number: u64, result: Result<&Saved, &String>) {
        let Some(job) = self.job.take_if(|job| job.number == number) else { return };
        match (job.purpose, result) {
            (Purpose::Snapshot(name), Ok(saved)) => {
                self.note("snapshotTaken", &name);
                self.snapshots.insert(name, saved.clone());
            }
            (purpose, Ok(saved)) => {
                let request = self.request.take();
                self.release();
                (self.load, self.request) = (Some(saved.clone()), request);
                self.state = if purpose == Purpose::Suspend { State::Suspended } else { State::Pending };
                self.note("suspended", "");
            }
            (purpose, Err(why)) => {
                if purpose == Purpose::Suspend {
                    (self.wanted, self.state) = (Wanted::Running, State::Running);
                }
                self.give_up_move();
                self.complain("saveFailed", why);
            }
        }
    }
}
