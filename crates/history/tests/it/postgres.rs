//! A history in PostgreSQL.

use nova_history::{DAY_MS, ExecutionRow, Usage, UsageFilter};
use nova_testkit::{Postgres, until};

use super::*;

pub async fn shared(server: &Postgres) -> History {
    let history = History::at(&server.url()).unwrap();
    let prepared = || async { history.prepare(cluster()).await.map_err(|error| format!("{error:?}")) };
    until("PostgreSQL", Duration::from_secs(30), prepared).await.unwrap();
    history
}

async fn bus() -> Arc<MemoryBus> {
    let bus = Arc::new(MemoryBus::new());
    bus.ensure_topics(&Layout { shards: 1, events: 1, inboxes: 1, apis: 1 }.topics()).await.unwrap();
    bus
}

/// Each execution ends after 10 ms, when the next one starts.
async fn publish(bus: &MemoryBus, ids: std::ops::Range<u8>) {
    for id in ids {
        let (number, mut first) = (u64::from(id), accepted("order"));
        if let v1::execution_event::Kind::Accepted(it) = &mut first {
            it.labels.push(v1::Label { name: "number".into(), value: format!("\0{id}") });
            it.started_by = ["trigger:a", "rerun:01"][usize::from(id % 2)].into();
        }
        let end = id.checked_sub(1).map(|last| record(2 * number, 10 * number, last, 2, vec![completed()]));
        let records = end.into_iter().chain([record(2 * number + 1, 10 * number, id, 1, vec![first])]);
        bus.append(&Topic::Events, 0, records.map(Into::into).collect()).await.unwrap();
    }
}

fn ingest(history: &History, bus: &Arc<MemoryBus>) -> Ingester {
    Ingester::start(history.clone(), bus.clone(), cluster(), None, CancellationToken::new())
}

async fn check_usage(history: &History, started: u64) {
    let (span, step, period) = (DAY_MS, DAY_MS, 0..DAY_MS);
    let filter = UsageFilter { namespace: "default", workflow: None, span, period, step, by_workflow: true, limit: 9 };
    let usage = Usage { started, completed: started - 1, wall_ms: 10 * (started - 1), ..Usage::default() };
    assert_eq!(history.usage(&filter).await.unwrap(), [(0, "order".into(), usage)]);
}

async fn lists(history: &History) -> Vec<Vec<ExecutionRow>> {
    let all = || Filter { namespace: "default".into(), limit: 99, ..Filter::default() };
    let filters = [
        all(),
        Filter { workflow: Some("order".into()), after: Some((50, vec![5; 16])), ..all() },
        Filter { labels: vec!["team=blue".into(), "number=\u{0}7".into()], ..all() },
        Filter { labels: vec!["team=blue".into()], states: vec!["RUNNING".into()], ..all() },
        Filter { ids: Some([1; 16]..=[3; 16]), states: vec!["COMPLETED".into()], ..all() },
    ];
    futures::future::try_join_all(filters.iter().map(|it| history.list(it))).await.unwrap()
}

#[tokio::test]
async fn two_servers_write_each_event_once_through_an_outage_and_a_loss_of_data() {
    let (mut server, bus) = (Postgres::start().unwrap(), bus().await);
    let history = shared(&server).await;
    let both = [ingest(&history, &bus), ingest(&shared(&server).await, &bus)];
    for round in 0..6 {
        match round {
            2 => server.stop(),
            4 => history.clear().await.unwrap(),
            _ => {}
        }
        publish(&bus, round * 20..(round + 1) * 20).await;
        if round == 2 {
            assert!(history.prepare(cluster()).await.unwrap_err().is_unreachable());
            server.restart().unwrap();
        }
        futures::future::join_all(both.iter().map(|it| caught_up(it, 0))).await;
        check_usage(&history, u64::from(round + 1) * 20).await;
    }
    let other = history.prepare(ClusterId::of_name("another")).await;
    assert!(matches!(other, Err(HistoryError::ForeignCluster { .. })));
}

#[tokio::test]
async fn a_move_that_is_broken_off_can_be_repeated_and_then_both_answer_alike() {
    let (server, bus, folder) = (Postgres::start().unwrap(), bus().await, tempfile::tempdir().unwrap());
    let (file, shared) = (History::open(&folder.path().join("db"), cluster()).await.unwrap(), shared(&server).await);
    publish(&bus, 0..20).await;
    let reader = ingest(&file, &bus);
    caught_up(&reader, 0).await;
    let stop = CancellationToken::new();
    assert!(stop.run_until_cancelled(file.copy_to(&shared, &|_, _| stop.cancel())).await.is_none());
    assert!(lists(&shared).await.concat().is_empty());
    file.copy_to(&shared, &|_, _| ()).await.unwrap();
    assert!(matches!(file.copy_to(&shared, &|_, _| ()).await, Err(HistoryError::NotEmpty)));
    publish(&bus, 20..30).await;
    for (history, reader) in [(&file, reader), (&shared, ingest(&shared, &bus))] {
        caught_up(&reader, 0).await;
        history.erase("default", &[2, 29].map(|id| u128::from_be_bytes([id; 16])).into()).await.unwrap();
        assert_eq!(lists(history).await.iter().map(Vec::len).collect::<Vec<_>>(), [29, 4, 1, 1, 2]);
        for (id, entries) in [(1, 2), (2, 0), (29, 1)] {
            assert_eq!(history.events(&[id; 16], 0, 9).await.unwrap().rows.len(), entries);
        }
        assert_eq!(history.newest_executions("default", &["a", "b"]).await.unwrap()["a"], [28; 16]);
        assert_eq!(history.reruns("default", &["01".into()]).await.unwrap()["01"], [29; 16]);
        assert_eq!(history.workflows().await.unwrap(), [("default".into(), "order".into())]);
        assert!(history.newest_problems("default").await.unwrap().is_empty());
        check_usage(history, 30).await;
    }
    assert_eq!(lists(&file).await, lists(&shared).await);
}
