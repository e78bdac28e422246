//! Runs tasks from a gateway.

use std::collections::HashMap;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::http::{Error, Http, PAUSE, address, read, variable};
use crate::task::{Command, Session, Task, TaskError};

type Outcome = BoxFuture<'static, Result<Value, TaskError>>;
type Handler = Box<dyn Fn(Box<RawValue>, Task) -> Outcome + Send + Sync>;

/// Runs tasks of its kinds.
#[must_use]
pub struct Worker {
    name: String,
    slots: u32,
    url: String,
    token: Option<String>,
    handlers: HashMap<String, Handler>,
    heartbeats: HashMap<String, u128>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct News {
    next: u64,
    lease_ms: u64,
    commands: Vec<Command>,
}

impl Worker {
    /// A worker with 16 slots, at `NOVA_GATEWAY_URL`, else `NOVA_URL`, with `NOVA_GATEWAY_TOKEN`.
    pub fn new(name: &str) -> Self {
        let (url, token) = (variable("NOVA_GATEWAY_URL").unwrap_or_else(address), variable("NOVA_GATEWAY_TOKEN"));
        Self { name: name.into(), slots: 16, url, token, handlers: HashMap::new(), heartbeats: HashMap::new() }
    }

    /// Uses another gateway.
    pub fn gateway(self, url: &str, token: Option<String>) -> Self {
        Self { url: url.into(), token, ..self }
    }

    /// Sets how many tasks run at once.
    pub fn slots(self, slots: u32) -> Self {
        Self { slots, ..self }
    }

    /// Sets the longest time between the heartbeats of a kind.
    pub fn heartbeat(mut self, kind: &str, limit: Duration) -> Self {
        self.heartbeats.insert(kind.into(), limit.as_millis());
        self
    }

    /// Registers a kind.
    pub fn task<A, O, F>(mut self, kind: &str, handler: impl Fn(A, Task) -> F + Send + Sync + 'static) -> Self
    where
        A: DeserializeOwned + Send,
        O: Serialize,
        F: Future<Output = Result<O, TaskError>> + Send,
    {
        let handler = Arc::new(handler);
        let erased: Handler = Box::new(move |argument, task| {
            let handler = Arc::clone(&handler);
            Box::pin(async move {
                let argument =
                    serde_json::from_str(argument.get()).map_err(|error| TaskError::new("task.bad_argument", error))?;
                serde_json::to_value(handler(argument, task).await?)
                    .map_err(|error| TaskError::new("task.bad_output", error))
            })
        });
        self.handlers.insert(kind.into(), erased);
        self
    }

    /// Works until SIGINT or SIGTERM. Running tasks can finish.
    #[cfg(unix)]
    pub async fn run(self) -> Result<(), Error> {
        use tokio::signal::unix::{SignalKind, signal};
        let stop = CancellationToken::new();
        for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
            let (mut signals, stop) = (signal(kind).map_err(|error| Error::Invalid(error.to_string()))?, stop.clone());
            tokio::spawn(async move { signals.recv().await.inspect(|()| stop.cancel()) });
        }
        self.run_until(stop).await
    }

    /// Works until `stop` is cancelled. Running tasks can finish.
    pub async fn run_until(self, stop: CancellationToken) -> Result<(), Error> {
        let http = Http::new(&self.url, "/gateway/v1/sessions", self.token.clone())?;
        while !stop.is_cancelled() {
            let Err(error) = self.session(http.clone(), &stop).await;
            if !error.is_transient() && error.code() != "gateway.gone" {
                return Err(error);
            } else if !stop.is_cancelled() {
                tracing::warn!(%error, "connecting again");
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }

    async fn session(&self, mut http: Http, stop: &CancellationToken) -> Result<Infallible, Error> {
        let kinds: Value = self
            .handlers
            .keys()
            .map(|it| json!({ "name": it, "heartbeatMs": self.heartbeats.get(it).unwrap_or(&0) }))
            .collect();
        let opened: Value =
            read(http.request("", &json!({ "name": self.name, "slots": self.slots, "kinds": kinds }).to_string()))
                .await?;
        http.base += &format!("/{}", opened["session"].as_str().unwrap_or_default());
        let (reports, queued) = unbounded_channel();
        let session = Arc::new(Session { http, reports });
        tokio::select! {
            ended = self.poll(&session, stop) => ended,
            ended = send_reports(&session.http, queued) => ended,
        }
    }

    async fn poll(&self, session: &Arc<Session>, stop: &CancellationToken) -> Result<Infallible, Error> {
        // Removing a task from the map stops it.
        let (mut after, mut deadline, mut tasks) = (0, Instant::now() + Duration::from_secs(5), HashMap::new());
        loop {
            if stop.is_cancelled() {
                session.report("", "drain", json!({}));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let request =
                session.http.request("/poll", &json!({ "after": after, "wait": left.as_millis() > 500 }).to_string());
            let news: News = match read(request.timeout(left.max(Duration::from_millis(400)))).await {
                Err(error) if error.is_transient() && !left.is_zero() => {
                    sleep(PAUSE).await;
                    continue;
                }
                other => other?,
            };
            (after, deadline) = (news.next, Instant::now() + Duration::from_millis(news.lease_ms));
            for mut command in news.commands {
                if command.r#type == "cancel" {
                    tasks.remove(&command.task);
                } else if let Some(handler) = self.handlers.get(&command.kind).filter(|_| command.r#type == "run") {
                    let argument = std::mem::take(&mut command.argument);
                    let task = Task::new(command, CancellationToken::new(), Arc::clone(session));
                    let outcome = handler(argument, task.clone());
                    tasks.insert(
                        task.token.clone(),
                        (task.stop.clone().drop_guard(), tokio::spawn(finish(task, outcome))),
                    );
                }
            }
            tasks.retain(|_, (_, running)| !running.is_finished());
        }
    }
}

async fn finish(task: Task, outcome: Outcome) {
    let (kind, fields) = tokio::select! {
        outcome = AssertUnwindSafe(outcome).catch_unwind() => match outcome {
            Ok(Ok(value)) => ("completed", Value::from_iter([("value", value)])),
            Ok(Err(error)) => ("failed", json!(error)),
            Err(_) => ("failed", json!({ "message": "the handler panicked" })),
        },
        () = task.stop.cancelled().then(|()| sleep(Duration::from_millis(500))) => ("failed", json!({})),
    };
    task.session.report(&task.token, kind, fields);
}

async fn send_reports(http: &Http, mut queued: UnboundedReceiver<String>) -> Result<Infallible, Error> {
    let mut number = 0_u64;
    loop {
        let mut batch = queued.recv().await.unwrap_or_default();
        while batch.len() < 1 << 20
            && let Ok(report) = queued.try_recv()
        {
            batch = batch + "," + &report;
        }
        number += 1;
        http.call("/reports", &format!(r#"{{"number":{number},"reports":[{batch}]}}"#)).await?;
    }
}
