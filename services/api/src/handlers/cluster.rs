//! Workers and triggers.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use nova_client::Repeat;
use nova_trigger_rules::TriggerSpec;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

use self::triggers::TriggerBody;
use crate::problem::Problem;
use crate::state::{App, Namespace, PATIENCE};

mod anew;
pub(crate) mod control;
mod input;
mod triggers;

/// A worker.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerBody {
    /// Number of the worker.
    pub worker: u32,
    /// Name of the worker.
    pub name: String,
    /// Pool of the worker.
    pub pool: String,
    /// Kinds of task that the worker offers.
    pub kinds: Vec<String>,
    /// Labels.
    pub labels: BTreeMap<String, String>,
    /// CONNECTED, DRAINING or GONE.
    pub state: String,
    /// Whether the worker is in quarantine: it runs only tasks that were on lost workers, to find the task that causes
    /// the losses.
    pub quarantine: bool,
    /// Number of attempts that the worker can run at the same time.
    pub slots: u32,
    /// Number of attempts that the worker runs at the moment.
    pub leases: u32,
}

/// All workers.
#[derive(Debug, Serialize, ToSchema)]
pub struct WorkerList {
    /// Workers, sorted by number.
    pub workers: Vec<WorkerBody>,
}

/// Options for draining a worker.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DrainBody {
    /// `false` ends the drain, so that the worker gets new attempts again.
    pub draining: bool,
}

impl Default for DrainBody {
    fn default() -> Self {
        Self { draining: true }
    }
}

/// Triggers of a namespace.
#[derive(Debug, Serialize, ToSchema)]
pub struct TriggerList {
    /// Triggers, sorted by id.
    pub triggers: Vec<TriggerBody>,
}

fn worker(view: v1::WorkerView) -> WorkerBody {
    let state = match (view.session, view.draining) {
        (None, _) => "GONE",
        (Some(_), true) => "DRAINING",
        (Some(_), false) => "CONNECTED",
    };
    WorkerBody {
        worker: view.worker,
        name: view.name,
        pool: view.pool,
        kinds: view.kinds,
        labels: view.labels.into_iter().map(|label| (label.name, label.value)).collect(),
        state: state.into(),
        quarantine: view.quarantine,
        slots: view.capacity,
        leases: view.leases,
    }
}

/// All workers, with their slots and current attempts.
#[utoipa::path(get, path = "/api/v1/workers", tag = "workers",
    responses((status = 200, body = WorkerList), (status = 503, body = Problem)))]
pub(crate) async fn workers(State(app): State<App>) -> Result<Json<WorkerList>, Problem> {
    Ok(Json(WorkerList { workers: app.coordinators.workers().await?.workers.into_iter().map(worker).collect() }))
}

/// Drain a worker: it finishes its current attempts and gets no new ones.
#[utoipa::path(post, path = "/api/v1/workers/{name}/drain", tag = "workers", params(("name" = String, Path)),
    request_body = DrainBody,
    responses((status = 202), (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn drain(State(app): State<App>, Path(name): Path<String>, body: Bytes) -> Result<Response, Problem> {
    let body: DrainBody = if body.is_empty() { DrainBody::default() } else { super::body::read(&body)? };
    let found = app.coordinators.workers().await?.workers.into_iter().find(|worker| worker.name == name);
    let found = found.ok_or_else(|| Problem::not_found(&format!("worker {name}")))?;
    let drain = v1::Drain { worker: found.worker, draining: body.draining };
    let asking =
        app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| async move { member.drain_worker(drain).await });
    match asking.await?.result {
        Some(v1::drain_response::Result::Refused(refusal)) => Err(Problem::refused(&refusal)),
        _ => {
            let state = if body.draining { "DRAINING" } else { "CONNECTED" };
            Ok((StatusCode::ACCEPTED, Json(serde_json::json!({ "name": name, "state": state }))).into_response())
        }
    }
}

/// Create or change a trigger.
#[utoipa::path(post, path = "/api/v1/triggers", tag = "triggers", request_body(content = Object),
    responses((status = 201), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn put_trigger(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    body: Bytes,
) -> Result<Response, Problem> {
    super::body::names_keys_once(&body)?;
    let spec = TriggerSpec::parse(&body).map_err(|problems| Problem::invalid_trigger(&problems))?;
    if matches!(&*spec.id, "." | "..") {
        return Err(Problem::bad_request(format!("id: '{}' cannot be part of a URL", spec.id)));
    }
    let mut misfits = input::rounded(&spec);
    if !spec.workflow.is_empty() {
        let workflow = app.workflows.get(&namespace, &spec.workflow, spec.version).await?;
        misfits.extend(input::misfits(&spec, &workflow.compiled));
    }
    if !misfits.is_empty() {
        return Err(Problem::invalid_trigger(&misfits));
    }
    Ok((StatusCode::CREATED, Json(store(&app, namespace, spec).await?)).into_response())
}

async fn store(app: &App, namespace: String, mut spec: TriggerSpec) -> Result<serde_json::Value, Problem> {
    let before = own_triggers(app, &namespace).await?.into_iter().find(|it| it.id == spec.id);
    let was_paused =
        before.as_ref().and_then(|it| TriggerSpec::parse_stored(&it.id, &it.workflow, &it.spec).ok()?.paused);
    spec.paused = spec.paused.or(was_paused);
    let skips_slots = was_paused == Some(true) && matches!(spec.kind, nova_trigger_rules::Kind::Cron(_));
    if skips_slots || !before.is_some_and(|before| anew::goes_on(&before, &spec)) {
        anew::begin(app, &namespace, &spec).await?;
    }
    let stored = spec.to_value();
    let trigger = v1::Trigger { namespace, id: spec.id, workflow: spec.workflow, spec: stored.to_string().into() };
    let asking = app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| {
        let trigger = trigger.clone();
        async move { member.put_trigger(trigger).await }
    });
    match asking.await?.result {
        Some(v1::put_response::Result::Refused(refusal)) => Err(Problem::refused(&refusal)),
        _ => Ok(stored),
    }
}

async fn own_triggers(app: &App, namespace: &str) -> Result<Vec<v1::Trigger>, Problem> {
    let request = v1::GetCatalogueRequest::default();
    let asking =
        app.coordinators.call(PATIENCE, Repeat::Read, |mut member| async move { member.get_catalogue(request).await });
    Ok(asking.await?.triggers.into_iter().filter(|trigger| trigger.namespace == namespace).collect())
}

/// Triggers of the namespace, each with its next slot and its latest result.
#[utoipa::path(get, path = "/api/v1/triggers", tag = "triggers",
    responses((status = 200, body = TriggerList), (status = 503, body = Problem)))]
pub(crate) async fn triggers(
    State(app): State<App>,
    Namespace(namespace): Namespace,
) -> Result<Json<TriggerList>, Problem> {
    let own = own_triggers(&app, &namespace).await?;
    Ok(Json(TriggerList { triggers: triggers::all(&app, &namespace, &own).await? }))
}

/// A trigger, with the slots and records that did not start an execution.
#[utoipa::path(get, path = "/api/v1/triggers/{id}", tag = "triggers", params(("id" = String, Path)),
    responses((status = 200, body = TriggerBody), (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn trigger(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(id): Path<String>,
) -> Result<Json<TriggerBody>, Problem> {
    let own = own_triggers(&app, &namespace).await?;
    let found = own.iter().find(|trigger| trigger.id == id).ok_or_else(|| Problem::not_found("trigger"))?;
    Ok(Json(triggers::one(&app, &namespace, found).await?))
}

/// Delete a trigger.
#[utoipa::path(delete, path = "/api/v1/triggers/{id}", tag = "triggers", params(("id" = String, Path)),
    responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn delete_trigger(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    let delete = v1::DeleteTrigger { namespace, id };
    let asking = app.coordinators.call(PATIENCE, Repeat::Never, |mut member| {
        let delete = delete.clone();
        async move { member.delete_trigger(delete).await }
    });
    match asking.await?.result {
        Some(v1::put_response::Result::Refused(refusal)) => Err(Problem::refused(&refusal)),
        _ => Ok(StatusCode::NO_CONTENT),
    }
}
