//! Publishes the events in the records of machines, and the progress of migrations, as JSON on the bus.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nova_bus::{Outgoing, Topic, TopicSpec};
use nova_client::machines::wall_ms;
use nova_client::records::Key;
use serde_json::{Value, json};

use crate::state::Shared;
use crate::view::moment;

/// On Kafka, events are only published if somebody has created this topic.
const TOPIC: &str = "machine-events";
const RETENTION_MS: u64 = 7 * 24 * 3_600_000;
const EVERY: Duration = Duration::from_millis(200);
/// Difference between the clocks of hosts up to which the next controller misses no event, in milliseconds.
const SKEW_MS: u64 = 5_000;
/// Number of records in one append.
const BATCH: usize = 500;

/// What was published of a machine.
#[derive(Default)]
struct Published {
    id: String,
    number: u64,
    sent_bytes: u64,
}

pub(super) async fn publish(app: &Shared, published_ms: &AtomicU64) {
    let (since_ms, mut known) = (published_ms.load(Ordering::Relaxed), BTreeMap::new());
    app.machines.unpublished.lock().extend(app.machines.records.all().into_iter().map(|(key, _)| key));
    loop {
        let (now_ms, mut records) = (wall_ms(), Vec::new());
        let changed = std::mem::take(&mut *app.machines.unpublished.lock());
        for key in changed {
            records.extend(news(app, &key, &mut known, since_ms).into_iter().map(|event| record(&key, event)));
        }
        for records in records.chunks(BATCH) {
            while let Err(error) = append(app, records).await {
                tracing::warn!(error, "events of machines are not published yet");
                tokio::time::sleep(EVERY * 10).await;
            }
        }
        published_ms.store(now_ms - SKEW_MS, Ordering::Relaxed);
        tokio::time::sleep(EVERY).await;
    }
}

fn news(app: &Shared, key: &Key, known: &mut BTreeMap<Key, Published>, since_ms: u64) -> Vec<Value> {
    let (machine, mut last, mut events) = (app.machines.records.get(key), known.remove(key), Vec::new());
    if let Some(gone) = last.take_if(|last| machine.as_ref().is_none_or(|machine| machine.id != last.id)) {
        events.push(json!({ "id": gone.id, "type": "deleted", "at": moment(wall_ms()) }));
    }
    let Some(machine) = machine else { return events };
    let new =
        machine.events.iter().filter(|it| last.as_ref().map_or(it.at_ms > since_ms, |last| it.number > last.number));
    events.extend(new.map(|it| {
        json!({ "id": machine.id, "number": it.number, "type": it.kind, "at": moment(it.at_ms), "detail": it.detail })
    }));
    let (sent, remaining) = app.machines.progress(&machine).unwrap_or_default();
    if sent > 0 && sent != last.unwrap_or_default().sent_bytes {
        let at = moment(wall_ms());
        events.push(
            json!({ "id": machine.id, "type": "progress", "at": at, "sentBytes": sent, "remainingBytes": remaining }),
        );
    }
    // Progress arrives in the record of the host.
    if machine.migration.is_some() {
        app.machines.unpublished.lock().insert(key.clone());
    }
    let number = machine.events.last().map_or(0, |event| event.number);
    known.insert(key.clone(), Published { id: machine.id.clone(), number, sent_bytes: sent });
    events
}

fn record((namespace, name): &Key, mut event: Value) -> Outgoing {
    (event["namespace"], event["machine"]) = (namespace.as_str().into(), name.as_str().into());
    Outgoing { key: Some(format!("{namespace}/{name}").into()), headers: Vec::new(), value: event.to_string().into() }
}

async fn append(app: &Shared, records: &[Outgoing]) -> Result<(), String> {
    let topic = Topic::Named(TOPIC.into());
    if app.bus.partitions(&topic).await.map_err(|error| error.to_string())?.is_none() {
        if !app.bus.is_embedded() {
            return Ok(());
        }
        let spec = TopicSpec { topic: topic.clone(), partitions: 1, retention_ms: RETENTION_MS };
        app.bus.ensure_topics(&[spec]).await.map_err(|error| error.to_string())?;
    }
    app.bus.append(&topic, 0, records.to_vec()).await.map(drop).map_err(|error| error.to_string())
}
