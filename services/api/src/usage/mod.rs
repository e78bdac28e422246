//! What the workflows of a namespace have used.

pub(crate) mod quotas;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use nova_history::{DAY_MS, MINUTE_MS, SPANS, UsageFilter, UsageRow};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::access::keys::now_ms;
use crate::handlers::executions::age_ms;
use crate::handlers::selection::moment as read_moment;
use crate::problem::Problem;
use crate::state::{App, Namespace};
use crate::view::moment;

/// Maximum number of sums in a response.
const MOST: u32 = 100_000;

#[derive(Clone, Copy, PartialEq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Step {
    Minute,
    Hour,
    Day,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct UsageQuery {
    /// RFC 3339. The default is the start of the month. More than three days ago, only whole days (UTC) are known.
    from: Option<String>,
    /// RFC 3339. The default is now.
    until: Option<String>,
    /// Without it, there is one sum for the whole period.
    #[param(inline)]
    step: Option<Step>,
    /// Only this workflow.
    workflow: Option<String>,
    /// Add up all workflows.
    total: Option<bool>,
    /// Answer with CSV.
    csv: Option<bool>,
}

/// What a workflow has used in a period.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UsageBody {
    /// Start of the period, RFC 3339.
    from: String,
    /// Empty for the sum of all workflows.
    workflow: String,
    started: u64,
    completed: u64,
    failed: u64,
    cancelled: u64,
    /// Attempts on workers.
    attempts: u64,
    /// Sum of the durations of the executions that have ended.
    wall_ms: u64,
    /// CPU time of the commands of `process` nodes.
    cpu_ms: u64,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UsageList {
    usage: Vec<UsageBody>,
    /// Maximum age of this information.
    age_ms: u64,
}

fn body((from, workflow, usage): UsageRow) -> UsageBody {
    let nova_history::Usage { started, completed, failed, cancelled, attempts, wall_ms, cpu_ms } = usage;
    UsageBody { from: moment(from), workflow, started, completed, failed, cancelled, attempts, wall_ms, cpu_ms }
}

fn csv(namespace: &str, all: Vec<UsageBody>) -> String {
    // Spreadsheets would take such a name for a formula.
    let cell = |name: &str| {
        format!("\"{}{}\"", if name.starts_with(['=', '+', '-', '@']) { "'" } else { "" }, name.replace('"', "\"\""))
    };
    let mut text = "from,namespace,workflow,started,completed,failed,cancelled,attempts,wallMs,cpuMs\r\n".to_owned();
    for UsageBody { from, workflow, started, completed, failed, cancelled, attempts, wall_ms, cpu_ms } in all {
        let names = [namespace, &workflow].map(cell).join(",");
        text += &format!("{from},{names},{started},{completed},{failed},{cancelled},{attempts},{wall_ms},{cpu_ms}\r\n");
    }
    text
}

/// Counts, wall time and CPU time by workflow.
#[utoipa::path(get, path = "/api/v1/usage", tag = "usage", operation_id = "usage", params(UsageQuery),
    responses((status = 200, content((UsageList = "application/json"), (String = "text/csv"))), (status = 422, body = Problem)))]
pub(crate) async fn get(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Query(query): Query<UsageQuery>,
) -> Result<Response, Problem> {
    let now = now_ms();
    let from = read_moment("from", query.from.as_deref()).map_err(Problem::bad_request)?;
    let until = read_moment("until", query.until.as_deref()).map_err(Problem::bad_request)?.unwrap_or(now + DAY_MS);
    let from = from.unwrap_or_else(|| quotas::Period::Month.around(now).start);
    let has_minutes = from + SPANS[0].1 >= now;
    let (span, step) = match query.step {
        _ if from >= until => return Err(Problem::invalid("from: must be earlier than until")),
        None => (if has_minutes { MINUTE_MS } else { DAY_MS }, None),
        Some(Step::Day) => (DAY_MS, Some(DAY_MS)),
        Some(_) if !has_minutes => {
            return Err(Problem::invalid("from: minutes and hours are only known for three days"));
        }
        Some(Step::Hour) => (MINUTE_MS, Some(60 * MINUTE_MS)),
        Some(Step::Minute) => (MINUTE_MS, Some(MINUTE_MS)),
    };
    let filter = UsageFilter {
        namespace: &namespace,
        workflow: query.workflow.as_deref(),
        span,
        period: from - from % step.unwrap_or(span)..until,
        step: step.unwrap_or(u64::MAX),
        by_workflow: query.total != Some(true),
        limit: MOST + 1,
    };
    let usage: Vec<_> = app.history.usage(&filter).await?.into_iter().map(body).collect();
    if usage.len() > MOST as usize {
        return Err(Problem::invalid(format!("more than {MOST} sums: choose a shorter period or a longer step")));
    }
    Ok(match query.csv {
        Some(true) => ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], csv(&namespace, usage)).into_response(),
        _ => Json(UsageList { usage, age_ms: age_ms(&app) }).into_response(),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_is_no_formula() {
        let text = super::csv("=A(\",\")", vec![super::body((0, "w".into(), Default::default()))]);
        assert!(text.ends_with("Z,\"'=A(\"\",\"\")\",\"w\",0,0,0,0,0,0,0\r\n"), "{text}");
    }
}
