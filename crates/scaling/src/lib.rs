//! Decides how many workers a pool should have.
//!
//! Owns: the wanted size of pools, and the rule by which it follows the backlog.
//! Must not know: clocks, and how workers are started.
//!
//! A pool grows as soon as tasks wait for too long. It only shrinks to what would have been enough during its whole cooldown.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// Largest size of a pool.
pub const MAX_SIZE: u32 = 100_000;
/// Time in which new workers show their effect, before a pool grows again.
const SETTLE_MS: u64 = 10_000;
/// Time after which a pool grows again although some of its workers have not come.
const START_MS: u64 = 300_000;
/// Share of the slots that are in use after a pool has shrunk, in percent.
const UTILISATION: u64 = 70;

/// What is wanted of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Pool {
    /// Number of workers.
    pub size: u32,
    /// When the size was last changed, in milliseconds since 1970.
    pub changed_ms: u64,
    /// The rule by which the size changes by itself.
    pub autoscale: Option<Autoscale>,
    /// The change that the webhook has last confirmed.
    pub notified_ms: u64,
    /// UID and generation of the `WorkerPool` that was last applied.
    pub resource: Option<(String, i64)>,
}

impl Pool {
    /// Changes the size, within the limits of the rule.
    pub fn resize(&mut self, size: u32, now_ms: u64) {
        let size = self.autoscale.map_or(size, |rule| size.max(rule.min).min(rule.max));
        if size != self.size || self.changed_ms == 0 {
            (self.size, self.changed_ms) = (size, now_ms.max(self.changed_ms + 1));
        }
    }
}

/// The rule by which a pool follows its backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Autoscale {
    /// Smallest size.
    pub min: u32,
    /// Largest size.
    pub max: u32,
    /// Age of the oldest waiting task above which the pool grows.
    pub backlog_seconds: u32,
    /// Time for which workers must have been unnecessary before the pool shrinks.
    pub cooldown_seconds: u32,
}

impl Autoscale {
    /// What is wrong with the rule.
    #[must_use]
    pub fn problem(&self) -> Option<&'static str> {
        let rules = [
            ((1..=MAX_SIZE).contains(&self.max), "max: must be 1 to 100000"),
            (self.min <= self.max, "min: must not be above max"),
            ((1..=86_400).contains(&self.backlog_seconds), "backlogSeconds: must be 1 to 86400"),
            ((1..=86_400).contains(&self.cooldown_seconds), "cooldownSeconds: must be 1 to 86400"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, problem)| problem)
    }
}

/// A pool at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Workers that take tasks.
    pub workers: u32,
    /// Their slots.
    pub slots: u64,
    /// Running tasks.
    pub busy: u64,
    /// Waiting tasks that further workers would take.
    pub queued: u64,
    /// Age of the oldest of them, in milliseconds.
    pub oldest_ms: u64,
    /// A number that changes whenever a task starts. Short tasks are otherwise never seen.
    pub served: u64,
}

/// Remembers the recent load of one pool.
#[derive(Debug, Default)]
pub struct Scaler {
    /// Times and numbers of needed workers, each lower than the one before it.
    peaks: VecDeque<(u64, u32)>,
    served: u64,
}

impl Scaler {
    /// The size that the pool should have now. To be called every second or so.
    pub fn decide(&mut self, pool: &Pool, load: Load, now_ms: u64) -> u32 {
        let Some(rule) = pool.autoscale else { return pool.size };
        let (size, unchanged_ms) = (pool.size, now_ms.saturating_sub(pool.changed_ms));
        let cooldown_ms = u64::from(rule.cooldown_seconds) * 1_000;
        let slots = load.slots.checked_div(load.workers.into()).unwrap_or(1).max(1);
        let tasks =
            (load.busy + load.queued).max((std::mem::replace(&mut self.served, load.served) != load.served).into());
        let needed = u32::try_from((tasks * 100).div_ceil(slots * UTILISATION)).unwrap_or(MAX_SIZE);
        // Nothing is known about the time before the first call.
        let noted = if self.peaks.is_empty() { MAX_SIZE } else { needed };
        self.peaks.retain(|(at, peak)| *peak > noted && at + cooldown_ms > now_ms);
        self.peaks.push_back((now_ms, noted));

        let is_late = load.queued > 0 && load.oldest_ms > u64::from(rule.backlog_seconds) * 1_000;
        let has_settled = unchanged_ms >= if load.workers >= size { SETTLE_MS } else { START_MS };
        let wanted = if size == 0 {
            (load.queued > 0).into()
        } else if is_late && has_settled && load.workers > 0 {
            needed.clamp(size + 1, size + size.max(4))
        } else if unchanged_ms >= cooldown_ms {
            size.min(self.peaks[0].1)
        } else {
            size
        };
        wanted.max(rule.min).min(rule.max)
    }
}
