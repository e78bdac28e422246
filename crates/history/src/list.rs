//! Lists of executions. Each query uses an index.

use std::ops::RangeInclusive;

use crate::sql::{Sql, sql};
use crate::store::{ExecutionRow, History, HistoryError, execution};

/// The states of accepted executions. A rejected submission is not an execution, so it is listed only if its state is
/// requested.
const STATES: [&str; 5] = ["RUNNING", "SUSPENDED", "COMPLETED", "FAILED", "CANCELLED"];

/// Maximum number of executions in an id range that are compared with the other filters, so that a search for a short
/// id prefix ends soon. These rows are read completely.
const IDS: u32 = 20_000;

/// Number of executions with a label from which on it counts as common.
const COMMON: u64 = 2_000;

/// Selects executions, newest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filter {
    /// The namespace.
    pub namespace: String,
    /// Only executions with these ids, the highest id first, which is the newest within a shard. If a state or a
    /// workflow is given too, only the 20,000 highest ids are searched.
    pub ids: Option<RangeInclusive<[u8; 16]>>,
    /// Only executions in these states. Empty means all, except rejected submissions.
    pub states: Vec<String>,
    /// Only executions of this workflow.
    pub workflow: Option<String>,
    /// Labels as `name=value`. They only narrow the search: the caller has to compare them.
    pub labels: Vec<String>,
    /// Only executions after this one, given by its `started_at_ms` and id.
    pub after: Option<(u64, Vec<u8>)>,
    /// Maximum number of executions.
    pub limit: u32,
}

impl History {
    /// Returns executions, newest first.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn list(&self, filter: &Filter) -> Result<Vec<ExecutionRow>, HistoryError> {
        let rows = self.lists.run(select(filter, self.best_label(filter).await?)).await?;
        rows.iter().map(execution).collect()
    }

    /// The rarest label of a filter, unless state and workflow are probably the shorter way.
    async fn best_label<'a>(&self, filter: &'a Filter) -> Result<Option<&'a str>, HistoryError> {
        let mut counts = Vec::new();
        for label in &filter.labels {
            let query = "SELECT count(*) FROM (SELECT 1 FROM labels WHERE namespace = ? AND label = ? \
                ORDER BY started_at DESC LIMIT ?) AS found";
            for row in self.lists.run(sql!(query, &*filter.namespace, &**label, COMMON)).await? {
                counts.push((row.number(0)?, &**label));
            }
        }
        let is_alone = filter.states.is_empty() && filter.workflow.is_none();
        Ok(counts.into_iter().min().filter(|(count, _)| is_alone || *count < COMMON).map(|(_, label)| label))
    }

    /// Namespace and name of all workflows with executions that have ended. Rejected submissions have an empty name.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn workflows(&self) -> Result<Vec<(String, String)>, HistoryError> {
        let query = "SELECT namespace, workflow FROM executions WHERE state <> 'RUNNING' \
            AND (namespace, workflow) >= (?, ?) ORDER BY namespace, workflow LIMIT 1";
        let (mut all, mut from) = (Vec::new(), (String::new(), String::new()));
        while let Some(row) = self.lists.run(sql!(query, &*from.0, &*from.1)).await?.pop() {
            all.push((row.get(0)?, row.get(1)?));
            // No name has a character below the space.
            from = (row.get(0)?, row.get::<String>(1)? + " ");
        }
        Ok(all)
    }
}

/// Builds the query. It selects only ids first, so that inputs and outputs are read only for the rows of the result.
fn select<'a>(filter: &'a Filter, label: Option<&'a str>) -> Sql<'a> {
    let mut query = sql!("SELECT * FROM executions WHERE namespace = ? AND id IN (", &*filter.namespace);
    match (&filter.ids, label) {
        (Some(ids), _) => query.push(by_ids(filter, ids)).push(sql!(") ORDER BY id DESC")),
        (None, Some(label)) => query.push(by_label(filter, label)).push(sql!(") ORDER BY started_at DESC, id")),
        (None, None) => query.push(by_state(filter)).push(sql!(") ORDER BY started_at DESC, id")),
    };
    query
}

/// Merges the newest executions of each state, because the indexes contain the state before the time.
fn by_state(filter: &Filter) -> Sql<'_> {
    let wanted: Vec<_> = filter.states.iter().map(String::as_str).collect();
    let mut query = sql!("SELECT id FROM (");
    for (index, state) in if wanted.is_empty() { &STATES[..] } else { &wanted }.iter().enumerate() {
        query.push(sql!(if index == 0 { "" } else { "UNION ALL" }));
        query
            .push(sql!("SELECT * FROM (SELECT id, started_at FROM executions WHERE namespace = ?", &*filter.namespace));
        // SQLite uses a partial index only if the query repeats its condition literally.
        query.push(match *state {
            "RUNNING" => sql!("AND state = 'RUNNING'"),
            state => sql!("AND state <> 'RUNNING' AND state = ?", state),
        });
        query.push(of_workflow(filter)).push(page(filter)).push(sql!(") AS one"));
    }
    query.push(sql!(") AS merged ORDER BY started_at DESC, id LIMIT ?", filter.limit));
    query
}

fn by_label<'a>(filter: &'a Filter, label: &'a str) -> Sql<'a> {
    let mut query = sql!("SELECT id FROM labels WHERE namespace = ? AND label = ?", &*filter.namespace, label);
    // In this form, both databases begin with the label, and find each execution by its id.
    query.push(sql!("AND (SELECT true")).push(in_states(filter)).push(of_workflow(filter));
    query.push(sql!("FROM executions WHERE namespace = labels.namespace AND id = labels.id)")).push(page(filter));
    query
}

fn by_ids<'a>(filter: &'a Filter, ids: &'a RangeInclusive<[u8; 16]>) -> Sql<'a> {
    let query = "SELECT id FROM (SELECT id, state, workflow FROM executions WHERE namespace = ? AND id >= ?";
    let mut query = sql!(query, &*filter.namespace, &ids.start()[..]);
    // Only one upper bound is given, because SQLite uses only one for the index and would scan from there.
    query.push(match &filter.after {
        Some((_, id)) if id[..] <= ids.end()[..] => sql!("AND id < ?", &id[..]),
        _ => sql!("AND id <= ?", &ids.end()[..]),
    });
    query.push(sql!("ORDER BY id DESC LIMIT ?) AS found WHERE true", IDS));
    // The rows already have the right order. Sorting them again here would force SQLite to read all of them.
    query.push(in_states(filter)).push(of_workflow(filter)).push(sql!("LIMIT ?", filter.limit));
    query
}

fn in_states(filter: &Filter) -> Sql<'_> {
    let mut query = sql!(if filter.states.is_empty() { "AND (true" } else { "AND (false" });
    for state in &filter.states {
        query.push(sql!("OR state = ?", &**state));
    }
    query.push(sql!(")"));
    query
}

fn of_workflow(filter: &Filter) -> Sql<'_> {
    filter.workflow.as_deref().map(|workflow| sql!("AND workflow = ?", workflow)).unwrap_or_default()
}

fn page(filter: &Filter) -> Sql<'_> {
    let mut query = Sql::default();
    if let Some((at, id)) = &filter.after {
        // Only the first condition can use the index.
        query.push(sql!("AND started_at <= ? AND (started_at < ? OR id > ?)", *at, *at, &id[..]));
    }
    query.push(sql!("ORDER BY started_at DESC, id LIMIT ?", filter.limit));
    query
}

#[cfg(test)]
mod tests {
    use nova_wire::ClusterId;
    use tempfile::TempDir;

    use super::*;
    use crate::rows::{Begun, Ended, Execution, Rows};

    async fn open(folder: &TempDir) -> History {
        History::open(&folder.path().join("history.db"), ClusterId([1; 16])).await.expect("it opens")
    }

    /// All combinations with and without each of the filters.
    fn filters() -> Vec<Filter> {
        let mut all = vec![Filter { namespace: "default".into(), limit: 10, ..Filter::default() }];
        let more = |all: &mut Vec<Filter>, with: fn(&mut Filter)| {
            let mut others = all.clone();
            others.iter_mut().for_each(with);
            all.extend(others);
        };
        more(&mut all, |filter| filter.states = vec!["FAILED".into()]);
        more(&mut all, |filter| filter.workflow = Some("order".into()));
        more(&mut all, |filter| filter.ids = Some([0; 16]..=[7; 16]));
        more(&mut all, |filter| filter.after = Some((5, vec![5; 16])));
        all
    }

    #[tokio::test]
    async fn every_filter_enters_an_index_by_all_that_it_asks_for() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let history = open(&folder).await;
        for filter in filters() {
            let mut query = sql!("EXPLAIN QUERY PLAN");
            query.push(select(&filter, None));
            let bounds = query.text.matches(" AND id <").count();
            assert_eq!(bounds, usize::from(filter.ids.is_some()), "{filter:?}");
            let plan = history.lists.run(query).await.expect("it is explained");
            let plan: Vec<String> = plan.iter().map(|row| row.get(3).expect("a step")).collect();
            let steps = plan.iter().filter_map(|step| step.strip_prefix("SEARCH executions USING "));
            let (rows, found): (Vec<_>, Vec<_>) = steps.partition(|step| step.ends_with("(namespace=? AND id=?)"));
            let after = if filter.after.is_some() { " AND started_at<?" } else { "" };
            let (running, ended) = match filter.workflow {
                Some(_) => (
                    "executions_running_by_workflow (namespace=? AND workflow=?",
                    "executions_by_workflow (namespace=? AND workflow=? AND state=?",
                ),
                None => ("executions_running (namespace=?", "executions_by_state (namespace=? AND state=?"),
            };
            let running = format!("COVERING INDEX {running}{after})");
            let ended = format!("COVERING INDEX {ended}{after})");
            let wanted: Vec<&str> = match (&filter.ids, filter.states.is_empty()) {
                (Some(_), _) => vec!["PRIMARY KEY (namespace=? AND id>? AND id<?)"],
                (None, false) => vec![&ended],
                (None, true) => vec![&running, &ended, &ended, &ended, &ended],
            };
            assert_eq!((rows.len(), found), (1, wanted), "{filter:?}: {plan:#?}");
            assert!(!plan.iter().any(|step| step.starts_with("SCAN executions")), "{filter:?}: {plan:#?}");
        }
    }

    fn row(workflow: &str, at_ms: u64, state: &'static str) -> Execution {
        let begun = Begun {
            workflow: workflow.into(),
            version: 1,
            at_ms,
            by: "api".into(),
            labels: "{}".into(),
            input: Vec::new(),
        };
        let ended = Some(Ended { state, at_ms, outcome: Vec::new() }).filter(|ended| ended.state != "RUNNING");
        Execution { namespace: "default".into(), begun: Some(begun), ended, events: 1, ..Execution::default() }
    }

    #[tokio::test]
    async fn pages_are_those_of_a_list_that_was_filtered_row_by_row() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let history = open(&folder).await;
        let mut rows = Rows::default();
        for number in 0..120_u8 {
            // Several executions start in the same millisecond, in an order that differs from that of their ids.
            let state = STATES.get(usize::from(number / 2 % 6)).copied().unwrap_or("REJECTED");
            let workflow = ["order", "refund"][usize::from(number % 2)];
            rows.executions.insert(vec![number; 16], row(workflow, u64::from(number % 12 * 7 % 12), state));
        }
        history.write(&rows).await.expect("it is written");
        let all = Filter { namespace: "default".into(), limit: 500, ..Filter::default() };
        let refused = Filter { states: vec!["REJECTED".into()], ..all.clone() };
        let mut everything = history.list(&all).await.expect("it is read");
        assert_eq!(everything.len(), 100, "a rejected submission is not listed as an execution");
        everything.extend(history.list(&refused).await.expect("it is read"));
        for filter in filters().into_iter().filter(|filter| filter.after.is_none()) {
            let mut wanted = everything.clone();
            wanted.retain(|row| {
                let state = filter.states.first();
                (state == Some(&row.state) || state.is_none() && (row.state != "REJECTED" || filter.ids.is_some()))
                    && filter.workflow.as_ref().is_none_or(|workflow| row.workflow == *workflow)
                    && filter.ids.as_ref().is_none_or(|ids| row.id[..] <= ids.end()[..])
            });
            match filter.ids {
                Some(_) => wanted.sort_by(|a, b| b.id.cmp(&a.id)),
                None => wanted.sort_by(|a, b| (b.started_at_ms, &a.id).cmp(&(a.started_at_ms, &b.id))),
            }
            let (mut found, mut after) = (Vec::new(), None);
            loop {
                let page = Filter { after, limit: 7, ..filter.clone() };
                let page = history.list(&page).await.expect("it is read");
                let Some(last) = page.last() else { break };
                after = Some((last.started_at_ms, last.id.clone()));
                found.extend(page);
            }
            assert_eq!(found, wanted, "{filter:?}");
        }
    }

    #[tokio::test]
    async fn lists_that_take_long_hold_up_neither_writing_nor_a_single_execution() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let history = open(&folder).await;
        let mut busy = Vec::new();
        for _ in 0..crate::store::CONNECTIONS {
            busy.push(history.lists.begin().await.expect("a connection"));
        }
        let rows = Rows { executions: [(vec![1; 16], row("order", 1, "COMPLETED"))].into(), ..Rows::default() };
        history.write(&rows).await.expect("it is written");
        assert!(history.execution("default", &[1; 16]).await.expect("it is read").is_some());
        drop(busy);
        history.close().await;
    }
}
