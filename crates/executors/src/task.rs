//! The interface between a worker and its executors.
//!
//! Owns: the types *task*, *executor* and *failure*, inserting secrets into arguments and masking them in results.
//! Must not know: leases, the bus, how results are sent, where secrets are stored.

mod log;
mod mask;
mod secrets;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio_util::sync::CancellationToken;

pub use log::Log;
pub use secrets::{Reading, Secrets, without_secrets};

/// One attempt of a task.
#[derive(Clone, Debug)]
pub struct Task {
    /// Kind of the task.
    pub kind: Box<str>,
    /// Namespace of the execution.
    pub namespace: Box<str>,
    /// Id of the execution, 32 hexadecimal digits.
    pub execution: Box<str>,
    /// Id of the node in the document.
    pub node: Box<str>,
    /// Idempotency key: the same for all attempts of one visit of the node, and different for everything else. External
    /// services can use it to recognise repeats.
    pub idempotency_key: Box<str>,
    /// Number of the attempt, from 1.
    pub attempt: u32,
    /// Fencing token. Each assignment has a new one, and the tokens of one visit only grow. A service that stores the
    /// highest token that it has seen can reject the effects of outdated attempts.
    pub token: u64,
    /// The argument as JSON.
    pub with: Bytes,
    /// Time limit of the attempt.
    pub timeout: Option<Duration>,
    /// W3C `traceparent` to send with requests, if the execution is traced.
    pub traceparent: Option<String>,
    /// W3C `tracestate` to send with it.
    pub tracestate: Option<String>,
    /// Takes what the task logs, if its executor [writes a log](Executor::writes_log).
    pub log: Log,
    /// Takes the CPU time of the processes of the task in milliseconds, under the same condition.
    pub cpu_ms: Option<Arc<AtomicU32>>,
    /// Cancelled, together with the token of [`Executor::run`], if another worker continues with the task. `None` if its executor
    /// cannot [hand it over](Executor::hands_over).
    pub handed_over: Option<CancellationToken>,
}

/// Reason for which an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The error code: lower-case segments, such as `http.5xx.503`.
    pub code: String,
    /// The message for the user.
    pub message: String,
    /// Whether a retry policy without `only` retries the task.
    pub retryable: bool,
    /// Minimum delay before the next attempt.
    pub retry_after: Option<Duration>,
    /// Additional information as JSON.
    pub detail: Option<Bytes>,
}

impl Failure {
    /// Creates a failure after which the task can be retried.
    pub fn retryable(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self { code: code.into(), message: message.into(), retryable: true, retry_after: None, detail: None }
    }

    /// Creates a failure that would occur again in another attempt.
    pub fn permanent(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self { retryable: false, ..Self::retryable(code, message) }
    }
}

/// Carries out tasks of one or more kinds.
#[async_trait]
pub trait Executor: Send + Sync {
    /// The kinds of tasks that this executor supports.
    fn kinds(&self) -> Vec<&'static str>;

    /// Whether tasks write a log.
    fn writes_log(&self) -> bool {
        false
    }

    /// Whether another worker can continue a task without repeating anything. A worker that leaves then does not wait for its end.
    fn hands_over(&self) -> bool {
        false
    }

    /// Whether the argument is stored in the cluster, so that it must not contain secrets.
    fn stores_argument(&self) -> bool {
        false
    }

    /// Runs an attempt and returns its output as JSON. After `stop` is cancelled, the executor must cause no more
    /// external effects, and must return soon.
    ///
    /// # Errors
    /// The reason why the attempt failed.
    async fn run(&self, task: &Task, stop: &CancellationToken) -> Result<Bytes, Failure>;
}

/// The executors of a worker by kind.
#[derive(Clone, Default)]
pub struct Registry(BTreeMap<&'static str, Arc<dyn Executor>>);

impl Registry {
    /// Adds an executor for all its kinds.
    #[must_use]
    pub fn with(mut self, executor: Arc<dyn Executor>) -> Self {
        for kind in executor.kinds() {
            self.0.insert(kind, Arc::clone(&executor));
        }
        self
    }

    /// Returns the executor for a kind.
    #[must_use]
    pub fn get(&self, kind: &str) -> Option<&Arc<dyn Executor>> {
        self.0.get(kind)
    }

    /// All supported kinds.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.0.keys().copied()
    }
}
