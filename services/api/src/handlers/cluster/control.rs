//! Pausing and firing triggers.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use nova_trigger_rules::{Kind, TriggerSpec};
use serde::Deserialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{own_triggers, store};
use crate::access::Caller;
use crate::access::keys::now_ms;
use crate::handlers::body;
use crate::handlers::submit::{SubmitBody, SubmittedBody, submit_one};
use crate::problem::Problem;
use crate::state::{App, Namespace, Prefer};

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FireBody {
    /// The input of the execution. For a schedule, the default is what it would pass now.
    #[schema(value_type = Option<Object>)]
    input: Option<Box<RawValue>>,
}

async fn find(app: &App, namespace: &str, id: &str) -> Result<TriggerSpec, Problem> {
    let found = own_triggers(app, namespace)
        .await?
        .into_iter()
        .find(|it| it.id == id)
        .ok_or_else(|| Problem::not_found("trigger"))?;
    TriggerSpec::parse_stored(id, &found.workflow, &found.spec).map_err(|problems| Problem::invalid_trigger(&problems))
}

async fn set(app: &App, namespace: String, id: &str, paused: bool) -> Result<StatusCode, Problem> {
    let spec = TriggerSpec { paused: Some(paused), ..find(app, &namespace, id).await? };
    store(app, namespace, spec).await.map(|_| StatusCode::NO_CONTENT)
}

/// Pause a trigger. The slots of a schedule are skipped, records wait in their topic, and a webhook answers 503.
#[utoipa::path(post, path = "/api/v1/triggers/{id}/pause", tag = "triggers", operation_id = "pauseTrigger",
    params(("id" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn pause(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    set(&app, namespace, &id, true).await
}

/// End the pause of a trigger.
#[utoipa::path(delete, path = "/api/v1/triggers/{id}/pause", tag = "triggers", operation_id = "resumeTrigger",
    params(("id" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn resume(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    set(&app, namespace, &id, false).await
}

/// Start the workflow of a trigger now, even if it is paused. The execution has the label `trigger`.
#[utoipa::path(post, path = "/api/v1/triggers/{id}/fire", tag = "triggers", operation_id = "fireTrigger",
    params(("id" = String, Path)), request_body = FireBody,
    responses((status = 200, body = SubmittedBody), (status = 404, body = Problem), (status = 422, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn fire(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(id): Path<String>,
    caller: Caller,
    request: Bytes,
) -> Result<Json<SubmittedBody>, Problem> {
    let FireBody { input } = if request.is_empty() { FireBody::default() } else { body::read(&request)? };
    let TriggerSpec { workflow, version, kind, .. } = find(&app, &namespace, &id).await?;
    let input = match (input, kind) {
        (None, Kind::Cron(cron)) => Some(RawValue::from_string(cron.input_at(&id, now_ms()))?),
        (input, _) => input,
    };
    let request =
        SubmitBody { workflow, version, input, labels: [("trigger".into(), id)].into(), idempotency_key: None };
    submit_one(&app, &namespace, &caller, request, Prefer::default(), &HeaderMap::new()).await.map(Json)
}
