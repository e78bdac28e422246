//! Converts messages of the event topic to rows.

use std::collections::BTreeMap;

use nova_wire::v1;
use prost::Message;

/// The rows of a batch of messages.
#[derive(Default)]
pub(crate) struct Rows {
    pub events: Vec<Event>,
    pub executions: BTreeMap<Vec<u8>, Execution>,
    /// The positions that changed.
    pub positions: Positions,
}

/// Positions up to which the event topic was read.
#[derive(Clone, Default)]
pub(crate) struct Positions {
    /// Next offset, by partition.
    pub next: BTreeMap<u32, u64>,
    /// Highest outbox message number, by shard (rule 12). Several shards can share a partition.
    pub seen: BTreeMap<u32, u64>,
}

impl Positions {
    /// Goes back to `other` wherever that is behind.
    pub(crate) fn limit_to(&mut self, other: &Self) {
        for (own, other) in [(&mut self.next, &other.next), (&mut self.seen, &other.seen)] {
            own.iter_mut().for_each(|(number, at)| *at = other.get(number).map_or(0, |it| *it.min(at)));
        }
    }

    /// Removes the positions that `other` has reached.
    pub(crate) fn keep_beyond(&mut self, other: &Self) {
        self.next.retain(|partition, at| Some(&*at) > other.next.get(partition));
        self.seen.retain(|shard, at| Some(&*at) > other.seen.get(shard));
    }
}

pub(crate) struct Event {
    pub execution: Vec<u8>,
    pub first_number: u64,
    pub at_ms: u64,
    pub message: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct Execution {
    pub namespace: String,
    pub begun: Option<Begun>,
    /// Whether it was suspended or continued last.
    pub suspension: Option<Suspension>,
    pub ended: Option<Ended>,
    pub events: u64,
    pub attempts: u64,
    pub cpu_ms: u64,
    /// Time of the last event.
    pub last_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suspension {
    Suspended,
    Resumed,
}

pub(crate) struct Begun {
    pub workflow: String,
    pub version: u32,
    pub at_ms: u64,
    pub by: String,
    pub labels: String,
    pub input: Vec<u8>,
}

pub(crate) struct Ended {
    pub state: &'static str,
    pub at_ms: u64,
    pub outcome: Vec<u8>,
}

impl Execution {
    /// The state after these events. `RUNNING` can also mean that they do not change it.
    pub(crate) fn state(&self) -> &'static str {
        match (&self.ended, self.suspension) {
            (Some(ended), _) => ended.state,
            (None, Some(Suspension::Suspended)) => "SUSPENDED",
            (None, _) => "RUNNING",
        }
    }
}

impl Rows {
    /// Adds the events of one execution from one log entry.
    pub(crate) fn take(&mut self, at_ms: u64, happened: &v1::ExecutionEvents) {
        use v1::execution_event::Kind;
        if crate::triggers::is_mark(happened) {
            return;
        }
        let id = happened.execution.to_vec();
        let row = self.executions.entry(id.clone()).or_default();
        row.namespace.clone_from(&happened.namespace);
        row.last_ms = at_ms;
        row.events = happened.first_number + (happened.events.len() as u64).saturating_sub(1);
        for event in &happened.events {
            match &event.kind {
                Some(Kind::Accepted(accepted)) => {
                    let labels: serde_json::Map<_, _> = accepted
                        .labels
                        .iter()
                        .map(|label| (label.name.clone(), serde_json::Value::String(label.value.clone())))
                        .collect();
                    row.begun = Some(Begun {
                        workflow: accepted.workflow.clone(),
                        version: accepted.version,
                        at_ms,
                        by: accepted.started_by.clone(),
                        labels: serde_json::Value::Object(labels).to_string(),
                        input: accepted.input.as_ref().map(Message::encode_to_vec).unwrap_or_default(),
                    });
                }
                Some(Kind::AttemptStarted(_)) => row.attempts += 1,
                Some(Kind::CpuUsed(used)) => row.cpu_ms += u64::from(used.ms),
                Some(Kind::Suspended(_)) => row.suspension = Some(Suspension::Suspended),
                Some(Kind::Resumed(_)) => row.suspension = Some(Suspension::Resumed),
                Some(Kind::Ended(outcome)) => {
                    let state = match outcome.kind {
                        Some(v1::outcome::Kind::Completed(_)) => "COMPLETED",
                        Some(v1::outcome::Kind::Cancelled(_)) => "CANCELLED",
                        Some(v1::outcome::Kind::Failed(_)) | None => "FAILED",
                    };
                    row.ended = Some(Ended { state, at_ms, outcome: outcome.encode_to_vec() });
                }
                Some(Kind::Rejected(rejection)) => {
                    row.ended = Some(Ended { state: "REJECTED", at_ms, outcome: rejection.encode_to_vec() });
                }
                _ => {}
            }
        }
        let message = happened.encode_to_vec();
        self.events.push(Event { execution: id, first_number: happened.first_number, at_ms, message });
    }
}
