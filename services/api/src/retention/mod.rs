//! Deletes old executions and logs.
//!
//! Each API server cleans its own file. What all of them share is cleaned by the one with the instance number 0.

mod archive;
pub(crate) mod declared;

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use nova_expression::parse_duration_ms;
use nova_history::{ExecutionRow, Filter};
use nova_payloads::Payloads;
use nova_wire::v1::execution_event::Kind;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::access::keys::now_ms;
use crate::handlers::executions::Entries;
use crate::payloads::problem;
use crate::problem::Problem;
use crate::state::{App, Shared};
use crate::view::hex;

/// Number of executions that are deleted at once.
const PAGE: u32 = 500;

/// How long the history keeps executions, unless their workflow says it: durations such as `30d`. Empty means forever.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RetentionSettings {
    /// For executions that have completed.
    pub completed: String,
    /// For executions that have failed, and rejected submissions.
    pub failed: String,
    /// For executions that were cancelled.
    pub cancelled: String,
    /// For log lines, which are deleted with their execution at the latest.
    pub logs: String,
    /// Time between two searches for what has expired.
    pub interval: String,
    /// Where executions are written before they are deleted: `s3://bucket/prefix` or a directory.
    pub archive: String,
}

impl Default for RetentionSettings {
    fn default() -> Self {
        let [completed, failed, cancelled, logs, archive] = Default::default();
        Self { completed, failed, cancelled, logs, interval: "1h".into(), archive }
    }
}

fn duration(text: &str) -> Option<Duration> {
    parse_duration_ms(text).ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}

impl RetentionSettings {
    pub(crate) fn problems(&self) -> impl Iterator<Item = String> {
        let Self { completed, failed, cancelled, logs, interval, .. } = self;
        let optional = [("completed", completed), ("failed", failed), ("cancelled", cancelled), ("logs", logs)];
        let all = optional.into_iter().filter(|(_, text)| !text.is_empty()).chain([("interval", interval)]);
        all.filter(|(_, text)| duration(text).is_none())
            .map(|(name, _)| format!("retention.{name}: must be a duration such as 30d"))
    }
}

pub(crate) async fn run(app: App, archive: Payloads) {
    let is_first = app.config.instance == 0;
    let interval = duration(&app.config.retention.interval).filter(|_| is_first || !app.history.is_shared());
    let Some(interval) = interval else { return };
    tokio::time::sleep(interval.min(Duration::from_secs(300))).await;
    loop {
        if let Err(problem) = (Pass { app: &app, archive: &archive, is_first, stored: OnceCell::new() }).run().await {
            tracing::warn!(why = problem.detail, "expired data cannot be deleted now");
        }
        tokio::time::sleep(interval).await;
    }
}

struct Pass<'a> {
    app: &'a Shared,
    archive: &'a Payloads,
    is_first: bool,
    /// The executions that have objects in the store.
    stored: OnceCell<HashSet<u128>>,
}

fn id_of(row: &ExecutionRow) -> u128 {
    nova_wire::execution_id(&row.id).map_or(0, |id| id.0)
}

impl Pass<'_> {
    async fn run(&self) -> Result<(), Problem> {
        let (app, now) = (self.app, now_ms());
        app.ingester.all_caught_up().await.map_err(|error| Problem::unavailable(error.to_string()))?;
        app.history.expire_usage(now).await?;
        let RetentionSettings { completed, failed, cancelled, logs, .. } = &app.config.retention;
        for (namespace, workflow) in app.history.workflows().await? {
            let own = declared::read(&app.coordinators, &namespace, &workflow, None).await?.keep;
            for (state, usual) in
                [("completed", completed), ("failed", failed), ("cancelled", cancelled), ("rejected", failed)]
            {
                let Some(kept) = duration(own.get(state).unwrap_or(usual)) else { continue };
                let (states, of) = (vec![state.to_uppercase()], Some(workflow.clone()));
                let filter =
                    Filter { namespace: namespace.clone(), workflow: of, states, limit: PAGE, ..Filter::default() };
                match self.expire(filter, now.saturating_sub(kept.as_millis() as u64)).await {
                    Ok(0) => {}
                    Ok(deleted) => tracing::info!(namespace, workflow, state, deleted, "executions have expired"),
                    Err(problem) => {
                        tracing::warn!(namespace, workflow, why = problem.detail, "expired executions are kept")
                    }
                }
            }
        }
        match duration(logs).filter(|_| self.is_first) {
            Some(age) => app.payloads.expire_logs(age).await.map_err(|error| problem(&error)),
            None => Ok(()),
        }
    }

    /// Deletes the selected executions that have ended before a time, and returns their number.
    async fn expire(&self, mut filter: Filter, before: u64) -> Result<usize, Problem> {
        let (app, mut deleted) = (self.app, 0);
        filter.after = Some((before, Vec::new()));
        loop {
            let (found, mut rows) = (app.history.list(&filter).await?, Vec::new());
            let Some(last) = found.last() else { return Ok(deleted) };
            filter.after = Some((last.started_at_ms, last.id.clone()));
            let listing = || async { Ok(app.payloads.folders().await?.iter().map(|it| it.execution).collect()) };
            let stored = self.stored.get_or_try_init(listing).await.map_err(|error| problem(&error))?;
            for row in found {
                let is_needed = row.ended_at_ms >= Some(before)
                    || self.has_origin(&row).await?
                    || (stored.contains(&id_of(&row)) && self.has_later_descendant(&row, before).await?);
                rows.extend((!is_needed).then_some(row));
            }
            let ids: BTreeSet<u128> = rows.iter().map(id_of).collect();
            if self.is_first {
                archive::write(app, self.archive, &rows).await?;
                for id in &ids {
                    if stored.contains(id) {
                        app.payloads
                            .delete_all(&filter.namespace, &id.to_be_bytes())
                            .await
                            .map_err(|it| problem(&it))?;
                    }
                }
            }
            app.history.delete(&filter.namespace, &ids).await?;
            deleted += ids.len();
        }
    }

    /// Whether its caller, which may use its output, is still there, or its original, which would run again without it.
    async fn has_origin(&self, row: &ExecutionRow) -> Result<bool, Problem> {
        let origin = ["execution:", "rerun:"].into_iter().find_map(|kind| row.started_by.strip_prefix(kind)?.get(..32));
        let Some(origin) = origin.and_then(|id| u128::from_str_radix(id, 16).ok()) else { return Ok(false) };
        Ok(self.app.history.execution(&row.namespace, &origin.to_be_bytes()).await?.is_some())
    }

    /// Whether a rerun or a called execution, which may use its stored values, was still open at that time.
    async fn has_later_descendant(&self, row: &ExecutionRow, before: u64) -> Result<bool, Problem> {
        let (history, mut left) = (&self.app.history, vec![row.id.clone()]);
        while let Some(id) = left.pop() {
            let Some(found) = history.execution(&row.namespace, &id).await? else { continue };
            if found.ended_at_ms.is_none_or(|end| end >= before) {
                return Ok(true);
            }
            left.extend(history.reruns(&row.namespace, &[hex(&id)]).await?.into_values());
            let mut entries = Entries::new(self.app, &id);
            while let Some(entries) = entries.next().await? {
                for event in entries.iter().flat_map(|it| &it.happened.events) {
                    if let Some(Kind::Called(called)) = &event.kind {
                        left.push(called.execution.to_vec());
                    }
                }
            }
        }
        Ok(false)
    }
}
