//! Drafts of workflows, which several people edit at once. The cluster has a record of each, and the object store its text.

pub(crate) mod member;
mod room;
mod text;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use nova_client::Coordinators;
use nova_client::records::{Record, Records};
use nova_payloads::Payloads;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::handlers::body;
use crate::handlers::workflows::{AppliedBody, replace};
use crate::payloads::problem;
use crate::problem::Problem;
use crate::state::{App, Namespace};

const FOLDER: &str = "drafts";
/// Maximum number of drafts of a namespace.
const MOST: usize = 2_000;

pub(crate) struct Drafts {
    pub records: Records<DraftBody>,
    /// Also has the texts of published versions.
    pub store: Payloads,
    rooms: tokio::sync::Mutex<HashMap<String, Arc<room::Room>>>,
}

impl Drafts {
    pub(crate) fn new(coordinators: Coordinators, store: Payloads) -> Self {
        Self { records: Records::new(coordinators), store, rooms: Default::default() }
    }

    async fn delete(&self, namespace: &str, id: &str) {
        if let Err(error) = self.store.delete_folder(&[namespace, FOLDER, id]).await {
            tracing::warn!(%error, id, "the text of a discarded draft is not deleted");
        }
    }

    async fn all(&self, namespace: &str) -> Result<Vec<DraftBody>, Problem> {
        self.records.refresh().await?;
        Ok(self
            .records
            .all()
            .iter()
            .filter(|(key, _)| key.0 == namespace)
            .map(|(_, it)| DraftBody::clone(it))
            .collect())
    }
}

/// The draft of a workflow.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct DraftBody {
    name: String,
    /// Differs from that of earlier drafts with the same name.
    id: String,
    /// The version that it began with, or was last published as; 0 if there was none.
    base: u32,
    /// Who has changed it since then.
    authors: BTreeSet<String>,
}

impl Record for DraftBody {
    const KIND: &str = "draft";
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DraftList {
    drafts: Vec<DraftBody>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDraftBody {
    name: String,
    base: u32,
    text: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PublishBody {
    /// The text as the caller has seen it.
    source: String,
    /// The version that it replaces; 0 if there is none.
    base: u32,
}

/// Drafts of the namespace.
#[utoipa::path(get, path = "/api/v1/drafts", tag = "console", operation_id = "drafts", responses((status = 200, body = DraftList)))]
pub(crate) async fn list(State(app): State<App>, Namespace(namespace): Namespace) -> Result<Json<DraftList>, Problem> {
    Ok(Json(DraftList { drafts: app.drafts.all(&namespace).await? }))
}

/// Begin a draft. One that exists is returned instead, unless it has no changes and another base version.
#[utoipa::path(post, path = "/api/v1/drafts", tag = "console", operation_id = "createDraft", request_body = NewDraftBody,
    responses((status = 200, body = DraftBody), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn create(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    request: Bytes,
) -> Result<Json<DraftBody>, Problem> {
    let NewDraftBody { name, base, text } = body::read(&request)?;
    let stays = |it: &DraftBody| it.name == name && (it.base == base || !it.authors.is_empty());
    let all = app.drafts.all(&namespace).await?;
    if let Some(known) = all.iter().find(|it| stays(it)) {
        return Ok(Json(known.clone()));
    } else if !nova_model::is_name(&name) {
        return Err(Problem::invalid(format!("name: {}", nova_model::NAMES)));
    } else if text.len() > 2 * nova_model::limits::DOCUMENT_BYTES || all.len() >= MOST {
        return Err(Problem::invalid(format!("a namespace has at most {MOST} drafts of 2 MiB each")));
    }
    app.workflows.exists(&namespace, None).await?;
    let new =
        DraftBody { name: name.clone(), id: format!("{:016x}", rand::random::<u64>()), base, authors: BTreeSet::new() };
    let state = text::SharedText::new(&text).state().to_vec().into();
    app.drafts.store.write(&[&namespace, FOLDER, &new.id, "first"], state).await.map_err(|it| problem(&it))?;
    let (kept, unused) = match app
        .drafts
        .records
        .update(&(namespace.clone(), name.clone()), |old| old.filter(stays).or(Some(new.clone())))
        .await?
    {
        None => return Ok(Json(new)),
        Some(old) if stays(&old) => (old, new),
        Some(old) => (new, old),
    };
    app.drafts.delete(&namespace, &unused.id).await;
    Ok(Json(kept))
}

/// Discard a draft.
#[utoipa::path(delete, path = "/api/v1/drafts/{name}", tag = "console", operation_id = "discardDraft",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn discard(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    let old = app.drafts.records.update(&(namespace.clone(), name), |_| None).await?;
    app.drafts.delete(&namespace, &old.ok_or_else(|| Problem::not_found("draft"))?.id).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Store the text of a draft as a new version, unless somebody else has stored one after `base`.
#[utoipa::path(post, path = "/api/v1/drafts/{name}/publish", tag = "console", operation_id = "publishDraft",
    params(("name" = String, Path)), request_body = PublishBody,
    responses((status = 200, body = AppliedBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn publish(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Result<Json<AppliedBody>, Problem> {
    let (PublishBody { source, base }, key) = (body::read(&request)?, (namespace, name));
    app.drafts.records.refresh().await?;
    let draft = app.drafts.records.get(&key).ok_or_else(|| Problem::not_found("draft"))?;
    let room = room::Room::open(&app, key.clone(), &draft.id).await?;
    let applied = replace(&app, &key.0, &key.1, source.clone(), base).await?;
    // Somebody may have typed more while the caller read the differences.
    let is_all = room.content.lock().text.read() == source;
    let authors = |old: &DraftBody| if is_all { BTreeSet::new() } else { old.authors.clone() };
    app.drafts
        .records
        .update(&key, |old| old.map(|old| DraftBody { base: applied.version, authors: authors(&old), ..old }))
        .await?;
    Ok(Json(applied))
}
