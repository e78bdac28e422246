//! Pauses of pools, namespaces and workflows.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use nova_client::pools::pool_key;
use nova_client::records::{Key, Record};
use nova_engine::limits;
use nova_engine::policies::{ALL, PAUSE};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::Caller;
use crate::access::keys::now_ms;
use crate::pools;
use crate::problem::Problem;
use crate::state::{App, Namespace, Shared};
use crate::view::moment;

/// A pause. The executions that it concerns are suspended, and their timers stand still.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Pause {
    /// `pool`, `namespace` or `workflow`.
    pub kind: String,
    pub name: String,
    pub reason: String,
    /// Who requested it, if that is known.
    pub by: String,
    /// RFC 3339.
    pub since: String,
}

impl Record for Pause {
    const KIND: &str = PAUSE;
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PauseBody {
    /// Shown to everybody who asks why something waits.
    reason: String,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct PauseList {
    pauses: Vec<Pause>,
}

/// The kind and name of what a key pauses, if it exists.
async fn subject<'a>(app: &Shared, key: &'a Key) -> Result<(&'static str, &'a str), Problem> {
    match (&*key.0, &*key.1) {
        ("", pool) => pools::handlers::known(app, pool).await.map(|()| ("pool", pool)),
        (namespace, ALL) => app.workflows.exists(namespace, None).await.map(|()| ("namespace", namespace)),
        (namespace, name) => app.workflows.exists(namespace, Some(name)).await.map(|()| ("workflow", name)),
    }
}

async fn pause(app: &Shared, key: Key, caller: Caller, body: &[u8]) -> Result<StatusCode, Problem> {
    let PauseBody { reason } = if body.is_empty() { PauseBody::default() } else { super::body::read(body)? };
    if reason.len() > limits::MAX_TEXT {
        return Err(Problem::too_long("reason", reason.len()));
    }
    let (kind, name) = subject(app, &key).await?;
    let new = Pause { kind: kind.into(), name: name.into(), reason, by: caller.name(), since: moment(now_ms()) };
    app.pauses
        .update(&key, |old| Some(Pause { since: old.map_or(new.since.clone(), |it| it.since), ..new.clone() }))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn resume(app: &Shared, key: Key) -> Result<StatusCode, Problem> {
    if app.pauses.update(&key, |_| None).await?.is_none() {
        subject(app, &key).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Pauses of the namespace, of its workflows, and of pools.
#[utoipa::path(get, path = "/api/v1/pauses", tag = "pauses", operation_id = "pauses", responses((status = 200, body = PauseList)))]
pub(crate) async fn list(State(app): State<App>, Namespace(namespace): Namespace) -> Result<Json<PauseList>, Problem> {
    app.pauses.refresh().await?;
    let own = app.pauses.all().into_iter().filter(|((of, _), _)| of.is_empty() || *of == namespace);
    Ok(Json(PauseList { pauses: own.map(|(_, pause)| Pause::clone(&pause)).collect() }))
}

/// Pause a pool: executions are suspended when they need it.
#[utoipa::path(post, path = "/api/v1/pools/{name}/pause", tag = "pauses", operation_id = "pausePool",
    params(("name" = String, Path)), request_body = PauseBody,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn pause_pool(
    State(app): State<App>,
    Path(name): Path<String>,
    caller: Caller,
    body: Bytes,
) -> Result<StatusCode, Problem> {
    pause(&app, pool_key(&name), caller, &body).await
}

/// End the pause of a pool.
#[utoipa::path(delete, path = "/api/v1/pools/{name}/pause", tag = "pauses", operation_id = "resumePool",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn resume_pool(State(app): State<App>, Path(name): Path<String>) -> Result<StatusCode, Problem> {
    resume(&app, pool_key(&name)).await
}

/// Pause all executions of the namespace, also those that start later.
#[utoipa::path(post, path = "/api/v1/pause", tag = "pauses", operation_id = "pauseNamespace",
    request_body = PauseBody,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn pause_namespace(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    caller: Caller,
    body: Bytes,
) -> Result<StatusCode, Problem> {
    pause(&app, (namespace, ALL.into()), caller, &body).await
}

/// End the pause of a namespace.
#[utoipa::path(delete, path = "/api/v1/pause", tag = "pauses", operation_id = "resumeNamespace",
    responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn resume_namespace(
    State(app): State<App>,
    Namespace(namespace): Namespace,
) -> Result<StatusCode, Problem> {
    resume(&app, (namespace, ALL.into())).await
}

/// Pause all executions of a workflow, also those that start later.
#[utoipa::path(post, path = "/api/v1/workflows/{name}/pause", tag = "pauses", operation_id = "pauseWorkflow",
    params(("name" = String, Path)), request_body = PauseBody,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn pause_workflow(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    caller: Caller,
    body: Bytes,
) -> Result<StatusCode, Problem> {
    pause(&app, (namespace, name), caller, &body).await
}

/// End the pause of a workflow.
#[utoipa::path(delete, path = "/api/v1/workflows/{name}/pause", tag = "pauses", operation_id = "resumeWorkflow",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn resume_workflow(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    resume(&app, (namespace, name)).await
}
