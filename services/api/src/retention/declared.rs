//! `spec.history` of workflows: how long their executions are kept, and the fields by which they are found.

use std::collections::{BTreeMap, HashMap};

use futures::future::BoxFuture;
use nova_client::{ClientError, Coordinators, Repeat};
use nova_engine::{deleted, limits};
use nova_history::{Labeller, Told};
use nova_payloads::Payloads;
use nova_wire::v1;
use nova_wire::v1::execution_event::Kind;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;

use crate::handlers::selection::field;
use crate::state::PATIENCE;

/// Number of versions whose labels are remembered.
const VERSIONS: usize = 20_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Declared {
    /// Durations by state, in lower case.
    pub keep: BTreeMap<String, String>,
    /// Paths in the input, by label.
    labels: BTreeMap<String, String>,
}

/// What a version declares. The default is the newest one, even if the workflow was deleted.
pub(super) async fn read(
    at: &Coordinators,
    namespace: &str,
    name: &str,
    mut version: Option<u32>,
) -> Result<Declared, ClientError> {
    loop {
        let asking = at.call(PATIENCE, Repeat::Read, |mut member| {
            let request = v1::GetWorkflowRequest { namespace: namespace.into(), name: name.into(), version };
            async move { member.get_workflow(request).await }
        });
        let answer = asking.await?;
        let Some(marker) = answer.info.filter(|info| deleted::is_marker(&info.hash)) else {
            let document: Value = serde_json::from_slice(&answer.document).unwrap_or_default();
            return Ok(Declared::deserialize(&document["spec"]["history"]).unwrap_or_default());
        };
        version = Some(marker.version - 1);
    }
}

/// Turns fields of the input into labels.
pub(crate) struct InputLabels {
    coordinators: Coordinators,
    payloads: Payloads,
    known: Mutex<HashMap<(String, String, u32), Declared>>,
}

impl InputLabels {
    pub(crate) fn new(coordinators: Coordinators, payloads: Payloads) -> Self {
        Self { coordinators, payloads, known: Mutex::default() }
    }

    async fn add_all(&self, messages: &mut [Told]) -> Result<(), String> {
        let (mut known, mut key) = (self.known.lock().await, <(String, String, u32)>::default());
        if known.len() > VERSIONS {
            known.clear();
        }
        for told in messages.iter_mut() {
            let v1::ExecutionEvents { namespace, events, .. } = &mut told.happened;
            let Some(Kind::Accepted(new)) = events.first_mut().and_then(|it| it.kind.as_mut()) else { continue };
            key.0.clone_from(namespace);
            key.1.clone_from(&new.workflow);
            key.2 = new.version;
            let declared = match known.get(&key) {
                Some(declared) => declared,
                None => {
                    let declared = read(&self.coordinators, &key.0, &key.1, Some(key.2)).await;
                    known.entry(key.clone()).or_insert(declared.map_err(|error| error.to_string())?)
                }
            };
            let Some(input) = new.input.as_ref().filter(|_| !declared.labels.is_empty()) else { continue };
            let input: Value = match self.payloads.load(input).await {
                Err(error) if error.is_passing() => return Err(error.to_string()),
                json => serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default(),
            };
            for (name, path) in &declared.labels {
                let is_free = new.labels.iter().all(|it| it.name != *name);
                let value = field(&input, path).filter(|value| is_free && value.len() <= limits::MAX_TEXT);
                new.labels.extend(value.map(|value| v1::Label { name: name.clone(), value }));
            }
        }
        Ok(())
    }
}

impl Labeller for InputLabels {
    fn label<'a>(&'a self, messages: &'a mut [Told]) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.add_all(messages))
    }
}
