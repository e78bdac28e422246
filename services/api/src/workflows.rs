//! Compiled workflow versions, and which version of each workflow is the newest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use bytes::Bytes;
use nova_client::{Coordinators, Repeat};
use nova_engine::deleted;
use nova_model::{Compiled, Plan};
use nova_service_kit::versions::{self, Versions};
use nova_wire::v1;
use parking_lot::{Mutex, RwLock};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use crate::problem::Problem;

const PATIENCE: Duration = Duration::from_secs(5);
/// Time that the coordinator may hold a request for a newer catalogue open, in milliseconds.
const CATALOGUE_WAIT_MS: u64 = 10_000;
const PAUSE: Duration = Duration::from_millis(500);

/// Namespace, name and number of a version.
type Key = (String, String, u32);
/// Result of a compilation, shared by all requests that wait for it.
type Compiling = Arc<OnceCell<Arc<Version>>>;

/// A compiled version.
pub(crate) struct Version {
    pub number: u32,
    pub hash: [u8; 32],
    pub created_at_ms: u64,
    pub document: Bytes,
    pub compiled: Compiled,
}

impl Version {
    /// The document in the format `nova/v1`.
    pub(crate) async fn standard(&self) -> Result<serde_json::Value, Problem> {
        let document = self.document.clone();
        let reading = move || {
            nova_model::parse(&document, "stored", nova_model::Format::Json).map(|it| it.standard()).unwrap_or_default()
        };
        nova_host::blocking::run(reading).await.map_err(|error| Problem::unavailable(error.to_string()))
    }
}

/// The newest version of a workflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Newest {
    number: u32,
    /// Whether this version marks the workflow as deleted.
    deleted: bool,
}

#[derive(Default)]
struct Known {
    catalogue: Option<v1::GetCatalogueResponse>,
    newest: BTreeMap<(String, String), Newest>,
    versions: Versions<Key, Arc<Version>>,
}

impl Known {
    /// Records a version. Information that is older than the known version changes nothing.
    fn note(&mut self, namespace: &str, name: &str, told: Newest) {
        let newest = self.newest.entry((namespace.into(), name.into())).or_default();
        if told.number > newest.number {
            *newest = told;
        }
    }
}

/// What this process knows about the workflows of the catalogue.
pub(crate) struct Workflows {
    coordinators: Coordinators,
    known: RwLock<Known>,
    /// Compilations in progress, each shared by all requests for the same version.
    compiling: Mutex<BTreeMap<Key, Compiling>>,
}

impl Workflows {
    /// Starts to follow the catalogue of the coordinators.
    pub(crate) fn start(coordinators: Coordinators, stop: CancellationToken) -> Arc<Self> {
        let workflows = Arc::new(Self { coordinators, known: RwLock::default(), compiling: Mutex::default() });
        let own = Arc::clone(&workflows);
        tokio::spawn(async move {
            tokio::select! {
                () = own.follow() => {}
                () = stop.cancelled() => {}
            }
        });
        workflows
    }

    async fn follow(&self) {
        loop {
            let after_revision = self.known.read().catalogue.as_ref().map(|it| it.revision);
            let request = v1::GetCatalogueRequest { after_revision, wait_ms: CATALOGUE_WAIT_MS };
            let limit = Duration::from_millis(CATALOGUE_WAIT_MS) + PATIENCE;
            let asking = self
                .coordinators
                .call_slow(limit, Repeat::Read, |mut member| async move { member.get_catalogue(request).await });
            match asking.await {
                Ok(catalogue) => {
                    let mut known = self.known.write();
                    for info in &catalogue.workflows {
                        let newest = Newest { number: info.version, deleted: deleted::is_marker(&info.hash) };
                        known.note(&info.namespace, &info.name, newest);
                    }
                    known.catalogue = Some(catalogue);
                }
                Err(error) => {
                    tracing::debug!(%error, "the catalogue cannot be followed now");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Whether the catalogue was read at least once.
    pub(crate) fn is_ready(&self) -> bool {
        self.known.read().catalogue.is_some()
    }

    /// A trigger of the catalogue.
    pub(crate) fn trigger(&self, namespace: &str, id: &str) -> Option<v1::Trigger> {
        let known = self.known.read();
        let triggers = &known.catalogue.as_ref()?.triggers;
        // The coordinator sorts them.
        let place = triggers.binary_search_by(|it| (&*it.namespace, &*it.id).cmp(&(namespace, id))).ok()?;
        Some(triggers[place].clone())
    }

    /// Records a version that this process has stored, so that it is the newest at once.
    pub(crate) fn stored(&self, namespace: &str, name: &str, number: u32) {
        self.known.write().note(namespace, name, Newest { number, deleted: false });
    }

    /// Records that this process has deleted the workflow. `number` is the version that marks the deletion.
    pub(crate) fn deleted(&self, namespace: &str, name: &str, number: u32) {
        self.known.write().note(namespace, name, Newest { number, deleted: true });
    }

    /// Returns a version from which an execution can be started: `version`, or the newest one. A deleted workflow has
    /// none.
    pub(crate) async fn get(&self, namespace: &str, name: &str, version: Option<u32>) -> Result<Arc<Version>, Problem> {
        let deleted = {
            let known = self.known.read();
            let key = (namespace.to_owned(), name.to_owned());
            let newest = known.newest.get(&key).copied();
            let deleted = newest.is_some_and(|newest| newest.deleted);
            let number = version.or(newest.map(|newest| newest.number)).filter(|_| !deleted);
            if let Some(found) = number.and_then(|number| known.versions.get(&(key.0, key.1, number))) {
                return Ok(Arc::clone(found));
            }
            deleted
        };
        if deleted && version.is_some() {
            // Another API server may have stored a new version in the meantime. If not, this call returns the error.
            self.fetch(namespace, name, None).await?;
        }
        self.fetch(namespace, name, version).await
    }

    /// Checks that a namespace exists, and a workflow in it.
    pub(crate) async fn exists(&self, namespace: &str, name: Option<&str>) -> Result<(), Problem> {
        match self.fetch(namespace, name.unwrap_or_default(), None).await {
            Err(problem) if name.is_none() && problem.code == "workflow.unknown" => Ok(()),
            found => found.map(drop),
        }
    }

    /// Returns the version that an execution uses, even if the workflow was deleted in the meantime.
    pub(crate) async fn of_execution(&self, namespace: &str, name: &str, number: u32) -> Result<Arc<Version>, Problem> {
        let known = self.known.read().versions.get(&(namespace.to_owned(), name.to_owned(), number)).cloned();
        match known {
            Some(found) => Ok(found),
            None => self.fetch(namespace, name, Some(number)).await,
        }
    }

    /// Asks the coordinators, so the newest version is never an outdated one.
    pub(crate) async fn fetch(
        &self,
        namespace: &str,
        name: &str,
        version: Option<u32>,
    ) -> Result<Arc<Version>, Problem> {
        let request = v1::GetWorkflowRequest { namespace: namespace.into(), name: name.into(), version };
        let answer = self
            .coordinators
            .call(PATIENCE, Repeat::Read, |mut member| {
                let request = request.clone();
                async move { member.get_workflow(request).await }
            })
            .await?;
        let Some(info) = answer.info.filter(|info| !deleted::is_marker(&info.hash)) else {
            if answer.unknown_namespace {
                return Err(Problem::unknown_namespace().detail(namespace));
            }
            let which = version.map_or_else(|| name.to_owned(), |version| format!("{name} version {version}"));
            return Err(unknown(namespace, &which));
        };
        let newest = version.is_none().then_some(Newest { number: info.version, deleted: false });
        let found = self.compiled((namespace.into(), name.into(), info.version), &info, answer.document).await?;
        if let Some(newest) = newest {
            self.known.write().note(namespace, name, newest);
        }
        Ok(found)
    }

    async fn compiled(&self, key: Key, info: &v1::WorkflowInfo, document: Bytes) -> Result<Arc<Version>, Problem> {
        if let Some(found) = self.known.read().versions.get(&key).filter(|found| found.hash[..] == info.hash[..]) {
            return Ok(Arc::clone(found));
        }
        let once = Arc::clone(self.compiling.lock().entry(key.clone()).or_default());
        let _noted = Noted { compiling: &self.compiling, key: &key };
        let compiling = once.get_or_try_init(|| async {
            let found = Arc::new(compile(info, document).await?);
            self.known.write().versions.put(key.clone(), Arc::clone(&found), found.document.len());
            Ok(found)
        });
        compiling.await.cloned()
    }
}

/// A compilation in progress. Dropping this value removes it from the list, also if the request is cancelled.
struct Noted<'a> {
    compiling: &'a Mutex<BTreeMap<Key, Compiling>>,
    key: &'a Key,
}

impl Drop for Noted<'_> {
    fn drop(&mut self) {
        self.compiling.lock().remove(self.key);
    }
}

async fn compile(info: &v1::WorkflowInfo, document: Bytes) -> Result<Version, Problem> {
    let compiled = versions::compile(document.clone()).await;
    let mut compiled = compiled.map_err(|error| Problem::unavailable(error.to_string()))?.map_err(|problems| {
        tracing::error!(workflow = info.name, %problems, "a stored workflow cannot be compiled");
        Problem::unavailable("the stored workflow cannot be compiled by this version")
    })?;
    // The API server evaluates no expressions, so it does not need the plan.
    compiled.plan = Plan::default();
    let hash = info.hash.as_ref().try_into().map_err(|_| Problem::unavailable("a hash is not 32 bytes"))?;
    Ok(Version { number: info.version, hash, created_at_ms: info.created_at_ms, document, compiled })
}

/// The error for a workflow or version that does not exist.
pub(crate) fn unknown(namespace: &str, which: &str) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "workflow.unknown", "no such workflow version")
        .detail(format!("workflow {which} in namespace {namespace}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_of_a_deleted_workflow_has_the_hash_of_its_document_and_compiles_nowhere() {
        assert_eq!(blake3::hash(deleted::DOCUMENT).as_bytes(), &deleted::HASH);
        assert!(Compiled::from_canonical(deleted::DOCUMENT).is_err());
        // Members of all builds validate the programs that they receive, so the marker needs a valid one.
        let program = nova_wire::program_to_wire(&deleted::marker("default", "order").program);
        assert!(nova_wire::program_from_wire(&program).is_ok());
    }

    #[test]
    fn what_is_told_late_brings_no_workflow_back() {
        let mut known = Known::default();
        let newest = |known: &Known| known.newest[&("default".to_owned(), "order".to_owned())];
        for (number, deleted) in [(1, false), (2, true), (1, false)] {
            known.note("default", "order", Newest { number, deleted });
        }
        assert_eq!(newest(&known), Newest { number: 2, deleted: true });
        known.note("default", "order", Newest { number: 3, deleted: false });
        known.note("default", "order", Newest { number: 2, deleted: true });
        assert_eq!(newest(&known), Newest { number: 3, deleted: false });
    }
}
