//! State that all handlers share, and extractors for the data of a request.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, Path};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use nova_access::ANY_NAMESPACE;
use nova_bus::SharedBus;
use nova_client::Coordinators;
use nova_client::load::Load;
use nova_client::records::Records;
use nova_client::secrets::Secrets;
use nova_engine::ids::ExecutionId;
use nova_history::{History, Ingester};
use nova_payloads::Payloads;

use crate::access::Access;
use crate::access::rates::Rates;
use crate::admission::Admission;
use crate::audit::Audit;
use crate::config::Config;
use crate::drafts::Drafts;
use crate::erasures::Erasures;
use crate::handlers::pauses::Pause;
use crate::machines::Machines;
use crate::metrics::Submissions;
use crate::pools::Pools;
use crate::problem::Problem;
use crate::replies::Replies;
use crate::submitter::Submitter;
use crate::usage::quotas::Quotas;
use crate::workflows::Workflows;

/// Longest wait for an answer of the coordinators.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// Time without an answer from a leader with a quorum after which the cluster counts as unavailable. It is longer than
/// an election and one polling interval together.
const SILENCE: Duration = Duration::from_secs(5);

pub(crate) struct Shared {
    pub config: Config,
    pub access: Access,
    pub rates: Option<Rates>,
    pub audit: Option<Audit>,
    pub secrets: Secrets,
    pub erasures: Erasures,
    pub machines: Machines,
    pub drafts: Drafts,
    pub pools: Pools,
    pub pauses: Records<Pause>,
    pub quotas: Quotas,
    pub bus: SharedBus,
    pub coordinators: Coordinators,
    pub load: Load,
    pub admission: Arc<Admission>,
    pub workflows: Arc<Workflows>,
    pub replies: Arc<Replies>,
    pub submitter: Submitter,
    pub submissions: Submissions,
    pub payloads: Payloads,
    pub history: History,
    pub ingester: Ingester,
}

impl Shared {
    /// Returns the reason why no submission can be committed at the moment, or `None` if no reason is known. An
    /// election in progress is not a reason yet.
    pub(crate) fn cannot_commit(&self) -> Option<String> {
        match self.load.age() {
            None => Some("no coordinator with a quorum was reached yet".into()),
            Some(age) if age > SILENCE => {
                Some(format!("no coordinator with a quorum has answered for {} s", age.as_secs()))
            }
            Some(_) => None,
        }
    }
}

pub(crate) type App = Arc<Shared>;

/// The namespace of a request: that of its path or of the header `Nova-Namespace`, else `default`.
pub(crate) struct Namespace(pub String);

impl<S: Send + Sync> FromRequestParts<S> for Namespace {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Ok(Self::of(&parts.headers)?)
    }
}

impl Namespace {
    /// The namespace of a request with these headers. The namespace of the path is among them.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Box<Problem>> {
        let mut named = headers.get_all("nova-namespace").iter();
        let Some(value) = named.next() else { return Ok(Self("default".into())) };
        if named.any(|other| other != value) {
            return Err(Problem::bad_request("the path and the header Nova-Namespace name different namespaces").into());
        }
        let name = value.to_str().ok().filter(|name| Self::is_name(name));
        let wrong = || Problem::bad_request("header Nova-Namespace: 1 to 256 visible ASCII characters");
        name.map(|name| Self(name.into())).ok_or_else(|| wrong().into())
    }

    /// Whether a namespace can have this name.
    pub(crate) fn is_name(name: &str) -> bool {
        name != ANY_NAMESPACE && (1..=256).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
    }
}

/// The execution named in the path.
pub(crate) struct Id(pub ExecutionId);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Path(text) = Path::<String>::from_request_parts(parts, state)
            .await
            .map_err(|error| Problem::bad_request(error.to_string()))?;
        text.parse()
            .map(Self)
            .map_err(|error: nova_engine::ids::BadExecutionId| Problem::bad_request(error.to_string()))
    }
}

/// `Prefer: wait=10` or `Prefer: respond-async` (RFC 7240).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Prefer {
    pub wait: Option<Duration>,
    pub respond_async: bool,
}

impl<S: Send + Sync> FromRequestParts<S> for Prefer {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut prefer = Self::default();
        for value in parts.headers.get_all("prefer") {
            let text = value.to_str().map_err(|_| Problem::bad_request("header Prefer is not ASCII"))?;
            for word in text.split([',', ';']).map(str::trim) {
                if let Some(seconds) = word.strip_prefix("wait=") {
                    let seconds = seconds.parse().map_err(|_| {
                        Problem::bad_request(format!("header Prefer: wait={seconds} is not a number of seconds"))
                    })?;
                    prefer.wait = Some(Duration::from_secs(seconds));
                } else if word == "respond-async" {
                    prefer.respond_async = true;
                }
            }
        }
        Ok(prefer)
    }
}
