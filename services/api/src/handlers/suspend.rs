//! Suspends executions, and lets them continue.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use nova_engine::ids::ExecutionId;
use nova_engine::limits;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::executions::{Known, find};
use crate::access::Caller;
use crate::problem::Problem;
use crate::replies::Answer;
use crate::state::{App, Id, Namespace, PATIENCE, Shared};

/// Options for suspending an execution.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SuspendBody {
    /// Reason for people. It is shown in the events of the execution.
    pub reason: String,
}

/// Options for resuming an execution. There are none.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ResumeBody {}

/// State of an execution after the request.
#[derive(Debug, Serialize, ToSchema)]
pub struct SuspendedBody {
    /// Id of the execution, 32 hexadecimal digits.
    pub id: String,
    /// SUSPENDED or RUNNING.
    pub state: String,
}

/// Whether an execution stops or continues.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Suspend { reason: String },
    Resume,
}

/// Suspend an execution. Attempts that run on workers continue to their end, but nothing new starts, and timers stand
/// still until it is resumed.
#[utoipa::path(post, path = "/api/v1/executions/{id}/suspend", tag = "executions", params(("id" = String, Path)),
    request_body = SuspendBody,
    responses((status = 202, body = SuspendedBody), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem), (status = 504, body = Problem)))]
pub(crate) async fn suspend(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    caller: Caller,
    body: Bytes,
) -> Result<(StatusCode, Json<SuspendedBody>), Problem> {
    let SuspendBody { reason } = if body.is_empty() { SuspendBody::default() } else { super::body::read(&body)? };
    if reason.len() > limits::MAX_TEXT {
        return Err(Problem::too_long("reason", reason.len()));
    }
    changed(&app, &namespace, id, Change::Suspend { reason }, caller.name()).await
}

/// Let a suspended execution continue. Its timers have the time left that they had when it was suspended.
#[utoipa::path(post, path = "/api/v1/executions/{id}/resume", tag = "executions", params(("id" = String, Path)),
    request_body = ResumeBody,
    responses((status = 202, body = SuspendedBody), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 504, body = Problem)))]
pub(crate) async fn resume(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    caller: Caller,
    body: Bytes,
) -> Result<(StatusCode, Json<SuspendedBody>), Problem> {
    if !body.is_empty() {
        let ResumeBody {} = super::body::read(&body)?;
    }
    changed(&app, &namespace, id, Change::Resume, caller.name()).await
}

async fn changed(
    app: &Shared,
    namespace: &str,
    id: ExecutionId,
    to: Change,
    by: String,
) -> Result<(StatusCode, Json<SuspendedBody>), Problem> {
    if let Known::Ended(_) = find(app, namespace, id).await? {
        return Err(ended(id, "the execution has ended"));
    }
    let state = if matches!(to, Change::Resume) { "RUNNING" } else { "SUSPENDED" };
    change(app, id, to, by).await?;
    Ok((StatusCode::ACCEPTED, Json(SuspendedBody { id: id.to_string(), state: state.into() })))
}

fn ended(id: ExecutionId, title: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "execution.ended", title).execution(id.to_string())
}

/// Suspends an open execution, or lets it continue.
pub(super) async fn change(app: &Shared, id: ExecutionId, to: Change, by: String) -> Result<(), Problem> {
    let mut expected = app.replies.expect();
    let (resume, reason) = match to {
        Change::Suspend { reason } => (false, reason),
        Change::Resume => (true, String::new()),
    };
    let reply_to = Some(expected.reply_to());
    let command = v1::Suspend { execution: nova_wire::execution_bytes(id), resume, reason, by, reply_to };
    app.submitter.deliver(id.shard().0, v1::command::Kind::Suspend(command), PATIENCE).await?;
    match expected.next(PATIENCE).await {
        Some(Answer::Suspended(it)) if resume && !it.resumed => {
            let title = "the execution continues when the pause of its workflow, namespace or pool ends";
            Err(Problem::new(StatusCode::CONFLICT, "execution.paused", title).execution(id.to_string()))
        }
        Some(Answer::Suspended(_)) => Ok(()),
        Some(Answer::Cancelling(_)) => Err(ended(id, "the execution is being cancelled")),
        Some(Answer::Rejected(rejected)) => Err(Problem::rejected(&id.to_string(), &rejected.why.unwrap_or_default())),
        _ => Err(Problem::outcome_unknown("no decision arrived in time").execution(id.to_string())),
    }
}
