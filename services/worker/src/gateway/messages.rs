//! The messages of docs/reference/gateway.md. Unknown fields are ignored, so that newer programs work with this gateway.

use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use nova_executors::{Failure, Task};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

#[derive(Deserialize)]
pub(super) struct Hello {
    pub name: String,
    pub slots: u32,
    pub kinds: Vec<Kind>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Kind {
    pub name: String,
    #[serde(default)]
    pub heartbeat_ms: u32,
}

fn is_name(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
}

impl Hello {
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let kinds = || self.kinds.iter().map(|it| &it.name);
        if let Some(name) = kinds().chain([&self.name]).find(|it| !is_name(it)) {
            Err(Refusal::invalid(format!(
                "'{name:.70}': a name has 1 to 63 lower-case letters, digits, '-', '_' and '.'"
            )))
        } else if let Some(name) = kinds().find(|it| nova_kinds::find(it).is_some()) {
            Err(Refusal::invalid(format!("kinds: '{name}' is built in; choose another name")))
        } else if !(1..=256).contains(&self.kinds.len()) {
            Err(Refusal::invalid("kinds: must have 1 to 256 items"))
        } else if !(1..=10_000).contains(&self.slots) {
            Err(Refusal::invalid("slots: must be 1 to 10000"))
        } else {
            Ok(())
        }
    }
}

#[derive(Deserialize)]
pub(super) struct Poll {
    pub after: u64,
    pub wait: Option<bool>,
}

#[derive(Serialize)]
#[serde(tag = "type", rename = "run", rename_all = "camelCase")]
struct Run<'a> {
    task: &'a str,
    kind: &'a str,
    argument: &'a RawValue,
    namespace: &'a str,
    execution: &'a str,
    node: &'a str,
    attempt: u32,
    idempotency_key: &'a str,
    traceparent: Option<&'a str>,
}

pub(super) fn run(id: &str, task: &Task) -> serde_json::Result<String> {
    let Task { kind, namespace, execution, node, attempt, idempotency_key, .. } = task;
    let (argument, traceparent) = (serde_json::from_slice(&task.with)?, task.traceparent.as_deref());
    serde_json::to_string(&Run {
        task: id,
        kind,
        argument,
        namespace,
        execution,
        node,
        attempt: *attempt,
        idempotency_key,
        traceparent,
    })
}

pub(super) fn cancel(id: &str) -> String {
    json!({ "type": "cancel", "task": id }).to_string()
}

#[derive(Deserialize)]
pub(super) struct Reports {
    pub number: u64,
    pub reports: Vec<Report>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Type {
    Completed,
    Failed,
    Log,
    Heartbeat,
    Drain,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    pub r#type: Type,
    #[serde(default)]
    pub task: String,
    #[serde(default)]
    pub message: String,
    value: Option<Box<RawValue>>,
    code: Option<String>,
    retryable: Option<bool>,
    retry_after_ms: Option<u64>,
}

impl Report {
    /// On one line, as the streams of events need it.
    pub(super) fn value(&self) -> serde_json::Result<Option<Bytes>> {
        let checked = |it: &RawValue| it.get().parse::<Value>().map(|_| it.get().replace(['\n', '\r'], " ").into());
        self.value.as_deref().map(checked).transpose()
    }

    pub(super) fn outcome(self) -> Result<Bytes, Failure> {
        let value = self.value().map_err(|error| Failure::permanent("task.bad_output", error.to_string()))?;
        if self.r#type == Type::Completed {
            return Ok(value.unwrap_or(Bytes::from_static(b"null")));
        }
        let (code, message) = match self.code {
            Some(code) if is_name(&code) => (code, self.message),
            Some(code) => ("task.error".into(), format!("{code}: {}", self.message)),
            None => ("task.error".into(), self.message),
        };
        let retry_after = self.retry_after_ms.map(|ms| Duration::from_millis(ms.min(u32::MAX.into())));
        Err(Failure { code, message, retryable: self.retryable.unwrap_or(true), retry_after, detail: value })
    }
}

/// An error response: its status, its code and a sentence.
pub(super) struct Refusal(pub StatusCode, pub &'static str, pub String);

impl Refusal {
    pub(super) fn invalid(why: impl ToString) -> Self {
        Self(StatusCode::UNPROCESSABLE_ENTITY, "invalid", why.to_string())
    }

    pub(super) fn unavailable(why: impl ToString) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, "unavailable", why.to_string())
    }

    pub(super) fn gone(what: &str) -> Self {
        Self(StatusCode::GONE, "gateway.gone", format!("the {what} has ended"))
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, Json(json!({ "status": self.0.as_u16(), "code": self.1, "title": self.2 }))).into_response()
    }
}
