//! A history in a file, which belongs to one API server.

use std::path::Path;
use std::time::Duration;

use nova_wire::ClusterId;
use sqlx::migrate::MigrateError;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};
use sqlx::{Connection, SqliteConnection};

use crate::migrations;
use crate::sql::Pool;
use crate::store::{CONNECTIONS, History, HistoryError};

impl History {
    /// Opens the database, and creates it if it does not exist.
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub async fn open(file: &Path, cluster: ClusterId) -> Result<Self, HistoryError> {
        let options = SqliteConnectOptions::new()
            .filename(file)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            // A power failure can lose the last transactions together with their positions. Their events are then read
            // again.
            .synchronous(SqliteSynchronous::Normal)
            .busy_timeout(Duration::from_secs(10));
        let failed = |source| HistoryError::Open { path: file.to_owned(), source };
        look(file, &cluster.to_string()).await?;
        // This connection is closed before the first query, so that the name of the cluster is stored in the file
        // itself and not only in the write-ahead log.
        let mut connection = SqliteConnection::connect_with(&options).await.map_err(failed)?;
        let prepared = prepare(&mut connection, file, &cluster.to_string()).await;
        let closed = connection.close().await;
        prepared?;
        closed.map_err(failed)?;
        let connections = || SqlitePoolOptions::new().max_connections(CONNECTIONS);
        let lists = Pool::Sqlite(connections().connect_lazy_with(options.clone()));
        Ok(Self { pool: Pool::Sqlite(connections().connect_with(options).await.map_err(failed)?), lists })
    }
}

/// Rejects a file of another cluster or of a newer version without changing it. A writable connection would merge the
/// write-ahead log of a killed process into the file. This connection reads only the file itself.
async fn look(file: &Path, own: &str) -> Result<(), HistoryError> {
    let options = SqliteConnectOptions::new().filename(file).read_only(true).immutable(true);
    // If the file cannot be read here, it is new, or the writable connection reports the damage.
    let Ok(mut connection) = SqliteConnection::connect_with(&options).await else { return Ok(()) };
    let cluster = sqlx::query_scalar::<_, String>("SELECT value FROM meta WHERE key = 'cluster'");
    let cluster = cluster.fetch_optional(&mut connection).await;
    let format = sqlx::query_scalar::<_, i64>("SELECT max(version) FROM _sqlx_migrations");
    let format = format.fetch_optional(&mut connection).await;
    let _ = connection.close().await;
    match cluster {
        Ok(Some(found)) if found != own => return Err(HistoryError::ForeignCluster { path: file.to_owned(), found }),
        // A writable connection could still open the file, with a first page from the write-ahead log, and would change
        // it.
        Err(source) if is_no_database(&source) => {
            return Err(HistoryError::Open { path: file.to_owned(), source });
        }
        _ => {}
    }
    match format {
        Ok(Some(found)) if !migrations::of(migrations::SQLITE).version_exists(found) => {
            Err(HistoryError::NewerFormat { path: file.to_owned(), found })
        }
        _ => Ok(()),
    }
}

/// `SQLITE_NOTADB`: the file has no SQLite header.
fn is_no_database(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "26")
}

async fn prepare(connection: &mut SqliteConnection, file: &Path, own: &str) -> Result<(), HistoryError> {
    let failed = |source| HistoryError::Open { path: file.to_owned(), source };
    let tables = migrations::of(migrations::SQLITE);
    // The cluster is checked first, so that the tables of another cluster are not migrated.
    let known = sqlx::query("SELECT 1 FROM sqlite_master WHERE name = 'meta'").fetch_optional(&mut *connection).await;
    if known.map_err(failed)?.is_some() {
        let query = sqlx::query_scalar::<_, String>("SELECT value FROM meta WHERE key = 'cluster'");
        let found = query.fetch_optional(&mut *connection).await.map_err(failed)?;
        if let Some(found) = found.filter(|found| found != own) {
            return Err(HistoryError::ForeignCluster { path: file.to_owned(), found });
        }
        let format = sqlx::query_scalar::<_, i64>("SELECT max(version) FROM _sqlx_migrations");
        let format = format.fetch_optional(&mut *connection).await.map_err(failed)?;
        if format < tables.iter().map(|table| table.version).max() {
            tracing::info!(path = %file.display(), "the history is migrated: about 10 s per million executions");
        }
    }
    tables.run(&mut *connection).await.map_err(|error| match error {
        MigrateError::VersionMissing(found) => HistoryError::NewerFormat { path: file.to_owned(), found },
        source => HistoryError::Migrate { path: file.to_owned(), source },
    })?;
    let insert = sqlx::query("INSERT INTO meta VALUES ('cluster', ?) ON CONFLICT DO NOTHING").bind(own);
    insert.execute(connection).await.map_err(failed)?;
    Ok(())
}
