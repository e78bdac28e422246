//! What a host must do next with a machine.

use crate::machine::{Job, Machine, Migration, State, Wanted};
use crate::report::Seen;

/// A host with its lease.
#[derive(Clone, Copy, Debug)]
pub struct Holder<'a> {
    /// Name of the host.
    pub name: &'a str,
    /// Epoch of its lease.
    pub epoch: u64,
}

/// What a host owes a machine, according to its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty<'a> {
    /// No process of it may exist here.
    Nothing,
    /// It runs here.
    Run,
    /// Its state is saved.
    Save(&'a Job),
    /// It is sent to a target that listens.
    Send(&'a Migration),
    /// It is received.
    Receive(&'a Migration),
}

/// The process of a machine on a host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Process {
    /// Its instance.
    pub instance: u64,
    /// What it does.
    pub phase: Phase,
}

/// What a process does. Numbers are those of the migration or job that it has begun last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// It waits for memory at this address.
    Listens(String),
    /// It stands still, and can continue.
    Ready,
    /// It runs.
    Runs,
    /// It runs while its disks and memory are sent.
    Sends(u64),
    /// It stands still while the last part of its memory is sent.
    Finishes(u64),
    /// Its memory was sent, and it stands still.
    Left(u64),
    /// It runs, and sending has failed for this reason.
    Unsent(u64, String),
}

/// The next step of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Wait for a change.
    Wait,
    /// Start this instance, which stands still at first.
    Start(u64),
    /// Let the machine continue.
    Continue,
    /// Start a process that receives this migration.
    Listen(u64),
    /// Send this migration to this address.
    Send(u64, String),
    /// Stop sending. The machine goes on here.
    StopSending,
    /// Carry out a job, and report its result.
    Save(Job),
    /// End the process.
    Kill,
    /// Report this.
    Report(Seen),
    /// Remove the data and the record.
    Forget,
}

impl Machine {
    /// What a host owes this machine.
    #[must_use]
    pub fn duty(&self, host: Holder<'_>) -> Duty<'_> {
        let is_own = self.host == host.name;
        let is_granted = is_own && self.grant.is_some_and(|epoch| epoch == host.epoch || !self.spec.is_fenced());
        match (&self.job, &self.migration) {
            (Some(job), _) if is_granted || (is_own && self.grant.is_none()) => Duty::Save(job),
            (_, Some(it)) if it.to == host.name && it.epoch == host.epoch => Duty::Receive(it),
            _ if !is_granted || self.wanted != Wanted::Running => Duty::Nothing,
            (_, Some(it)) if it.address.is_some() => Duty::Send(it),
            _ => Duty::Run,
        }
    }
}

/// The next step of a host, from the record that it knows and its process.
#[must_use]
pub fn next(machine: &Machine, host: Holder<'_>, process: Option<&Process>) -> Step {
    let duty = machine.duty(host);
    let Some(Process { instance, phase }) = process else { return without_process(machine, host.name, duty) };
    match (duty, phase) {
        (Duty::Receive(migration), _) if migration.number == *instance => receive(migration, phase),
        (Duty::Nothing | Duty::Receive(_), _) | (_, Phase::Listens(_)) => Step::Kill,
        _ if machine.grant.is_none() || machine.instance != *instance => Step::Kill,
        (Duty::Send(it), Phase::Sends(number) | Phase::Finishes(number)) if it.number == *number => Step::Wait,
        (Duty::Send(it), Phase::Left(number)) if it.number == *number => {
            // The target reports first. So the machine stands still for two changes of the record, and not for three.
            if it.arrived { Step::Report(Seen::Left(*number)) } else { Step::Wait }
        }
        (Duty::Send(it), Phase::Unsent(number, why)) if it.number == *number => {
            Step::Report(Seen::Broken(*number, format!("{} cannot receive the machine: {why}", it.to)))
        }
        (_, Phase::Sends(_) | Phase::Finishes(_) | Phase::Unsent(..)) => Step::StopSending,
        (Duty::Save(job), Phase::Left(number)) if job.number == *number => Step::Save(job.clone()),
        // Once the machine writes to its disks, the saved memory must never be loaded again.
        (_, Phase::Ready) if machine.load.is_some() => Step::Report(Seen::Loaded(*instance)),
        // A machine that has left continues only here, after its migration was aborted on record.
        (_, Phase::Ready | Phase::Left(_)) => Step::Continue,
        (Duty::Save(job), Phase::Runs) => Step::Save(job.clone()),
        (Duty::Send(it), Phase::Runs) => Step::Send(it.number, it.address.clone().unwrap_or_default()),
        (Duty::Run, Phase::Runs) if machine.state == State::Pending => Step::Report(Seen::Runs(*instance)),
        (Duty::Run, Phase::Runs) => Step::Wait,
    }
}

fn receive(migration: &Migration, phase: &Phase) -> Step {
    match phase {
        Phase::Listens(address) if migration.address.is_none() => {
            Step::Report(Seen::Listens(migration.number, address.clone()))
        }
        Phase::Ready if !migration.arrived => Step::Report(Seen::Arrived(migration.number)),
        Phase::Listens(_) | Phase::Ready => Step::Wait,
        _ => Step::Kill,
    }
}

fn without_process(machine: &Machine, host: &str, duty: Duty<'_>) -> Step {
    let is_own = machine.host == host;
    match duty {
        Duty::Nothing if is_own && machine.wanted == Wanted::Deleted => Step::Forget,
        Duty::Nothing if is_own && machine.wanted == Wanted::Stopped && machine.grant.is_some() => {
            Step::Report(Seen::Ended(machine.instance, None))
        }
        Duty::Nothing if machine.left_behind.contains(host) => Step::Report(Seen::Cleaned(host.into())),
        Duty::Nothing => Step::Wait,
        Duty::Save(job) => Step::Save(job.clone()),
        Duty::Run if machine.state == State::Pending => Step::Start(machine.instance),
        Duty::Send(migration) if !migration.lost.is_empty() => Step::Wait,
        Duty::Run | Duty::Send(_) => {
            Step::Report(Seen::Vanished(machine.instance, format!("its process on {host} is gone")))
        }
        // The memory was sent to a process that is gone, so only the source has it.
        Duty::Receive(migration) if migration.address.is_some() => {
            Step::Report(Seen::Broken(migration.number, format!("the copy of the machine on {host} is lost")))
        }
        Duty::Receive(migration) => Step::Listen(migration.number),
    }
}
