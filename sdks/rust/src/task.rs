//! What a handler gets and returns.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

use crate::http::{Error, Http};

/// A failure with a code that workflows can catch. Other errors, and panics, become a retryable `task.error`.
#[derive(Debug, Serialize)]
pub struct TaskError {
    /// Lower-case words with dots, such as `card.declined`.
    pub code: String,
    /// For people.
    pub message: String,
    /// Whether another attempt can help.
    pub retryable: bool,
    /// For workflows, at most 4 KiB.
    #[serde(rename = "value")]
    pub detail: Value,
}

impl TaskError {
    /// A failure that is not retried.
    pub fn new(code: &str, message: impl ToString) -> Self {
        Self { code: code.into(), message: message.to_string(), retryable: false, detail: Value::Null }
    }
}

impl<E: std::error::Error> From<E> for TaskError {
    fn from(error: E) -> Self {
        Self { retryable: true, ..Self::new("task.error", error) }
    }
}

pub(crate) struct Session {
    pub http: Http,
    pub reports: UnboundedSender<String>,
}

impl Session {
    pub(crate) fn report(&self, task: &str, kind: &str, mut fields: Value) {
        (fields["task"], fields["type"]) = (task.into(), kind.into());
        match fields.to_string() {
            report if report.len() <= 9 << 20 => drop(self.reports.send(report)),
            _ => self.report(task, "failed", json!(TaskError::new("limit.payload", "the value has more than 8 MiB"))),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Command {
    pub r#type: String,
    pub task: String,
    pub kind: String,
    pub argument: Box<serde_json::value::RawValue>,
    attempt: u32,
    namespace: String,
    execution: String,
    node: String,
    idempotency_key: String,
    traceparent: Option<String>,
}

/// One attempt.
#[derive(Clone)]
pub struct Task {
    /// The fencing token: a number that grows with each lease of the task.
    pub token: String,
    /// Number of the attempt, from 1.
    pub attempt: u32,
    /// Namespace of the execution.
    pub namespace: String,
    /// Id of the execution.
    pub execution: String,
    /// Id of the node.
    pub node: String,
    /// The same for all attempts.
    pub idempotency_key: String,
    /// The W3C trace context, if the execution is traced.
    pub traceparent: Option<String>,
    /// Half a second after it is cancelled, the future of the handler is dropped.
    pub stop: CancellationToken,
    pub(crate) session: Arc<Session>,
}

impl Task {
    pub(crate) fn new(command: Command, stop: CancellationToken, session: Arc<Session>) -> Self {
        let Command { task: token, attempt, namespace, execution, node, idempotency_key, traceparent, .. } = command;
        Self { token, attempt, namespace, execution, node, idempotency_key, traceparent, stop, session }
    }

    /// Adds a line to what `nova logs` shows.
    pub fn log(&self, line: &str) {
        self.session.report(&self.token, "log", json!({ "message": format!("{line:.16384}") }));
    }

    /// Tells that the task makes progress.
    pub fn heartbeat(&self, details: impl Into<Value>) {
        self.session.report(&self.token, "heartbeat", json!({ "value": details.into() }));
    }

    /// Stores a value for later attempts.
    pub async fn checkpoint(&self, value: impl Serialize) -> Result<(), Error> {
        let body = serde_json::to_string(&value)?;
        self.session.http.call(&format!("/checkpoints/{}", self.token), &body).await.map(drop)
    }

    /// The last checkpoint.
    pub async fn restore<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        Ok(serde_json::from_value(self.session.http.call(&format!("/checkpoints/{}", self.token), "").await?)?)
    }
}
