//! The worker's name, and when a worker may take it over from an open session (rule 21).
//!
//! The lock of a data directory proves that the processes of *its* sessions have ended. It proves nothing about a
//! session that began on another directory: one that was lost, or that of another worker with the same name. The worker
//! waits until such a session lapses.

use std::time::Duration;

use nova_client::{ClientError, Repeat};
use nova_wire::v1;

use crate::memory::{self, Memory};
use crate::renewal::Session;
use crate::session::{PATIENCE, RunError, Worker};

/// Interval between attempts to register a name that another session uses. Each attempt is an entry in the log of the
/// coordinators.
const TAKEN_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Name {
    /// The last known session with this name; 0 if there is none.
    last: u64,
    /// Whether that session began on this directory.
    own: bool,
    /// Whether the log already says that the name is taken.
    told: bool,
}

impl Name {
    pub(crate) fn new(memory: &Memory) -> Self {
        Self { last: memory.last_session, own: memory.last_session > 0, told: false }
    }

    /// Begins a session. Returns `None` if the worker should try again.
    pub(crate) async fn register(&mut self, worker: &Worker) -> Result<Option<Session>, RunError> {
        use v1::refusal::Kind;
        use v1::register_response::Result as Answer;
        let config = &worker.config;
        let labels = config.labels.iter();
        let register = v1::Register {
            name: config.name.clone(),
            pool: config.pool.clone(),
            kinds: worker.registry.kinds().map(Into::into).collect(),
            labels: labels.map(|(name, value)| v1::Label { name: name.clone(), value: value.clone() }).collect(),
            capacity: config.slots,
            boot: worker.boot,
            last_session: self.last,
            // Attempts run only in this process, and all attempts of earlier sessions have ended.
            fenced: self.own,
            inboxes: 0,
        };
        let asking = worker.coordinators.call(PATIENCE, Repeat::Never, |mut member| {
            let register = register.clone();
            async move { member.register(register).await }
        });
        let refusal = match asking.await {
            Ok(v1::RegisterResponse { result: Some(Answer::Registered(done)), ttl_ms }) => {
                if worker.program.is_none() {
                    memory::save(&config.data, worker.cluster, done.session)?;
                }
                *self = Self { last: done.session, own: true, told: false };
                let ttl = Duration::from_millis(ttl_ms);
                return Ok(Some(Session { worker: done.worker, session: done.session, inbox: done.inbox, ttl }));
            }
            Ok(v1::RegisterResponse { result: Some(Answer::Refused(refusal)), .. }) => refusal,
            Ok(_) => return Ok(None),
            Err(error @ ClientError::Refused(_)) => return Err(RunError::Refused(error.to_string())),
            Err(error) => {
                // The worker tries again immediately. The call has already waited, so this is not a short interruption.
                tracing::warn!(%error, "no coordinator accepts the registration");
                return Ok(None);
            }
        };
        match refusal.kind() {
            // Either another worker registered, or the answer to this worker was lost. The two cases look the same.
            Kind::NotLastSession => (self.last, self.own) = (refusal.number, false),
            Kind::NameTaken => {
                (self.last, self.own) = (refusal.number, false);
                if !std::mem::replace(&mut self.told, true) {
                    let session = refusal.number;
                    tracing::warn!(
                        name = config.name,
                        session,
                        "another session uses this name; waiting until it ends"
                    );
                }
                tokio::time::sleep(TAKEN_PAUSE).await;
            }
            Kind::NoInbox => {
                tracing::warn!("all inboxes are full; the cluster needs more partitions of the task topic");
            }
            kind => return Err(RunError::Refused(format!("{}: {}", kind.as_str_name(), refusal.what))),
        }
        Ok(None)
    }
}
