//! Follows the settings that services share, such as API keys and secrets.

use std::sync::Arc;
use std::time::{Duration, Instant};

use nova_wire::v1;
use parking_lot::Mutex;

use crate::{ClientError, Coordinators, Repeat};

/// Time that a coordinator may hold a request for newer settings open, in milliseconds.
const WAIT_MS: u64 = 3_000;
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(500);

/// Takes all settings of the followed kinds, sorted, each time one of them may have changed.
pub type Taker = Box<dyn Fn(Vec<v1::Setting>) + Send + Sync>;

#[derive(Default)]
struct Known {
    revision: u64,
    /// When the coordinators last confirmed the settings.
    at: Option<Instant>,
}

/// Settings of some kinds.
pub struct Settings {
    coordinators: Coordinators,
    kinds: Vec<String>,
    take: Taker,
    known: Mutex<Known>,
}

impl Settings {
    /// Settings of these kinds. [`Settings::follow`] keeps them up to date.
    #[must_use]
    pub fn new(coordinators: Coordinators, kinds: &[&str], take: Taker) -> Arc<Self> {
        let kinds = kinds.iter().map(|&kind| kind.to_owned()).collect();
        Arc::new(Self { coordinators, kinds, take, known: Mutex::default() })
    }

    /// Reads the settings whenever they change, without end.
    pub async fn follow(self: Arc<Self>) {
        loop {
            let after = {
                let known = self.known.lock();
                known.at.map(|_| known.revision)
            };
            if let Err(error) = self.read(after).await {
                tracing::debug!(%error, kinds = ?self.kinds, "the settings cannot be read now");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Time since the coordinators last confirmed the settings, or `None` if they were never read.
    #[must_use]
    pub fn age(&self) -> Option<Duration> {
        self.known.lock().at.map(|at| at.elapsed())
    }

    /// Reads the settings now, for example after a change by this process.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn refresh(&self) -> Result<(), ClientError> {
        self.read(None).await
    }

    async fn read(&self, after_revision: Option<u64>) -> Result<(), ClientError> {
        let request = v1::GetSettingsRequest {
            kinds: self.kinds.clone(),
            after_revision,
            wait_ms: WAIT_MS,
            ..Default::default()
        };
        let limit = Duration::from_millis(WAIT_MS) + PATIENCE;
        let asked = Instant::now();
        let asking = self.coordinators.call_slow(limit, Repeat::Read, |mut member| {
            let request = request.clone();
            async move { member.get_settings(request).await }
        });
        let answer = asking.await?;
        // Taken under the lock, so that an answer that was delayed cannot replace a newer one.
        let mut known = self.known.lock();
        if answer.revision < known.revision {
            return Ok(());
        }
        if answer.revision > known.revision || known.at.is_none() {
            (self.take)(answer.settings);
        }
        // The coordinator confirmed its leadership after it had received the request.
        *known = Known { revision: answer.revision, at: Some(asked) };
        Ok(())
    }
}
