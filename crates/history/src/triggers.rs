//! The results of triggers: the newest execution of each, and the slots and records that started none.
//!
//! Executions of triggers are in the event topic, like all others. Slots and records that started no execution are in
//! the dead-letter topic, which is read here in parallel with the events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metrics::counter;
use nova_bus::{Batch, Record, SharedBus, Topic};
use nova_trigger_rules::letter;
use nova_wire::{ClusterId, v1};
use prost::Message;

use crate::metrics as names;
use crate::sql::{Row, flat, sql};
use crate::store::{History, HistoryError};

/// Number of problems that are kept for each trigger. The newest are kept.
pub const PROBLEMS: usize = 50;
/// Time limit of one wait for dead letters, after which the reader waits again.
const WAIT: Duration = Duration::from_secs(60);
/// Delay before reading starts again after an error.
const PAUSE: Duration = Duration::from_secs(5);

/// A slot or record that started no execution.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TriggerProblem {
    /// The slot, or the timestamp of the record, in milliseconds.
    pub at_ms: u64,
    /// Position of the original record.
    place: String,
    /// The stable error code.
    pub code: String,
    /// The message for the user.
    pub message: String,
}

/// Problems by namespace and trigger, oldest first.
type Problems = BTreeMap<(String, String), BTreeSet<TriggerProblem>>;

/// Whether these events only report that the position of a source advanced. The engine reports this as a rejection,
/// although no execution was requested.
pub(crate) fn is_mark(happened: &v1::ExecutionEvents) -> bool {
    use v1::execution_event::Kind;
    let unknown = |event: &v1::ExecutionEvent| matches!(&event.kind, Some(Kind::Rejected(why)) if why.kind() == v1::rejection::Kind::UnknownWorkflow);
    nova_wire::execution_id(&happened.execution).is_ok_and(nova_trigger_rules::is_mark)
        && happened.events.iter().all(unknown)
}

/// Reads the dead-letter topic and writes it to the tables. Never returns.
pub(crate) async fn follow(history: History, bus: SharedBus, cluster: ClusterId) {
    loop {
        if let Err(why) = read(&history, &bus, cluster).await {
            tracing::warn!(why, "reading dead letters failed and starts again");
            counter!(names::RESTARTS).increment(1);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn read(history: &History, bus: &SharedBus, cluster: ClusterId) -> Result<(), String> {
    let text = |error: HistoryError| format!("{error}: {:?}", std::error::Error::source(&error));
    let there = bus.offsets(&Topic::DeadLetter, 0).await.map_err(|error| error.to_string())?;
    let read = history.letters_read().await.map_err(text)?;
    // If the stored offset is outside the topic, the topic was truncated or replaced. Reading a letter twice gives the
    // same row.
    let next = read.filter(|next| (there.start..=there.end).contains(next)).unwrap_or(there.start);
    let mut reader = bus.reader().map_err(|error| error.to_string())?;
    reader.assign(&Topic::DeadLetter, 0, next).map_err(|error| error.to_string())?;
    loop {
        let Some(batch) = reader.next(WAIT).await.map_err(|error| error.to_string())? else { continue };
        let Some(last) = batch.records.last() else { continue };
        history.keep(&problems(&batch, cluster), last.offset + 1).await.map_err(text)?;
    }
}

/// Returns the problems of a batch, but only as many per trigger as are kept.
fn problems(batch: &Batch, cluster: ClusterId) -> Problems {
    let mut all = Problems::new();
    for record in &batch.records {
        // The topic also contains dead letters of other services.
        if let Some((whose, problem)) = problem(record, cluster) {
            let own = all.entry(whose).or_default();
            own.insert(problem);
            if own.len() > PROBLEMS {
                own.pop_first();
            }
        }
    }
    all
}

fn problem(record: &Record, cluster: ClusterId) -> Option<((String, String), TriggerProblem)> {
    let header = |wanted: &str| {
        let (_, value) = record.headers.iter().find(|(name, _)| &**name == wanted)?;
        std::str::from_utf8(value).ok()
    };
    let whose = (header(letter::NAMESPACE)?.to_owned(), header(letter::TRIGGER)?.to_owned());
    let at_ms = header(letter::AT_MS)?.parse().ok()?;
    let opened = nova_wire::open(&record.value, cluster).ok().filter(|it| it.kind == v1::RecordKind::DeadLetter)?;
    let body = v1::DeadLetter::decode(opened.body).ok()?;
    let place = format!("{}/{}/{}", body.topic, body.partition, body.offset);
    let (code, message) = letter::code_and_message(&body.reason);
    Some((whose, TriggerProblem { at_ms, place, code: code.into(), message: message.into() }))
}

impl History {
    async fn letters_read(&self) -> Result<Option<u64>, HistoryError> {
        let rows = self.pool.run(sql!("SELECT value FROM meta WHERE key = 'dead_letters'")).await?;
        Ok(rows.first().and_then(|row| row.get::<&str>(0).ok()?.parse().ok()))
    }

    async fn keep(&self, problems: &Problems, next: u64) -> Result<(), HistoryError> {
        let mut to = self.begin_writing().await?;
        for ((namespace, trigger), all) in problems {
            let [namespace, trigger] = [namespace, trigger].map(String::as_str);
            let mut rows = Vec::new();
            for it in all {
                let [place, code, message] = [&it.place, &it.code, &it.message].map(|text| text.as_str().into());
                rows.push([namespace.into(), trigger.into(), it.at_ms.into(), place, code, message]);
            }
            to.insert("trigger_problems", flat(&rows), "DO NOTHING").await?;
            let old = "DELETE FROM trigger_problems WHERE namespace = ? AND trigger_id = ? AND (at, place) NOT IN (SELECT at, \
                place FROM trigger_problems WHERE namespace = ? AND trigger_id = ? ORDER BY at DESC, place LIMIT ?)";
            to.run(sql!(old, namespace, trigger, namespace, trigger, PROBLEMS as u64)).await?;
        }
        let position =
            "INSERT INTO meta VALUES ('dead_letters', ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
        to.run(sql!(position, &*next.to_string())).await?;
        Ok(to.commit().await?)
    }

    /// Returns the newest execution of each of these triggers, as 16 bytes. Triggers that never started one are left
    /// out.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn newest_executions(
        &self,
        namespace: &str,
        triggers: &[&str],
    ) -> Result<BTreeMap<String, Vec<u8>>, HistoryError> {
        let condition =
            "started_by = 'trigger:' || wanted.value AND started_by >= 'trigger:' AND started_by < 'trigger;'";
        self.newest_of_each(namespace, &serde_json::json!(triggers), "INDEXED BY executions_by_trigger", condition)
            .await
    }

    /// Returns the newest problem of each trigger of a namespace that has one.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn newest_problems(&self, namespace: &str) -> Result<BTreeMap<String, TriggerProblem>, HistoryError> {
        let query = "SELECT at, place, code, message, trigger_id FROM trigger_problems WHERE namespace = ? AND (trigger_id, at) \
            IN (SELECT trigger_id, max(at) FROM trigger_problems WHERE namespace = ? GROUP BY trigger_id)";
        let rows = self.pool.run(sql!(query, namespace, namespace)).await?;
        rows.iter().map(|row| Ok((row.get(4)?, row_to_problem(row)?))).collect()
    }

    /// Returns the problems of a trigger, newest first, at most [`PROBLEMS`].
    ///
    /// # Errors
    /// If the database fails.
    pub async fn problems(&self, namespace: &str, trigger: &str) -> Result<Vec<TriggerProblem>, HistoryError> {
        let query = "SELECT at, place, code, message FROM trigger_problems WHERE namespace = ? AND trigger_id = ? \
            ORDER BY at DESC, place LIMIT ?";
        self.pool.run(sql!(query, namespace, trigger, PROBLEMS as u64)).await?.iter().map(row_to_problem).collect()
    }
}

fn row_to_problem(row: &Row) -> Result<TriggerProblem, HistoryError> {
    Ok(TriggerProblem { at_ms: row.number(0)?, place: row.get(1)?, code: row.get(2)?, message: row.get(3)? })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use nova_bus::{Bus, Layout, MemoryBus, Outgoing};
    use tempfile::TempDir;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::{Filter, Ingester};

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn sealed(offset: u64, reason: &str) -> Bytes {
        let letter = v1::DeadLetter { topic: "orders".into(), offset, reason: reason.into(), ..Default::default() };
        nova_wire::seal(CLUSTER, v1::RecordKind::DeadLetter, 0, letter.encode_to_vec().into())
    }

    fn letter(trigger: &str, at_ms: u64, reason: &str) -> Outgoing {
        let headers = [(letter::NAMESPACE, "default"), (letter::TRIGGER, trigger), (letter::AT_MS, &at_ms.to_string())]
            .map(|(name, value)| (name.into(), Bytes::copy_from_slice(value.as_bytes())));
        Outgoing { key: None, headers: headers.into(), value: sealed(at_ms, reason) }
    }

    async fn bus() -> Arc<MemoryBus> {
        let bus = Arc::new(MemoryBus::new());
        bus.ensure_topics(&Layout { shards: 1, events: 1, inboxes: 1, apis: 1 }.topics()).await.expect("topics");
        bus
    }

    async fn open(folder: &TempDir) -> History {
        History::open(&folder.path().join("history.db"), CLUSTER).await.expect("it opens")
    }

    /// Reads the dead letters up to their current end.
    async fn read(history: &History, bus: &Arc<MemoryBus>) {
        let stop = CancellationToken::new();
        let _ingester = Ingester::start(history.clone(), bus.clone(), CLUSTER, None, stop.clone());
        let end = bus.offsets(&Topic::DeadLetter, 0).await.expect("it is there").end;
        while history.letters_read().await.expect("it is read") != Some(end) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        stop.cancel();
    }

    #[tokio::test]
    async fn the_newest_letters_of_each_trigger_are_kept_once() {
        let (bus, folder) = (bus().await, tempfile::tempdir().expect("a directory"));
        let history = open(&folder).await;
        let old = (1..=60).map(|at| letter("a", at, "trigger.input.schema: no: b"));
        let others = [letter("b", 5, "code"), sealed(9, "of a scheduler").into(), Outgoing::from(Bytes::from("x"))];
        let records = old.chain(others).chain([letter("a", 60, "trigger.input.schema: no: b")]).collect();
        bus.append(&Topic::DeadLetter, 0, records).await.expect("it is written");
        read(&history, &bus).await;
        let times = async |history: &History| {
            let all = history.problems("default", "a").await.expect("it is read");
            all.iter().map(|it| it.at_ms).collect::<Vec<_>>()
        };
        assert_eq!(times(&history).await, (11..=60).rev().collect::<Vec<_>>());
        // After a restart, reading continues at the stored offset.
        history.close().await;
        let history = open(&folder).await;
        bus.append(&Topic::DeadLetter, 0, vec![letter("a", 61, "x: y")]).await.expect("it is written");
        read(&history, &bus).await;
        assert_eq!(times(&history).await, (12..=61).rev().collect::<Vec<_>>());
        let newest = history.newest_problems("default").await.expect("it is read");
        let told =
            |trigger: &str| (newest[trigger].at_ms, newest[trigger].code.as_str(), newest[trigger].message.as_str());
        assert_eq!((newest.len(), told("a"), told("b")), (2, (61, "x", "y"), (5, "code", "")));
        assert!(history.newest_problems("other").await.expect("it is read").is_empty());
    }

    fn begun(id: u128, by: &str) -> v1::ExecutionEvents {
        let accepted = v1::execution_event::AcceptedEvent { started_by: by.into(), ..Default::default() };
        events(id, v1::execution_event::Kind::Accepted(accepted))
    }

    fn events(id: u128, kind: v1::execution_event::Kind) -> v1::ExecutionEvents {
        let events = vec![v1::ExecutionEvent { kind: Some(kind), ..Default::default() }];
        v1::ExecutionEvents {
            execution: Bytes::copy_from_slice(&id.to_be_bytes()),
            namespace: "default".into(),
            first_number: 1,
            events,
        }
    }

    #[tokio::test]
    async fn the_newest_execution_of_a_trigger_is_found_by_its_index_and_a_mark_is_none() {
        let folder = tempfile::tempdir().expect("a directory");
        let history = open(&folder).await;
        let rejected =
            |kind| v1::execution_event::Kind::Rejected(v1::Rejection { kind: kind as i32, ..Default::default() });
        let random = 1 << 63;
        let mut rows = crate::rows::Rows::default();
        rows.take(1, &begun(random + 1, "trigger:a"));
        rows.take(3, &begun(random + 2, "trigger:a"));
        rows.take(2, &begun(random + 3, "trigger:a"));
        rows.take(4, &begun(random + 4, "trigger:ab"));
        rows.take(5, &begun(random + 5, "api"));
        rows.take(6, &events(6, rejected(v1::rejection::Kind::UnknownWorkflow)));
        rows.take(7, &events(7, rejected(v1::rejection::Kind::QuotaExecutions)));
        rows.take(8, &events(random + 8, rejected(v1::rejection::Kind::UnknownWorkflow)));
        history.write(&rows).await.expect("it is written");
        let newest = history.newest_executions("default", &["a", "b", "ab"]).await.expect("it is read");
        let id = |id: u128| id.to_be_bytes().to_vec();
        assert_eq!(newest, BTreeMap::from([("a".into(), id(random + 2)), ("ab".into(), id(random + 4))]));
        let states = vec!["REJECTED".to_owned()];
        let filter = Filter { namespace: "default".into(), states, limit: 9, ..Filter::default() };
        let listed = history.list(&filter).await.expect("it is read");
        assert_eq!(listed.into_iter().map(|row| row.id).collect::<Vec<_>>(), [id(random + 8), id(7)]);
    }
}
