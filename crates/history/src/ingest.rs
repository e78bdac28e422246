//! Reads the event topic and writes it to the tables.
//!
//! Every API server reads all events. In a shared database, the one that comes first writes them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use metrics::{counter, gauge, histogram};
use nova_bus::{Batch, BusError, ReadError, Reader, SharedBus, Topic, event_partition};
use nova_wire::{ClusterId, v1};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::metrics as names;
use crate::rows::{Positions, Rows};
use crate::store::{History, HistoryError};
use crate::usage::Meter;
use crate::write;

/// Approximate number of records per transaction.
const RECORDS: usize = 2_000;
/// Minimum and maximum time to collect records for one transaction, in milliseconds.
const GATHER_MS: (u64, u64) = (3, 50);
/// Interval between measurements of the lag.
const LAG_EVERY: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// Those who wait for events, by execution.
type Watchers = Arc<Mutex<HashMap<[u8; 16], watch::Sender<()>>>>;

/// A message of the event topic.
#[derive(Clone, Debug)]
pub struct Told {
    /// Time of the events, in milliseconds.
    pub at_ms: u64,
    /// The events of one execution.
    pub happened: v1::ExecutionEvents,
}

/// Adds labels to new executions before they are written.
pub trait Labeller: Send + Sync {
    /// After an error, the events are read again.
    fn label<'a>(&'a self, messages: &'a mut [Told]) -> BoxFuture<'a, Result<(), String>>;
}

/// The messages of one transaction.
#[derive(Default)]
struct News {
    told: Vec<Told>,
    /// Shard and outbox number of each.
    numbers: Vec<(u32, u64)>,
    /// The positions that changed.
    positions: Positions,
}

/// Reads the event topic. Clones are handles to the same reader.
#[derive(Clone)]
pub struct Ingester {
    watchers: Watchers,
    fresh: watch::Receiver<Instant>,
    next: watch::Receiver<BTreeMap<u32, u64>>,
    bus: SharedBus,
}

impl Ingester {
    /// Starts reading after the last event in the tables.
    #[must_use]
    pub fn start(
        history: History,
        bus: SharedBus,
        cluster: ClusterId,
        labeller: Option<Box<dyn Labeller>>,
        stop: CancellationToken,
    ) -> Self {
        let watchers = Watchers::default();
        let (fresh_sender, fresh) = watch::channel(Instant::now());
        let (next_sender, next) = watch::channel(BTreeMap::new());
        let letters = crate::triggers::follow(history.clone(), SharedBus::clone(&bus), cluster);
        let work = Work {
            history,
            bus: SharedBus::clone(&bus),
            cluster,
            labeller,
            watchers: Arc::clone(&watchers),
            fresh: fresh_sender,
            next: next_sender,
        };
        let ageing = tell_age(fresh.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = work.run() => {}
                () = ageing => {}
                () = letters => {}
                () = stop.cancelled() => {}
            }
        });
        Self { watchers, fresh, next, bus }
    }

    /// A receiver that changes whenever events of an execution were written.
    #[must_use]
    pub fn watch(&self, execution: [u8; 16]) -> watch::Receiver<()> {
        let mut watchers = self.watchers.lock();
        if watchers.len() == watchers.capacity() {
            watchers.retain(|_, it| !it.is_closed());
        }
        watchers.entry(execution).or_default().subscribe()
    }

    /// Time since the tables were last known to be complete.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.fresh.borrow().elapsed()
    }

    /// Waits until the tables contain all events that are on the bus now.
    ///
    /// # Errors
    /// If the bus cannot be reached.
    pub async fn all_caught_up(&self) -> Result<(), BusError> {
        let mut next = self.next.clone();
        let partitions: Vec<u32> = match next.wait_for(|next| !next.is_empty()).await {
            Ok(next) => next.keys().copied().collect(),
            Err(_) => return Ok(()),
        };
        for partition in partitions {
            let end = self.bus.offsets(&Topic::Events, partition).await?.end;
            let _ = next.wait_for(|next| next.get(&partition).copied().unwrap_or(0) >= end).await;
        }
        Ok(())
    }

    /// Waits until the tables contain all events of a shard that are on the bus now.
    ///
    /// # Errors
    /// If the bus cannot be reached.
    pub async fn caught_up(&self, shard: u32) -> Result<(), BusError> {
        let mut next = self.next.clone();
        let count = next.wait_for(|next| !next.is_empty()).await.map_or(1, |next| next.len() as u32);
        let partition = event_partition(shard, count);
        let end = self.bus.offsets(&Topic::Events, partition).await?.end;
        let _ = next.wait_for(|next| next.get(&partition).copied().unwrap_or(0) >= end).await;
        Ok(())
    }
}

struct Work {
    labeller: Option<Box<dyn Labeller>>,
    history: History,
    bus: SharedBus,
    cluster: ClusterId,
    watchers: Watchers,
    fresh: watch::Sender<Instant>,
    next: watch::Sender<BTreeMap<u32, u64>>,
}

impl Work {
    async fn run(self) {
        let (mut done, mut pause) = (None, PAUSE);
        loop {
            let begun = Instant::now();
            if let Err(why) = self.read(&mut done).await {
                tracing::warn!(why, "reading events failed and starts again");
                counter!(names::RESTARTS).increment(1);
            }
            pause = if begun.elapsed() > LONGEST_PAUSE { PAUSE } else { (pause * 2).min(LONGEST_PAUSE) };
            tokio::time::sleep(pause).await;
        }
    }

    async fn stored(&self) -> Result<Positions, HistoryError> {
        self.history.prepare(self.cluster).await?;
        let mut transaction = self.history.begin_writing().await?;
        let positions = write::positions(&mut transaction).await?;
        transaction.commit().await?;
        Ok(positions)
    }

    /// Writes the messages that no other server has written. `done` are the positions before them.
    async fn write(&self, news: &News, done: &Positions, meter: &mut Meter) -> Result<(), HistoryError> {
        let mut transaction = self.history.begin_writing().await?;
        let mut rows = Rows { positions: news.positions.clone(), ..Rows::default() };
        let mut stored = Positions::default();
        if self.history.is_shared() {
            stored = write::positions(&mut transaction).await?;
            if done.seen.iter().any(|(shard, seq)| seq > stored.seen.get(shard).unwrap_or(&0)) {
                return Err(HistoryError::WentBack);
            }
            rows.positions.keep_beyond(&stored);
        }
        for (told, (shard, seq)) in news.told.iter().zip(&news.numbers) {
            if Some(seq) > stored.seen.get(shard) {
                rows.take(told.at_ms, &told.happened);
            }
        }
        write::insert(&mut transaction, &rows).await?;
        meter.write(&mut transaction, &rows).await?;
        Ok(transaction.commit().await?)
    }

    /// `done` are the positions up to which subscribers have got the events, even if another server has written more.
    async fn read(&self, done: &mut Option<Positions>) -> Result<(), String> {
        let text = |error: HistoryError| match std::error::Error::source(&error) {
            Some(source) => format!("{error}: {source}"),
            None => error.to_string(),
        };
        let stored = self.stored().await.map_err(text)?;
        let done = done.get_or_insert_with(|| stored.clone());
        if self.history.is_shared() {
            done.limit_to(&stored);
        } else {
            *done = stored;
        }
        let (mut positions, mut meter) = (done.clone(), Meter::default());
        let count = self.bus.partitions(&Topic::Events).await.map_err(|error| error.to_string())?;
        let count = count.ok_or("the event topic does not exist")?;
        let mut reader = self.bus.reader().map_err(|error| error.to_string())?;
        for partition in 0..count {
            let start = self.bus.offsets(&Topic::Events, partition).await.map_err(|error| error.to_string())?.start;
            let next = positions.next.entry(partition).or_default();
            if *next < start {
                tracing::warn!(partition, from = *next, to = start, "events were deleted before they were read");
                *next = start;
            }
            reader.assign(&Topic::Events, partition, *next).map_err(|error| error.to_string())?;
        }
        self.tell_next(&positions);
        let mut lag_at = Instant::now();
        let mut before = 0;
        loop {
            if lag_at <= Instant::now() {
                self.measure(&positions).await;
                lag_at = Instant::now() + LAG_EVERY;
            }
            let Some(batch) = next(&mut *reader, LAG_EVERY).await? else { continue };
            let mut news = self.gather(batch, gathering(before), &mut *reader, &mut positions).await?;
            before = news.told.len();
            if let Some(labeller) = &self.labeller {
                labeller.label(&mut news.told).await?;
            }
            let begun = Instant::now();
            self.write(&news, done, &mut meter).await.map_err(text)?;
            done.clone_from(&positions);
            histogram!(names::WRITE_SECONDS).record(begun.elapsed().as_secs_f64());
            counter!(names::EVENTS).increment(before as u64);
            self.tell_next(&positions);
            let watchers = self.watchers.lock();
            news.told
                .iter()
                .filter_map(|it| watchers.get(&it.happened.execution[..]))
                .for_each(|it| it.send_replace(()));
        }
    }

    fn tell_next(&self, positions: &Positions) {
        self.next.send_replace(positions.next.clone());
    }

    async fn gather(
        &self,
        first: Batch,
        gathering: Duration,
        reader: &mut dyn Reader,
        positions: &mut Positions,
    ) -> Result<News, String> {
        let mut news = News::default();
        let end = Instant::now() + gathering;
        let mut batch = first;
        let mut records = 0;
        loop {
            records += batch.records.len();
            self.take(&batch, positions, &mut news);
            let left = end.saturating_duration_since(Instant::now());
            if records >= RECORDS || left.is_zero() {
                return Ok(news);
            }
            match next(reader, left).await? {
                Some(more) => batch = more,
                None => return Ok(news),
            }
        }
    }

    fn take(&self, batch: &Batch, positions: &mut Positions, news: &mut News) {
        for record in &batch.records {
            positions.next.insert(batch.partition, record.offset + 1);
            news.positions.next.insert(batch.partition, record.offset + 1);
            let opened = match nova_wire::open(&record.value, self.cluster) {
                Ok(opened) if opened.kind == v1::RecordKind::Outbox => opened,
                Ok(_) => continue,
                Err(error) => {
                    tracing::warn!(partition = batch.partition, offset = record.offset, %error, "an event is dropped");
                    counter!(names::DROPPED).increment(1);
                    continue;
                }
            };
            let Ok(messages) = v1::OutboxBatch::decode(opened.body) else { continue };
            let seen = positions.seen.entry(opened.shard).or_default();
            for message in messages.messages {
                // A former owner may have published the message again (rule 12).
                if message.seq <= *seen {
                    continue;
                }
                *seen = message.seq;
                if let Some(v1::outbox_message::Body::Events(happened)) = message.body {
                    news.numbers.push((opened.shard, message.seq));
                    news.told.push(Told { at_ms: message.at_ms, happened });
                }
            }
            news.positions.seen.insert(opened.shard, *seen);
        }
    }

    async fn measure(&self, positions: &Positions) {
        let now = Instant::now();
        let mut lag = 0;
        for (partition, next) in &positions.next {
            match self.bus.offsets(&Topic::Events, *partition).await {
                Ok(range) => lag += range.end.saturating_sub(*next),
                Err(_) => return,
            }
        }
        gauge!(names::LAG).set(lag as f64);
        if lag == 0 {
            self.fresh.send_replace(now);
        }
    }
}

/// Updates the metric of the age periodically, also while the bus is unavailable and nothing is read or measured.
async fn tell_age(fresh: watch::Receiver<Instant>) {
    loop {
        gauge!(names::AGE).set(fresh.borrow().elapsed().as_secs_f64());
        tokio::time::sleep(LAG_EVERY).await;
    }
}

/// Returns how long to collect records, given the number of messages in the previous transaction. Under load, most
/// executions end in the transaction in which they start, so their rows are written only once.
fn gathering(before: usize) -> Duration {
    let (shortest, longest) = GATHER_MS;
    Duration::from_millis((before as u64 / 4).clamp(shortest, longest))
}

async fn next(reader: &mut dyn Reader, wait: Duration) -> Result<Option<Batch>, String> {
    match reader.next(wait).await {
        Ok(batch) => Ok(batch),
        Err(ReadError::OutOfRange { partition, wanted, low, high, .. }) => {
            Err(format!("offset {wanted} of events/{partition} is not in {low}..={high}"))
        }
        Err(error) => Err(error.to_string()),
    }
}
