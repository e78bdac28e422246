//! The lease of this host. The service renews it, and the shims read from a file how long it lasts.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use nova_client::Coordinators;
use nova_client::machines::{host_key, wall_ms};
use nova_client::records::Records;
use nova_vm_lifecycle::{Host, LeaseTimes, Offer};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};

use crate::config::Config;
use crate::error::{FileError, RunError, at};
use crate::metrics::LEASE;
use crate::offer;

/// Name of the file in the data directory.
pub(crate) const FILE: &str = "lease";
/// Number of renewals in the duration of a lease.
const RENEWALS: u64 = 10;

/// Milliseconds since the host has booted. They also pass while it is suspended, and are the same in all processes.
pub(crate) fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec.unsigned_abs() * 1_000 + now.tv_nsec.unsigned_abs() / 1_000_000
}

/// Writes in place, which also works on a full disk. The text stands twice, so that a reader notices a concurrent write.
fn write(path: &Path, times: &LeaseTimes) -> std::io::Result<()> {
    let line = format!("{:<160}\n", serde_json::to_string(times)?);
    File::options().create(true).write(true).truncate(false).open(path)?.write_all_at(line.repeat(2).as_bytes(), 0)
}

pub(crate) fn read(path: &Path) -> Option<LeaseTimes> {
    (0..3).find_map(|_| {
        let text = std::fs::read_to_string(path).ok()?;
        let (first, second) = text.split_at_checked(text.len() / 2)?;
        serde_json::from_str(first).ok().filter(|_| first == second)
    })
}

fn identity(data: &Path) -> Result<String, FileError> {
    let path = data.join("identity");
    if path.metadata().map_or(0, |it| it.len()) == 0 {
        let written = std::fs::write(&path, format!("{:016x}", rand::random::<u64>()));
        written.and_then(|()| File::open(&path)?.sync_all()).map_err(at(&path))?;
    }
    std::fs::read_to_string(&path).map_err(at(&path))
}

pub(crate) struct Lease {
    config: Arc<Config>,
    hosts: Records<Host>,
    identity: String,
    offer: Offer,
    times: Mutex<LeaseTimes>,
    /// See [`Host::progress`]. It is stored with the next renewal, and so costs no write of its own.
    pub progress: Mutex<BTreeMap<String, (u64, u64)>>,
}

impl Lease {
    /// Registers this host.
    pub(crate) async fn take(config: Arc<Config>, coordinators: Coordinators) -> Result<Self, RunError> {
        let (identity, offer) = (identity(&config.data)?, offer::offer(&config).await?);
        let hosts = Records::mentioning(coordinators, &config.name);
        let lease = Self { config, hosts, identity, offer, times: Mutex::default(), progress: Mutex::default() };
        lease.renew().await.map(|()| lease)
    }

    pub(crate) fn times(&self) -> LeaseTimes {
        *self.times.lock()
    }

    /// Whether machines under this epoch may run now.
    pub(crate) fn lasts(&self, epoch: u64) -> bool {
        let times = self.times();
        times.epoch == epoch && now_ms() < times.pause_at
    }

    pub(crate) fn platform(&self) -> &str {
        &self.offer.platform
    }

    async fn renew(&self) -> Result<(), RunError> {
        let Config { name, lease_ms, balance, data, .. } = &*self.config;
        let key = host_key(name);
        loop {
            self.hosts.refresh().await?;
            let old = self.hosts.get(&key);
            // With the time, a host that was removed does not get one of its former epochs.
            let first =
                || Host { name: name.clone(), identity: self.identity.clone(), epoch: wall_ms(), ..Host::default() };
            let mut host = old.as_deref().cloned().unwrap_or_else(first);
            if host.identity != self.identity {
                return Err(RunError::NameTaken(name.clone()));
            }
            host.renew();
            (host.offer, host.lease_ms, host.balance) = (self.offer.clone(), *lease_ms, *balance);
            (host.pressure, host.progress) = (offer::is_under_pressure(&self.config), self.progress.lock().clone());
            let times = LeaseTimes::of(&host, now_ms());
            if self.hosts.swap(&key, old.as_deref(), Some(host)).await? {
                let path = data.join(FILE);
                write(&path, &times).map_err(at(&path))?;
                *self.times.lock() = times;
                return Ok(());
            }
            if self.hosts.has_unreadable() {
                return Err(RunError::Unreadable);
            }
        }
    }

    /// Renews the lease without end.
    pub(crate) async fn keep(&self) {
        let mut interval = tokio::time::interval(Duration::from_millis(self.config.lease_ms / RENEWALS));
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            if let Err(error) = self.renew().await {
                tracing::warn!(%error, "the lease of this host is not renewed");
            }
            gauge!(LEASE).set(self.times().kill_at.saturating_sub(now_ms()) as f64 / 1e3);
        }
    }
}
