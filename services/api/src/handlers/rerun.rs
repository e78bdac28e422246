//! Runs an execution again, with the results of an earlier run.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use nova_engine::ids::{ExecutionId, ShardId};
use nova_history::ExecutionRow;
use nova_program::{BodyIx, NodeIx};
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::executions::{Entries, Known, find};
use super::submit::{idempotency_key, key_header, refused, room};
use crate::access::Caller;
use crate::earlier::Earlier;
use crate::problem::Problem;
use crate::replies::Answer;
use crate::state::{App, Id, Namespace, PATIENCE, Shared};
use crate::view::hex;

/// Options for running an execution again.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RerunBody {
    /// Node of the outermost scope from which on everything runs again. Default: the nodes that did not complete.
    pub from: Option<String>,
    /// Another version of the workflow. Nodes that differ in it run again too.
    pub version: Option<u32>,
}

/// The new execution.
#[derive(Debug, Serialize, ToSchema)]
pub struct RerunBegunBody {
    /// Id of the new execution, 32 hexadecimal digits.
    pub id: String,
    /// Nodes whose earlier results it keeps.
    pub kept: Vec<String>,
    /// Whether the idempotency key was already used. `id` then names the execution that the first request has started.
    pub repeated: bool,
}

/// Idempotency key of a rerun.
pub(super) struct Key {
    text: String,
    /// Hash of what the request asks for. The same key with another hash is a conflict.
    content: [u8; 32],
}

impl Key {
    fn of_request(text: String, id: ExecutionId, RerunBody { from, version }: &RerunBody) -> Self {
        let mut content = blake3::Hasher::new();
        content.update(b"rerun").update(&id.0.to_be_bytes()).update(from.as_deref().unwrap_or_default().as_bytes());
        content.update(version.map(|it| format!("@{it}")).unwrap_or_default().as_bytes());
        Self { text, content: *content.finalize().as_bytes() }
    }

    /// The key with which an execution runs again only once.
    pub(super) fn once(id: ExecutionId) -> Self {
        Self::of_request(format!("rerun:{id}"), id, &RerunBody::default())
    }
}

/// Run an execution that has ended again, as a new one with the same input. Nodes that completed
/// keep their results.
#[utoipa::path(post, path = "/api/v1/executions/{id}/rerun", tag = "executions",
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header)), request_body = RerunBody,
    responses((status = 202, body = RerunBegunBody),
        (status = 200, body = RerunBegunBody, description = "the idempotency key was already used"),
        (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem), (status = 429, body = Problem), (status = 504, body = Problem)))]
pub(crate) async fn rerun(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    caller: Caller,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let body: RerunBody = if body.is_empty() { RerunBody::default() } else { super::body::read(&body)? };
    let key = key_header(&headers).and_then(idempotency_key).map_err(Problem::bad_request)?;
    let key = key.map(|key| Key::of_request(key, id, &body));
    let Known::Ended(row) = find(&app, &namespace, id).await? else {
        let title = "the execution has not ended; cancel it first";
        return Err(Problem::new(StatusCode::CONFLICT, "execution.running", title).execution(id.to_string()));
    };
    let begun = run_again(&app, &row, id, &body, key, &caller).await?;
    let status = if begun.repeated { StatusCode::OK } else { StatusCode::ACCEPTED };
    Ok((status, Json(begun)).into_response())
}

/// Starts a new execution with the results of one that has ended.
pub(super) async fn run_again(
    app: &Shared,
    row: &ExecutionRow,
    id: ExecutionId,
    request: &RerunBody,
    key: Option<Key>,
    caller: &Caller,
) -> Result<RerunBegunBody, Problem> {
    let namespace = &row.namespace;
    let original = app.workflows.of_execution(namespace, &row.workflow, row.version).await?;
    let other = request.version.filter(|it| *it != row.version);
    let version =
        if other.is_some() { app.workflows.get(namespace, &row.workflow, other).await? } else { original.clone() };
    let program = &version.compiled.program;
    let from = match request.from.as_deref() {
        Some(from) => {
            let mut own = program.body(BodyIx::ROOT).nodes.clone().map(NodeIx);
            let node = own.find(|node| *program.node(*node).id == *from);
            let title = "the outermost scope of the workflow has no such node";
            let unknown = || Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "node.unknown", title);
            Some(node.ok_or_else(|| unknown().detail(from))?)
        }
        None => None,
    };
    let (mut earlier, mut input, mut labels) = (Earlier::default(), None, Vec::new());
    let mut entries = Entries::new(app, &row.id);
    while let Some(events) = entries.next().await? {
        for event in events.into_iter().flat_map(|entry| entry.happened.events) {
            match event.kind {
                Some(v1::execution_event::Kind::Accepted(it)) => (input, labels) = (it.input, it.labels),
                kind => earlier.take(&original.compiled.program, v1::ExecutionEvent { kind, ..Default::default() }),
            }
        }
    }
    if let Some(input) = input.as_ref().filter(|_| other.is_some()) {
        let input = app.payloads.load(input).await.map_err(|error| crate::payloads::problem(&error))?;
        version.compiled.check_input(&input).map_err(Problem::invalid_input)?;
        earlier.carry_over(
            (&original.compiled.program, &original.standard().await?),
            (program, &version.standard().await?),
        );
    }
    let kept = earlier.kept(program, from);
    // Ids with a dot belong to nodes that are not in the document.
    let names = kept.nodes.iter().filter(|node| node.output.is_some() && !node.id.starts_with('.'));
    let names = names.map(|node| node.id.clone()).collect();
    let shard = match &key {
        Some(key) => nova_wire::shard_of(namespace, &key.text, app.submitter.shards()),
        None => ShardId(app.submitter.any()),
    };
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
    let new = ExecutionId::new(shard, now_ms, rand::random());
    let mut expected = app.replies.expect();
    let submit = v1::Submit {
        execution: nova_wire::execution_bytes(new),
        namespace: namespace.clone(),
        workflow: row.workflow.clone(),
        version: version.number,
        hash: version.hash.to_vec().into(),
        input: Some(input.ok_or_else(|| Problem::not_found("input of the execution"))?),
        content_hash: key.as_ref().map_or([0; 32], |key| key.content).to_vec().into(),
        dedupe: key.map(|key| v1::submit::Dedupe::Key(key.text)),
        reply_to: Some(expected.reply_to()),
        started_by: if caller.0.name.is_empty() {
            format!("rerun:{id}")
        } else {
            format!("rerun:{id}/{}", caller.0.name)
        },
        labels,
        earlier: Some(Box::new(kept)),
        ..v1::Submit::default()
    };
    let permit = app.admission.admit(namespace).map_err(|refusal| refused(app, refusal))?;
    let _ticket = room(app, shard.0)?;
    app.submitter.deliver(shard.0, v1::command::Kind::Submit(submit), PATIENCE).await?;
    let answer = expected.next(PATIENCE).await;
    if answer.is_some() {
        permit.decided();
    }
    match answer {
        Some(Answer::Accepted(it)) => Ok(RerunBegunBody { id: hex(&it.execution), kept: names, repeated: it.repeated }),
        Some(Answer::Rejected(it)) => Err(Problem::rejected(&new.to_string(), &it.why.unwrap_or_default())),
        _ => Err(Problem::outcome_unknown("no decision arrived in time").execution(new.to_string())),
    }
}
