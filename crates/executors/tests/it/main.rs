//! Tests of the built-in executors against real HTTP servers.
#![allow(clippy::unwrap_used)]

mod answers;
mod costs;
mod email;
mod environment;
mod files;
mod http;
mod jq;
mod kafka;
mod llm;
mod manifests;
mod paging;
mod process;
mod redirects;
mod s3;
mod sql;
mod vm;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use nova_executors::{Egress, EgressConfig, Failure, Files, Models, NoFiles, Registry, Task};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

async fn serve(app: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, app).await.unwrap() });
    format!("http://{address}")
}

fn task(kind: &str, with: &Value) -> Task {
    Task {
        kind: kind.into(),
        namespace: "default".into(),
        execution: "0".repeat(32).into(),
        node: "call".into(),
        idempotency_key: "key-1".into(),
        attempt: 1,
        token: 1,
        with: with.to_string().into(),
        timeout: None,
        traceparent: None,
        tracestate: None,
        log: Default::default(),
        cpu_ms: None,
        handed_over: None,
    }
}

/// Allows connections to this machine.
fn local() -> EgressConfig {
    EgressConfig { allow_private: true, ..EgressConfig::default() }
}

fn registry(config: EgressConfig) -> Registry {
    let files: Arc<dyn Files> = Arc::new(NoFiles);
    nova_executors::registry(Egress::new(config).unwrap(), Models::default(), &files)
}

async fn run_task(task: &Task, config: EgressConfig) -> Result<Value, Failure> {
    let output = registry(config).get(&task.kind).unwrap().run(task, &CancellationToken::new()).await?;
    Ok(serde_json::from_slice(&output).unwrap())
}

async fn call(with: Value) -> Result<Value, Failure> {
    run_task(&task("http", &with), EgressConfig { timeout: Duration::from_secs(20), ..local() }).await
}
