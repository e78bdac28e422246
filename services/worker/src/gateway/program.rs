//! A connected program, as the executor of its kinds of task.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use nova_executors::{Executor, Failure, Task};
use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce, oneshot};
use tokio::time::{sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::messages::{self, Poll, Refusal, Reports, Type};
use crate::attempt::GRACE;
use crate::validity::Validity;

/// A program that does not poll for so long is lost.
pub(super) const SILENCE: Duration = Duration::from_secs(10);
/// A response that has reached this size gets no further command.
const BATCH_BYTES: usize = 1 << 20;

pub(crate) struct Program {
    /// Its name among the workers of the cluster.
    pub name: String,
    /// That of its only session, once that has begun.
    pub validity: SetOnce<Arc<Validity>>,
    pub drain: CancellationToken,
    /// With the longest time between heartbeats, or zero.
    kinds: BTreeMap<&'static str, Duration>,
    polled: Mutex<Instant>,
    state: Mutex<State>,
    news: Notify,
}

#[derive(Default)]
struct State {
    /// Those after the first `confirmed` ones. They are sent until the program confirms them.
    commands: VecDeque<String>,
    confirmed: u64,
    /// Number of the last batch of reports.
    reported: u64,
    open: HashMap<String, Open>,
}

struct Open {
    task: Task,
    heard: Instant,
    details: Option<Bytes>,
    end: oneshot::Sender<Result<Bytes, Failure>>,
}

/// Makes later reports about a task stale, however its attempt ends.
struct Closing<'a>(&'a Program, &'a str);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.state.lock().open.remove(self.1);
    }
}

impl Program {
    pub(super) fn new(name: String, kinds: BTreeMap<&'static str, Duration>, drain: CancellationToken) -> Self {
        Self {
            name,
            kinds,
            drain,
            validity: SetOnce::new(),
            polled: Instant::now().into(),
            state: Mutex::default(),
            news: Notify::new(),
        }
    }

    /// The time for which no other worker can get its tasks, even if this process ends now.
    pub(super) fn lease(&self) -> Result<Duration, Refusal> {
        self.validity
            .get()
            .and_then(|it| it.until().checked_duration_since(Instant::now()))
            .ok_or_else(|| Refusal::gone("session"))
    }

    pub(super) async fn lost(&self) {
        let deadline = || *self.polled.lock() + SILENCE;
        while Instant::now() < deadline() {
            sleep_until(deadline().into()).await;
        }
    }

    /// The response to a poll, as JSON.
    pub(super) async fn poll(&self, Poll { after, wait }: Poll) -> Result<String, Refusal> {
        *self.polled.lock() = Instant::now();
        let news = self.news.notified();
        if self.confirm(after)? == 0 && wait != Some(false) {
            let _ = timeout(self.lease()?.min(SILENCE) / 4, news).await;
        }
        let (lease, state, mut bytes) = (self.lease()?.as_millis(), self.state.lock(), 0);
        let fits = |it: &&str| {
            bytes += it.len();
            bytes - it.len() < BATCH_BYTES
        };
        let batch: Vec<_> = state.commands.iter().map(String::as_str).take_while(fits).collect();
        let next = state.confirmed + batch.len() as u64;
        Ok(format!(r#"{{"leaseMs":{lease},"next":{next},"commands":[{}]}}"#, batch.join(",")))
    }

    /// Returns the number of commands that are left.
    fn confirm(&self, after: u64) -> Result<usize, Refusal> {
        let mut state = self.state.lock();
        let count = after.checked_sub(state.confirmed).filter(|it| *it <= state.commands.len() as u64);
        state
            .commands
            .drain(..count.ok_or_else(|| Refusal::invalid("after: must be `next` of the last response"))? as usize);
        state.confirmed = after;
        Ok(state.commands.len())
    }

    fn send(&self, command: String) {
        self.state.lock().commands.push_back(command);
        self.news.notify_waiters();
    }

    /// Returns the tasks whose reports came too late.
    pub(super) fn take(&self, Reports { number, reports }: Reports) -> Vec<String> {
        let (mut state, mut stale) = (self.state.lock(), Vec::new());
        if number <= state.reported {
            return stale;
        }
        state.reported = number;
        for report in reports {
            match (report.r#type, state.open.get_mut(&report.task)) {
                (Type::Drain, _) => self.drain.cancel(),
                (_, None) => stale.push(report.task),
                (Type::Log, Some(open)) => open.task.log.line(report.message.as_bytes()),
                (Type::Heartbeat, Some(open)) => {
                    (open.heard, open.details) = (Instant::now(), report.value().unwrap_or_default())
                }
                (Type::Completed | Type::Failed, _) => {
                    if let Some(open) = state.open.remove(&report.task) {
                        let _ = open.end.send(report.outcome());
                    }
                }
            }
        }
        stale
    }

    /// A task that runs. Asking for it counts as a heartbeat.
    pub(super) fn task(&self, id: &str) -> Result<Task, Refusal> {
        let mut state = self.state.lock();
        let open = state.open.get_mut(id).ok_or_else(|| Refusal::gone("task"))?;
        open.heard = Instant::now();
        Ok(open.task.clone())
    }

    async fn missed_heartbeat(&self, id: &str, limit: Duration) -> Option<Failure> {
        loop {
            let (heard, detail) = self.state.lock().open.get(id).map(|it| (it.heard, it.details.clone()))?;
            if heard.elapsed() >= limit {
                return Some(Failure {
                    detail,
                    ..Failure::retryable("timeout.heartbeat", format!("no heartbeat for {limit:?}"))
                });
            }
            sleep_until((heard + limit).into()).await;
        }
    }
}

#[async_trait]
impl Executor for Program {
    fn kinds(&self) -> Vec<&'static str> {
        self.kinds.keys().copied().collect()
    }

    fn writes_log(&self) -> bool {
        true
    }

    fn hands_over(&self) -> bool {
        true
    }

    async fn run(&self, task: &Task, stop: &CancellationToken) -> Result<Bytes, Failure> {
        let (id, (end, mut ended)) = (task.token.to_string(), oneshot::channel());
        let command =
            messages::run(&id, task).map_err(|error| Failure::permanent("task.bad_argument", error.to_string()))?;
        self.state
            .lock()
            .open
            .insert(id.clone(), Open { task: task.clone(), heard: Instant::now(), details: None, end });
        let (_closing, limit) = (Closing(self, &id), self.kinds.get(&*task.kind).copied().unwrap_or_default());
        self.send(command);
        let failure = tokio::select! {
            biased;
            Ok(outcome) = &mut ended => return outcome,
            () = stop.cancelled() => Failure::retryable("task.stopped", "the task was stopped"),
            Some(failure) = self.missed_heartbeat(&id, limit), if !limit.is_zero() => failure,
        };
        self.send(messages::cancel(&id));
        // What cancelled code returns may be only a part of its work.
        let _ = timeout(GRACE, ended).await;
        Err(failure)
    }
}
