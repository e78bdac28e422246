//! Selects executions by the filters that lists and bulk actions share.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use jiff::Timestamp;
use nova_engine::ids::ExecutionId;
use nova_history::{ExecutionRow, Filter, HistoryError};
use nova_program::code_matches;
use nova_wire::v1;
use serde::Deserialize;
use serde_json::Value;
use utoipa::ToSchema;

use crate::problem::Problem;
use crate::state::Shared;
use crate::view::hex;

/// Maximum number of executions on one page.
pub(super) const MOST: u32 = 500;
/// Executions that are read at once if only some of them may match. They are read with their inputs.
const READ_AT_ONCE: u32 = 100;
/// Number of executions that are read for one page. If fewer match than fit on it, the page ends early.
const READ: usize = 5_000;

/// Filters of executions. Those that match all of them are selected.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct FilterBody {
    /// RUNNING, SUSPENDED, COMPLETED, FAILED, CANCELLED or REJECTED.
    pub state: Option<String>,
    /// Name of the workflow.
    pub workflow: Option<String>,
    /// Labels that the execution must have.
    #[serde(deserialize_with = "super::body::labels")]
    pub labels: BTreeMap<String, String>,
    /// Values of fields of the input, by path: `{"customer.id": "42"}`.
    #[serde(deserialize_with = "super::body::labels")]
    pub input: BTreeMap<String, String>,
    /// Code of the error with which the execution ended, or its first segments: `http` also matches `http.5xx.503`.
    pub error: Option<String>,
    /// The execution started at this time or later, RFC 3339.
    pub started_after: Option<String>,
    /// The execution started before this time, RFC 3339.
    pub started_before: Option<String>,
}

impl FilterBody {
    /// Whether it selects all executions of a state.
    pub(super) fn is_empty(&self) -> bool {
        let Self { state: _, workflow, labels, input, error, started_after, started_before } = self;
        labels.is_empty()
            && input.is_empty()
            && [workflow, error, started_after, started_before].into_iter().all(Option::is_none)
    }
}

/// Place of an execution in a list. As text, it is the `cursor` of requests.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Place {
    started_at_ms: u64,
    id: Vec<u8>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.started_at_ms, hex(&self.id))
    }
}

impl FromStr for Place {
    type Err = Problem;

    fn from_str(cursor: &str) -> Result<Self, Problem> {
        let read = || {
            let (at, id) = cursor.split_once('-')?;
            let id: ExecutionId = id.parse().ok()?;
            Some(Self { started_at_ms: at.parse().ok()?, id: id.0.to_be_bytes().to_vec() })
        };
        read().ok_or_else(|| Problem::bad_request("cursor: must come from an earlier response"))
    }
}

/// Executions of one page.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub rows: Vec<ExecutionRow>,
    /// Where the next page continues, unless this is the last one.
    pub next: Option<Place>,
}

/// The executions of a namespace that match some filters.
#[derive(Debug)]
pub(super) struct Selection {
    /// What the indexes of the database find.
    found: Filter,
    labels: BTreeMap<String, String>,
    input: BTreeMap<String, String>,
    error: Option<String>,
    from_ms: u64,
    until_ms: u64,
}

impl Selection {
    /// `states` are those that are selected if the filters name none; empty means all. `ids` restricts the selection to a range of ids, which then come in descending order.
    pub(super) fn new(
        namespace: String,
        body: FilterBody,
        states: &[&str],
        ids: Option<RangeInclusive<[u8; 16]>>,
    ) -> Result<Self, String> {
        const STATES: [&str; 6] = ["RUNNING", "SUSPENDED", "COMPLETED", "FAILED", "CANCELLED", "REJECTED"];
        if let Some(state) = &body.state
            && !STATES.contains(&state.as_str())
        {
            return Err(format!("state: '{state}' is not one of {}", STATES.join(", ")));
        }
        let from_ms = moment("startedAfter", body.started_after.as_deref())?.unwrap_or(0);
        let until_ms = moment("startedBefore", body.started_before.as_deref())?.unwrap_or(u64::MAX);
        if from_ms >= until_ms {
            return Err("startedAfter: must be earlier than startedBefore".into());
        }
        let states = body.state.map_or_else(|| states.iter().map(|&it| it.to_owned()).collect(), |state| vec![state]);
        let labels = body.labels.iter().take(4).map(|(name, value)| format!("{name}={value}")).collect();
        let found = Filter { namespace, labels, ids, states, workflow: body.workflow, ..Filter::default() };
        Ok(Self { found, labels: body.labels, input: body.input, error: body.error, from_ms, until_ms })
    }

    /// The namespace whose executions it selects.
    pub(super) fn namespace(&self) -> String {
        self.found.namespace.clone()
    }

    /// Returns up to `limit` executions that come after a place, newest first.
    pub(super) async fn page(&self, app: &Shared, after: Option<Place>, limit: u32) -> Result<Page, HistoryError> {
        let by_time = self.found.ids.is_none();
        let has_times = self.from_ms > 0 || self.until_ms < u64::MAX;
        let compares =
            !self.labels.is_empty() || !self.input.is_empty() || self.error.is_some() || (has_times && !by_time);
        let mut next = after.filter(|after| !by_time || after.started_at_ms < self.until_ms);
        if next.is_none() && by_time && self.until_ms < u64::MAX {
            // No id is lower than the empty one, so the list begins with the last execution before this time.
            next = Some(Place { started_at_ms: self.until_ms - 1, id: Vec::new() });
        }
        let (mut rows, mut read) = (Vec::new(), 0);
        while read < READ {
            let wanted = if compares { READ_AT_ONCE.max(limit) } else { limit };
            let after = next.as_ref().map(|place| (place.started_at_ms, place.id.clone()));
            let found = app.history.list(&Filter { after, limit: wanted, ..self.found.clone() }).await?;
            read += found.len();
            let is_last = found.len() < wanted as usize;
            for row in found {
                if by_time && row.started_at_ms < self.from_ms {
                    return Ok(Page { rows, next: None });
                }
                next = Some(Place { started_at_ms: row.started_at_ms, id: row.id.clone() });
                if self.matches(&row) && self.has_input(app, &row).await {
                    rows.push(row);
                    if rows.len() == limit as usize {
                        return Ok(Page { rows, next });
                    }
                }
            }
            if is_last {
                return Ok(Page { rows, next: None });
            }
        }
        Ok(Page { rows, next })
    }

    /// Compares what the database does not.
    fn matches(&self, row: &ExecutionRow) -> bool {
        let has_labels = || {
            let labels: BTreeMap<String, String> = serde_json::from_str(&row.labels).unwrap_or_default();
            self.labels.iter().all(|(name, value)| labels.get(name) == Some(value))
        };
        (self.from_ms..self.until_ms).contains(&row.started_at_ms)
            && self.error.as_ref().is_none_or(|wanted| error_code(row).is_some_and(|code| code_matches(wanted, &code)))
            && (self.labels.is_empty() || has_labels())
    }
}

impl Selection {
    /// Whether the input has the wanted fields. A large one is read from the object store.
    async fn has_input(&self, app: &Shared, row: &ExecutionRow) -> bool {
        if self.input.is_empty() {
            return true;
        }
        let Some(input) = &row.input else { return false };
        let json = match app.payloads.load(input).await {
            Ok(json) => json,
            Err(error) => {
                tracing::warn!(%error, execution = hex(&row.id), "the input cannot be searched");
                return false;
            }
        };
        let Ok(input) = serde_json::from_slice::<Value>(&json) else { return false };
        self.input.iter().all(|(path, wanted)| field(&input, path).as_ref() == Some(wanted))
    }
}

/// The value at a path such as `customer.id`, as text.
pub(crate) fn field(input: &Value, path: &str) -> Option<String> {
    let found = path.split('.').try_fold(input, |value, field| match value {
        Value::Array(items) => field.parse::<usize>().ok().and_then(|index| items.get(index)),
        _ => value.get(field),
    })?;
    Some(found.as_str().map_or_else(|| found.to_string(), str::to_owned))
}

/// Code of the error with which an execution ended.
pub(super) fn error_code(row: &ExecutionRow) -> Option<String> {
    if let Some(rejection) = &row.rejection {
        return Some(Problem::rejected("", rejection).code);
    }
    match row.outcome.as_ref()?.kind.as_ref()? {
        v1::outcome::Kind::Completed(_) => None,
        v1::outcome::Kind::Failed(failure) => Some(failure.code.clone()),
        v1::outcome::Kind::Cancelled(_) => Some("cancelled".into()),
    }
}

pub(crate) fn moment(field: &str, text: Option<&str>) -> Result<Option<u64>, String> {
    let Some(text) = text else { return Ok(None) };
    let wrong = |_| format!("{field}: '{text}' is not a time such as 2026-12-20T14:00:00Z (RFC 3339)");
    let at: Timestamp = text.parse().map_err(wrong)?;
    Ok(Some(u64::try_from(at.as_millisecond()).unwrap_or(0)))
}
