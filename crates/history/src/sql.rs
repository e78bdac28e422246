//! Runs the same statements on SQLite and PostgreSQL. The `Any` driver of sqlx would copy each value and row once more.

use std::borrow::Cow;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use sqlx::pool::PoolConnection;
use sqlx::postgres::PgRow;
use sqlx::sqlite::SqliteRow;
use sqlx::{AssertSqlSafe, Error, PgPool, Postgres, Row as _, Sqlite, SqlitePool};

/// Possible numbers of rows per statement. Each number of rows is a separate statement. A connection caches a hundred
/// prepared statements, each with memory for all its values. With arbitrary numbers of rows, the caches would need
/// hundreds of megabytes.
pub(crate) const ROWS: [usize; 4] = [512, 64, 8, 1];
/// Time limit of a statement. A server that is cut off never closes its connections.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Value<'a> {
    Number(Option<u64>),
    Text(&'a str),
    Bytes(Option<&'a [u8]>),
}

impl From<u64> for Value<'_> {
    fn from(number: u64) -> Self {
        Self::Number(Some(number))
    }
}

impl From<u32> for Value<'_> {
    fn from(number: u32) -> Self {
        Self::Number(Some(number.into()))
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text)
    }
}

impl<'a> From<&'a [u8]> for Value<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self::Bytes(Some(bytes))
    }
}

/// A statement with `?` for each value. Its text consists of constants.
#[derive(Debug, Default)]
pub(crate) struct Sql<'a> {
    pub text: String,
    values: Vec<Value<'a>>,
}

/// A statement, or a part of one, and its values.
macro_rules! sql {
    ($text:expr $(, $value:expr)* $(,)?) => { $crate::sql::Sql::new($text, vec![$($value.into()),*]) };
}
pub(crate) use sql;

impl<'a> Sql<'a> {
    pub(crate) fn new(text: &'static str, values: Vec<Value<'a>>) -> Self {
        Self { text: text.into(), values }
    }

    pub(crate) fn push(&mut self, more: Self) -> &mut Self {
        self.text.extend([" ", &more.text]);
        self.values.extend(more.values);
        self
    }

    fn numbered(&self) -> String {
        let parts = self.text.split('?').enumerate();
        parts.map(|(number, part)| if number == 0 { part.to_owned() } else { format!("${number}{part}") }).collect()
    }
}

/// PostgreSQL refuses this character, and one text with it would stop the history.
fn without_nul(text: &str) -> Cow<'_, str> {
    if text.contains('\0') { text.replace('\0', "\u{fffd}").into() } else { text.into() }
}

macro_rules! fetch {
    ($text:expr, $values:expr, $on:expr, $row:path) => {{
        let query = $values.iter().fold(sqlx::query(AssertSqlSafe($text)), |query, value| match *value {
            Value::Number(number) => query.bind(number.map(|it| i64::try_from(it).unwrap_or(i64::MAX))),
            Value::Text(text) => query.bind(&*without_nul(text)),
            Value::Bytes(bytes) => query.bind(bytes),
        });
        query.fetch($on).map_ok($row).boxed()
    }};
}

pub(crate) type Rows<'a> = BoxStream<'a, Result<Row, Error>>;

async fn all(rows: Rows<'_>) -> Result<Vec<Row>, Error> {
    tokio::time::timeout(TIMEOUT, rows.try_collect()).await.map_err(|late| Error::Io(late.into()))?
}

#[derive(Clone)]
pub(crate) enum Pool {
    Sqlite(SqlitePool),
    Postgres(PgPool),
}

impl Pool {
    pub(crate) fn fetch(&self, sql: Sql<'_>) -> Rows<'_> {
        match self {
            Self::Sqlite(pool) => fetch!(sql.text, sql.values, pool, Row::Sqlite),
            Self::Postgres(pool) => fetch!(sql.numbered(), sql.values, pool, Row::Postgres),
        }
    }

    pub(crate) async fn run(&self, sql: Sql<'_>) -> Result<Vec<Row>, Error> {
        all(self.fetch(sql)).await
    }

    pub(crate) async fn begin(&self) -> Result<Transaction, Error> {
        let connection = match self {
            Self::Sqlite(pool) => Connection::Sqlite(pool.acquire().await?),
            Self::Postgres(pool) => Connection::Postgres(pool.acquire().await?),
        };
        let mut transaction = Transaction { connection, is_open: true };
        transaction.run(sql!("BEGIN")).await?;
        Ok(transaction)
    }

    pub(crate) async fn close(&self) {
        match self {
            Self::Sqlite(pool) => pool.close().await,
            Self::Postgres(pool) => pool.close().await,
        }
    }
}

enum Connection {
    Sqlite(PoolConnection<Sqlite>),
    Postgres(PoolConnection<Postgres>),
}

/// A transaction that is not committed closes its connection. After some errors, such as a full disk, SQLite ends the
/// transaction, and after others it does not, so the connection could otherwise hold its lock forever.
pub(crate) struct Transaction {
    connection: Connection,
    is_open: bool,
}

impl Transaction {
    pub(crate) fn fetch(&mut self, sql: Sql<'_>) -> Rows<'_> {
        match &mut self.connection {
            Connection::Sqlite(on) => fetch!(sql.text, sql.values, &mut **on, Row::Sqlite),
            Connection::Postgres(on) => fetch!(sql.numbered(), sql.values, &mut **on, Row::Postgres),
        }
    }

    pub(crate) async fn run(&mut self, sql: Sql<'_>) -> Result<Vec<Row>, Error> {
        all(self.fetch(sql)).await
    }

    /// Inserts rows of `width` values each, with as few statements as [`ROWS`] allows.
    pub(crate) async fn insert(
        &mut self,
        table: &'static str,
        (mut values, width): (&[Value<'_>], usize),
        on_conflict: &'static str,
    ) -> Result<(), Error> {
        while let Some(rows) = ROWS.into_iter().find(|rows| rows * width <= values.len()) {
            let marks = format!(",(?{})", ",?".repeat(width - 1)).repeat(rows);
            let text = format!("INSERT INTO {table} VALUES {} ON CONFLICT {on_conflict}", &marks[1..]);
            let (now, later) = values.split_at(rows * width);
            self.run(Sql { text, values: now.to_vec() }).await?;
            values = later;
        }
        Ok(())
    }

    pub(crate) async fn commit(mut self) -> Result<(), Error> {
        self.run(sql!("COMMIT")).await?;
        self.is_open = false;
        Ok(())
    }
}

/// Rows in the form that [`Transaction::insert`] takes.
pub(crate) fn flat<'a, 'v, const WIDTH: usize>(rows: &'a [[Value<'v>; WIDTH]]) -> (&'a [Value<'v>], usize) {
    (rows.as_flattened(), WIDTH)
}

impl Drop for Transaction {
    fn drop(&mut self) {
        match &mut self.connection {
            _ if !self.is_open => {}
            Connection::Sqlite(connection) => connection.close_on_drop(),
            Connection::Postgres(connection) => connection.close_on_drop(),
        }
    }
}

pub(crate) enum Row {
    Sqlite(SqliteRow),
    Postgres(PgRow),
}

impl Row {
    pub(crate) fn get<'r, T>(&'r self, column: usize) -> Result<T, Error>
    where
        T: sqlx::Decode<'r, Sqlite> + sqlx::Type<Sqlite> + sqlx::Decode<'r, Postgres> + sqlx::Type<Postgres>,
    {
        match self {
            Self::Sqlite(row) => row.try_get(column),
            Self::Postgres(row) => row.try_get(column),
        }
    }

    pub(crate) fn number(&self, column: usize) -> Result<u64, Error> {
        self.get(column).map(i64::cast_unsigned)
    }
}
