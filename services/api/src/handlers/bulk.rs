//! Cancels, suspends or resumes many executions, runs them again, or erases them, one page per request.

use std::sync::OnceLock;

use axum::body::Bytes;
use axum::extract::State;
use axum::{Extension, Json};
use futures::future::join_all;
use nova_access::Permission;
use nova_engine::ids::ExecutionId;
use nova_engine::limits;
use nova_history::ExecutionRow;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use super::executions::{age_ms, stop};
use super::rerun::{Key, RerunBody, run_again};
use super::selection::{FilterBody, MOST, Place, Selection, error_code};
use super::suspend::{Change, change};
use crate::access::{Caller, forbidden};
use crate::audit::Did;
use crate::problem::Problem;
use crate::state::{App, Namespace, Shared};
use crate::view::{hex, moment};

/// Executions of one request on which it acts at the same time.
const AT_ONCE: usize = 16;

/// Request to act on the executions that match a filter.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BulkBody {
    /// What to do with them.
    pub action: BulkAction,
    /// Which executions. Without `state`, those to which the action applies; for `rerun`, those that have failed.
    #[serde(default)]
    pub filter: FilterBody,
    /// Allows a filter that selects every execution of a state.
    #[serde(default)]
    pub all: bool,
    /// Only return the executions, without acting on them.
    #[serde(default)]
    pub preview: bool,
    /// Maximum number of executions on which this request acts, 1 to 500. Default: 100.
    pub limit: Option<u32>,
    /// The `cursor` of the previous page.
    pub cursor: Option<String>,
    /// Only with `cancel` and `suspend`: the reason for people.
    pub reason: Option<String>,
    /// Only with `rerun`: node of the outermost scope from which on everything runs again.
    pub from: Option<String>,
}

/// An action on many executions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BulkAction {
    /// Cancel them.
    Cancel,
    /// Suspend them.
    Suspend,
    /// Let them continue.
    Resume,
    /// Run them again, each of them only once.
    Rerun,
    /// Only select them, for an export of their data. Unlike a preview, it is recorded as such in the audit log.
    Export,
    /// Erase their data from the histories and the object store. Needs the permission `executions.erase`.
    Erase,
}

impl BulkAction {
    fn name(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Suspend => "suspend",
            Self::Resume => "resume",
            Self::Rerun => "rerun",
            Self::Export => "export",
            Self::Erase => "erase",
        }
    }

    /// The states to which the action applies.
    fn states(self) -> &'static [&'static str] {
        match self {
            Self::Cancel => &["RUNNING", "SUSPENDED"],
            Self::Suspend => &["RUNNING"],
            Self::Resume => &["SUSPENDED"],
            Self::Rerun => &["FAILED", "CANCELLED", "COMPLETED"],
            Self::Erase => &["FAILED", "CANCELLED", "COMPLETED", "REJECTED"],
            Self::Export => &["RUNNING", "SUSPENDED", "FAILED", "CANCELLED", "COMPLETED", "REJECTED"],
        }
    }

    /// Those that are selected if the request names none.
    fn usual_states(self) -> &'static [&'static str] {
        if self == Self::Rerun { &["FAILED"] } else { self.states() }
    }
}

/// A page of executions, newest first, with what became of them.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkPage {
    /// Executions of this page. It can be empty although there are more pages.
    pub executions: Vec<BulkItem>,
    /// `cursor` of the request for the next page. Missing on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Maximum age in milliseconds of the information by which the executions were selected.
    pub age_ms: u64,
}

/// An execution that a filter has selected.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BulkItem {
    /// Id of the execution, 32 hexadecimal digits.
    pub id: String,
    /// Name of the workflow.
    pub workflow: String,
    /// Start time, RFC 3339.
    pub started_at: String,
    /// Code of the error with which it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What became of it.
    pub result: BulkResult,
    /// The execution that runs it again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rerun: Option<String>,
    /// Why the action was refused, or why its outcome is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

/// What became of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BulkResult {
    /// The action applies to it. Only in a preview.
    Selected,
    /// The action was carried out.
    Done,
    /// It had ended before the action.
    Ended,
    /// It has already run again, so nothing was started.
    Repeated,
    /// The action was refused, and nothing was changed.
    Refused,
    /// The cluster did not confirm the action in time. The request can be repeated.
    Unknown,
}

/// Cancel, suspend or resume many executions, run them again, or erase them.
///
/// Each request acts on one page. Repeat it with the `cursor` of the response until there is none. To repeat a request is
/// safe: it starts no second rerun of an execution. After a refusal with 429 or 503, the rest of the page is not tried.
#[utoipa::path(post, path = "/api/v1/executions/bulk", tag = "executions", request_body = BulkBody,
    responses((status = 200, body = BulkPage), (status = 400, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn bulk(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    caller: Caller,
    body: Bytes,
) -> Result<(Extension<Did>, Json<BulkPage>), Problem> {
    super::body::names_keys_once(&body)?;
    let request: BulkBody = super::body::read(&body)?;
    let limit = checked(&request).map_err(Problem::bad_request)?;
    if request.action == BulkAction::Erase && !caller.0.may(Permission::ExecutionsErase, &namespace) {
        return Err(forbidden(&caller.0, Permission::ExecutionsErase, &namespace));
    }
    if let Some(reason) = request.reason.as_ref().filter(|reason| reason.len() > limits::MAX_TEXT) {
        return Err(Problem::too_long("reason", reason.len()));
    }
    let after = request.cursor.as_deref().map(str::parse::<Place>).transpose()?;
    let selection = Selection::new(namespace, request.filter.clone(), request.action.usual_states(), None);
    let selection = selection.map_err(Problem::bad_request)?;
    let (mut rows, mut items, mut next, mut left) = (Vec::new(), Vec::new(), after, limit);
    // Executions that have already run again do not count.
    loop {
        let page = selection.page(&app, next, left).await?;
        next = page.next;
        let found = described(&app, &request, &page.rows).await?;
        left -= found.iter().filter(|item| item.result == BulkResult::Selected).count() as u32;
        let is_done = left == 0 || next.is_none() || page.rows.is_empty();
        rows.extend(page.rows);
        items.extend(found);
        if is_done || rows.len() >= MOST as usize {
            break;
        }
    }
    if !request.preview && request.action == BulkAction::Erase {
        let ids = rows.iter().filter_map(|row| Some(u128::from_be_bytes(row.id.as_slice().try_into().ok()?)));
        app.erasures.erase(&app, &selection.namespace(), ids.collect(), caller.name()).await?;
        items.iter_mut().for_each(|item| item.result = BulkResult::Done);
    } else if !request.preview {
        act(&app, &request, &rows, &mut items, &caller).await;
    }
    let cursor = next.map(|next| next.to_string());
    let action = if request.preview { "preview" } else { request.action.name() };
    let done = items.iter().filter(|item| item.result == BulkResult::Done).count();
    let did = Extension(Did(format!("{action}: {done} of {} executions", items.len())));
    Ok((did, Json(BulkPage { executions: items, cursor, age_ms: age_ms(&app) })))
}

/// Checks the fields that depend on each other, and returns the limit.
fn checked(request: &BulkBody) -> Result<u32, String> {
    let (action, filter) = (request.action, &request.filter);
    let states = action.states();
    if filter.state.as_ref().is_some_and(|state| !states.contains(&state.as_str())) {
        return Err(format!("state: the action is only for executions that are {}", states.join(" or ")));
    }
    if filter.is_empty() && !request.all {
        return Err("filter: selects all executions, or all of a state; set 'all' if this is meant".into());
    }
    if request.from.is_some() && action != BulkAction::Rerun {
        return Err("from: only for 'rerun'".into());
    }
    if filter.error.is_some() && !matches!(action, BulkAction::Rerun | BulkAction::Erase | BulkAction::Export) {
        return Err("error: an execution that has not ended has none".into());
    }
    if request.reason.is_some() && !matches!(action, BulkAction::Cancel | BulkAction::Suspend) {
        return Err("reason: only for 'cancel' and 'suspend'".into());
    }
    let limit = request.limit.unwrap_or(100);
    if (1..=MOST).contains(&limit) { Ok(limit) } else { Err(format!("limit: must be 1 to {MOST}")) }
}

/// Describes the executions, and marks those that have already run again.
async fn described(app: &Shared, request: &BulkBody, rows: &[ExecutionRow]) -> Result<Vec<BulkItem>, Problem> {
    let mut items: Vec<_> = rows.iter().map(item).collect();
    if let (BulkAction::Rerun, Some(first)) = (request.action, rows.first()) {
        let ids: Vec<_> = items.iter().map(|item| item.id.clone()).collect();
        let reruns = app.history.reruns(&first.namespace, &ids).await?;
        for item in &mut items {
            if let Some(rerun) = reruns.get(&item.id) {
                (item.result, item.rerun) = (BulkResult::Repeated, Some(hex(rerun)));
            }
        }
    }
    Ok(items)
}

fn item(row: &ExecutionRow) -> BulkItem {
    BulkItem {
        id: hex(&row.id),
        workflow: row.workflow.clone(),
        started_at: moment(row.started_at_ms),
        error: error_code(row),
        result: BulkResult::Selected,
        rerun: None,
        problem: None,
    }
}

/// Acts on the selected executions. Once the cluster is too busy or unavailable, the others are not tried, so that the
/// request ends soon.
async fn act(app: &Shared, request: &BulkBody, rows: &[ExecutionRow], items: &mut [BulkItem], caller: &Caller) {
    let (places, trouble) = (Semaphore::new(AT_ONCE), OnceLock::<String>::new());
    let (places, trouble) = (&places, &trouble);
    let acting = rows.iter().zip(items).filter(|(_, item)| item.result == BulkResult::Selected);
    join_all(acting.map(|(row, item)| async move {
        let _place = places.acquire().await;
        let done = match trouble.get() {
            Some(trouble) => Err(Problem::unavailable(format!("not tried, because of another execution: {trouble}"))),
            None => one(app, request, row, item, caller).await,
        };
        item.result = match done {
            Ok(result) => result,
            Err(problem) if problem.code == "execution.ended" => BulkResult::Ended,
            Err(problem) => {
                if matches!(problem.status, 429 | 503 | 504) {
                    trouble.get_or_init(|| problem.title.clone());
                }
                let is_unknown = problem.status == 504;
                item.problem = Some(problem);
                if is_unknown { BulkResult::Unknown } else { BulkResult::Refused }
            }
        };
    }))
    .await;
}

async fn one(
    app: &Shared,
    request: &BulkBody,
    row: &ExecutionRow,
    item: &mut BulkItem,
    caller: &Caller,
) -> Result<BulkResult, Problem> {
    let id: ExecutionId = item.id.parse().map_err(|_| Problem::not_found("execution"))?;
    let reason = request.reason.clone().unwrap_or_default();
    match request.action {
        BulkAction::Cancel => stop(app, id, reason, caller.name()).await?,
        BulkAction::Suspend => change(app, id, Change::Suspend { reason }, caller.name()).await?,
        BulkAction::Resume => change(app, id, Change::Resume, caller.name()).await?,
        // All of a page are erased at once.
        BulkAction::Erase | BulkAction::Export => {}
        BulkAction::Rerun => {
            let begun = run_again(
                app,
                row,
                id,
                &RerunBody { from: request.from.clone(), version: None },
                Some(Key::once(id)),
                caller,
            )
            .await?;
            item.rerun = Some(begun.id);
            if begun.repeated {
                return Ok(BulkResult::Repeated);
            }
        }
    }
    Ok(BulkResult::Done)
}
