//! The record of a host, and its lease.
//!
//! ```text
//! renewal sent ──── 40 %: no migrations ──── 70 %: machines pause ──── 100 %: they are killed
//!      └─ stored ─ seen by the controller ──────────────────────────────────── 120 % + 1 s: the host is lost
//! ```
//! Both sides measure with their own monotonic clock. The loss replaces exactly the record that the controller has seen, so a
//! renewal and a loss exclude each other.

use std::collections::BTreeMap;

use nova_placement::Offer;
use serde::{Deserialize, Serialize};

/// Time that a killed process may need to end, in milliseconds.
const KILL_MS: u64 = 1_000;

/// A host of machines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Host {
    /// Its name.
    pub name: String,
    /// Identifies its data directory, so that two hosts cannot have the same name.
    pub identity: String,
    /// What it offers.
    pub offer: Offer,
    /// Number of its lease. It grows when the host returns after its loss.
    pub epoch: u64,
    /// Number of renewals.
    pub renewals: u64,
    /// Duration of its lease, in milliseconds.
    pub lease_ms: u64,
    /// Whether its lease has expired.
    pub lost: bool,
    /// Whether an operator has confirmed that it is off.
    pub off: bool,
    /// Number of its drain, while it is drained.
    pub drain: Option<u64>,
    /// Whether it is short of processors or memory.
    pub pressure: bool,
    /// Whether machines leave it if it is much fuller than another host.
    pub balance: bool,
    /// Sent and remaining bytes of its outgoing migrations, by the id of the machine.
    pub progress: BTreeMap<String, (u64, u64)>,
}

impl Host {
    /// Renews the lease, or takes a new one if it has expired.
    pub fn renew(&mut self) {
        self.epoch += u64::from(self.lost);
        (self.lost, self.off) = (false, false);
        self.renewals += 1;
    }

    /// Whether all fenced processes under a lease are certainly gone. An old record is enough to say yes.
    #[must_use]
    pub fn has_lost(&self, epoch: u64) -> bool {
        epoch < self.epoch || (epoch == self.epoch && self.lost)
    }

    /// Why it takes no machines.
    #[must_use]
    pub fn closed(&self) -> Option<&'static str> {
        let reasons = [
            (self.lost, "it is lost"),
            (self.drain.is_some(), "it is drained"),
            (self.pressure, "it is short of processors or memory"),
        ];
        reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
    }
}

/// When a host acts without a further renewal, in milliseconds of its own clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseTimes {
    /// Epoch of the lease.
    pub epoch: u64,
    /// It stops sending machines, because they would stand still without a commit.
    pub short_at: u64,
    /// It pauses its fenced machines.
    pub pause_at: u64,
    /// It kills them.
    pub kill_at: u64,
}

impl LeaseTimes {
    /// The times after a renewal that was sent at `sent_at`, and was stored.
    #[must_use]
    pub fn of(host: &Host, sent_at: u64) -> Self {
        let after = |percent: u64| sent_at + host.lease_ms * percent / 100;
        Self { epoch: host.epoch, short_at: after(40), pause_at: after(70), kill_at: after(100) }
    }
}

/// Finds the hosts whose lease has expired.
#[derive(Clone, Debug, Default)]
pub struct Expiry {
    /// The last epoch and renewal of each host, and when they were first seen.
    seen: BTreeMap<String, ((u64, u64), u64)>,
}

impl Expiry {
    /// Whether this record may be replaced by one that says that the host is lost.
    pub fn is_due(&mut self, host: &Host, now_ms: u64) -> bool {
        let renewal = (host.epoch, host.renewals);
        match self.seen.get(&host.name) {
            Some(&(known, since)) if known == renewal => !host.lost && now_ms - since > host.lease_ms * 6 / 5 + KILL_MS,
            _ => {
                self.seen.insert(host.name.clone(), (renewal, now_ms));
                false
            }
        }
    }
}
