//! The running attempts, and a check that they end when they are stopped (rule 18).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nova_executors::Executor;
use nova_wire::v1;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::attempt::{Attempt, Finished, stopped};
use crate::metrics::Attempts;

/// Time limit for an attempt to end after a stop request. The attempt is dropped after [`crate::attempt::GRACE`]; the
/// rest is a reserve for a busy machine. An attempt that still runs after it blocks a thread, and only the end of the
/// process ends it.
pub(crate) const STOP_LIMIT: Duration = Duration::from_secs(4);

pub(crate) struct Running {
    attempts: BTreeMap<u64, RunningAttempt>,
    /// Stopped attempts and the time by which they must have ended, in this order.
    told: VecDeque<(Instant, u64)>,
    finished: mpsc::Sender<Finished>,
}

struct RunningAttempt {
    lease: v1::LeaseRef,
    stop: CancellationToken,
    /// See [`nova_executors::Task::handed_over`].
    handed_over: Option<CancellationToken>,
    /// Whether the attempt was revoked, so that its result does not count.
    revoked: bool,
    since: Instant,
}

/// The report about an attempt that another worker continues. A task that is declined uses none of its attempts.
fn hand_over(finished: Finished, lease: v1::LeaseRef) -> Finished {
    use v1::command::Kind;
    match &finished.kind {
        Kind::Result(v1::TaskResult { outcome: Some(v1::task_result::Outcome::Completed(_)), .. }) => finished,
        _ => {
            let declined = v1::Declined { lease: Some(lease), reason: "the worker leaves".into() };
            Finished { kind: Kind::Declined(declined), ..finished }
        }
    }
}

impl Running {
    pub(crate) fn new(finished: mpsc::Sender<Finished>) -> Self {
        Self { attempts: BTreeMap::new(), told: VecDeque::new(), finished }
    }

    pub(crate) fn len(&self) -> usize {
        self.attempts.len()
    }

    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.attempts.values().map(|it| it.since).min()
    }

    pub(crate) fn first(&self) -> Option<u64> {
        self.attempts.keys().next().copied()
    }

    pub(crate) fn contains(&self, token: u64) -> bool {
        self.attempts.contains_key(&token)
    }

    pub(crate) fn begin(&mut self, attempt: Attempt, executor: Option<(Arc<dyn Executor>, Attempts)>) {
        let told = RunningAttempt {
            lease: attempt.lease.clone(),
            stop: attempt.stop.clone(),
            handed_over: attempt.handed_over.clone(),
            revoked: false,
            since: Instant::now(),
        };
        self.attempts.insert(attempt.lease.token, told);
        let finished = self.finished.clone();
        tokio::spawn(async move { finished.send(attempt.run(executor).await).await });
    }

    /// The report about an attempt that has ended.
    pub(crate) fn ended(&mut self, finished: Finished) -> Finished {
        match self.attempts.remove(&finished.token) {
            Some(it) if it.handed_over.as_ref().is_some_and(CancellationToken::is_cancelled) => {
                hand_over(finished, it.lease)
            }
            Some(it) if it.revoked => Finished { kind: stopped(it.lease), ..finished },
            _ => finished,
        }
    }

    /// Stops an attempt whose lease no longer belongs to this session: another worker has the task, or nobody needs it.
    pub(crate) fn let_go(&mut self, token: u64) {
        if let Some(handed_over) = self.attempts.get(&token).and_then(|it| it.handed_over.as_ref()) {
            handed_over.cancel();
        }
        self.stop(token);
    }

    fn stop(&mut self, token: u64) {
        if let Some(it) = self.attempts.get(&token) {
            it.stop.cancel();
            self.told.push_back((Instant::now() + STOP_LIMIT, token));
        }
    }

    /// Revokes an attempt. Returns `false` if it does not run.
    pub(crate) fn revoke(&mut self, token: u64) -> bool {
        self.stop(token);
        self.attempts.get_mut(&token).map(|it| it.revoked = true).is_some()
    }

    /// Gives all attempts to other workers.
    pub(crate) fn give_up_all(&mut self) {
        self.give_up(|_| true);
    }

    /// Gives those attempts to other workers that they can continue.
    pub(crate) fn hand_over(&mut self) {
        self.give_up(|it| it.handed_over.is_some());
    }

    fn give_up(&mut self, which: impl Fn(&RunningAttempt) -> bool) {
        let all = self.attempts.iter().filter(|(_, it)| !it.revoked && which(it));
        for token in all.map(|(token, _)| *token).collect::<Vec<_>>() {
            self.let_go(token);
            self.revoke(token);
        }
    }

    /// Returns the token of an attempt that did not end within [`STOP_LIMIT`] after it was stopped. Safe to cancel.
    pub(crate) async fn stuck(&mut self) -> u64 {
        loop {
            let Some((by, token)) = self.told.front().copied() else { return std::future::pending().await };
            if self.contains(token) {
                tokio::time::sleep_until(by.into()).await;
                return token;
            }
            self.told.pop_front();
        }
    }
}
