//! Metering: what each workflow has used, by minute and by day.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::rows::Rows;
use crate::sql::{Row, Transaction, Value, flat, sql};
use crate::store::{History, HistoryError};

/// The span of the fine sums, in milliseconds.
pub const MINUTE_MS: u64 = 60_000;
/// The span of the coarse sums.
pub const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
/// The spans, and for how long their sums are kept.
pub const SPANS: [(u64, u64); 2] = [(MINUTE_MS, 3 * DAY_MS), (DAY_MS, 800 * DAY_MS)];
/// Number of open executions whose workflow is remembered. That of the others is read from the database.
const REMEMBERED: usize = 50_000;

/// What executions have used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Executions that have started.
    pub started: u64,
    /// Executions that have completed.
    pub completed: u64,
    /// Executions that have failed.
    pub failed: u64,
    /// Executions that were cancelled.
    pub cancelled: u64,
    /// Attempts that have started on workers.
    pub attempts: u64,
    /// Durations of the executions that have ended.
    pub wall_ms: u64,
    /// CPU time of commands.
    pub cpu_ms: u64,
}

/// Selects sums.
#[derive(Clone, Debug)]
pub struct UsageFilter<'a> {
    /// The namespace.
    pub namespace: &'a str,
    /// Only this workflow.
    pub workflow: Option<&'a str>,
    /// Which of the [`SPANS`] are read.
    pub span: u64,
    /// Those that begin in this period, in milliseconds.
    pub period: Range<u64>,
    /// Length of the periods that are added up, in milliseconds.
    pub step: u64,
    /// Whether each workflow has sums of its own.
    pub by_workflow: bool,
    /// Maximum number of sums.
    pub limit: u32,
}

/// Start of a period, a workflow or nothing, and what was used.
pub type UsageRow = (u64, String, Usage);

/// Adds events to the sums. Only the first event of an execution names its workflow.
#[derive(Default)]
pub(crate) struct Meter {
    /// Workflow and start of open executions.
    open: HashMap<Vec<u8>, (String, u64)>,
}

impl Meter {
    pub(crate) async fn write(&mut self, to: &mut Transaction, rows: &Rows) -> Result<(), sqlx::Error> {
        if self.open.len() > REMEMBERED {
            self.open.clear();
        }
        for (id, it) in &rows.executions {
            let counts = it.attempts > 0 || it.cpu_ms > 0 || it.ended.as_ref().is_some_and(|it| it.state != "REJECTED");
            if it.begun.is_none() && counts && !self.open.contains_key(id) {
                let query = "SELECT workflow, started_at FROM executions WHERE namespace = ? AND id = ?";
                for row in to.run(sql!(query, &*it.namespace, &id[..])).await? {
                    self.open.insert(id.clone(), (row.get(0)?, row.number(1)?));
                }
            }
        }
        let add = "(span, namespace, at, workflow) DO UPDATE SET started = usage.started + excluded.started, \
            completed = usage.completed + excluded.completed, failed = usage.failed + excluded.failed, \
            cancelled = usage.cancelled + excluded.cancelled, attempts = usage.attempts + excluded.attempts, \
            wall_ms = usage.wall_ms + excluded.wall_ms, cpu_ms = usage.cpu_ms + excluded.cpu_ms";
        to.insert("usage", flat(&self.sums(rows)), add).await?;
        for (id, it) in &rows.executions {
            match (&it.begun, &it.ended) {
                (Some(begun), None) => _ = self.open.insert(id.clone(), (begun.workflow.clone(), begun.at_ms)),
                (None, Some(_)) => _ = self.open.remove(id),
                _ => {}
            }
        }
        Ok(())
    }

    fn sums<'a>(&'a self, rows: &'a Rows) -> Vec<[Value<'a>; 11]> {
        let mut sums: BTreeMap<_, Usage> = BTreeMap::new();
        for (id, it) in &rows.executions {
            let begun = it.begun.as_ref().map(|begun| (&*begun.workflow, begun.at_ms));
            let known = || self.open.get(id).map(|(workflow, since)| (&**workflow, *since));
            let Some((workflow, since)) = begun.or_else(known) else { continue };
            for (span, _) in SPANS {
                let key = |at: u64| (span, at - at % span, &*it.namespace, workflow);
                if begun.is_some() {
                    sums.entry(key(since)).or_default().started += 1;
                }
                let sum = sums.entry(key(it.last_ms)).or_default();
                sum.attempts += it.attempts;
                sum.cpu_ms += it.cpu_ms;
                match it.state() {
                    "COMPLETED" => sum.completed += 1,
                    "FAILED" => sum.failed += 1,
                    "CANCELLED" => sum.cancelled += 1,
                    _ => continue,
                }
                sum.wall_ms += it.last_ms.saturating_sub(since);
            }
        }
        let rows = sums.into_iter().map(|((span, at, namespace, workflow), sum)| {
            let Usage { started, completed, failed, cancelled, attempts, wall_ms, cpu_ms } = sum;
            let mut row =
                [span, 0, at, 0, started, completed, failed, cancelled, attempts, wall_ms, cpu_ms].map(Value::from);
            (row[1], row[3]) = (namespace.into(), workflow.into());
            row
        });
        rows.collect()
    }
}

impl History {
    /// Returns sums, in the order of time and workflow.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn usage(&self, filter: &UsageFilter<'_>) -> Result<Vec<UsageRow>, HistoryError> {
        let UsageFilter { namespace, span, period: Range { start, end }, step, limit, .. } = *filter;
        let mut query = sql!("SELECT at - (at - ?) % ?,", start, step);
        query.push(sql!(if filter.by_workflow { "workflow" } else { "''" }));
        for column in ["started", "completed", "failed", "cancelled", "attempts", "wall_ms", "cpu_ms"] {
            query.push(sql!(", CAST(sum(")).push(sql!(column)).push(sql!(") AS BIGINT)"));
        }
        query.push(sql!(
            "FROM usage WHERE span = ? AND namespace = ? AND at >= ? AND at < ?",
            span,
            namespace,
            start,
            end
        ));
        if let Some(workflow) = filter.workflow {
            query.push(sql!("AND workflow = ?", workflow));
        }
        query.push(sql!("GROUP BY 1, 2 ORDER BY 1, 2 LIMIT ?", limit));
        self.lists.run(query).await?.iter().map(read).collect()
    }

    /// Deletes the sums that are older than [`SPANS`] says.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn expire_usage(&self, now_ms: u64) -> Result<(), HistoryError> {
        for (span, kept) in SPANS {
            self.pool
                .run(sql!("DELETE FROM usage WHERE span = ? AND at < ?", span, now_ms.saturating_sub(kept)))
                .await?;
        }
        Ok(())
    }
}

fn read(row: &Row) -> Result<UsageRow, HistoryError> {
    let usage = Usage {
        started: row.number(2)?,
        completed: row.number(3)?,
        failed: row.number(4)?,
        cancelled: row.number(5)?,
        attempts: row.number(6)?,
        wall_ms: row.number(7)?,
        cpu_ms: row.number(8)?,
    };
    Ok((row.number(0)?, row.get(1)?, usage))
}
