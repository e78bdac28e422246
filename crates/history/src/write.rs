//! Adds and removes executions.

use std::collections::{BTreeMap, BTreeSet};

use crate::rows::{Execution, Positions, Rows, Suspension};
use crate::sql::{Row, Transaction, Value, flat, sql};
use crate::store::{History, HistoryError};

/// The entries in the table `labels` for a JSON object of labels.
fn entries(labels: &str) -> impl Iterator<Item = String> {
    let labels: BTreeMap<String, String> = serde_json::from_str(labels).unwrap_or_default();
    labels.into_iter().map(|(name, value)| format!("{name}={value}"))
}

fn values<'a>((id, it): (&'a Vec<u8>, &'a Execution)) -> [Value<'a>; 12] {
    let (begun, ended) = (it.begun.as_ref(), it.ended.as_ref());
    [
        it.namespace.as_str().into(),
        id.as_slice().into(),
        begun.map_or("", |begun| &begun.workflow).into(),
        it.state().into(),
        begun.map_or(0, |begun| begun.version).into(),
        begun.map_or_else(|| ended.map_or(0, |ended| ended.at_ms), |begun| begun.at_ms).into(),
        Value::Number(ended.map(|ended| ended.at_ms)),
        begun.map_or("", |begun| &begun.by).into(),
        begun.map_or("{}", |begun| &begun.labels).into(),
        Value::Bytes(begun.map(|begun| &*begun.input)),
        Value::Bytes(ended.map(|ended| &*ended.outcome)),
        it.events.into(),
    ]
}

pub(crate) async fn positions(from: &mut Transaction) -> Result<Positions, sqlx::Error> {
    let pair = |row: &Row| Ok::<_, sqlx::Error>((row.number(0)? as u32, row.number(1)?));
    let next = from.run(sql!("SELECT * FROM positions")).await?.iter().map(pair).collect::<Result<_, _>>()?;
    let seen = from.run(sql!("SELECT * FROM seen")).await?.iter().map(pair).collect::<Result<_, _>>()?;
    Ok(Positions { next, seen })
}

pub(crate) async fn insert(to: &mut Transaction, rows: &Rows) -> Result<(), sqlx::Error> {
    let events = rows.events.iter();
    let events: Vec<_> = events
        .map(|it| [it.execution[..].into(), it.first_number.into(), it.at_ms.into(), it.message[..].into()])
        .collect();
    to.insert("events", flat(&events), "DO NOTHING").await?;
    let merge = "(namespace, id) DO UPDATE SET \
        events = CASE WHEN excluded.events > executions.events THEN excluded.events ELSE executions.events END, \
        state = CASE excluded.state WHEN 'RUNNING' THEN executions.state ELSE excluded.state END, \
        ended_at = coalesce(excluded.ended_at, executions.ended_at), outcome = coalesce(excluded.outcome, executions.outcome)";
    let executions: Vec<_> = rows.executions.iter().map(values).collect();
    to.insert("executions", flat(&executions), merge).await?;
    let mut labels = Vec::new();
    for (id, it) in &rows.executions {
        if let Some(begun) = it.begun.as_ref().filter(|begun| begun.labels != "{}") {
            labels.extend(entries(&begun.labels).map(|label| (&*it.namespace, label, begun.at_ms, &id[..])));
        }
        if it.suspension == Some(Suspension::Resumed) && it.ended.is_none() {
            let resume = "UPDATE executions SET state = 'RUNNING' WHERE namespace = ? AND id = ? AND ended_at IS NULL";
            to.run(sql!(resume, &*it.namespace, &id[..])).await?;
        }
    }
    let labels: Vec<_> =
        labels.iter().map(|it| [it.0.into(), it.1.as_str().into(), it.2.into(), it.3.into()]).collect();
    to.insert("labels", flat(&labels), "DO NOTHING").await?;
    for (table, positions, replace) in [
        ("positions", &rows.positions.next, "(partition) DO UPDATE SET next_offset = excluded.next_offset"),
        ("seen", &rows.positions.seen, "(shard) DO UPDATE SET seq = excluded.seq"),
    ] {
        let positions: Vec<_> = positions.iter().map(|(&number, &position)| [number.into(), position.into()]).collect();
        to.insert(table, flat(&positions), replace).await?;
    }
    Ok(())
}

async fn delete(from: &mut Transaction, namespace: &str, executions: &BTreeSet<u128>) -> Result<(), sqlx::Error> {
    let ids: Vec<_> = executions.iter().map(|id| id.to_be_bytes()).collect();
    let ids: Vec<&[u8]> = ids.iter().map(|id| &id[..]).collect();
    for chunk in ids.chunks(LISTED) {
        let mut query = sql!("DELETE FROM executions WHERE namespace = ? AND ended_at IS NOT NULL AND id", namespace);
        query.push(among(chunk)).push(sql!("RETURNING id, started_at, labels"));
        let (rows, mut deleted) = (from.run(query).await?, Vec::new());
        for row in &rows {
            let id: &[u8] = row.get(0)?;
            for label in entries(row.get(2)?).collect::<Vec<_>>() {
                let query = "DELETE FROM labels WHERE namespace = ? AND label = ? AND started_at = ? AND id = ?";
                from.run(sql!(query, namespace, &*label, row.number(1)?, id)).await?;
            }
            deleted.push(id);
        }
        let mut query = sql!("DELETE FROM events WHERE execution");
        query.push(among(&deleted));
        from.run(query).await?;
    }
    Ok(())
}

/// Number of ids in a statement. It is always the same, so that one prepared statement is enough.
const LISTED: usize = 100;

fn among<'a>(ids: &[&'a [u8]]) -> crate::sql::Sql<'a> {
    let mut list = sql!("IN (NULL");
    for index in 0..LISTED {
        list.push(sql!(", ?", Value::Bytes(ids.get(index).copied())));
    }
    list.push(sql!(")"));
    list
}

impl History {
    /// Deletes all data. The event topic is then read from its beginning.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn clear(&self) -> Result<(), HistoryError> {
        let mut transaction = self.begin_writing().await?;
        for table in ["events", "executions", "labels", "usage", "positions", "seen"] {
            let mut query = sql!(if self.is_shared() { "TRUNCATE" } else { "DELETE FROM" });
            query.push(sql!(table));
            // Without a time limit, because the file may be very large.
            futures::TryStreamExt::try_next(&mut transaction.fetch(query)).await?;
        }
        Ok(transaction.commit().await?)
    }

    /// Deletes ended executions with their events.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn delete(&self, namespace: &str, executions: &BTreeSet<u128>) -> Result<(), HistoryError> {
        let mut transaction = self.pool.begin().await?;
        delete(&mut transaction, namespace, executions).await?;
        Ok(transaction.commit().await?)
    }

    /// Like [`History::delete`], and overwrites their data in a file.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn erase(&self, namespace: &str, executions: &BTreeSet<u128>) -> Result<(), HistoryError> {
        if self.is_shared() {
            return self.delete(namespace, executions).await;
        }
        let mut transaction = self.pool.begin().await?;
        transaction.run(sql!("PRAGMA secure_delete = ON")).await?;
        delete(&mut transaction, namespace, executions).await?;
        transaction.run(sql!("PRAGMA secure_delete = OFF")).await?;
        transaction.commit().await?;
        // The write-ahead log still has the pages as they were.
        self.pool.run(sql!("PRAGMA wal_checkpoint(TRUNCATE)")).await?;
        Ok(())
    }

    #[cfg(test)]
    pub(crate) async fn write(&self, rows: &Rows) -> Result<(), HistoryError> {
        let mut transaction = self.begin_writing().await?;
        insert(&mut transaction, rows).await?;
        Ok(transaction.commit().await?)
    }
}
