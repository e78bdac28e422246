//! The records of pools, and their load.

use std::time::Duration;

use nova_scaling::{Load, Pool};
use nova_wire::v1;

use crate::records::{Key, Record};
use crate::{ClientError, Coordinators, Repeat};

impl Record for Pool {
    const KIND: &str = "pool";
}

/// The key of a pool, which belongs to no namespace.
#[must_use]
pub fn pool_key(name: &str) -> Key {
    (String::new(), name.to_owned())
}

impl Coordinators {
    /// All workers, and the tasks that wait for them.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn workers(&self) -> Result<v1::ListWorkersResponse, ClientError> {
        let timeout = Duration::from_secs(5);
        self.call(
            timeout,
            Repeat::Read,
            |mut member| async move { member.list_workers(v1::ListWorkersRequest {}).await },
        )
        .await
    }
}

/// The load of one pool.
#[must_use]
pub fn load(all: &v1::ListWorkersResponse, pool: &str) -> Load {
    let own = all.workers.iter().filter(|it| it.pool == pool && it.session.is_some());
    let taking = own.clone().filter(|it| !it.draining);
    let workers = taking.clone().count() as u32;
    // More workers of the same sort do not help with a kind that they lack.
    let is_offered = |kind| workers == 0 || taking.clone().any(|it| it.kinds.contains(kind));
    let queued = all.queued.iter().filter(|it| it.pool == pool && is_offered(&it.kind));
    Load {
        workers,
        slots: taking.clone().map(|it| u64::from(it.capacity)).sum(),
        busy: own.map(|it| u64::from(it.leases)).sum(),
        queued: queued.clone().map(|it| it.tasks - it.limited).sum(),
        oldest_ms: queued.map(|it| it.oldest_ms).max().unwrap_or(0),
        served: all.shares.iter().filter(|it| it.pool == pool).map(|it| it.served).max().unwrap_or(0),
    }
}
