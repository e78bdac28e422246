//! Tests from the event topic to query results, and of building the history again.
#![allow(clippy::unwrap_used)]

mod large;
mod postgres;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use bytes::Bytes;
use nova_bus::{Bus, Layout, MemoryBus, Topic};
use nova_history::{Filter, History, HistoryError, Ingester};
use nova_wire::{ClusterId, v1};
use prost::Message;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection};
use tokio_util::sync::CancellationToken;

fn cluster() -> ClusterId {
    ClusterId::of_name("history-test")
}

fn payload(json: &str) -> v1::Payload {
    v1::Payload { kind: Some(v1::payload::Kind::Inline(Bytes::from(json.to_owned()))) }
}

fn accepted(workflow: &str) -> v1::execution_event::Kind {
    v1::execution_event::Kind::Accepted(v1::execution_event::AcceptedEvent {
        workflow: workflow.into(),
        version: 1,
        started_by: "api".into(),
        input: Some(payload("{\"a\":1}")),
        labels: vec![v1::Label { name: "team".into(), value: "blue".into() }],
        trace: None,
    })
}

fn completed() -> v1::execution_event::Kind {
    v1::execution_event::Kind::Ended(v1::Outcome { kind: Some(v1::outcome::Kind::Completed(payload("7"))) })
}

fn record(seq: u64, at_ms: u64, id: u8, first_number: u64, kinds: Vec<v1::execution_event::Kind>) -> Bytes {
    record_of(0, seq, at_ms, id, first_number, kinds)
}

fn record_of(
    shard: u32,
    seq: u64,
    at_ms: u64,
    id: u8,
    first_number: u64,
    kinds: Vec<v1::execution_event::Kind>,
) -> Bytes {
    let events = kinds.into_iter().map(|kind| v1::ExecutionEvent { kind: Some(kind), ..Default::default() }).collect();
    let happened =
        v1::ExecutionEvents { execution: vec![id; 16].into(), namespace: "default".into(), first_number, events };
    let message = v1::OutboxMessage { seq, at_ms, body: Some(v1::outbox_message::Body::Events(happened)) };
    let batch = v1::OutboxBatch { messages: vec![message] };
    nova_wire::seal(cluster(), v1::RecordKind::Outbox, shard, batch.encode_to_vec().into())
}

async fn caught_up(ingester: &Ingester, shard: u32) {
    tokio::time::timeout(Duration::from_secs(30), ingester.caught_up(shard)).await.expect("it is read").unwrap();
}

#[tokio::test]
async fn events_become_rows_once_and_can_be_read_again_from_the_beginning() {
    let bus = Arc::new(MemoryBus::new());
    bus.ensure_topics(&Layout { shards: 1, events: 1, inboxes: 1, apis: 1 }.topics()).await.unwrap();
    let records = [
        record(1, 1_000, 1, 1, vec![accepted("order")]),
        record(2, 1_001, 2, 1, vec![accepted("refund")]),
        record(2, 1_001, 2, 1, vec![accepted("refund")]),
        Bytes::from_static(b"nothing that can be read"),
        record(3, 1_002, 1, 2, vec![completed()]),
    ];
    for value in records {
        bus.append(&Topic::Events, 0, vec![value.into()]).await.unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history.db");
    for round in 0..2 {
        let history = History::open(&file, cluster()).await.unwrap();
        if round == 1 {
            history.clear().await.unwrap();
        }
        let stop = CancellationToken::new();
        let ingester = Ingester::start(history.clone(), bus.clone(), cluster(), None, stop.clone());
        caught_up(&ingester, 0).await;
        let one = history.execution("default", &[1; 16]).await.unwrap().unwrap();
        assert_eq!((one.state.as_str(), one.workflow.as_str(), one.events), ("COMPLETED", "order", 2));
        assert_eq!((one.started_at_ms, one.ended_at_ms), (1_000, Some(1_002)));
        assert_eq!((one.input, one.labels.as_str()), (Some(payload("{\"a\":1}")), "{\"team\":\"blue\"}"));
        assert!(history.execution("other", &[1; 16]).await.unwrap().is_none(), "tenants are apart");
        let filter = Filter { namespace: "default".into(), limit: 1, ..Filter::default() };
        let first = history.list(&filter).await.unwrap();
        assert_eq!((first.len(), first[0].workflow.as_str()), (1, "refund"));
        let after = Some((first[0].started_at_ms, first[0].id.clone()));
        let second = history.list(&Filter { after, ..filter.clone() }).await.unwrap();
        assert_eq!((second.len(), second[0].workflow.as_str()), (1, "order"));
        let running = history.list(&Filter { states: vec!["RUNNING".into()], ..filter }).await.unwrap();
        assert_eq!(running[0].workflow, "refund");
        let events = history.events(&[1; 16], 1, 10).await.unwrap().rows;
        assert_eq!(events.last().unwrap().happened.first_number, 2);
        stop.cancel();
    }
    let other = History::open(&file, ClusterId::of_name("another")).await;
    assert!(matches!(other, Err(HistoryError::ForeignCluster { .. })));
}

/// A killed process leaves rows in the write-ahead log that are not in the file yet.
#[tokio::test]
async fn each_migration_file_is_applied() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history.db");
    drop(History::open(&file, cluster()).await.unwrap());
    let mut connection = SqliteConnectOptions::new().filename(&file).connect().await.unwrap();
    let applied: Vec<(i64, String)> =
        sqlx::query_as("SELECT version, description FROM _sqlx_migrations ORDER BY version")
            .fetch_all(&mut connection)
            .await
            .unwrap();
    let applied: Vec<_> = applied.iter().map(|(version, name)| format!("{version:04}_{name}.sql")).collect();
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations")).unwrap();
    let mut files: Vec<_> = files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    files.retain(|name| name != "postgres");
    files.sort();
    assert_eq!(applied, files);
}

#[tokio::test]
async fn what_a_killed_process_left_is_refused_by_others_as_it_is() {
    let (dir, image) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let history = History::open(&dir.path().join("history.db"), cluster()).await.unwrap();
    history.clear().await.unwrap();
    let files = |dir: &Path| {
        let file = |entry: io::Result<fs::DirEntry>| entry.map(|it| (it.file_name(), fs::read(it.path()).unwrap()));
        fs::read_dir(dir).unwrap().map(file).collect::<io::Result<BTreeMap<_, _>>>().unwrap()
    };
    let left = files(dir.path());
    assert!(left.get(OsStr::new("history.db-wal")).is_some_and(|log| !log.is_empty()), "{:?}", left.keys());
    for (name, bytes) in &left {
        fs::write(image.path().join(name), bytes).unwrap();
    }
    let file = image.path().join("history.db");
    let other = History::open(&file, ClusterId::of_name("another")).await;
    assert!(matches!(other, Err(HistoryError::ForeignCluster { .. })));
    assert!(files(image.path()) == left);
    fs::write(&file, b"x".repeat(left[OsStr::new("history.db")].len())).unwrap();
    let damaged = files(image.path());
    let error = History::open(&file, cluster()).await.err();
    assert!(matches!(error, Some(HistoryError::Open { .. })), "{error:?}");
    assert!(files(image.path()) == damaged);
    fs::write(&file, &left[OsStr::new("history.db")]).unwrap();
    History::open(&file, cluster()).await.unwrap().close().await;
    let mut connection = SqliteConnectOptions::new().filename(&file).connect().await.unwrap();
    sqlx::query("UPDATE _sqlx_migrations SET version = 9000 WHERE version = 1").execute(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    let newer = files(image.path());
    let error = History::open(&file, cluster()).await.err();
    assert!(matches!(error, Some(HistoryError::NewerFormat { found: 9000, .. })), "{error:?}");
    assert!(files(image.path()) == newer);
}

#[tokio::test]
async fn shards_that_share_a_partition_are_numbered_apart() {
    let bus = Arc::new(MemoryBus::new());
    bus.ensure_topics(&Layout { shards: 6, events: 2, inboxes: 1, apis: 1 }.topics()).await.unwrap();
    let publish = async |records: Vec<Bytes>| {
        let records = records.into_iter().map(Into::into).collect();
        bus.append(&Topic::Events, 1, records).await.unwrap();
    };
    publish(vec![record_of(1, 900, 1_000, 1, 1, vec![accepted("order")])]).await;
    publish(vec![record_of(5, 3, 1_001, 2, 1, vec![accepted("refund")])]).await;
    let dir = tempfile::tempdir().unwrap();
    let open = async || {
        let history = History::open(&dir.path().join("history.db"), cluster()).await.unwrap();
        let stop = CancellationToken::new();
        (history.clone(), Ingester::start(history, bus.clone(), cluster(), None, stop.clone()), stop)
    };
    let (_, ingester, stop) = open().await;
    caught_up(&ingester, 5).await;
    stop.cancel();
    // Repeated and new messages. The highest message numbers of all shards are known after a restart too.
    publish(vec![
        record_of(1, 900, 1_000, 1, 1, vec![accepted("order")]),
        record_of(5, 4, 1_002, 2, 2, vec![completed()]),
        record_of(1, 901, 1_003, 1, 2, vec![completed()]),
    ])
    .await;
    let (history, ingester, _stop) = open().await;
    caught_up(&ingester, 1).await;
    for id in [[1; 16], [2; 16]] {
        let row = history.execution("default", &id).await.unwrap().unwrap();
        assert_eq!((row.state.as_str(), row.events), ("COMPLETED", 2));
        assert_eq!(history.events(&id, 0, 10).await.unwrap().rows.len(), 2);
    }
}

#[tokio::test]
async fn executions_are_found_by_the_beginning_of_their_ids() {
    let bus = Arc::new(MemoryBus::new());
    bus.ensure_topics(&Layout { shards: 1, events: 1, inboxes: 1, apis: 1 }.topics()).await.unwrap();
    for id in 1..=9 {
        let mut kinds = vec![accepted(if id % 2 == 0 { "order" } else { "refund" })];
        if id < 5 {
            kinds.push(completed());
        }
        let value = record(u64::from(id), 1_000 - u64::from(id), id, 1, kinds);
        bus.append(&Topic::Events, 0, vec![value.into()]).await.unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let history = History::open(&dir.path().join("history.db"), cluster()).await.unwrap();
    let ingester = Ingester::start(history.clone(), bus.clone(), cluster(), None, CancellationToken::new());
    caught_up(&ingester, 0).await;
    let ids = Some([3; 16]..=[8; 16]);
    let all = Filter { namespace: "default".into(), ids, limit: 3, ..Filter::default() };
    let found =
        async |filter: &Filter| history.list(filter).await.unwrap().iter().map(|row| row.id[0]).collect::<Vec<_>>();
    assert_eq!(found(&all).await, [8, 7, 6]);
    assert_eq!(found(&Filter { after: Some((0, vec![6; 16])), ..all.clone() }).await, [5, 4, 3]);
    assert_eq!(found(&Filter { states: vec!["COMPLETED".into()], ..all.clone() }).await, [4, 3]);
    assert_eq!(found(&Filter { workflow: Some("order".into()), ..all.clone() }).await, [8, 6, 4]);
    assert_eq!(found(&Filter { namespace: "other".into(), ..all }).await, [0; 0]);
}

#[tokio::test]
async fn a_suspension_is_listed_until_the_execution_goes_on_or_ends() {
    use v1::execution_event::Kind;
    let bus = Arc::new(MemoryBus::new());
    bus.ensure_topics(&Layout { shards: 1, events: 1, inboxes: 1, apis: 1 }.topics()).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let history = History::open(&dir.path().join("history.db"), cluster()).await.unwrap();
    let ingester = Ingester::start(history.clone(), bus.clone(), cluster(), None, CancellationToken::new());
    let suspended = || Kind::Suspended("maintenance".into());
    let steps: [(Vec<Kind>, &str); 7] = [
        (vec![accepted("order"), suspended()], "SUSPENDED"),
        (vec![Kind::Resumed(true)], "RUNNING"),
        (vec![suspended(), Kind::Resumed(true)], "RUNNING"),
        (vec![suspended()], "SUSPENDED"),
        (vec![Kind::CancelRequested(String::new())], "SUSPENDED"),
        (vec![Kind::Resumed(true), suspended()], "SUSPENDED"),
        (vec![Kind::Resumed(true), completed()], "COMPLETED"),
    ];
    let (mut seq, mut number) = (0, 1);
    for (kinds, state) in steps {
        (seq, number) = (seq + 1, number + kinds.len() as u64);
        let value = record(seq, 1_000, 1, number - kinds.len() as u64, kinds);
        bus.append(&Topic::Events, 0, vec![value.into()]).await.unwrap();
        caught_up(&ingester, 0).await;
        let filter = Filter { namespace: "default".into(), states: vec![state.into()], limit: 9, ..Filter::default() };
        assert_eq!(history.list(&filter).await.unwrap().len(), 1, "{seq}: {state}");
        assert_eq!(history.list(&Filter { states: vec![], ..filter }).await.unwrap().len(), 1, "{seq}: {state}");
    }
}
