//! JSON form of executions, from the state of the leader or from the history.

use std::collections::BTreeMap;

use nova_history::{EventRow, ExecutionRow};
use nova_program::{APPROVAL, NodeKind, Program};
use nova_wire::v1;
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

mod nodes;
mod paths;
pub(crate) mod waiting;

pub(crate) use nodes::Nodes;
pub(crate) use paths::{Paths, node_path};
use waiting::waiting_for;

/// An execution.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExecutionBody {
    /// Id of the execution, 32 hexadecimal digits.
    pub id: String,
    /// Namespace (tenant).
    pub namespace: String,
    /// Name of the workflow.
    pub workflow: String,
    /// Version of the workflow.
    pub version: u32,
    /// RUNNING, SUSPENDED, CANCELLING, COMPLETED, FAILED, CANCELLED or REJECTED.
    pub state: String,
    /// Start time, RFC 3339.
    pub started_at: String,
    /// End time, RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<String>,
    /// What started the execution: `api`, `trigger:<id>`, `execution:<id>` if a `workflow` node called it, or
    /// `rerun:<id>` if it runs that execution again.
    pub started_by: String,
    /// Labels from the submission.
    pub labels: BTreeMap<String, String>,
    /// Input.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub input: Option<Box<RawValue>>,
    /// Output, if the execution has completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub output: Option<Box<RawValue>>,
    /// Why the execution failed, was cancelled or was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
    /// Nodes of the execution. Lists of executions leave them out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeBody>,
    /// Number of nodes that `nodes` leaves out, because loops have run them more than 5,000 times.
    #[serde(skip_serializing_if = "is_zero")]
    #[schema(required = false)]
    pub nodes_omitted: u64,
    /// Number of the last event.
    pub events: u64,
    /// Maximum age of this information in milliseconds; 0 if it was read from the leader.
    pub age_ms: u64,
}

/// A node of an execution.
#[derive(Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeBody {
    /// Id of the node, after the ids of the nodes that contain it: `group/node`, `loop[2]/node`, `group/catch/node`.
    pub path: String,
    /// Scope instance that the node belongs to; 0 is the root of the workflow.
    pub scope: u32,
    /// PENDING, WAITING, QUEUED, RUNNING, RETRYING, CANCELLING, COMPLETED, FAILED, SKIPPED or CANCELLED.
    pub state: String,
    /// Number of attempts that were started.
    pub attempts: u32,
    /// Number of the worker that runs the current attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<u32>,
    /// Output.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub output: Option<Box<RawValue>>,
    /// Whether the output comes from the fallback of the node. `error` then has the error that the fallback replaced.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub degraded: bool,
    /// Error of the node or of its last attempt, or the error that its fallback replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorBody>,
    /// Why no worker can run the node at the moment, if it is QUEUED.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,
    /// Id of the execution that a `workflow` node has called.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution: Option<String>,
    /// Start time, RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// End time, RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<String>,
    /// Whether it has failed, even if a `catch` clause has handled that.
    #[serde(skip)]
    pub(crate) failed: bool,
    /// How often it has started.
    #[serde(skip)]
    pub(crate) visit: u32,
}

/// An error of a node or an execution.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ErrorBody {
    /// Stable code of lower-case segments, such as `http.5xx.503`.
    pub code: String,
    /// Description for people.
    pub message: String,
    /// Node where the error began.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// Additional data about the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub detail: Option<Box<RawValue>>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

pub(crate) use nova_wire::hex;

/// RFC 3339 in UTC, always with milliseconds, so that sorting the texts also sorts the times.
pub(crate) fn moment(ms: u64) -> String {
    let at = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", at.unwrap_or(jiff::Timestamp::MAX))
}

/// JSON of a user. A payload in the object store is shown as a reference (`$stored`).
pub(crate) fn json(payload: Option<&v1::Payload>) -> Option<Box<RawValue>> {
    let text = match payload?.kind.as_ref()? {
        v1::payload::Kind::Inline(bytes) => std::str::from_utf8(bytes).ok()?.to_owned(),
        v1::payload::Kind::Stored(stored) => {
            let hash = hex(&stored.hash);
            serde_json::json!({ "$stored": { "hash": hash, "size": stored.size } }).to_string()
        }
    };
    RawValue::from_string(text).ok()
}

pub(crate) fn error(failure: &v1::Failure) -> ErrorBody {
    let detail = failure.detail.as_ref().and_then(|bytes| std::str::from_utf8(bytes).ok());
    ErrorBody {
        code: failure.code.clone(),
        message: failure.message.clone(),
        node: failure.node.clone(),
        detail: detail.and_then(|text| RawValue::from_string(text.to_owned()).ok()),
    }
}

/// State, output and error of an outcome.
pub(crate) fn outcome(outcome: &v1::Outcome) -> (&'static str, Option<Box<RawValue>>, Option<ErrorBody>) {
    match &outcome.kind {
        Some(v1::outcome::Kind::Completed(output)) => ("COMPLETED", json(Some(output)), None),
        Some(v1::outcome::Kind::Failed(failure)) => ("FAILED", None, Some(error(failure))),
        Some(v1::outcome::Kind::Cancelled(reason)) => ("CANCELLED", None, Some(cancelled(reason))),
        None => ("FAILED", None, None),
    }
}

fn cancelled(reason: &str) -> ErrorBody {
    ErrorBody { code: "cancelled".into(), message: reason.into(), node: String::new(), detail: None }
}

pub(crate) fn execution_state(state: i32) -> &'static str {
    match v1::ExecutionState::try_from(state).unwrap_or_default() {
        v1::ExecutionState::Suspended => "SUSPENDED",
        v1::ExecutionState::Cancelling => "CANCELLING",
        v1::ExecutionState::Completed => "COMPLETED",
        v1::ExecutionState::Failed => "FAILED",
        v1::ExecutionState::Cancelled => "CANCELLED",
        v1::ExecutionState::Running | v1::ExecutionState::Unspecified => "RUNNING",
    }
}

fn node_state(state: i32) -> &'static str {
    match v1::NodeState::try_from(state).unwrap_or_default() {
        v1::NodeState::Pending => "PENDING",
        v1::NodeState::Evaluating | v1::NodeState::Waiting => "WAITING",
        v1::NodeState::Queued => "QUEUED",
        v1::NodeState::Running => "RUNNING",
        v1::NodeState::Retrying => "RETRYING",
        v1::NodeState::Cancelling => "CANCELLING",
        v1::NodeState::Completed => "COMPLETED",
        v1::NodeState::Failed => "FAILED",
        v1::NodeState::Skipped => "SKIPPED",
        v1::NodeState::Cancelled => "CANCELLED",
    }
}

/// Whether a node of an open execution waits for a worker.
pub(crate) fn is_queued(view: &v1::ExecutionView) -> bool {
    view.scopes.iter().flat_map(|scope| &scope.nodes).any(|node| node.state() == v1::NodeState::Queued)
}

/// Whether a workflow has nodes that call others.
pub(crate) fn has_calls(program: &Program) -> bool {
    program.nodes.iter().any(|node| matches!(node.kind, NodeKind::Call(_)))
}

/// The newest execution that each node has called, by scope instance and number of the node.
#[derive(Default)]
pub(crate) struct Calls(BTreeMap<(u32, u32), String>);

impl Calls {
    pub(crate) fn add(&mut self, entry: &EventRow) {
        for event in &entry.happened.events {
            if let Some(v1::execution_event::Kind::Called(v1::execution_event::Called {
                node: Some(at),
                execution,
                ..
            })) = &event.kind
            {
                self.0.insert((at.scope, at.node), hex(execution));
            }
        }
    }
}

/// An open execution. `workers` has all workers, if they are known.
pub(crate) fn live(
    view: &v1::ExecutionView,
    program: &Program,
    workers: Option<&[v1::WorkerView]>,
    mut calls: Calls,
) -> ExecutionBody {
    let mut nodes = Nodes::new(program);
    for scope in &view.scopes {
        nodes.enter(scope.scope, scope.body, scope.parent, scope.index);
        for node in &scope.nodes {
            let kind = program.nodes.get(node.node as usize).map(|node| &node.kind);
            let waiting_for = match (node.state(), kind, workers) {
                (v1::NodeState::Queued, Some(NodeKind::Work { kind, pool, .. }), Some(workers)) => {
                    waiting_for(pool, kind, node.losses, workers)
                }
                (v1::NodeState::Waiting, Some(NodeKind::Receive(receive)), _) if *receive.signal == *APPROVAL => {
                    Some("the decision of a person; see 'nova approval list'".to_owned())
                }
                _ => None,
            };
            nodes.set(
                (scope.scope, node.node),
                NodeBody {
                    state: node_state(node.state).into(),
                    attempts: node.attempts,
                    worker: node.worker,
                    output: json(node.output.as_ref()),
                    // A completed node only has a failure if its fallback replaced it.
                    degraded: node.state() == v1::NodeState::Completed && node.failure.is_some(),
                    error: node.failure.as_ref().map(error),
                    waiting_for,
                    execution: calls.0.remove(&(scope.scope, node.node)),
                    started_at: node.started_at_ms.map(moment),
                    ended_at: node.ended_at_ms.map(moment),
                    ..NodeBody::default()
                },
            );
        }
    }
    let (nodes, nodes_omitted) = nodes.finish();
    ExecutionBody {
        id: hex(&view.execution),
        namespace: view.namespace.clone(),
        workflow: view.workflow.clone(),
        version: view.version,
        state: execution_state(view.state).into(),
        started_at: moment(view.started_at_ms),
        ended_at: None,
        started_by: view.started_by.clone(),
        labels: view.labels.iter().map(|label| (label.name.clone(), label.value.clone())).collect(),
        input: json(view.input.as_ref()),
        output: None,
        error: None,
        nodes,
        nodes_omitted,
        events: view.events,
        age_ms: 0,
    }
}

/// An execution from history, without its nodes.
pub(crate) fn row(row: &ExecutionRow, age_ms: u64) -> ExecutionBody {
    let (_, output, mut error) = row.outcome.as_ref().map(outcome).unwrap_or_default();
    if let Some(rejection) = &row.rejection {
        let problem = crate::problem::Problem::rejected("", rejection);
        error = Some(ErrorBody { code: problem.code, message: problem.title, node: String::new(), detail: None });
    }
    ExecutionBody {
        id: hex(&row.id),
        namespace: row.namespace.clone(),
        workflow: row.workflow.clone(),
        version: row.version,
        state: row.state.clone(),
        started_at: moment(row.started_at_ms),
        ended_at: row.ended_at_ms.map(moment),
        started_by: row.started_by.clone(),
        labels: serde_json::from_str(&row.labels).unwrap_or_default(),
        input: json(row.input.as_ref()),
        output,
        error,
        nodes: Vec::new(),
        nodes_omitted: 0,
        events: row.events,
        age_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::moment;

    #[test]
    fn the_order_of_times_as_texts_is_that_of_the_times() {
        let times = [0, 1, 999, 1_000, 1_766_073_600_000, 1_766_073_600_010, 1_766_073_601_000, 253_402_207_200_999];
        let texts = times.map(moment);
        assert!(texts.is_sorted() && texts.iter().all(|text| text.len() == 24), "{texts:?}");
        assert_eq!(texts[4], "2025-12-18T16:00:00.000Z");
        assert!(moment(u64::MAX).starts_with("9999-12-30T"));
    }
}
