//! Test files of workflows.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use nova_executors::Failure;
use nova_expression::parse_duration_ms;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// A test file: one workflow and its tests.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TestFile {
    /// The workflow document. A relative path begins at the directory of the test file.
    pub workflow: PathBuf,
    /// At least one test.
    pub tests: Vec<Test>,
}

/// One execution and what is expected of it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Test {
    /// What the test shows.
    pub name: String,
    /// Input of the execution. It must fit the schema of the workflow.
    #[serde(default = "empty")]
    pub input: Value,
    /// Results of tasks, by the id of the node: one for all attempts, or one for each attempt, of which the last is
    /// repeated.
    #[serde(default, deserialize_with = "mocks")]
    pub mocks: BTreeMap<String, Vec<Mock>>,
    /// Time at which the execution starts, as in RFC 3339.
    #[serde(default, deserialize_with = "moment")]
    pub started_at: Option<Timestamp>,
    /// Cancels the execution after this time.
    #[serde(default, deserialize_with = "duration")]
    pub cancel_after: Option<u64>,
    /// Signals from outside.
    #[serde(default)]
    pub signals: Vec<SentSignal>,
    /// Answers to `approval` nodes. Each node takes the next answer that names it.
    #[serde(default)]
    pub approvals: Vec<SentAnswer>,
    /// What must come of it.
    #[serde(default)]
    pub expect: Expected,
}

/// A signal that the execution gets.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SentSignal {
    /// Name of the signal.
    pub signal: String,
    /// Key of the signal. Without it, the signal goes to the execution.
    pub key: Option<String>,
    /// Value of the signal.
    #[serde(default)]
    pub value: Value,
    /// Time after the start of the execution.
    #[serde(default, deserialize_with = "duration")]
    pub after: Option<u64>,
}

/// The answer of a person to an `approval` node.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SentAnswer {
    /// Id of the node.
    pub node: String,
    /// What the person decides.
    pub decision: Decision,
    /// Who decides.
    #[serde(default = "somebody")]
    pub by: String,
    /// Reason.
    #[serde(default)]
    pub comment: String,
    /// The data of the form.
    pub form: Option<Value>,
    /// Time after the node began to wait for this answer.
    #[serde(default, deserialize_with = "duration")]
    pub after: Option<u64>,
}

fn somebody() -> String {
    "user:ann".to_owned()
}

/// What a person decides.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// Yes.
    Approved,
    /// No.
    Rejected,
}

/// The result of one attempt of a task.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Mock {
    /// Output of a successful attempt.
    #[serde(default)]
    pub output: Value,
    /// Error code of a failed attempt.
    pub error: Option<String>,
    /// Message of the error.
    #[serde(default)]
    pub message: String,
    /// Details of the error.
    pub detail: Option<Value>,
    /// Whether the error is marked as retryable. By default, the code decides, as the description of the kind says.
    pub retryable: Option<bool>,
    /// Minimum delay before the next attempt, in milliseconds.
    #[serde(default, deserialize_with = "duration")]
    pub retry_after: Option<u64>,
    /// Duration of the attempt, in milliseconds.
    #[serde(default, deserialize_with = "duration")]
    pub after: Option<u64>,
    /// The attempt does not end by itself.
    #[serde(default)]
    pub hangs: bool,
}

impl Mock {
    /// The result that a worker reports.
    pub fn result(&self, kind: &str) -> Result<Bytes, Failure> {
        let Some(code) = &self.error else { return Ok(self.output.to_string().into()) };
        let by_kind = || nova_kinds::find(kind).and_then(|kind| kind.is_retryable(code)).unwrap_or(false);
        Err(Failure {
            code: code.clone(),
            message: self.message.clone(),
            retryable: self.retryable.unwrap_or_else(by_kind),
            retry_after: self.retry_after.map(Duration::from_millis),
            detail: self.detail.as_ref().map(|detail| detail.to_string().into()),
        })
    }

    /// What is contradictory in it.
    fn problem(&self) -> Option<&'static str> {
        let Self { output, error, message, detail, retryable, retry_after, after, hangs } = self;
        let describes = !message.is_empty() || detail.is_some() || retryable.is_some() || retry_after.is_some();
        if error.is_some() && !output.is_null() {
            Some("has both output and error")
        } else if error.is_none() && describes {
            Some("describes an error, but has no error code")
        } else if *hangs && (error.is_some() || after.is_some() || !output.is_null()) {
            Some("hangs, and therefore has no result")
        } else {
            None
        }
    }
}

/// What is expected of an execution. What is left out is not checked, except that the execution completes.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expected {
    /// State of the execution; by default `COMPLETED`, or `FAILED` if an error is expected.
    pub state: Option<String>,
    /// Output of the execution.
    #[serde(default, deserialize_with = "present")]
    pub output: Option<Value>,
    /// Error code of the execution.
    pub error: Option<String>,
    /// Ids of the nodes that complete, in this order.
    pub path: Option<Vec<String>>,
    /// States of nodes, by id.
    #[serde(default)]
    pub nodes: BTreeMap<String, String>,
    /// Number of attempts of nodes, by id.
    #[serde(default)]
    pub attempts: BTreeMap<String, u32>,
}

fn empty() -> Value {
    Value::Object(serde_json::Map::new())
}

/// Tells `null` from a missing field.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(from).map(Some)
}

/// `500ms`, `10s`, `1h30m`, `7d`, in milliseconds.
fn duration<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    let text = String::deserialize(from)?;
    let ms = parse_duration_ms(&text);
    ms.map(Some).map_err(|_| D::Error::custom(format!("'{text}' is not a duration such as 10s")))
}

fn moment<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Timestamp>, D::Error> {
    let text = String::deserialize(from)?;
    let at = text.parse::<Timestamp>().ok().filter(|at| at.as_millisecond() >= 0);
    at.map(Some).ok_or_else(|| D::Error::custom(format!("'{text}' is not a time such as 2026-01-31T09:00:00Z")))
}

fn mocks<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Vec<Mock>>, D::Error> {
    let all = BTreeMap::<String, Value>::deserialize(from)?;
    let read = |(node, value): (String, Value)| {
        let replies = match value {
            Value::Array(replies) => replies.into_iter().map(from_value).collect::<Result<Vec<Mock>, _>>(),
            one => from_value(one).map(|one| vec![one]),
        };
        let replies = replies.map_err(|error| D::Error::custom(format!("mocks.{node}: {error}")))?;
        if replies.is_empty() {
            return Err(D::Error::custom(format!("mocks.{node}: the list is empty")));
        }
        if let Some((index, why)) = replies.iter().enumerate().find_map(|(index, it)| Some((index, it.problem()?))) {
            return Err(D::Error::custom(format!("mocks.{node}[{index}]: {why}")));
        }
        Ok((node, replies))
    };
    all.into_iter().map(read).collect()
}

fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, serde_json::Error> {
    serde_json::from_value(value)
}
