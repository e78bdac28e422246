//! Progress that a task stores for its next attempt. It is deleted with the other values of its execution.
//!
//! Each lease writes an object of its own, and the highest one counts. So a late write of an earlier lease replaces nothing.

use bytes::Bytes;
use nova_executors::Task;
use nova_payloads::{Payloads, StoreError};

pub(super) const MAX_BYTES: usize = 1 << 20;

fn folder(task: &Task) -> String {
    format!("checkpoint-{:.32}", blake3::hash(task.idempotency_key.as_bytes()).to_hex().as_str())
}

pub(super) async fn store(store: &Payloads, task: &Task, value: Bytes) -> Result<(), StoreError> {
    store.write(&[&task.namespace, &task.execution, &folder(task), &format!("{:020}", task.token)], value).await
}

pub(super) async fn load(store: &Payloads, task: &Task) -> Result<Option<Bytes>, StoreError> {
    let folder = folder(task);
    match store.versions(&[&task.namespace, &task.execution, &folder]).await?.iter().max() {
        Some((name, _)) => store.read(&[&task.namespace, &task.execution, &folder, name]).await,
        None => Ok(None),
    }
}
