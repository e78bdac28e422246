//! The history database and its tables.

use std::path::PathBuf;

use futures::TryStreamExt;
use nova_wire::v1;
use prost::Message;
use sqlx::migrate::MigrateError;

use crate::sql::{Pool, Row, sql};

/// Size of the messages from which on a page of events has no further entry, in bytes. An entry can have the events of a
/// thousand items, which need many times as much memory.
const PAGE_BYTES: usize = 256 << 10;

/// Number of connections for lists, and also the number of connections for all other queries.
pub(crate) const CONNECTIONS: u32 = 4;

/// Reason for which the history cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The database failed.
    #[error("the history database failed")]
    Database(#[from] sqlx::Error),
    /// The file cannot be opened.
    #[error("cannot open the history {path}; it can be deleted: it is built again from the events")]
    Open {
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: sqlx::Error,
    },
    /// The tables cannot be created or migrated.
    #[error("the tables of the history {path} cannot be brought up to date")]
    Migrate {
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: MigrateError,
    },
    /// The file belongs to another cluster.
    #[error("the history {path} belongs to another cluster, {found}")]
    ForeignCluster {
        /// The file.
        path: PathBuf,
        /// The other cluster.
        found: String,
    },
    /// The file was written by a newer version.
    #[error(
        "the history {path} has format {found}, newer than this version knows: start the version that wrote it, or delete \
         the file: it is built again from the events"
    )]
    NewerFormat {
        /// The file.
        path: PathBuf,
        /// The format of the file.
        found: i64,
    },
    /// The history into which another one is moved already has events.
    #[error("the database already has a history; `nova admin rebuild-history` empties it")]
    NotEmpty,
    /// The database has lost rows that this server wrote or saw.
    #[error("the history database went back to an earlier state")]
    WentBack,
    /// A row cannot be decoded.
    #[error("a row of the history is damaged")]
    Damaged(#[from] prost::DecodeError),
}

impl HistoryError {
    /// Whether the database server is down, starting or full, so that waiting may help.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        let Self::Database(error) = self else { return false };
        let code = error.as_database_error().and_then(|it| it.code()).unwrap_or_default();
        matches!(error, sqlx::Error::Io(_) | sqlx::Error::PoolTimedOut) || code.starts_with("57P") || code == "53300"
    }
}

/// The history database.
#[derive(Clone)]
pub struct History {
    pub(crate) pool: Pool,
    /// Separate connections for lists, so that they delay neither writes nor queries for single executions.
    pub(crate) lists: Pool,
}

/// An execution in the history.
#[derive(Clone, Debug, PartialEq)]
pub struct ExecutionRow {
    /// The id, 16 bytes.
    pub id: Vec<u8>,
    /// The namespace.
    pub namespace: String,
    /// The name of the workflow; empty if the execution was rejected.
    pub workflow: String,
    /// The version of the workflow.
    pub version: u32,
    /// `RUNNING`, `SUSPENDED`, `COMPLETED`, `FAILED`, `CANCELLED` or `REJECTED`.
    pub state: String,
    /// Start time in milliseconds.
    pub started_at_ms: u64,
    /// End time in milliseconds.
    pub ended_at_ms: Option<u64>,
    /// The client or trigger that started the execution.
    pub started_by: String,
    /// The labels as a JSON object.
    pub labels: String,
    /// The input.
    pub input: Option<v1::Payload>,
    /// The outcome, if the execution has ended.
    pub outcome: Option<v1::Outcome>,
    /// The reason, if the execution was rejected.
    pub rejection: Option<v1::Rejection>,
    /// The number of the last event.
    pub events: u64,
}

/// Some of the events of an execution.
#[derive(Clone, Debug)]
pub struct EventPage {
    /// The events, by log entry.
    pub rows: Vec<EventRow>,
    /// Whether there may be further events.
    pub more: bool,
}

/// The events of an execution from one log entry.
#[derive(Clone, Debug, PartialEq)]
pub struct EventRow {
    /// Time in milliseconds.
    pub at_ms: u64,
    /// The events.
    pub happened: v1::ExecutionEvents,
}

impl History {
    /// Closes the database, so that all data is in a single file. Later queries fail.
    pub async fn close(&self) {
        self.lists.close().await;
        self.pool.close().await;
    }

    /// Returns one execution.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn execution(&self, namespace: &str, id: &[u8]) -> Result<Option<ExecutionRow>, HistoryError> {
        let rows =
            self.pool.run(sql!("SELECT * FROM executions WHERE namespace = ? AND id = ?", namespace, id)).await?;
        rows.first().map(execution).transpose()
    }

    /// Returns the events of an execution after event number `after`, from at most `limit` log entries, and fewer if they
    /// are large.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn events(&self, id: &[u8], after: u64, limit: u32) -> Result<EventPage, HistoryError> {
        // An entry that begins at or before `after` can end after it. The caller skips the events that it already has.
        let query = "SELECT at, message FROM events WHERE execution = ? AND first_number >= coalesce((SELECT \
            max(first_number) FROM events WHERE execution = ? AND first_number <= ?), 0) ORDER BY first_number LIMIT ?";
        let query = sql!(query, id, id, after.saturating_add(1), limit);
        let (mut found, mut rows, mut bytes) = (self.pool.fetch(query), Vec::new(), 0);
        // The entry that contains `after` may come first, so there are at least two.
        while bytes < PAGE_BYTES || rows.len() < 2 {
            let Some(row) = found.try_next().await? else {
                let more = rows.len() == limit as usize;
                return Ok(EventPage { rows, more });
            };
            let message: Vec<u8> = row.get(1)?;
            bytes += message.len();
            rows.push(EventRow { at_ms: row.number(0)?, happened: v1::ExecutionEvents::decode(&*message)? });
        }
        Ok(EventPage { rows, more: true })
    }
}

pub(crate) fn execution(row: &Row) -> Result<ExecutionRow, HistoryError> {
    let state: String = row.get(3)?;
    let outcome: Option<Vec<u8>> = row.get(10)?;
    let input: Option<Vec<u8>> = row.get(9)?;
    let rejected = state == "REJECTED";
    let (outcome, rejection) = match outcome {
        Some(bytes) if rejected => (None, Some(v1::Rejection::decode(&*bytes)?)),
        Some(bytes) => (Some(v1::Outcome::decode(&*bytes)?), None),
        None => (None, None),
    };
    Ok(ExecutionRow {
        id: row.get(1)?,
        namespace: row.get(0)?,
        workflow: row.get(2)?,
        version: row.number(4)? as u32,
        started_at_ms: row.number(5)?,
        ended_at_ms: row.get::<Option<i64>>(6)?.map(|at| at as u64),
        started_by: row.get(7)?,
        labels: row.get(8)?,
        input: input.map(|bytes| v1::Payload::decode(&*bytes)).transpose()?,
        outcome,
        rejection,
        events: row.number(11)?,
        state,
    })
}

#[cfg(test)]
mod tests {
    use nova_wire::ClusterId;
    use sqlx::Connection;

    use super::*;
    use crate::rows::{Ended, Event, Execution, Rows};
    use crate::sql::ROWS;

    #[tokio::test]
    async fn however_many_rows_come_together_few_statements_are_kept() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let history = History::open(&folder.path().join("history.db"), ClusterId([1; 16])).await.expect("it opens");
        let mut ids = 0_u128..;
        for count in (1..=150).chain([1_100]) {
            let mut rows = Rows::default();
            for id in ids.by_ref().take(count).map(|id| id.to_be_bytes().to_vec()) {
                let ended = Some(Ended { state: "REJECTED", at_ms: 1, outcome: Vec::new() });
                let execution = Execution { namespace: "default".into(), ended, events: 1, ..Execution::default() };
                rows.events.push(Event { execution: id.clone(), first_number: 1, at_ms: 1, message: Vec::new() });
                rows.executions.insert(id, execution);
            }
            rows.positions.next = (0..count as u32).map(|partition| (partition, 1)).collect();
            history.write(&rows).await.expect("it is written");
        }
        let Pool::Sqlite(pool) = &history.pool else { unreachable!() };
        let all = sqlx::query_scalar::<_, i64>("SELECT count(*) FROM executions JOIN events ON id = execution");
        assert_eq!(all.fetch_one(pool).await.expect("they are counted"), 150 * 151 / 2 + 1_100);
        let connection = pool.acquire().await.expect("a connection");
        let kept = connection.cached_statements_size();
        assert!(kept <= 3 * ROWS.len() + 4, "{kept} statements");
    }
}
