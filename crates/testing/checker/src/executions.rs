//! Reconstructs the executions from their events.

use std::collections::{BTreeMap, BTreeSet};

use nova_wire::v1;
use serde_json::Value;
use v1::execution_event::Kind;
use v1::outbox_message::Body;

use crate::outbox::Outbox;
use crate::{Findings, Id};

/// How an execution ended.
#[derive(Clone, Debug, PartialEq)]
pub enum End {
    /// With this output.
    Completed(Value),
    /// With this code and message.
    Failed(String),
    /// After a cancel.
    Cancelled,
}

/// State of an execution according to its events.
#[derive(Clone, Debug, Default)]
pub struct Execution {
    /// How often it was accepted.
    pub accepted: u32,
    /// Why it was rejected.
    pub rejected: Option<v1::rejection::Kind>,
    /// How it ended.
    pub end: Option<End>,
    /// Whether a cancel was accepted.
    pub cancelled: bool,
    /// Tokens of the attempts that completed a node.
    pub(crate) completed: BTreeSet<u64>,
    /// Tokens that were assigned to workers.
    pub(crate) given: BTreeSet<u64>,
    /// Executions that it called.
    pub(crate) called: Vec<Id>,
    /// Its scope instances that also run after a cancel.
    cleanup: BTreeSet<u32>,
    workflow: String,
    events: u64,
    visits: BTreeMap<(u32, u32, u32), Visit>,
}

#[derive(Clone, Debug, Default)]
struct Visit {
    attempt: u32,
    token: u64,
    over: bool,
}

fn json(payload: Option<&v1::Payload>) -> Value {
    match payload.and_then(|it| it.kind.as_ref()) {
        Some(v1::payload::Kind::Inline(bytes)) => serde_json::from_slice(bytes).unwrap_or(Value::Null),
        _ => Value::Null,
    }
}

/// Builds the executions from the outbox messages. `cleanup` has the bodies of each workflow that also run after a
/// cancel. If they are not known, each body may be one of them.
pub(crate) fn fold(
    outbox: &Outbox,
    cleanup: Option<&BTreeMap<String, BTreeSet<u32>>>,
    findings: &mut Findings,
) -> BTreeMap<Id, Execution> {
    let mut executions: BTreeMap<Id, Execution> = BTreeMap::new();
    for message in outbox.messages.values() {
        let Some(Body::Events(happened)) = &message.body else { continue };
        let Some(id) = Id::of(&happened.execution) else {
            findings.add("B2", format!("events without an execution id: {happened:?}"));
            continue;
        };
        let execution = executions.entry(id).or_default();
        findings.check(happened.first_number == execution.events + 1, "B2", || {
            format!("{id}: event {} follows event {}", happened.first_number, execution.events)
        });
        execution.events += happened.events.len() as u64;
        for event in &happened.events {
            let Some(kind) = &event.kind else { continue };
            if let Kind::ScopeEntered(it) = kind {
                let cleans = |all: &BTreeMap<String, BTreeSet<u32>>| {
                    all.get(&execution.workflow).is_some_and(|bodies| bodies.contains(&it.body))
                };
                if cleanup.is_none_or(cleans) || execution.cleanup.contains(&it.parent) {
                    execution.cleanup.insert(it.scope);
                }
            }
            execution.take(id, kind, findings);
        }
    }
    for (id, execution) in &executions {
        let (accepted, rejected) = (execution.accepted, execution.rejected);
        findings.check(accepted <= 1, "A2", || format!("{id} started {accepted} times"));
        findings.check(rejected.is_some() != (accepted == 1), "B2", || {
            format!("{id} started {accepted} times, and its rejection is {rejected:?}")
        });
        let ended = execution.end.as_ref();
        findings.check(!execution.cancelled || ended.is_none_or(|end| *end == End::Cancelled), "D2", || {
            format!("{id} was cancelled, but its end is {ended:?}")
        });
        findings.check(accepted == 0 || execution.end.is_some(), "J2", || format!("{id} has not ended"));
    }
    executions
}

impl Execution {
    fn take(&mut self, id: Id, kind: &Kind, findings: &mut Findings) {
        findings.check(self.end.is_none(), "B1", || format!("{id}: event after the end: {kind:?}"));
        let begins = matches!(kind, Kind::Accepted(_) | Kind::Rejected(_));
        findings.check(begins || self.accepted == 1, "B2", || format!("{id}: event before the start: {kind:?}"));
        match kind {
            Kind::Accepted(it) => {
                self.accepted += 1;
                self.workflow.clone_from(&it.workflow);
            }
            Kind::Rejected(why) => self.rejected = Some(why.kind()),
            Kind::Ended(outcome) => self.end = end(outcome),
            Kind::AttemptStarted(it) => {
                self.begins(id, it.node.unwrap_or_default().scope, kind, findings);
                self.given.insert(it.token);
                let visit = self.visit(id, it.node, kind, findings);
                // An attempt that a worker declined does not count, and the next one has the same number (rule 20).
                let next = it.attempt == visit.attempt + 1 || it.attempt == visit.attempt;
                findings.check(next, "B8", || format!("{id}: after attempt {}: {kind:?}", visit.attempt));
                findings.check(it.token > visit.token, "C1", || format!("{id}: after token {}: {kind:?}", visit.token));
                (visit.attempt, visit.token) = (it.attempt, it.token);
            }
            Kind::Called(it) => {
                self.begins(id, it.node.unwrap_or_default().scope, kind, findings);
                self.called.extend(Id::of(&it.execution));
                self.visit(id, it.node, kind, findings);
            }
            Kind::NodeStarted(node) => {
                self.begins(id, node.scope, kind, findings);
                self.visit(id, Some(*node), kind, findings);
            }
            Kind::AttemptFailed(it) => drop(self.visit(id, it.node, kind, findings)),
            Kind::NodeCompleted(it) => {
                let visit = self.visit(id, it.node, kind, findings);
                visit.over = true;
                if let (token @ 1.., false) = (visit.token, it.degraded) {
                    self.completed.insert(token);
                }
            }
            Kind::NodeFailed(it) => self.visit(id, it.node, kind, findings).over = true,
            Kind::NodeSkipped(node) | Kind::NodeCancelled(node) => {
                self.visit(id, Some(*node), kind, findings).over = true;
            }
            Kind::CancelRequested(_) => self.cancelled = true,
            Kind::ScopeEntered(it) => self.begins(id, it.scope, kind, findings),
            Kind::VarSet(_) | Kind::Suspended(_) | Kind::Resumed(_) | Kind::CpuUsed(_) => {}
        }
    }

    /// D1: nothing starts after a cancel, except in `finally` and `compensate`.
    fn begins(&self, id: Id, scope: u32, kind: &Kind, findings: &mut Findings) {
        findings.check(!self.cancelled || self.cleanup.contains(&scope), "D1", || {
            format!("{id}: start after a cancel: {kind:?}")
        });
    }

    /// B4: nothing happens to a visit of a node after it has ended.
    fn visit(&mut self, id: Id, node: Option<v1::NodeRef>, kind: &Kind, findings: &mut Findings) -> &mut Visit {
        let node = node.unwrap_or_default();
        let visit = self.visits.entry((node.scope, node.node, node.visit)).or_default();
        findings.check(!visit.over, "B4", || format!("{id}: event of a node that had ended: {kind:?}"));
        visit
    }
}

fn end(outcome: &v1::Outcome) -> Option<End> {
    Some(match outcome.kind.as_ref()? {
        v1::outcome::Kind::Completed(output) => End::Completed(json(Some(output))),
        v1::outcome::Kind::Failed(failure) => End::Failed(format!("{}: {}", failure.code, failure.message)),
        v1::outcome::Kind::Cancelled(_) => End::Cancelled,
    })
}
