//! Reading and cancelling executions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use nova_bus::Topic;
use nova_client::Repeat;
use nova_engine::ids::ExecutionId;
use nova_engine::limits;
use nova_history::{EventRow, ExecutionRow};
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::selection::{FilterBody, MOST, Place, Selection};
use crate::access::Caller;
use crate::events::{Rendered, Renderer};
use crate::payloads;
use crate::problem::Problem;
use crate::replies::Answer;
use crate::state::{App, Id, Namespace, PATIENCE, Prefer, Shared};
use crate::view::{self, ExecutionBody};

/// Number of history entries that are read at once.
const PAGE: u32 = 500;
/// Number of events after which a page ends.
const EVENTS: usize = 1_000;
/// Longest wait until the history contains the end of an execution.
const CATCH_UP: Duration = Duration::from_secs(2);
/// Polling interval for changes without a notification.
const LOOK: Duration = Duration::from_millis(20);

/// A page of executions, newest first.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExecutionList {
    /// Executions of this page.
    pub executions: Vec<ExecutionBody>,
    /// Value for the parameter `cursor` to get the next page. Missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Maximum age of this information, in milliseconds.
    pub age_ms: u64,
}

/// A page of the events of an execution.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventList {
    /// Events in order.
    #[schema(value_type = Vec<crate::events::EventBody>)]
    pub events: Vec<Rendered>,
    /// Value for the parameter `after` to get the next page. Missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// Maximum age of this information, in milliseconds.
    pub age_ms: u64,
}

/// Result of an execution, or its state if it has not ended.
#[derive(Debug, Serialize, ToSchema)]
pub struct ResultBody {
    /// Id of the execution, 32 hexadecimal digits.
    pub id: String,
    /// RUNNING, COMPLETED, FAILED or CANCELLED.
    pub state: String,
    /// Output, if the execution has completed.
    #[schema(value_type = Option<Object>)]
    pub output: Option<Box<serde_json::value::RawValue>>,
    /// Why the execution failed or was cancelled.
    pub error: Option<view::ErrorBody>,
}

/// Parameters of a list.
#[derive(Debug, Default)]
struct ListQuery {
    id: Option<String>,
    filter: FilterBody,
    limit: Option<String>,
    cursor: Option<String>,
}

impl ListQuery {
    fn read(pairs: Vec<(String, String)>) -> Result<Self, String> {
        let mut query = Self::default();
        for (name, value) in pairs {
            let filter = &mut query.filter;
            let repeated = match &*name {
                "id" => query.id.replace(value).is_some(),
                "state" => filter.state.replace(value).is_some(),
                "workflow" => filter.workflow.replace(value).is_some(),
                "error" => filter.error.replace(value).is_some(),
                "startedAfter" => filter.started_after.replace(value).is_some(),
                "startedBefore" => filter.started_before.replace(value).is_some(),
                "limit" => query.limit.replace(value).is_some(),
                "cursor" => query.cursor.replace(value).is_some(),
                "label" => {
                    let pair = value.split_once('=');
                    let (name, value) = pair.ok_or("label: must be <name>=<value>")?;
                    filter.labels.insert(name.into(), value.into()).is_some()
                }
                "input" => {
                    let pair = value.split_once('=');
                    let (path, value) = pair.ok_or("input: must be <field>=<value>")?;
                    filter.input.insert(path.into(), value.into()).is_some()
                }
                _ => return Err(format!("unknown parameter '{name}'")),
            };
            if repeated {
                return Err(format!("parameter '{name}' is repeated"));
            }
        }
        Ok(query)
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventsQuery {
    after: Option<u64>,
}

/// Options for cancelling an execution.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CancelBody {
    /// Reason for people. It becomes the error message of the execution.
    pub reason: String,
}

pub(crate) fn age_ms(app: &Shared) -> u64 {
    app.ingester.age().as_millis() as u64
}

async fn live(app: &Shared, id: ExecutionId, nodes: Nodes) -> Result<v1::GetExecutionResponse, Problem> {
    let without_nodes = nodes == Nodes::Without;
    let request =
        v1::GetExecutionRequest { execution: nova_wire::execution_bytes(id), without_nodes, with_waits: false };
    let asking = app.coordinators.call(PATIENCE, Repeat::Read, |mut member| {
        let request = request.clone();
        async move { member.get_execution(request).await }
    });
    Ok(asking.await?)
}

/// Whether an open execution is read with its nodes. There may be thousands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Nodes {
    With,
    Without,
}

/// A known execution: open (from the leader) or ended (from the history).
pub(crate) enum Known {
    Open(Box<v1::ExecutionView>),
    Ended(Box<ExecutionRow>),
}

/// Looks for an execution in the order that rule 33 defines: in the state, including commands that are still on the
/// bus, and then in the history up to the point at which the state was read. Only after that, the execution counts as
/// *not found*.
pub(crate) async fn find(app: &Shared, namespace: &str, id: ExecutionId) -> Result<Known, Problem> {
    let bytes = id.0.to_be_bytes();
    if id.shard().0 >= app.submitter.shards() {
        return Err(Problem::not_found("execution"));
    }
    let ended_row = async || {
        let row = app.history.execution(namespace, &bytes).await;
        row.map(|row| row.filter(|row| row.ended_at_ms.is_some()))
    };
    // Open executions can be read and controlled while the history is down.
    if let Ok(Some(row)) = ended_row().await {
        return Ok(Known::Ended(Box::new(row)));
    }
    let mut answer = live(app, id, Nodes::Without).await?;
    if answer.execution.is_none() {
        // The submission may be on the bus without being decided yet.
        let deciding = decided(app, id, answer);
        let late = || Problem::unavailable("commands wait to be decided; try again");
        answer = tokio::time::timeout(CATCH_UP, deciding).await.map_err(|_| late())??;
    }
    if let Some(open) = answer.execution {
        return if open.namespace == namespace {
            Ok(Known::Open(Box::new(open)))
        } else {
            Err(Problem::not_found("execution"))
        };
    }
    // The execution is not open. Once the history has caught up with this point, it contains the execution if it
    // exists.
    let shard = u32::from(id.shard().0);
    let waiting = async {
        let position = answer.position.unwrap_or_default();
        while position_of(app, shard).await?.outbox_acked < position.outbox_last {
            // Only an ended row counts, because the history may still have an earlier state.
            if let Some(row) = ended_row().await? {
                return Ok(Some(row));
            }
            tokio::time::sleep(LOOK).await;
        }
        let caught_up = app.ingester.caught_up(shard).await;
        caught_up.map_err(|error| Problem::unavailable(error.to_string()))?;
        ended_row().await.map_err(Problem::from)
    };
    match tokio::time::timeout(CATCH_UP, waiting).await {
        Ok(Ok(Some(row))) => Ok(Known::Ended(Box::new(row))),
        Ok(Ok(None)) => Err(Problem::not_found("execution")),
        Ok(Err(problem)) => Err(problem),
        Err(_) => Err(Problem::unavailable("the history has not caught up; try again")),
    }
}

async fn position_of(app: &Shared, shard: u32) -> Result<v1::ShardPosition, Problem> {
    let asking = app
        .coordinators
        .call(PATIENCE, Repeat::Read, |mut member| async move { member.get_shards(v1::GetShardsRequest {}).await });
    let view = asking.await?.shards.into_iter().find(|view| view.shard == shard);
    Ok(view.and_then(|view| view.position).unwrap_or_default())
}

/// Waits until the history has all events of a shard that were committed before the call. The answer to a submission can
/// arrive before its events are on the bus.
async fn catch_up(app: &Shared, shard: u32) -> Result<(), Problem> {
    let last = position_of(app, shard).await?.outbox_last;
    while position_of(app, shard).await?.outbox_acked < last {
        tokio::time::sleep(LOOK).await;
    }
    app.ingester.caught_up(shard).await.map_err(|error| Problem::unavailable(error.to_string()))
}

/// Polls until the execution is open, or until all commands that were on the bus at the time of the call are decided.
async fn decided(
    app: &Shared,
    id: ExecutionId,
    mut answer: v1::GetExecutionResponse,
) -> Result<v1::GetExecutionResponse, Problem> {
    let end = app.bus.offsets(&Topic::Commands, u32::from(id.shard().0)).await;
    let end = end.map_err(|error| Problem::unavailable(error.to_string()))?.end;
    while answer.execution.is_none() && answer.position.as_ref().is_none_or(|position| position.next_offset < end) {
        tokio::time::sleep(LOOK).await;
        answer = live(app, id, Nodes::Without).await?;
    }
    Ok(answer)
}

/// Waits for the end of an execution. Returns `None` if the execution does not end in time.
pub(crate) async fn ended(
    app: &Shared,
    namespace: &str,
    id: ExecutionId,
    wait: Duration,
) -> Result<Option<v1::Outcome>, Problem> {
    let bytes = id.0.to_be_bytes();
    let mut changes = app.ingester.watch(bytes);
    match find(app, namespace, id).await? {
        Known::Ended(row) => return Ok(row.outcome),
        Known::Open(_) if wait.is_zero() => return Ok(None),
        Known::Open(_) => {}
    }
    let waiting = async {
        loop {
            if changes.changed().await.is_err() {
                return Ok(None);
            }
            let row = app.history.execution(namespace, &bytes).await?;
            if let Some(row) = row.filter(|row| row.ended_at_ms.is_some()) {
                return Ok(row.outcome);
            }
        }
    };
    tokio::time::timeout(wait, waiting).await.unwrap_or(Ok(None))
}

/// Log entries that are read from the history at once. An execution with loops may have millions.
const EVENTS_AT_ONCE: u32 = 2_000;

/// Reads all events of an execution, some at a time.
pub(crate) struct Entries<'a> {
    app: &'a Shared,
    id: &'a [u8],
    after: u64,
}

impl<'a> Entries<'a> {
    pub(crate) fn new(app: &'a Shared, id: &'a [u8]) -> Self {
        Self { app, id, after: 0 }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Vec<EventRow>>, Problem> {
        let mut events = self.app.history.events(self.id, self.after, EVENTS_AT_ONCE).await?.rows;
        // A page may begin with an entry of the previous one.
        events.retain(|entry| entry.happened.first_number > self.after);
        let Some(last) = events.last() else { return Ok(None) };
        self.after = last.happened.first_number + last.happened.events.len() as u64 - 1;
        Ok(Some(events))
    }
}

/// An execution with its nodes.
#[utoipa::path(get, path = "/api/v1/executions/{id}", tag = "executions", params(("id" = String, Path)),
    responses((status = 200, body = ExecutionBody), (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn get(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
) -> Result<Json<ExecutionBody>, Problem> {
    Ok(Json(match find(&app, &namespace, id).await? {
        Known::Open(mut open) => {
            // If it has ended meanwhile, the response only lacks the nodes.
            if let Some(full) = live(&app, id, Nodes::With).await?.execution {
                *open = full;
            }
            payloads::fill(&app, &mut *open).await;
            let version = app.workflows.of_execution(&namespace, &open.workflow, open.version).await?;
            // If the workers cannot be read, the response only lacks the reasons why nodes wait.
            let workers =
                if view::is_queued(&open) { app.coordinators.workers().await.ok().map(|it| it.workers) } else { None };
            let program = &version.compiled.program;
            let mut calls = view::Calls::default();
            if view::has_calls(program) {
                let mut entries = Entries::new(&app, &open.execution);
                while let Some(events) = entries.next().await? {
                    events.iter().for_each(|entry| calls.add(entry));
                }
            }
            view::live(&open, program, workers.as_deref(), calls)
        }
        Known::Ended(mut row) => {
            let mut room = payloads::ANSWER_BYTES;
            payloads::fill_row(&app, &mut row, &mut room).await;
            let mut body = view::row(&row, age_ms(&app));
            if row.rejection.is_none() {
                let version = app.workflows.of_execution(&namespace, &row.workflow, row.version).await?;
                let mut nodes = view::Nodes::new(&version.compiled.program);
                nodes.enter(0, 0, 0, 0);
                let mut entries = Entries::new(&app, &row.id);
                while let Some(mut events) = entries.next().await? {
                    payloads::fill_events(&app, &mut events, &mut room).await;
                    events.iter().for_each(|entry| nodes.add(entry));
                }
                (body.nodes, body.nodes_omitted) = nodes.finish();
            }
            body
        }
    }))
}

/// Executions of the namespace, newest first.
///
/// `id` selects the executions whose id begins with these 4 to 32 hexadecimal digits. `label` is `<name>=<value>` and can
/// be repeated, and so can `input`, which is `<field>=<value>`, such as `customer.id=42`. A page can have fewer executions than `limit` although there are more.
#[utoipa::path(get, path = "/api/v1/executions", tag = "executions",
    params(("id" = Option<String>, Query), ("state" = Option<String>, Query), ("workflow" = Option<String>, Query),
        ("label" = Option<Vec<String>>, Query), ("input" = Option<Vec<String>>, Query),
        ("error" = Option<String>, Query),
        ("startedAfter" = Option<String>, Query), ("startedBefore" = Option<String>, Query),
        ("limit" = Option<u32>, Query), ("cursor" = Option<String>, Query)),
    responses((status = 200, body = ExecutionList), (status = 400, body = Problem)))]
pub(crate) async fn list(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Query(pairs): Query<Vec<(String, String)>>,
) -> Result<Json<ExecutionList>, Problem> {
    let query = ListQuery::read(pairs).map_err(Problem::bad_request)?;
    let limit = query.limit.as_deref().map_or(Ok(50), str::parse);
    let limit = limit.ok().filter(|limit| (1..=MOST).contains(limit));
    let limit = limit.ok_or_else(|| Problem::bad_request(format!("limit: must be 1 to {MOST}")))?;
    let after = query.cursor.as_deref().map(str::parse::<Place>).transpose()?;
    let ids = query.id.as_deref().map(ids_that_begin);
    if ids == Some(None) {
        return Err(Problem::bad_request("id: must be the first 4 to 32 hexadecimal digits of an id"));
    }
    let ids = ids.flatten();
    let shard = ids.as_ref().map(|ids| ids.start().shard().0);
    let ids = ids.map(|ids| ids.start().0.to_be_bytes()..=ids.end().0.to_be_bytes());
    let selection = Selection::new(namespace, query.filter, &[], ids).map_err(Problem::bad_request)?;
    let mut page = selection.page(&app, after.clone(), limit).await?;
    if let Some(shard) = shard.filter(|shard| page.rows.is_empty() && *shard < app.submitter.shards()) {
        // The execution may have started so recently that the history does not contain it yet.
        let caught_up = tokio::time::timeout(CATCH_UP, catch_up(&app, u32::from(shard))).await;
        if matches!(caught_up, Ok(Ok(()))) {
            page = selection.page(&app, after, limit).await?;
        }
    }
    let mut room = payloads::ANSWER_BYTES;
    for row in &mut page.rows {
        payloads::fill_row(&app, row, &mut room).await;
    }
    let cursor = page.next.map(|next| next.to_string());
    let age_ms = age_ms(&app);
    Ok(Json(ExecutionList { executions: page.rows.iter().map(|row| view::row(row, age_ms)).collect(), cursor, age_ms }))
}

/// Returns the range of ids that begin with these digits, or `None` if the digits are not valid.
fn ids_that_begin(digits: &str) -> Option<RangeInclusive<ExecutionId>> {
    if !(4..=32).contains(&digits.len()) || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    let end = |fill: &str| format!("{digits}{}", fill.repeat(32 - digits.len())).parse().ok();
    Some(end("0")?..=end("f")?)
}

/// Events of an execution, in order.
#[utoipa::path(get, path = "/api/v1/executions/{id}/events", tag = "executions",
    params(("id" = String, Path), ("after" = Option<u64>, Query)),
    responses((status = 200, body = EventList), (status = 404, body = Problem)))]
pub(crate) async fn events(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    Query(query): Query<EventsQuery>,
) -> Result<Json<EventList>, Problem> {
    let (workflow, version) = match find(&app, &namespace, id).await? {
        Known::Open(open) => (open.workflow, open.version),
        Known::Ended(row) => (row.workflow, row.version),
    };
    let version = app.workflows.of_execution(&namespace, &workflow, version).await?;
    let mut renderer = Renderer::new(&version.compiled.program);
    let after = query.after.unwrap_or(0);
    let (mut events, mut read, mut room) = (Vec::new(), 0, payloads::ANSWER_BYTES);
    // Reads from the first event on: events name their scope by a number, which an earlier event defines.
    while events.len() < EVENTS {
        let mut rows = app.history.events(&id.0.to_be_bytes(), read, PAGE).await?.rows;
        let last = |row: &EventRow| row.happened.first_number + row.happened.events.len() as u64 - 1;
        let known = rows.iter().take_while(|row| last(row) <= after).count();
        payloads::fill_events(&app, &mut rows[known..], &mut room).await;
        let new: Vec<_> = rows.iter().filter(|row| last(row) > read).collect();
        let Some(end) = new.last().map(|row| last(row)) else { break };
        events.extend(new.into_iter().flat_map(|row| renderer.entry(row, after)));
        read = end;
    }
    let next = if events.len() < EVENTS { None } else { Some(read) };
    Ok(Json(EventList { events, next, age_ms: age_ms(&app) }))
}

/// Result of an execution; 202 while it runs. `Prefer: wait=N` waits up to N seconds for the end.
#[utoipa::path(get, path = "/api/v1/executions/{id}/result", tag = "executions",
    params(("id" = String, Path), ("Prefer" = Option<String>, Header)),
    responses((status = 200, body = ResultBody), (status = 202, body = ResultBody), (status = 404, body = Problem)))]
pub(crate) async fn result(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    prefer: Prefer,
) -> Result<Response, Problem> {
    let longest = Duration::from_secs(app.config.max_wait_seconds);
    let wait = prefer.wait.unwrap_or_default().min(longest);
    match ended(&app, &namespace, id, wait).await? {
        Some(mut outcome) => {
            payloads::fill(&app, &mut outcome).await;
            let (state, output, error) = view::outcome(&outcome);
            Ok(Json(ResultBody { id: id.to_string(), state: state.into(), output, error }).into_response())
        }
        None => {
            let body = ResultBody { id: id.to_string(), state: "RUNNING".into(), output: None, error: None };
            Ok((StatusCode::ACCEPTED, [(header::RETRY_AFTER, "1")], Json(body)).into_response())
        }
    }
}

/// Cancel an execution. Workers stop its tasks; then its state becomes CANCELLED.
#[utoipa::path(post, path = "/api/v1/executions/{id}/cancel", tag = "executions", params(("id" = String, Path)),
    request_body = CancelBody,
    responses((status = 202), (status = 404, body = Problem), (status = 409, body = Problem), (status = 504, body = Problem)))]
pub(crate) async fn cancel(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    caller: Caller,
    body: Bytes,
) -> Result<Response, Problem> {
    let body: CancelBody = if body.is_empty() { CancelBody::default() } else { super::body::read(&body)? };
    if body.reason.len() > limits::MAX_TEXT {
        return Err(Problem::too_long("reason", body.reason.len()));
    }
    if let Known::Ended(_) = find(&app, &namespace, id).await? {
        let title = "the execution has ended";
        return Err(Problem::new(StatusCode::CONFLICT, "execution.ended", title).execution(id.to_string()));
    }
    stop(&app, id, body.reason, caller.name()).await?;
    let body = serde_json::json!({ "id": id.to_string(), "state": "CANCELLING" });
    Ok((StatusCode::ACCEPTED, Json(body)).into_response())
}

/// Erase the data of an execution that has ended, from the histories of all API servers and from the object store.
#[utoipa::path(delete, path = "/api/v1/executions/{id}", tag = "executions", params(("id" = String, Path)),
    responses((status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn erase(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    if let Known::Open(_) = find(&app, &namespace, id).await? {
        let title = "the execution has not ended yet";
        return Err(Problem::new(StatusCode::CONFLICT, "execution.running", title).execution(id.to_string()));
    }
    app.erasures.erase(&app, &namespace, BTreeSet::from([id.0]), caller.name()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Cancels an open execution.
pub(super) async fn stop(app: &Shared, id: ExecutionId, reason: String, by: String) -> Result<(), Problem> {
    let mut expected = app.replies.expect();
    let reply_to = Some(expected.reply_to());
    let cancel = v1::Cancel { execution: nova_wire::execution_bytes(id), reason, by, reply_to };
    app.submitter.deliver(id.shard().0, v1::command::Kind::Cancel(cancel), PATIENCE).await?;
    match expected.next(PATIENCE).await {
        Some(Answer::Cancelling(_)) => Ok(()),
        Some(Answer::Rejected(rejected)) => Err(Problem::rejected(&id.to_string(), &rejected.why.unwrap_or_default())),
        _ => Err(Problem::outcome_unknown("no decision arrived in time").execution(id.to_string())),
    }
}

/// Returns the workflow and the version of an execution.
pub(crate) async fn whose(app: &Shared, namespace: &str, id: ExecutionId) -> Result<(String, u32), Problem> {
    Ok(match find(app, namespace, id).await? {
        Known::Open(open) => (open.workflow, open.version),
        Known::Ended(row) => (row.workflow, row.version),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_beginning_of_an_id_means_all_ids_that_begin_so() {
        let range = |digits| ids_that_begin(digits).map(|it| (it.start().to_string(), it.end().to_string()));
        let whole = "0003019b31f2aabbccddeeff00112233";
        assert_eq!(range(whole), Some((whole.into(), whole.into())));
        let (first, last) = (format!("0003A{}", "0".repeat(27)), format!("0003a{}", "f".repeat(27)));
        assert_eq!(range("0003A"), Some((first.to_lowercase(), last)));
        for bad in ["", "000", "0003x", "+003", &format!("{whole}0"), "äöü"] {
            assert_eq!(range(bad), None, "{bad}");
        }
    }
}
