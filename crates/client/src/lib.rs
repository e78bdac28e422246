//! Client of the coordinators.
//!
//! Owns: the connections to the members, the search for the leader, and the retries.
//! Must not know: what a request means. A request that a member may have accepted is only repeated if the caller says
//! that a repeat is harmless.

pub mod load;
pub mod machines;
pub mod pools;
pub mod records;
pub mod secrets;
pub mod settings;
mod transport;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use nova_host::Dialer;
use nova_wire::v1::coordinator_client::CoordinatorClient;
use nova_wire::v1::coordinator_server::{Coordinator, CoordinatorServer};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Code, Status};

pub use transport::Transport;

/// Metadata key with which a refusal names the leader. The value is `<id>@<address>`.
pub const LEADER_METADATA: &str = "nova-leader";

/// Largest message to or from a coordinator.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// Pause between two attempts while no leader is known.
const PAUSE: Duration = Duration::from_millis(50);

/// Longest wait for one member before another one is asked: about the duration of an election.
const TRY: Duration = Duration::from_secs(1);

/// Stands for the address of a member that runs in this process.
const HERE: &str = "here";

/// A client of a single member.
pub type Member = CoordinatorClient<Transport>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No member answered in time. The request has certainly changed nothing.
    #[error("no leader of the coordinators can be reached: {last}")]
    Unavailable {
        /// Why the last attempt failed.
        last: String,
    },
    /// The request may or may not have taken effect.
    #[error("outcome unknown: {0}")]
    OutcomeUnknown(String),
    /// A member rejected the request, and would reject it again.
    #[error("refused: {}", .0.message())]
    Refused(Status),
}

/// Whether a request may be sent again although a member may have accepted it already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// The request changes nothing, so a repeat does not matter.
    Read,
    /// The request is idempotent: a repeat has no further effect.
    Harmless,
    /// The request must take effect at most once.
    Never,
}

/// A client of a group of coordinators. Clones share their connections.
#[derive(Clone)]
pub struct Coordinators(Arc<Inner>);

struct Inner {
    addresses: Vec<String>,
    dialer: Dialer,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    members: BTreeMap<String, Member>,
    leader: Option<String>,
    next: usize,
}

impl Coordinators {
    /// Creates a client of the group with these members (`http://host:port`). The list does not have to be complete.
    #[must_use]
    pub fn new(addresses: Vec<String>) -> Self {
        Self::dialing(addresses, Dialer::Tcp)
    }

    /// As [`Coordinators::new`], with connections that `dialer` opens.
    #[must_use]
    pub fn dialing(addresses: Vec<String>, dialer: Dialer) -> Self {
        Self(Arc::new(Inner { addresses, dialer, state: Mutex::new(State::default()) }))
    }

    /// Creates a client of a group whose only member runs in this process. Requests are function calls and use no
    /// network.
    #[must_use]
    pub fn here<S: Coordinator>(member: CoordinatorServer<S>) -> Self {
        let own = Self::new(vec![HERE.into()]);
        own.0.state.lock().members.insert(HERE.into(), limited(CoordinatorClient::new(Transport::here(member))));
        own
    }

    /// The last known leader, or the next member in turn if none is known.
    fn candidate(&self) -> Result<(String, Member), String> {
        let mut state = self.0.state.lock();
        let address = match &state.leader {
            Some(leader) => leader.clone(),
            None => {
                state.next += 1;
                let all = &self.0.addresses;
                all.get(state.next % all.len().max(1)).cloned().ok_or("no coordinator is configured")?
            }
        };
        if let Some(member) = state.members.get(&address) {
            return Ok((address, member.clone()));
        }
        let endpoint = self.0.dialer.endpoint(&address).map_err(|error| format!("{address}: {error}"))?;
        let endpoint = endpoint
            .connect_timeout(Duration::from_secs(1))
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true);
        let member = limited(CoordinatorClient::new(Transport::Network(self.0.dialer.channel(endpoint))));
        state.members.insert(address.clone(), member.clone());
        Ok((address, member))
    }

    /// Takes the address of the leader from a refusal. Returns whether the request was certainly not accepted.
    pub fn learn(&self, asked: &str, status: &Status) -> bool {
        let told = status.metadata().get(LEADER_METADATA).and_then(|value| value.to_str().ok());
        let told = told.and_then(|text| text.split_once('@')).map(|(_, address)| address.to_owned());
        let mut state = self.0.state.lock();
        let refused = told.is_some() || status.code() == Code::FailedPrecondition;
        match told {
            Some(leader) if leader != asked => state.leader = Some(leader),
            _ if state.leader.as_deref() == Some(asked) => state.leader = None,
            _ => {}
        }
        refused
    }

    fn leads(&self, address: String) {
        self.0.state.lock().leader = Some(address);
    }

    /// Sends a request to the leader, whichever member that is, within `limit`. If the request may be repeated, a
    /// member that does not answer for a second is given up and another one is asked.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn call<T, F, R>(&self, limit: Duration, repeat: Repeat, request: F) -> Result<T, ClientError>
    where
        F: Fn(Member) -> R,
        R: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        // Giving up a member early is of no use if no other one may be asked.
        let each = if repeat == Repeat::Never { limit } else { TRY };
        self.tries(limit, each, repeat, request).await
    }

    /// As [`Coordinators::call`], for a request that takes long to process: a member may use the whole time limit.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn call_slow<T, F, R>(&self, limit: Duration, repeat: Repeat, request: F) -> Result<T, ClientError>
    where
        F: Fn(Member) -> R,
        R: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        self.tries(limit, limit, repeat, request).await
    }

    async fn tries<T, F, R>(
        &self,
        limit: Duration,
        each: Duration,
        repeat: Repeat,
        request: F,
    ) -> Result<T, ClientError>
    where
        F: Fn(Member) -> R,
        R: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let end = Instant::now() + limit;
        let mut last = String::from("no time");
        // Whether a member may have accepted a change without an answer reaching this client.
        let mut doubtful = false;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(if doubtful {
                    ClientError::OutcomeUnknown(last)
                } else {
                    ClientError::Unavailable { last }
                });
            }
            let (address, member) = self.candidate().map_err(|last| ClientError::Unavailable { last })?;
            let status = match tokio::time::timeout(left.min(each), request(member)).await {
                Ok(Ok(response)) => {
                    self.leads(address);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("no answer in time"),
            };
            let not_taken = self.learn(&address, &status);
            let code = status.code();
            if matches!(code, Code::InvalidArgument | Code::NotFound | Code::Unimplemented | Code::PermissionDenied) {
                return Err(ClientError::Refused(status));
            }
            // Without a connection the request was not sent.
            let unconnected = code == Code::Unavailable && status.message().contains("connect");
            last = format!("{address}: {}", status.message());
            doubtful |= repeat != Repeat::Read && !not_taken && !unconnected;
            if doubtful && repeat == Repeat::Never {
                return Err(ClientError::OutcomeUnknown(last));
            }
            if self.0.state.lock().leader.is_none() {
                tokio::time::sleep(PAUSE.min(left)).await;
            }
        }
    }

    /// The member with which to open a stream: the last known leader, or any member if none is known. If it refuses
    /// because it does not lead, call [`Coordinators::learn`] and then this function again.
    ///
    /// # Errors
    /// If no address is configured, or if the chosen one is invalid.
    pub fn leader(&self) -> Result<(String, Member), ClientError> {
        self.candidate().map_err(|last| ClientError::Unavailable { last })
    }

    /// Creates a client of one particular member, whether or not it leads.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn member(address: &str) -> Result<Member, ClientError> {
        Self::member_by(address, &Dialer::Tcp)
    }

    /// As [`Coordinators::member`], with a connection that `dialer` opens.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn member_by(address: &str, dialer: &Dialer) -> Result<Member, ClientError> {
        let unusable = |error: tonic::transport::Error| ClientError::Unavailable { last: error.to_string() };
        let endpoint = dialer.endpoint(address).map_err(unusable)?;
        let channel = dialer.channel(endpoint.connect_timeout(Duration::from_secs(1)));
        Ok(CoordinatorClient::new(Transport::Network(channel)))
    }

    /// The configured addresses.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        &self.0.addresses
    }
}

fn limited(member: Member) -> Member {
    member.max_decoding_message_size(MAX_MESSAGE_BYTES).max_encoding_message_size(MAX_MESSAGE_BYTES)
}

#[cfg(test)]
mod tests;
