//! Quotas on usage. Each API server compares them with its history, and tells the engine which ones are used up.

use std::ops::Range;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use jiff::Timestamp;
use jiff::tz::Offset;
use nova_client::Coordinators;
use nova_client::records::{Key, Record, Records};
use nova_engine::policies::{ALL, QUOTA_REACHED};
use nova_history::{DAY_MS, UsageFilter};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::keys::now_ms;
use crate::handlers::body;
use crate::problem::Problem;
use crate::state::{App, Namespace, Shared};
use crate::view::moment;

const INTERVAL: Duration = Duration::from_secs(3);

/// A period of the calendar, in UTC.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Period {
    Day,
    #[default]
    Month,
}

impl Period {
    pub(super) fn around(self, ms: u64) -> Range<u64> {
        let date = Offset::UTC.to_datetime(Timestamp::from_millisecond(ms.cast_signed()).unwrap_or_default());
        let (past, days) = if self == Self::Day { (0, 1) } else { (date.day() - 1, date.days_in_month()) };
        let start = (ms / DAY_MS - past as u64) * DAY_MS;
        start..start + days as u64 * DAY_MS
    }
}

/// Amounts that a quota can limit.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Amounts {
    executions: Option<u64>,
    attempts: Option<u64>,
    wall_seconds: Option<u64>,
    cpu_seconds: Option<u64>,
}

/// A quota. When one of its limits is reached, submissions are refused until the period ends.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Quota {
    namespace: String,
    /// Without it, the quota is that of the whole namespace.
    workflow: Option<String>,
    #[serde(default)]
    per: Period,
    /// Without any, the quota is removed.
    limits: Amounts,
}

impl Record for Quota {
    const KIND: &str = "quota";
}

/// End of the period in which a quota is used up.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Reached(u64);

impl Record for Reached {
    const KIND: &str = QUOTA_REACHED;
}

#[derive(Serialize, ToSchema)]
pub(crate) struct QuotaState {
    quota: Quota,
    used: Amounts,
    reached: bool,
    /// End of the period, RFC 3339.
    until: String,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct QuotaList {
    quotas: Vec<QuotaState>,
}

pub(crate) struct Quotas {
    all: Records<Quota>,
    reached: Records<Reached>,
}

impl Quotas {
    pub(crate) fn new(at: &Coordinators) -> Self {
        Self { all: Records::new(at.clone()), reached: Records::new(at.clone()) }
    }
}

async fn state(app: &Shared, quota: &Quota, now: u64) -> Result<QuotaState, Problem> {
    let (namespace, workflow, period) = (&*quota.namespace, quota.workflow.as_deref(), quota.per.around(now));
    let filter =
        UsageFilter { namespace, workflow, span: DAY_MS, period, step: u64::MAX, by_workflow: false, limit: 1 };
    let (.., sum) = app.history.usage(&filter).await?.pop().unwrap_or_default();
    let used @ [executions, attempts, wall_seconds, cpu_seconds] =
        [sum.started, sum.attempts, sum.wall_ms / 1_000, sum.cpu_ms / 1_000].map(Some);
    let limits = [quota.limits.executions, quota.limits.attempts, quota.limits.wall_seconds, quota.limits.cpu_seconds];
    Ok(QuotaState {
        quota: quota.clone(),
        used: Amounts { executions, attempts, wall_seconds, cpu_seconds },
        reached: limits.into_iter().zip(used).any(|(limit, used)| limit.is_some() && used >= limit),
        until: moment(filter.period.end),
    })
}

/// Only a change of the quota takes the mark back, so that a server whose history is behind does not.
async fn enforce(app: &Shared, key: &Key, quota: &Quota) -> Result<(), Problem> {
    let (Quotas { all, reached }, now) = (&app.quotas, now_ms());
    if state(app, quota, now).await?.reached {
        reached.update(key, |_| Some(Reached(quota.per.around(now).end))).await?;
        all.refresh().await?;
        if all.get(key).as_deref() != Some(quota) {
            reached.update(key, |_| None).await?;
        }
    }
    Ok(())
}

pub(crate) async fn run(app: App) {
    let enforcing = async {
        loop {
            tokio::time::sleep(INTERVAL).await;
            for (key, quota) in app.quotas.all.all() {
                if let Err(problem) = enforce(&app, &key, &quota).await {
                    tracing::warn!(namespace = key.0, why = problem.detail, "a quota cannot be enforced now");
                }
            }
        }
    };
    tokio::join!(app.quotas.all.follow(), enforcing);
}

/// Quotas of the namespace, and how much of them is used.
#[utoipa::path(get, path = "/api/v1/quotas", tag = "usage", operation_id = "quotas", responses((status = 200, body = QuotaList)))]
pub(crate) async fn list(State(app): State<App>, Namespace(namespace): Namespace) -> Result<Json<QuotaList>, Problem> {
    app.quotas.all.refresh().await?;
    let mut quotas = Vec::new();
    for (key, quota) in app.quotas.all.all() {
        if key.0 == namespace {
            quotas.push(state(&app, &quota, now_ms()).await?);
        }
    }
    Ok(Json(QuotaList { quotas }))
}

/// Set or remove the quota of a namespace or workflow.
#[utoipa::path(post, path = "/api/v1/quotas", tag = "usage", operation_id = "setQuota", request_body = Quota,
    responses((status = 204), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn set(State(app): State<App>, request: Bytes) -> Result<StatusCode, Problem> {
    let quota: Quota = body::read(&request)?;
    let key = (quota.namespace.clone(), quota.workflow.clone().unwrap_or(ALL.into()));
    let quota = Some(quota).filter(|it| it.limits != Amounts::default());
    app.workflows.exists(&key.0, quota.as_ref().and_then(|it| it.workflow.as_deref())).await?;
    // A cluster whose feature level is too low refuses this.
    app.quotas.reached.update(&key, |old| old.or(Some(Reached(0)))).await?;
    app.quotas.all.update(&key, |_| quota.clone()).await?;
    app.quotas.reached.update(&key, |_| None).await?;
    if let Some(quota) = quota {
        // If this fails, the next regular check makes up for it.
        let _ = enforce(&app, &key, &quota).await;
    }
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_has_the_days_of_the_calendar() {
        let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond() as u64;
        assert_eq!(Period::Month.around(ms("2028-02-29T23:59Z")), ms("2028-02-01T00:00Z")..ms("2028-03-01T00:00Z"));
    }
}
