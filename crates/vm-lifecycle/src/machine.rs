//! The record of a machine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::request::Size;
use crate::spec::{Spec, is_default};

/// Name of the snapshot that periodic checkpoints replace.
pub const CHECKPOINT: &str = "checkpoint";
/// Number of events that a record keeps.
const EVENTS: usize = 8;
/// Longest message, in bytes.
const MESSAGE: usize = 600;
/// Number of targets that a machine tries, one after the other.
const TARGETS: usize = 3;

/// What a user wants of a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Wanted {
    /// It runs.
    #[default]
    Running,
    /// It is off, and its memory is saved.
    Suspended,
    /// It is off.
    Stopped,
    /// It is off, and its record disappears.
    Deleted,
}

/// What its host has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It waits for a host, or its host has not done yet what is wanted.
    #[default]
    Pending,
    /// It runs.
    Running,
    /// It is off, and its memory is saved.
    Suspended,
    /// It is off.
    Stopped,
    /// It ended with an error, or cannot start.
    Failed,
}

/// A machine that moves to another host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// Number of the migration, and the instance that receives it.
    pub number: u64,
    /// The host that it moves to.
    pub to: String,
    /// Epoch of the lease of that host.
    pub epoch: u64,
    /// Where the target listens: the driver defines the format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Whether the source stands still and cannot continue by itself.
    #[serde(default)]
    pub left: bool,
    /// Whether the target is loaded completely, and stands still.
    #[serde(default)]
    pub arrived: bool,
    /// Why the source has ended after it had sent everything. Only the target can have the machine then.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub lost: String,
}

/// Why a machine is to move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    /// A user has asked for it.
    User,
    /// Its host is drained. Each drain of a host has another number.
    Drain(u64),
    /// Its host is short of processors or memory.
    Pressure,
    /// Its host is much fuller than another one.
    Balance,
}

/// A wish for another host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    /// The host, if it is not left to the controller.
    pub to: Option<String>,
    /// Why.
    pub cause: Cause,
    /// Targets that have failed.
    pub tried: Vec<String>,
}

/// Why the state of a machine is saved.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Purpose {
    /// It continues, and has a snapshot with this name.
    Snapshot(String),
    /// It ends, and continues when it is resumed.
    Suspend,
    /// It ends, and continues on another host.
    Move,
}

/// The order to save the state of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Job {
    /// Number of the saved state.
    pub number: u64,
    /// What it is for.
    pub purpose: Purpose,
}

/// A saved state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Saved {
    /// Id of the machine whose store has it.
    pub machine: String,
    /// Its number.
    pub number: u64,
    /// When it was saved, in milliseconds since 1970.
    pub at_ms: u64,
    /// The platform that can load its memory; `None` if it has no memory.
    pub platform: Option<String>,
    /// Whether it has copies of the disks.
    pub has_disks: bool,
    /// The hardware at that time.
    pub size: Size,
}

/// Something that has happened to a machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// Its number, from 1.
    pub number: u64,
    /// Its time, in milliseconds since 1970. See [`Machine::stamp`].
    pub at_ms: u64,
    /// What has happened.
    pub kind: String,
    /// Host, snapshot or reason.
    #[serde(default, skip_serializing_if = "is_default")]
    pub detail: String,
}

/// A machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// 32 hexadecimal digits, never used again.
    pub id: String,
    /// Its hardware.
    pub spec: Arc<Spec>,
    /// What is wanted of it.
    pub wanted: Wanted,
    /// What its host has reported.
    pub state: State,
    /// The host that has it or had it last. It is empty before the first start.
    pub host: String,
    /// Source of the numbers of instances, migrations and saved states. It only grows.
    pub generation: u64,
    /// Epoch of the lease under which its host may run it. Without one, it runs nowhere.
    #[serde(default, skip_serializing_if = "is_default")]
    pub grant: Option<u64>,
    /// Number of the only process that may run it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub instance: u64,
    /// Number of the valid copy of its local disks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub volume: u64,
    /// Whether it has run with its own disks. One that is missing then is an error, and is not created again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_disks: bool,
    /// Why it is in this state, or why the last migration or snapshot failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub message: String,
    /// The wish for another host, until it is fulfilled or given up.
    #[serde(default, skip_serializing_if = "is_default")]
    pub request: Option<Request>,
    /// The migration that is in progress.
    #[serde(default, skip_serializing_if = "is_default")]
    pub migration: Option<Migration>,
    /// The drain of its host in which all targets have failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failed_drain: Option<u64>,
    /// Hosts that have not confirmed yet that their copy is gone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub left_behind: BTreeSet<String>,
    /// Whether it starts because its last process was lost.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recovers: bool,
    /// The state that is being saved.
    #[serde(default, skip_serializing_if = "is_default")]
    pub job: Option<Job>,
    /// The state from which it starts next.
    #[serde(default, skip_serializing_if = "is_default")]
    pub load: Option<Saved>,
    /// Its snapshots, by name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub snapshots: BTreeMap<String, Saved>,
    /// Addresses of its forwarded ports that have accepted a connection.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ports: BTreeMap<u16, String>,
    /// Id of the execution that it belongs to, if it is that of a node.
    #[serde(default, skip_serializing_if = "is_default")]
    pub execution: String,
    /// Idempotency key of the task that waits for it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub task: String,
    /// Its last events.
    #[serde(default, skip_serializing_if = "is_default")]
    pub events: Vec<Event>,
}

impl Machine {
    /// A machine that is to run, on a certain host or on any.
    #[must_use]
    pub fn new(id: String, spec: Spec, host: Option<String>) -> Self {
        let request = host.map(|host| Request { to: Some(host), cause: Cause::User, tried: Vec::new() });
        let mut machine = Self { id, spec: Arc::new(spec), request, ..Self::default() };
        machine.note("created", "");
        machine
    }

    /// Gives new events their time.
    pub fn stamp(&mut self, now_ms: u64) {
        self.events.iter_mut().filter(|event| event.at_ms == 0).for_each(|event| event.at_ms = now_ms);
    }

    /// Whether it waits for a host.
    #[must_use]
    pub fn is_unplaced(&self) -> bool {
        self.wanted == Wanted::Running && self.grant.is_none()
    }

    /// All hosts that have something to do with it.
    pub fn hosts(&self) -> impl Iterator<Item = &String> {
        let own = Some(&self.host).filter(|host| !host.is_empty());
        own.into_iter().chain(self.migration.as_ref().map(|it| &it.to)).chain(&self.left_behind)
    }

    /// Whether a saved state may still be needed. Numbers are never used again, so an old record is enough to say no.
    #[must_use]
    pub fn needs_saved(&self, number: u64) -> bool {
        let mut all = self.snapshots.values().chain(&self.load).filter(|saved| saved.machine == self.id);
        let is_written = self.job.as_ref().is_some_and(|job| job.number == number);
        number > self.generation || is_written || all.any(|saved| saved.number == number)
    }

    /// The same for a copy of its local disks.
    #[must_use]
    pub fn needs_volume(&self, number: u64) -> bool {
        let is_written = self.migration.as_ref().is_some_and(|it| it.number == number);
        number > self.generation || is_written || number == self.volume
    }

    pub(crate) fn note(&mut self, kind: &str, detail: &str) {
        let number = self.events.last().map_or(1, |last| last.number + 1);
        self.events.push(Event { number, at_ms: 0, kind: kind.into(), detail: cut(detail) });
        self.events.drain(..self.events.len().saturating_sub(EVENTS));
    }

    /// Records an event whose reason also becomes the message.
    pub(crate) fn complain(&mut self, kind: &str, why: &str) {
        self.message = cut(why);
        self.note(kind, why);
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        self.generation += 1;
        self.generation
    }

    /// Lets a host run it as this instance.
    pub(crate) fn assign(&mut self, host: &str, epoch: u64, instance: u64) {
        if self.host != host {
            let former = std::mem::replace(&mut self.host, host.into());
            self.left_behind.extend(Some(former).filter(|former| !former.is_empty()));
            self.left_behind.remove(host);
            (self.volume, self.failed_drain) = (instance, None);
        }
        (self.grant, self.instance, self.request) = (Some(epoch), instance, None);
        self.message.clear();
        self.ports.clear();
    }

    /// Lets a host start it. It must run nowhere.
    pub fn place(&mut self, host: &str, epoch: u64) {
        assert!(self.is_unplaced(), "a machine is only placed when it runs nowhere");
        self.has_disks &= self.host == host || !self.spec.has_local_disks();
        let instance = self.next_number();
        self.assign(host, epoch, instance);
        self.note("placed", host);
    }

    /// Begins a live migration.
    pub fn send_to(&mut self, host: &str, epoch: u64) {
        self.migration = Some(Migration { number: self.next_number(), to: host.into(), epoch, ..Migration::default() });
        self.left_behind.remove(host);
        self.note("migrating", host);
    }

    pub(crate) fn save(&mut self, purpose: Purpose) {
        self.job = Some(Job { number: self.next_number(), purpose });
        self.message.clear();
    }

    /// Ends the migration that is in progress. The request stays if another target can be tried.
    pub(crate) fn abort(&mut self, why: &str) {
        let Some(migration) = self.migration.take() else { return };
        self.complain("migrationAborted", why);
        self.left_behind.insert(migration.to.clone());
        match &mut self.request {
            Some(request) if request.to.is_none() && request.tried.len() + 1 < TARGETS => {
                request.tried.push(migration.to)
            }
            _ => self.give_up_move(),
        }
        if !migration.lost.is_empty() {
            self.end(Some(&migration.lost));
        }
    }

    pub(crate) fn give_up_move(&mut self) {
        if let Some(Request { cause: Cause::Drain(number), .. }) = self.request.take() {
            self.failed_drain = Some(number);
        }
    }

    /// Records that no process runs it any more.
    pub(crate) fn release(&mut self) {
        self.left_behind.extend(self.migration.take().map(|migration| migration.to));
        (self.grant, self.job, self.request) = (None, None, None);
        self.ports.clear();
    }

    /// Records that it is off, and stays off.
    pub(crate) fn end(&mut self, failure: Option<&str>) {
        self.release();
        let is_unexpected = matches!(self.wanted, Wanted::Running | Wanted::Suspended);
        // How it ended does not matter to somebody who has switched it off.
        let failure = failure.filter(|_| is_unexpected);
        self.state = if failure.is_some() { State::Failed } else { State::Stopped };
        self.complain(if failure.is_some() { "failed" } else { "stopped" }, failure.unwrap_or_default());
        self.recovers = false;
        if is_unexpected {
            self.wanted = Wanted::Stopped;
        }
    }
}

fn cut(text: &str) -> String {
    text[..text.floor_char_boundary(MESSAGE)].replace(char::is_control, " ")
}
