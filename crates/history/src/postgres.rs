//! A history in PostgreSQL, which all API servers share, and the move of a file into it.

use std::time::Duration;

use futures::TryStreamExt;
use nova_wire::ClusterId;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{ConnectOptions, Connection, PgConnection};

use crate::migrations;
use crate::sql::{Pool, Row, Transaction, Value, sql};
use crate::store::{CONNECTIONS, History, HistoryError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// All tables, with a letter for each column: number, text or bytes.
const TABLES: [(&str, &str); 8] = [
    ("executions", "tbttnnnttbbn"),
    ("events", "bnnb"),
    ("labels", "ttnb"),
    ("usage", "ntntnnnnnnn"),
    ("trigger_problems", "ttnttt"),
    ("meta", "tt"),
    ("seen", "nn"),
    ("positions", "nn"),
];

impl History {
    /// Uses the PostgreSQL database at `url`. Nothing connects to it before [`History::prepare`].
    ///
    /// # Errors
    /// If the address is not valid.
    pub fn at(url: &str) -> Result<Self, HistoryError> {
        // A server that hangs in a transaction must not keep the others from writing. Every query has an index, which a plan
        // that was cached while the tables were empty would not use.
        let settings = [("idle_in_transaction_session_timeout", "15s"), ("enable_seqscan", "off"), ("jit", "off")];
        let options = url.parse::<PgConnectOptions>()?.options(settings).disable_statement_logging();
        let options = options.options([("client_min_messages", "warning")]);
        let pool = || {
            let pool = PgPoolOptions::new().max_connections(CONNECTIONS).acquire_timeout(CONNECT_TIMEOUT);
            Pool::Postgres(pool.connect_lazy_with(options.clone()))
        };
        Ok(Self { pool: pool(), lists: pool() })
    }

    /// Whether other API servers write to the same database.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.pool, Pool::Postgres(_))
    }

    /// Creates or migrates the tables of a shared history.
    ///
    /// # Errors
    /// If the database cannot be reached, or belongs to another cluster, version or program.
    pub async fn prepare(&self, cluster: ClusterId) -> Result<(), HistoryError> {
        let Pool::Postgres(pool) = &self.pool else { return Ok(()) };
        let (options, own) = (pool.connect_options(), cluster.to_string());
        let path = format!("{}/{}", options.get_host(), options.get_database().unwrap_or_default()).into();
        // The pool would report a timeout instead of the cause.
        let connecting = tokio::time::timeout(CONNECT_TIMEOUT, PgConnection::connect_with(&options)).await;
        let mut connection = connecting.map_err(|late| sqlx::Error::Io(late.into()))??;
        if let Err(source) = migrations::of(migrations::POSTGRES).run_direct(None, &mut connection, false).await {
            return Err(HistoryError::Migrate { path, source });
        }
        connection.close().await?;
        self.pool.run(sql!("INSERT INTO meta VALUES ('cluster', ?) ON CONFLICT DO NOTHING", &*own)).await?;
        match self.pool.run(sql!("SELECT value FROM meta WHERE key = 'cluster' AND value <> ?", &*own)).await?.first() {
            Some(other) => Err(HistoryError::ForeignCluster { path, found: other.get(0)? }),
            None => Ok(()),
        }
    }

    /// Begins a transaction that writes events. Only one runs at a time.
    pub(crate) async fn begin_writing(&self) -> Result<Transaction, HistoryError> {
        let mut transaction = self.pool.begin().await?;
        if self.is_shared() {
            transaction.run(sql!("SELECT 1 FROM meta WHERE key = 'cluster' FOR UPDATE")).await?;
        }
        Ok(transaction)
    }

    /// Copies everything into an empty history, in one transaction. `progress` gets each table with its rows so far.
    ///
    /// # Errors
    /// If the other history is not empty, or a database fails. Nothing has changed then.
    pub async fn copy_to(&self, other: &Self, progress: &(dyn Fn(&str, u64) + Sync)) -> Result<(), HistoryError> {
        let (mut from, mut to) = (self.pool.begin().await?, other.begin_writing().await?);
        if !to.run(sql!("SELECT 1 FROM positions")).await?.is_empty() {
            return Err(HistoryError::NotEmpty);
        }
        for (table, columns) in TABLES {
            let mut all = sql!("SELECT * FROM");
            all.push(sql!(table));
            let (mut chunks, mut count) = (from.fetch(all).try_chunks(512), 0);
            while let Some(rows) = chunks.try_next().await.map_err(|error| error.1)? {
                to.insert(table, (&values(&rows, columns)?, columns.len()), "DO NOTHING").await?;
                count += rows.len() as u64;
                progress(table, count);
            }
        }
        to.commit().await?;
        Ok(from.commit().await?)
    }
}

fn values<'a>(rows: &'a [Row], columns: &str) -> Result<Vec<Value<'a>>, sqlx::Error> {
    let cells = rows.iter().flat_map(|row| columns.char_indices().map(move |column| (row, column)));
    let values = cells.map(|(row, (column, kind))| match kind {
        'n' => row.get(column).map(|it: Option<i64>| Value::Number(it.map(i64::cast_unsigned))),
        't' => row.get(column).map(Value::Text),
        _ => row.get(column).map(Value::Bytes),
    });
    values.collect()
}
