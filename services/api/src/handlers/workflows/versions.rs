//! The versions of a workflow, and their texts as they were sent.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use nova_client::Repeat;
use nova_engine::deleted;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use super::{VersionQuery, WorkflowList, listed};
use crate::payloads::problem;
use crate::problem::Problem;
use crate::state::{App, Namespace, PATIENCE, Shared};
use crate::view::hex;
use crate::workflows::Version;

const FOLDER: &str = "sources";
const PAGE: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(2);

/// A version for editors.
#[derive(Serialize, ToSchema)]
pub(crate) struct SourceBody {
    version: u32,
    /// As it was last sent, with its comments. If that is not known, JSON.
    text: String,
    /// In the format `nova/v1`, even if the text has another one.
    document: Value,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DiffQuery {
    from: u32,
    /// The default is the newest version.
    to: Option<u32>,
}

/// Keeps the text of a version. A workflow runs without it, so a failure is only logged.
pub(super) async fn keep(app: &Shared, namespace: &str, hash: &[u8], text: Bytes) {
    let kept = tokio::time::timeout(TIMEOUT, app.drafts.store.write(&[namespace, FOLDER, &hex(hash)], text)).await;
    if !matches!(kept, Ok(Ok(()))) {
        tracing::warn!(why = ?kept, "the comments and the layout of a workflow are not stored");
    }
}

async fn read(
    app: &Shared,
    namespace: &str,
    name: &str,
    number: Option<u32>,
) -> Result<(Arc<Version>, String), Problem> {
    let version = app.workflows.fetch(namespace, name, number).await?;
    let text = app.drafts.store.read(&[namespace, FOLDER, &hex(&version.hash)]).await.map_err(|it| problem(&it))?;
    let text = text.and_then(|it| String::from_utf8(it.into()).ok()).filter(|it| !it.is_empty() && !it.contains('\0'));
    let text =
        text.map_or_else(|| indented(&version.document), |it| it.trim_start_matches('\u{feff}').replace("\r\n", "\n"));
    Ok((version, text))
}

/// JSON with one value on each line. Parsing it would round its numbers.
pub(super) fn indented(json: &[u8]) -> String {
    let json = String::from_utf8_lossy(json);
    let (mut out, mut depth, mut in_text, mut is_escaped) = (String::new(), 0, false, false);
    for it in json.chars() {
        if !in_text && it.is_whitespace() {
            continue;
        }
        let (opens, closes) = (out.ends_with(['{', '[']), matches!(it, '}' | ']'));
        if !in_text {
            depth = depth + usize::from(opens) - usize::from(closes);
            if opens != closes || out.ends_with(',') {
                out.extend(["\n", &"  ".repeat(depth)]);
            } else if out.ends_with(':') {
                out.push(' ');
            }
        }
        out.push(it);
        (in_text, is_escaped) = (in_text != (it == '"' && !is_escaped), it == '\\' && !is_escaped);
    }
    if out.len() < nova_model::limits::DOCUMENT_BYTES { out + "\n" } else { json.into() }
}

/// The text of a version, by default of the newest.
#[utoipa::path(get, path = "/api/v1/workflows/{name}/source", tag = "workflows", operation_id = "workflowSource",
    params(("name" = String, Path), ("version" = Option<u32>, Query)),
    responses((status = 200, body = SourceBody), (status = 404, body = Problem)))]
pub(crate) async fn source(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    Query(query): Query<VersionQuery>,
) -> Result<Json<SourceBody>, Problem> {
    let (version, text) = read(&app, &namespace, &name, query.version).await?;
    Ok(Json(SourceBody { version: version.number, text, document: version.standard().await? }))
}

/// Up to 100 versions, from `version` or the newest one downwards.
#[utoipa::path(get, path = "/api/v1/workflows/{name}/versions", tag = "workflows", operation_id = "workflowVersions",
    params(("name" = String, Path), ("version" = Option<u64>, Query, maximum = 4294967295_u32)),
    responses((status = 200, body = WorkflowList), (status = 404, body = Problem)))]
pub(crate) async fn list(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    Query(query): Query<VersionQuery>,
) -> Result<Json<WorkflowList>, Problem> {
    let (newest, mut workflows) = (app.workflows.fetch(&namespace, &name, None).await?.number, Vec::new());
    for version in (1..=query.version.unwrap_or(newest).min(newest)).rev().take(PAGE) {
        let asking = app.coordinators.call(PATIENCE, Repeat::Read, |mut member| {
            let request =
                v1::GetWorkflowRequest { namespace: namespace.clone(), name: name.clone(), version: Some(version) };
            async move { member.get_workflow(request).await }
        });
        workflows.extend(asking.await?.info.filter(|it| !deleted::is_marker(&it.hash)).map(listed));
    }
    Ok(Json(WorkflowList { workflows }))
}

/// The differences between the texts of two versions, as a unified diff.
#[utoipa::path(get, path = "/api/v1/workflows/{name}/diff", tag = "workflows", operation_id = "workflowDiff",
    params(("name" = String, Path), DiffQuery), responses((status = 200, body = String), (status = 404, body = Problem)))]
pub(crate) async fn diff(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    Query(DiffQuery { from, to }): Query<DiffQuery>,
) -> Result<String, Problem> {
    let ((_, old), (to, new)) =
        (read(&app, &namespace, &name, Some(from)).await?, read(&app, &namespace, &name, to).await?);
    let comparing = nova_host::blocking::run(move || {
        let diff = similar::TextDiff::configure().timeout(TIMEOUT).diff_lines(&old, &new);
        diff.unified_diff().header(&format!("{name}@{from}"), &format!("{name}@{}", to.number)).to_string()
    });
    comparing.await.map_err(|error| Problem::unavailable(error.to_string()))
}

#[cfg(test)]
mod tests {
    #[test]
    fn indenting_changes_neither_texts_nor_numbers() {
        let json = r#"{"a":[],"b":[1,{"c":"\\\",{:\\"}]}"#;
        assert_eq!(super::indented(json.as_bytes()), format!("{:#}\n", json.parse::<serde_json::Value>().unwrap()));
        assert_eq!(super::indented(b"[0.12345678901234567890]"), "[\n  0.12345678901234567890\n]\n");
    }
}
