//! The decisions of the controller: where machines start, when they move, and what follows from the loss of a host.

use std::collections::BTreeSet;
use std::sync::Arc;

use nova_placement::Pool;

use super::{Fleet, Key};
use crate::host::Host;
use crate::machine::{Cause, Machine, Purpose, Wanted};
use crate::report::Seen;
use crate::spec::Migrate;

/// Number of machines that leave a host at the same time. More would share its network, and converge more slowly.
const AT_ONCE: usize = 4;
/// Pause between two machines that leave a host for pressure or balance, in milliseconds. Pressure is an average over a minute.
const RELIEF_MS: u64 = 60_000;
/// Difference between the used shares of the memory of two hosts from which on they are balanced, in percent.
const IMBALANCE: u64 = 25;

/// A decision. It only counts if it replaces exactly the old record.
#[derive(Clone, Debug)]
pub struct Change {
    /// The machine.
    pub key: Key,
    /// The record that the decision is based on.
    pub old: Arc<Machine>,
    /// The new record; `None` removes it.
    pub new: Option<Arc<Machine>>,
}

/// What becomes of a machine after a decision.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// Nothing is to be decided until it or one of its hosts changes.
    Settled,
    /// It waits for room elsewhere.
    Waits,
    /// Its record is removed.
    Gone,
}

impl Fleet {
    /// Decides up to `most` changes, and assumes that they are stored. The caller sets each machine again after the attempt.
    pub fn plan(&mut self, most: usize) -> Vec<Change> {
        let mut changes = Vec::new();
        if !std::mem::take(&mut self.changed) {
            return changes;
        }
        let open = self.open.iter().filter_map(|key| Some((key.clone(), Arc::clone(self.machines.get(key)?))));
        let mut open: Vec<_> = open.collect();
        // Machines that have lost their host come first, and then those that have waited longest.
        open.sort_by_key(|(_, machine)| (!machine.recovers, machine.events.last().map(|event| event.at_ms)));
        for (key, old) in open {
            let mut new = Machine::clone(&old);
            let outcome = self.decide(&key, &mut new);
            if outcome == Outcome::Gone || new != *old {
                changes.push(self.assume(key, old, (outcome != Outcome::Gone).then_some(new)));
            } else if outcome == Outcome::Settled {
                self.open.remove(&key);
            }
            if changes.len() == most {
                break;
            }
        }
        changes
    }

    fn assume(&mut self, key: Key, old: Arc<Machine>, new: Option<Machine>) -> Change {
        let new = new.map(Arc::new);
        self.set_machine(&key, new.clone());
        Change { key, old, new }
    }

    fn decide(&mut self, key: &Key, machine: &mut Machine) -> Outcome {
        self.notice_losses(machine);
        match self.hosts.get(&machine.host).filter(|host| !host.lost).cloned() {
            _ if machine.is_unplaced() => self.place(key, machine),
            Some(host) if machine.grant.is_some() => self.relocate(key, machine, &host),
            None if machine.grant.is_none() => self.substitute(machine),
            _ => Outcome::Settled,
        }
    }

    fn notice_losses(&self, machine: &mut Machine) {
        if let Some(migration) = &machine.migration
            && let Some(target) = self.hosts.get(&migration.to)
        {
            if target.has_lost(migration.epoch) {
                machine.abort(&format!("{} has lost its lease", target.name));
            } else if target.drain.is_some() && migration.lost.is_empty() {
                machine.abort(&format!("{} is drained", target.name));
            }
        }
        let Some((host, epoch)) = self.hosts.get(&machine.host).zip(machine.grant) else { return };
        let why = || format!("{} has lost its lease", host.name);
        if host.has_lost(epoch) && (machine.spec.is_fenced() || host.off) {
            machine.report(&Seen::Vanished(machine.instance, why()));
        } else if host.lost {
            machine.request = None;
            machine.abort(&why());
        }
    }

    fn place(&mut self, key: &Key, machine: &mut Machine) -> Outcome {
        let mut target = self.target(key, machine);
        // The room for a machine that was saved for a move may be gone. It then continues wherever it can.
        if target.is_none() && !machine.host.is_empty() && machine.request.take().is_some() {
            target = self.target(key, machine);
        }
        match target {
            Some(host) => machine.place(&host.name, host.epoch),
            None if machine.host.is_empty() && !self.ask(key, machine, Pool::could_fit) => {
                let why = self.refusals(key, machine).to_string();
                machine.end(Some(&why));
            }
            None => return Outcome::Waits,
        }
        Outcome::Settled
    }

    /// Finds another host for the data of a machine that is off, if its own is lost and there is work to do.
    fn substitute(&self, machine: &mut Machine) -> Outcome {
        match &machine.job {
            None if machine.wanted != Wanted::Deleted => {}
            None if machine.host.is_empty() => return Outcome::Gone,
            Some(job) => machine.report(&Seen::NotSaved(job.number, format!("{} is lost", machine.host))),
            None => match self.hosts.values().find(|host| !host.lost) {
                Some(host) => machine.host.clone_from(&host.name),
                None => return Outcome::Waits,
            },
        }
        Outcome::Settled
    }

    fn leaving(&self, host: &str) -> usize {
        self.leaving.get(host).map_or(0, BTreeSet::len)
    }

    fn relocate(&mut self, key: &Key, machine: &mut Machine, host: &Host) -> Outcome {
        if machine.migration.is_some() || machine.job.is_some() {
            return Outcome::Settled;
        }
        machine.request.take_if(|request| request.is_outdated(host));
        let mut moving = machine.clone();
        let drain = host.drain.filter(|_| machine.failed_drain != host.drain);
        if machine.request.is_none() && drain.is_none_or(|it| moving.request_move(None, Cause::Drain(it)).is_err()) {
            return Outcome::Settled;
        }
        if self.leaving(&host.name) >= AT_ONCE {
            return Outcome::Waits;
        }
        match (self.target(key, &moving), &machine.request) {
            (Some(_), _) if machine.spec.migrate == Migrate::Checkpoint => moving.save(Purpose::Move),
            (Some(target), _) => moving.send_to(&target.name, target.epoch),
            // A drain continues when there is room.
            (None, None) => return Outcome::Waits,
            (None, Some(request)) => {
                if request.tried.is_empty() {
                    moving.complain("migrationAborted", &self.refusals(key, machine).to_string());
                }
                moving.give_up_move();
            }
        }
        *machine = moving;
        Outcome::Settled
    }

    /// Lets one machine leave each host that is under pressure or much fuller than another one. See [`Fleet::plan`].
    pub fn relieve(&mut self, now_ms: u64) -> Vec<Change> {
        self.relieved.retain(|_, at| now_ms - *at < RELIEF_MS);
        let open = self.hosts.values().filter(|host| host.closed().is_none());
        let Some(emptiest) = open.map(|host| self.share(host, 0)).min() else { return Vec::new() };
        let is_due = |host: &&Arc<Host>| {
            let is_full = host.pressure || (host.balance && self.share(host, 0) >= emptiest + IMBALANCE);
            is_full && !host.lost && host.drain.is_none() && !self.relieved.contains_key(&host.name)
        };
        let hosts: Vec<_> = self.hosts.values().filter(is_due).cloned().collect();
        hosts.iter().filter_map(|host| self.relieve_host(host, now_ms)).collect()
    }

    /// The used share of the memory of a host in percent, with this many MiB more.
    fn share(&self, host: &Host, more: i64) -> u64 {
        self.used(&host.name).memory.saturating_add_signed(more) * 100 / host.offer.capacity.memory.max(1)
    }

    fn relieve_host(&mut self, host: &Host, now_ms: u64) -> Option<Change> {
        let may_go = |it: &Machine| {
            it.host == host.name && it.spec.migrate == Migrate::Live && it.spec.placement.affinity.is_empty()
        };
        let here = self.machines_of(&host.name).filter(|(_, machine)| may_go(machine));
        let mut here: Vec<_> = here.map(|(key, machine)| (key.clone(), Arc::clone(machine))).collect();
        here.sort_by_key(|(_, machine)| std::cmp::Reverse(machine.spec.resources()));
        if self.leaving(&host.name) > 0 {
            return None;
        }
        here.into_iter().find_map(|(key, old)| {
            let mut new = Machine::clone(&old);
            new.request_move(None, if host.pressure { Cause::Pressure } else { Cause::Balance }).ok()?;
            let (target, memory) = (self.target(&key, &new)?, i64::from(new.spec.memory));
            // If the target became the fuller one, the machine could come back.
            if !host.pressure && self.share(&target, memory) > self.share(host, -memory) {
                return None;
            }
            new.send_to(&target.name, target.epoch);
            self.relieved.insert(host.name.clone(), now_ms);
            Some(self.assume(key, old, Some(new)))
        })
    }
}
