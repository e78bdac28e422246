//! One attempt, from its assignment to its report.

use std::future::{Future, poll_fn};
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::FutureExt;
use nova_executors::{Executor, Failure, Log, Task};
use nova_payloads::{MAX_INLINE_BYTES, Owner, Payloads, StoreError};
use nova_telemetry::trace::{self, Context, Side, Span, keys};
use nova_wire::v1;
use tokio_util::sync::CancellationToken;

use crate::ledger::Ledger;
use crate::log;
use crate::metrics::Attempts;
use crate::validity::Validity;

/// Maximum size of the detail of a failure, in bytes. The engine has the same limit.
const MAX_DETAIL_BYTES: usize = 4 * 1024;
/// Maximum length of the message of a failure, in bytes. Longer messages are truncated.
const MAX_MESSAGE_BYTES: usize = 4 * 1024;
/// Maximum length of the code of a failure, in bytes, the same as for all ids.
const MAX_CODE_BYTES: usize = 256;
/// Time that an executor has to stop by itself.
pub(crate) const GRACE: Duration = Duration::from_secs(1);

/// The report about an attempt that has ended.
pub(crate) struct Finished {
    pub token: u64,
    pub shard: u32,
    pub kind: v1::command::Kind,
}

/// An attempt to run.
pub(crate) struct Attempt {
    pub assignment: Box<v1::Assignment>,
    pub lease: v1::LeaseRef,
    pub stop: CancellationToken,
    /// See [`Task::handed_over`].
    pub handed_over: Option<CancellationToken>,
    pub validity: Arc<Validity>,
    pub ledger: Ledger,
    pub payloads: Payloads,
}

impl Attempt {
    /// Runs the attempt. `executor` is `None` if this worker does not support the kind of the task.
    pub(crate) async fn run(self, executor: Option<(Arc<dyn Executor>, Attempts)>) -> Finished {
        let (token, shard) = (self.lease.token, shard_of(&self.lease));
        // The span of the attempt is the parent of everything that the attempt does. If this process sends no spans,
        // the parent is the span of the execution.
        let parent = Context::carried(self.assignment.trace.as_deref());
        let span = parent.and_then(|parent| span(&self.assignment, &self.lease, parent));
        let trace = span.as_ref().map(Span::context).or(parent);
        let kind = match executor {
            Some((executor, measured)) => self.carry_out(&*executor, &measured, span, trace).await,
            None => {
                fail(span, "declined");
                let reason = format!("kind '{}' is not supported by this worker", self.assignment.kind);
                v1::command::Kind::Declined(v1::Declined { lease: Some(self.lease), reason })
            }
        };
        Finished { token, shard, kind }
    }

    async fn carry_out(
        self,
        executor: &dyn Executor,
        measured: &Attempts,
        span: Option<Span>,
        trace: Option<Context>,
    ) -> v1::command::Kind {
        // The session's validity is checked before every external effect (rule 24).
        if !self.validity.is_alive() || self.stop.is_cancelled() {
            fail(span, "stopped");
            measured.stopped.increment(1);
            return stopped(self.lease);
        }
        self.ledger.write("begin", &self.assignment, &self.lease);
        let begun = Instant::now();
        let cpu_ms = executor.writes_log().then(Arc::<AtomicU32>::default);
        // Boxed, because each function that gets this future would have room for a copy.
        let running = Box::pin(trace::within(trace, self.work(executor, trace, cpu_ms.clone())));
        let result = watched(running, &self.stop, &self.validity).await;
        self.ledger.write("end", &self.assignment, &self.lease);
        measured.seconds.record(begun.elapsed().as_secs_f64());
        let outcome = match result {
            None => {
                fail(span, "stopped");
                measured.stopped.increment(1);
                return stopped(self.lease);
            }
            Some(outcome) => outcome,
        };
        match &outcome {
            Ok(_) => measured.completed.increment(1),
            Err(_) if self.stop.is_cancelled() => measured.stopped.increment(1),
            Err(_) => measured.failed.increment(1),
        }
        if let Err(failure) = &outcome {
            fail(span, &failure.code);
        }
        result_command(self.lease, outcome, trace, cpu_ms.map_or(0, |it| it.load(Ordering::Relaxed)))
    }

    /// Runs the executor, loads a large argument from the object store and stores a large output there. If the object
    /// store is unavailable, the attempt waits, because repeating the work would be worse.
    async fn work(
        &self,
        executor: &dyn Executor,
        trace: Option<Context>,
        cpu_ms: Option<Arc<AtomicU32>>,
    ) -> Result<v1::Payload, Failure> {
        let mut task = task(&self.assignment, &self.lease, trace);
        task.cpu_ms = cpu_ms;
        task.handed_over.clone_from(&self.handed_over);
        if let Some(with) = self.assignment.with.as_ref().filter(|with| Payloads::is_elsewhere(with)) {
            // Rare and large futures are boxed, because every attempt would have room for them.
            task.with = Box::pin(self.payloads.load_within(with, Duration::MAX)).await.map_err(not_kept)?;
        }
        let output = if executor.writes_log() && self.payloads.is_open() {
            Box::pin(log::run(executor, task, &self.stop, &self.payloads, &self.lease.execution)).await?
        } else {
            executor.run(&task, &self.stop).await?
        };
        if output.len() <= MAX_INLINE_BYTES {
            return Ok(v1::Payload { kind: Some(v1::payload::Kind::Inline(output)) });
        }
        let owner = Owner { namespace: &self.assignment.namespace, execution: &self.lease.execution };
        Box::pin(self.payloads.keep_within(owner, output, Duration::MAX)).await.map_err(not_kept)
    }
}

pub(crate) fn not_kept(error: StoreError) -> Failure {
    Failure::permanent(error.code(), error.to_string())
}

fn span(assignment: &v1::Assignment, lease: &v1::LeaseRef, parent: Context) -> Option<Span> {
    let mut span = Span::begin(trace::names::ATTEMPT, Side::Consumer, parent)?;
    span.set(keys::EXECUTION, trace::execution_id(&lease.execution));
    span.set(keys::NAMESPACE, assignment.namespace.clone());
    span.set(keys::NODE, assignment.node_id.clone());
    span.set(keys::ATTEMPT, i64::from(assignment.attempt));
    span.set(keys::KIND, assignment.kind.clone());
    Some(span)
}

/// Ends a span with the error code of a failure.
fn fail(span: Option<Span>, code: &str) {
    if let Some(mut span) = span {
        span.fail(code.to_owned());
    }
}

fn task(assignment: &v1::Assignment, lease: &v1::LeaseRef, trace: Option<Context>) -> Task {
    let execution = nova_wire::hex(&lease.execution);
    let node = &assignment.node_id;
    let key = format!("{execution}/{}/{node}/{}", assignment.scope, assignment.visit);
    let with = match assignment.with.as_ref().and_then(|payload| payload.kind.as_ref()) {
        Some(v1::payload::Kind::Inline(bytes)) => bytes.clone(),
        _ => bytes::Bytes::from_static(b"null"),
    };
    Task {
        kind: assignment.kind.as_str().into(),
        namespace: assignment.namespace.as_str().into(),
        idempotency_key: key.into(),
        execution: execution.into(),
        node: node.as_str().into(),
        attempt: assignment.attempt,
        token: lease.token,
        with,
        timeout: assignment.attempt_timeout_ms.map(Duration::from_millis),
        traceparent: trace.map(|it| it.traceparent()),
        log: Log::default(),
        cpu_ms: None,
        handed_over: None,
        tracestate: assignment.trace.as_ref().map(|it| it.state.clone()).filter(|state| !state.is_empty()),
    }
}

/// Returns `None` if the attempt did not stop by itself, or if the session ended first. The session's validity is
/// checked before every step, so a process that was paused takes no step after the end of its session.
async fn watched(
    work: impl Future<Output = Result<v1::Payload, Failure>>,
    stop: &CancellationToken,
    validity: &Validity,
) -> Option<Result<v1::Payload, Failure>> {
    // A panic in an executor fails only its own attempt.
    let work = AssertUnwindSafe(work).catch_unwind();
    let mut work = pin!(async {
        tokio::select! {
            biased;
            result = work => Some(result.unwrap_or_else(|_| Err(Failure::permanent("task.panic", "the executor panicked")))),
            // The end of the session cancels `stop` too. The check below notices it immediately.
            () = async { stop.cancelled().await; tokio::time::sleep(GRACE).await } => None,
        }
    });
    poll_fn(|cx| if validity.is_alive() { work.as_mut().poll(cx) } else { Poll::Ready(None) }).await
}

/// The first two bytes of an execution's id are its shard.
pub(crate) fn shard_of(lease: &v1::LeaseRef) -> u32 {
    match lease.execution.get(..2) {
        Some(bytes) => u32::from(bytes[0]) << 8 | u32::from(bytes[1]),
        None => 0,
    }
}

/// The report about an attempt that was revoked.
pub(crate) fn stopped(lease: v1::LeaseRef) -> v1::command::Kind {
    v1::command::Kind::Stopped(v1::Stopped { lease: Some(lease) })
}

fn result_command(
    lease: v1::LeaseRef,
    outcome: Result<v1::Payload, Failure>,
    trace: Option<Context>,
    cpu_ms: u32,
) -> v1::command::Kind {
    use v1::task_result::Outcome;
    let outcome = match outcome {
        Ok(output) => Outcome::Completed(output),
        Err(failure) => Outcome::Failed(fitting(failure)),
    };
    v1::command::Kind::Result(v1::TaskResult {
        lease: Some(lease),
        outcome: Some(outcome),
        trace: trace.map(Into::into),
        cpu_ms,
    })
}

/// Limits a failure to the size that the record of a result allows. A detail that is too large is left out, as in the
/// engine, because a truncated JSON document is invalid.
fn fitting(mut failure: Failure) -> v1::Failure {
    if failure.code.len() > MAX_CODE_BYTES {
        let why = format!("the error code has {} bytes; at most {MAX_CODE_BYTES} are allowed", failure.code.len());
        failure = Failure::permanent("limit.payload", why);
    }
    failure.message.truncate(failure.message.floor_char_boundary(MAX_MESSAGE_BYTES));
    v1::Failure {
        code: failure.code,
        message: failure.message,
        retryable: failure.retryable,
        retry_after_ms: failure.retry_after.map(|after| after.as_millis() as u64),
        detail: failure.detail.filter(|detail| detail.len() <= MAX_DETAIL_BYTES),
        node: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_cut_to_what_fits() {
        let mut failure = Failure::retryable("a.b", "ä".repeat(MAX_MESSAGE_BYTES));
        failure.detail = Some(vec![b' '; MAX_DETAIL_BYTES + 1].into());
        let fitted = fitting(failure);
        assert!(fitted.retryable && fitted.code == "a.b" && fitted.detail.is_none());
        assert_eq!(fitted.message.len(), MAX_MESSAGE_BYTES);
        let mut failure = Failure::retryable("a.b", "short");
        failure.detail = Some(vec![b' '; MAX_DETAIL_BYTES].into());
        let fitted = fitting(failure);
        assert!(fitted.message == "short" && fitted.detail.is_some());
    }

    #[test]
    fn a_failure_without_a_usable_code_is_permanent() {
        let fitted = fitting(Failure::retryable("a".repeat(MAX_CODE_BYTES + 1), "why"));
        assert!(!fitted.retryable && fitted.code == "limit.payload");
    }
}
