//! Adds, replaces and removes single nodes of the outermost body. The new version is JSON, without comments.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use super::{AppliedBody, BaseQuery};
use crate::handlers::body;
use crate::problem::Problem;
use crate::state::{App, Namespace, Shared};

/// Values stay as they are written, so that no number is rounded.
type Fields = BTreeMap<String, Box<RawValue>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AddQuery {
    base: Option<u32>,
    before: Option<String>,
}

/// `change` gets the nodes, and the position of the one with this id, or their end.
async fn edit(
    app: &Shared,
    (namespace, name, base): (&str, &str, Option<u32>),
    id: Option<String>,
    change: impl FnOnce(&mut Vec<Box<RawValue>>, usize),
) -> Result<Json<AppliedBody>, Problem> {
    let version = app.workflows.fetch(namespace, name, base).await?;
    let mut document: Fields = serde_json::from_slice(&version.document).unwrap_or_default();
    let other = || Problem::invalid("only the nodes of a document with apiVersion nova/v1 can be changed one by one");
    let spec = document.get_mut("spec").ok_or_else(other)?;
    let mut fields: Fields = serde_json::from_str(spec.get())?;
    let (_, list) = fields.iter_mut().find(|(name, _)| matches!(&***name, "do" | "nodes")).ok_or_else(other)?;
    let mut nodes: Vec<Box<RawValue>> = serde_json::from_str(list.get())?;
    let find = |id: &str| nodes.iter().position(|node| node.get().parse::<Value>().is_ok_and(|it| it["id"] == id));
    let position = id
        .as_deref()
        .map_or(Some(nodes.len()), find)
        .ok_or_else(|| Problem::not_found("node of the outermost body"))?;
    change(&mut nodes, position);
    *list = to_raw_value(&nodes)?;
    *spec = to_raw_value(&fields)?;
    let text = super::versions::indented(&serde_json::to_vec(&document)?);
    super::replace(app, namespace, name, text, version.number).await.map(Json)
}

/// Add a node to the outermost body, at its end or before another one.
#[utoipa::path(post, path = "/api/v1/workflows/{name}/nodes", tag = "workflows", operation_id = "addNode",
    params(("name" = String, Path), ("before" = Option<String>, Query), BaseQuery), request_body = Object,
    responses((status = 200, body = AppliedBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn add(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    Query(AddQuery { base, before }): Query<AddQuery>,
    request: Bytes,
) -> Result<Json<AppliedBody>, Problem> {
    let node = body::read(&request)?;
    edit(&app, (&namespace, &name, base), before, |nodes, at| nodes.insert(at, node)).await
}

/// Replace a node of the outermost body.
#[utoipa::path(put, path = "/api/v1/workflows/{name}/nodes/{id}", tag = "workflows", operation_id = "replaceNode",
    params(("name" = String, Path), ("id" = String, Path), BaseQuery), request_body = Object,
    responses((status = 200, body = AppliedBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn replace(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path((name, id)): Path<(String, String)>,
    Query(BaseQuery { base }): Query<BaseQuery>,
    request: Bytes,
) -> Result<Json<AppliedBody>, Problem> {
    let node = body::read(&request)?;
    edit(&app, (&namespace, &name, base), Some(id), |nodes, at| nodes[at] = node).await
}

/// Remove a node of the outermost body that no other one needs.
#[utoipa::path(delete, path = "/api/v1/workflows/{name}/nodes/{id}", tag = "workflows", operation_id = "removeNode",
    params(("name" = String, Path), ("id" = String, Path), BaseQuery),
    responses((status = 200, body = AppliedBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn remove(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path((name, id)): Path<(String, String)>,
    Query(BaseQuery { base }): Query<BaseQuery>,
) -> Result<Json<AppliedBody>, Problem> {
    edit(&app, (&namespace, &name, base), Some(id), |nodes, at| drop(nodes.remove(at))).await
}
