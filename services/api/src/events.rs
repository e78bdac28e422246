//! JSON form of events.

mod schema;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;

use nova_history::EventRow;
use nova_program::Program;
use nova_wire::v1;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

pub(crate) use self::schema::EventBody;
use crate::view::{ErrorBody, Paths, error, json as raw, moment, node_path, outcome};

/// An event with its fields. Values from users are kept as they were written, because a [`Value`] would round their
/// numbers.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub struct Rendered(BTreeMap<String, Field>);

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Field {
    Own(Value),
    User(Option<Box<RawValue>>),
    Error(Option<ErrorBody>),
}

impl Rendered {
    fn insert(&mut self, name: String, value: Value) {
        self.0.insert(name, Field::Own(value));
    }

    fn user(&mut self, name: &str, value: Option<Box<RawValue>>) {
        self.0.insert(name.into(), Field::User(value));
    }

    fn error(&mut self, name: &str, error: Option<ErrorBody>) {
        self.0.insert(name.into(), Field::Error(error));
    }
}

/// A field that does not contain data from users; null for all other fields.
impl Index<&str> for Rendered {
    type Output = Value;

    fn index(&self, name: &str) -> &Value {
        match self.0.get(name) {
            Some(Field::Own(value)) => value,
            _ => &Value::Null,
        }
    }
}

impl fmt::Display for Rendered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

/// Turns the events of one execution into JSON, in order.
pub(crate) struct Renderer<'a> {
    pub program: &'a Program,
    pub paths: Paths,
}

impl<'a> Renderer<'a> {
    pub(crate) fn new(program: &'a Program) -> Self {
        let mut paths = Paths::default();
        paths.enter(0, 0, 0, 0);
        Self { program, paths }
    }

    /// The events of one history entry whose numbers are above `after`.
    pub(crate) fn entry(&mut self, row: &EventRow, after: u64) -> Vec<Rendered> {
        let mut all = Vec::new();
        for (event, number) in row.happened.events.iter().zip(row.happened.first_number..) {
            let rendered = self.event(event, number, row.at_ms);
            if number > after && !self.sets_own(event) {
                all.push(rendered);
            }
        }
        all
    }

    /// Whether the event sets a variable that the document does not contain.
    fn sets_own(&self, event: &v1::ExecutionEvent) -> bool {
        let Some(v1::execution_event::Kind::VarSet(it)) = &event.kind else { return false };
        self.program.variables.get(it.var as usize).is_some_and(|var| var.name.starts_with('.'))
    }

    fn event(&mut self, event: &v1::ExecutionEvent, number: u64, at_ms: u64) -> Rendered {
        use v1::execution_event::Kind;
        let mut out = Rendered::default();
        out.insert("number".into(), number.into());
        out.insert("at".into(), moment(at_ms).into());
        let kind = match &event.kind {
            Some(Kind::Accepted(it)) => {
                out.insert("workflow".into(), it.workflow.clone().into());
                out.insert("version".into(), it.version.into());
                out.insert("startedBy".into(), it.started_by.clone().into());
                out.user("input", raw(it.input.as_ref()));
                "accepted"
            }
            Some(Kind::ScopeEntered(it)) => {
                self.paths.enter(it.scope, it.body, it.parent, it.index);
                out.insert("scope".into(), it.scope.into());
                "scopeEntered"
            }
            Some(Kind::NodeStarted(place)) => {
                self.place(&mut out, Some(place));
                "nodeStarted"
            }
            Some(Kind::Called(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.insert("execution".into(), crate::view::hex(&it.execution).into());
                out.user("input", raw(it.input.as_ref()));
                "workflowCalled"
            }
            Some(Kind::AttemptStarted(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.insert("attempt".into(), it.attempt.into());
                out.insert("worker".into(), it.worker.into());
                "attemptStarted"
            }
            Some(Kind::AttemptFailed(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.insert("attempt".into(), it.attempt.into());
                out.error("error", it.failure.as_ref().map(error));
                out.insert("retryAt".into(), moment(it.retry_at_ms).into());
                "attemptFailed"
            }
            Some(Kind::NodeCompleted(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.user("output", raw(it.output.as_ref()));
                if it.degraded {
                    out.insert("degraded".into(), true.into());
                    if it.failure.is_some() {
                        out.error("error", it.failure.as_deref().map(error));
                    }
                }
                "nodeCompleted"
            }
            Some(Kind::NodeFailed(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.error("error", it.failure.as_ref().map(error));
                out.insert("handled".into(), it.handled.into());
                "nodeFailed"
            }
            Some(Kind::NodeSkipped(place)) => {
                self.place(&mut out, Some(place));
                "nodeSkipped"
            }
            Some(Kind::NodeCancelled(place)) => {
                self.place(&mut out, Some(place));
                "nodeCancelled"
            }
            Some(Kind::VarSet(it)) => {
                out.insert("scope".into(), it.scope.into());
                let name = self.program.variables.get(it.var as usize).map(|var| var.name.to_string());
                out.insert("var".into(), name.into());
                out.user("value", raw(it.value.as_ref()));
                "varSet"
            }
            Some(Kind::CancelRequested(reason)) => {
                out.insert("reason".into(), reason.clone().into());
                "cancelRequested"
            }
            Some(Kind::Suspended(reason)) => {
                out.insert("reason".into(), reason.clone().into());
                "suspended"
            }
            Some(Kind::CpuUsed(it)) => {
                self.place(&mut out, it.node.as_ref());
                out.insert("cpuMs".into(), it.ms.into());
                "cpuUsed"
            }
            Some(Kind::Resumed(_)) => "resumed",
            Some(Kind::Ended(it)) => {
                let (state, output, error) = outcome(it);
                out.insert("state".into(), state.into());
                if output.is_some() {
                    out.user("output", output);
                }
                if error.is_some() {
                    out.error("error", error);
                }
                "ended"
            }
            Some(Kind::Rejected(rejection)) => {
                let problem = crate::problem::Problem::rejected("", rejection);
                out.insert("error".into(), json!({ "code": problem.code, "message": problem.title }));
                "rejected"
            }
            None => "unknown",
        };
        if !event.by.is_empty() {
            out.insert("by".into(), event.by.clone().into());
        }
        out.insert("type".into(), kind.into());
        debug_assert!(schema::describes(kind, out.0.keys()), "the schema of events lacks a part of {out}");
        out
    }

    fn place(&self, out: &mut Rendered, place: Option<&v1::NodeRef>) {
        out.insert("node".into(), node_path(&self.paths, self.program, place).into());
        if let Some(place) = place.filter(|place| place.visit > 1) {
            out.insert("visit".into(), place.visit.into());
        }
    }
}

/// Whether this entry contains the last event of the execution.
pub(crate) fn is_last(row: &EventRow) -> bool {
    use v1::execution_event::Kind;
    let last = row.happened.events.last().and_then(|event| event.kind.as_ref());
    matches!(last, Some(Kind::Ended(_) | Kind::Rejected(_)))
}
