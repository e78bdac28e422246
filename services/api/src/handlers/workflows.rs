//! Workflows: validate, apply, get, list, delete.

pub(crate) mod grid;
pub(crate) mod nodes;
pub(crate) mod versions;

use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use nova_access::Permission;
use nova_client::Repeat;
use nova_engine::deleted;
use nova_model::{Compiled, Document, Format, KindsByPool, Problems};
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::access::Caller;
use crate::problem::{Place, Problem};
use crate::state::{App, Namespace, PATIENCE, Shared};
use crate::view::{hex, moment};
use crate::workflows::unknown;

/// Result of checking a document.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ValidateBody {
    /// Whether the document is valid and can be stored.
    pub valid: bool,
    /// Name of the workflow, if the document is valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Errors that make the document invalid.
    pub problems: Vec<Place>,
    /// Warnings, which do not make the document invalid.
    pub warnings: Vec<Place>,
}

/// A stored version of a workflow.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkflowBody {
    /// Namespace (tenant).
    pub namespace: String,
    /// Name of the workflow.
    pub name: String,
    /// Number of the version, from 1. Each change of the document creates a new version.
    pub version: u32,
    /// BLAKE3 hash of the canonical document.
    pub hash: String,
    /// Time when the version was stored, RFC 3339.
    pub created_at: String,
    /// The document. Lists leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub document: Option<Box<serde_json::value::RawValue>>,
}

/// Result of storing a document.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppliedBody {
    /// Namespace (tenant).
    pub namespace: String,
    /// Name of the workflow.
    pub name: String,
    /// Number of the version that has this document.
    pub version: u32,
    /// Whether this request created the version.
    pub new: bool,
    /// Warnings, which do not make the document invalid.
    pub warnings: Vec<Place>,
}

/// Workflows of a namespace.
#[derive(Debug, Serialize, ToSchema)]
pub struct WorkflowList {
    /// Newest version of each workflow, sorted by name.
    pub workflows: Vec<WorkflowBody>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct VersionQuery {
    version: Option<u32>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BaseQuery {
    /// Refuse the change unless this is the newest version; 0 if there must be none.
    base: Option<u32>,
}

/// Longest wait for the list of workers, which is only needed for warnings.
const WORKERS: Duration = Duration::from_secs(1);

/// Parses and compiles a document on a thread for blocking work, so that other requests can proceed.
async fn compile(headers: &HeaderMap, body: Bytes) -> Result<Result<(Document, Compiled), Problems>, Problem> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let name = headers.get("nova-file-name").and_then(|value| value.to_str().ok()).unwrap_or(nova_model::NO_FILE);
    let format = if kind.contains("json") {
        Format::Json
    } else if kind.contains("yaml") {
        Format::Yaml
    } else {
        Format::Detect
    };
    let name = name.to_owned();
    let compiling = nova_host::blocking::run(move || {
        let document = nova_model::parse(&body, &name, format)?;
        let compiled = nova_model::compile(&document)?;
        Ok((document, compiled))
    });
    compiling.await.map_err(|error| Problem::unavailable(error.to_string()))
}

/// Warnings for a document, including those about tasks that no connected worker offers.
async fn warnings(app: &Shared, document: &Document, compiled: &Compiled) -> Vec<Place> {
    let mut found = compiled.warnings.clone();
    if let Ok(Ok(v1::ListWorkersResponse { workers, .. })) =
        tokio::time::timeout(WORKERS, app.coordinators.workers()).await
    {
        let mut offered = KindsByPool::new();
        for worker in workers.into_iter().filter(|worker| worker.session.is_some()) {
            offered.entry(worker.pool).or_default().extend(worker.kinds);
        }
        found.extend(document.unoffered(compiled, &offered));
        found.sort_by_key(|problem| (problem.line, problem.column));
    }
    found.iter().map(Place::of_document).collect()
}

/// Check a document without storing it.
#[utoipa::path(post, path = "/api/v1/workflows/validate", tag = "workflows", request_body(content = String, content_type = "application/yaml"),
    responses((status = 200, body = ValidateBody), (status = 413, body = Problem)))]
pub(crate) async fn validate(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<ValidateBody>, Problem> {
    Ok(Json(match compile(&headers, body).await? {
        Ok((document, compiled)) => ValidateBody {
            valid: true,
            warnings: warnings(&app, &document, &compiled).await,
            name: Some(compiled.name),
            problems: Vec::new(),
        },
        Err(problems) => ValidateBody {
            valid: false,
            name: None,
            problems: problems.iter().map(Place::of_document).collect(),
            warnings: Vec::new(),
        },
    }))
}

/// Store a document. A changed document becomes a new version; an unchanged document changes nothing.
#[utoipa::path(post, path = "/api/v1/workflows", tag = "workflows", request_body(content = String, content_type = "application/yaml"),
    params(BaseQuery),
    responses((status = 409, body = Problem), (status = 201, body = AppliedBody), (status = 200, body = AppliedBody, description = "the newest version has the same document"),
        (status = 404, body = Problem), (status = 422, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn apply(
    State(app): State<App>,
    Query(BaseQuery { base }): Query<BaseQuery>,
    caller: Caller,
    Namespace(namespace): Namespace,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let read = compile(&headers, body.clone()).await?.map_err(|problems| Problem::invalid_document(&problems))?;
    let namespace = read.1.namespace.clone().unwrap_or(namespace);
    caller.needs(Permission::WorkflowsWrite, &namespace)?;
    let applied = store(&app, namespace, body, read, base).await?;
    Ok((if applied.new { StatusCode::CREATED } else { StatusCode::OK }, Json(applied)).into_response())
}

/// Stores the version after `base` of exactly this workflow.
pub(crate) async fn replace(
    app: &Shared,
    namespace: &str,
    name: &str,
    text: String,
    base: u32,
) -> Result<AppliedBody, Problem> {
    let text = Bytes::from(text);
    let read =
        compile(&HeaderMap::new(), text.clone()).await?.map_err(|problems| Problem::invalid_document(&problems))?;
    if read.1.name != name || read.1.namespace.as_ref().is_some_and(|it| it != namespace) {
        return Err(Problem::invalid(format!("metadata: must name the workflow {name} in the namespace {namespace}")));
    }
    store(app, namespace.into(), text, read, Some(base)).await
}

async fn store(
    app: &Shared,
    namespace: String,
    text: Bytes,
    (source, compiled): (Document, Compiled),
    base: Option<u32>,
) -> Result<AppliedBody, Problem> {
    let put = v1::PutWorkflow {
        namespace: namespace.clone(),
        name: compiled.name.clone(),
        hash: compiled.hash.to_vec().into(),
        program: Some(nova_wire::program_to_wire(&compiled.program)),
        document: compiled.canonical.clone().into(),
        base,
    };
    let stored = put_version(app, &put).await?;
    app.workflows.stored(&namespace, &put.name, stored.version);
    let (warnings, ()) =
        tokio::join!(warnings(app, &source, &compiled), versions::keep(app, &namespace, &put.hash, text));
    Ok(AppliedBody { namespace, name: put.name, version: stored.version, new: stored.new, warnings })
}

async fn put_version(app: &Shared, put: &v1::PutWorkflow) -> Result<v1::WorkflowStored, Problem> {
    let asking = app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| {
        let put = put.clone();
        async move { member.put_workflow(put).await }
    });
    match asking.await?.result {
        Some(v1::put_response::Result::Applied(v1::Applied { kind: Some(v1::applied::Kind::Workflow(stored)) })) => {
            Ok(stored)
        }
        Some(v1::put_response::Result::Refused(refusal)) if refusal.kind() == v1::refusal::Kind::Exists => {
            Err(Problem::new(StatusCode::CONFLICT, "workflow.changed", "somebody else has changed the workflow")
                .detail(refusal.what))
        }
        Some(v1::put_response::Result::Refused(refusal)) => Err(Problem::refused(&refusal)),
        _ => Err(Problem::unavailable("the coordinator returned no result")),
    }
}

/// Delete a workflow.
///
/// Nothing can start the workflow any more. Its running executions continue, and ended ones stay readable. If a
/// workflow with the same name is stored again, it gets the next version number.
#[utoipa::path(delete, path = "/api/v1/workflows/{name}", tag = "workflows", params(("name" = String, Path)),
    responses((status = 204), (status = 404, body = Problem),
        (status = 409, body = Problem, description = "triggers start the workflow; `detail` lists them")))]
pub(crate) async fn delete(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    let catalogue = catalogue(&app).await?;
    let of = |info: &&v1::WorkflowInfo| info.namespace == namespace && info.name == name;
    if catalogue.workflows.iter().find(of).is_none_or(|info| deleted::is_marker(&info.hash)) {
        return Err(unknown(&namespace, &name));
    }
    let triggers = catalogue.triggers.iter().filter(|it| it.namespace == namespace && it.workflow == name);
    let triggers: Vec<&str> = triggers.map(|trigger| trigger.id.as_str()).collect();
    if !triggers.is_empty() {
        let title = "triggers start the workflow: delete them first";
        return Err(Problem::new(StatusCode::CONFLICT, "workflow.in_use", title).detail(triggers.join(", ")));
    }
    let marker = deleted::marker(&namespace, &name);
    let put = v1::PutWorkflow {
        base: None,
        namespace: namespace.clone(),
        name: name.clone(),
        hash: marker.hash.to_vec().into(),
        program: Some(nova_wire::program_to_wire(&marker.program)),
        document: marker.document,
    };
    let stored = put_version(&app, &put).await?;
    app.workflows.deleted(&namespace, &name, stored.version);
    Ok(StatusCode::NO_CONTENT)
}

/// A version of a workflow, by default the newest.
///
/// The versions of a deleted workflow stay readable by number, because executions refer to them.
#[utoipa::path(get, path = "/api/v1/workflows/{name}", operation_id = "getWorkflow", tag = "workflows", operation_id = "workflow",
    params(("name" = String, Path), ("version" = Option<u32>, Query)),
    responses((status = 200, body = WorkflowBody), (status = 404, body = Problem)))]
pub(crate) async fn get(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    Query(query): Query<VersionQuery>,
) -> Result<Json<WorkflowBody>, Problem> {
    let version = match query.version {
        None => app.workflows.get(&namespace, &name, None).await?,
        Some(number) => app.workflows.of_execution(&namespace, &name, number).await?,
    };
    let document = std::str::from_utf8(&version.document).ok().map(str::to_owned);
    Ok(Json(WorkflowBody {
        namespace,
        name,
        version: version.number,
        hash: hex(&version.hash),
        created_at: moment(version.created_at_ms),
        document: document.and_then(|text| serde_json::value::RawValue::from_string(text).ok()),
    }))
}

async fn catalogue(app: &Shared) -> Result<v1::GetCatalogueResponse, Problem> {
    let request = v1::GetCatalogueRequest::default();
    let asking =
        app.coordinators.call(PATIENCE, Repeat::Read, |mut member| async move { member.get_catalogue(request).await });
    Ok(asking.await?)
}

/// Newest versions of all workflows of the namespace.
#[utoipa::path(get, path = "/api/v1/workflows", operation_id = "listWorkflows", tag = "workflows", operation_id = "workflows",
    responses((status = 200, body = WorkflowList), (status = 503, body = Problem)))]
pub(crate) async fn list(
    State(app): State<App>,
    Namespace(namespace): Namespace,
) -> Result<Json<WorkflowList>, Problem> {
    let catalogue = catalogue(&app).await?;
    let known = catalogue.workflows.into_iter().filter(|info| !deleted::is_marker(&info.hash));
    let own = known.filter(|info| info.namespace == namespace);
    Ok(Json(WorkflowList { workflows: own.map(listed).collect() }))
}

fn listed(info: v1::WorkflowInfo) -> WorkflowBody {
    WorkflowBody {
        namespace: info.namespace,
        name: info.name,
        version: info.version,
        hash: hex(&info.hash),
        created_at: moment(info.created_at_ms),
        document: None,
    }
}
