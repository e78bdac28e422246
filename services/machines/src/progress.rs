//! Notices a migration that does not continue, or would never end.

use std::time::{Duration, Instant};

use nova_vm_lifecycle::{Migration, Phase, Spec};

use crate::qemu::Transfer;

/// Time that a machine may stand still at the end of a migration, in addition to its `maxDowntimeMs`.
const HALTED: Duration = Duration::from_secs(5);
/// Number of passes over its memory that a machine gets when it cannot be slowed down any further.
const LAST_ROUNDS: u64 = 3;

/// How far a migration is, at its source.
pub(crate) struct Progress {
    pub number: u64,
    last: (bool, bool, u64),
    changed: Instant,
    /// Since when the machine stands still.
    halted: Option<Instant>,
    /// Time and round since which it is fully throttled.
    throttled: Option<(Instant, u64)>,
}

impl Progress {
    pub(crate) fn new(number: u64) -> Self {
        Self { number, last: (false, false, 0), changed: Instant::now(), halted: None, throttled: None }
    }

    /// Returns why the migration must be aborted. `stall` is the longest time without progress.
    pub(crate) fn check(
        &mut self,
        (spec, migration): (&Spec, &Migration),
        phase: Option<&Phase>,
        transfer: Transfer,
        stall: Duration,
    ) -> Option<String> {
        let Migration { to, arrived, address, .. } = migration;
        let stands = matches!(phase, Some(Phase::Finishes(number) | Phase::Left(number)) if *number == self.number);
        let longest = HALTED + Duration::from_millis(spec.max_downtime_ms.unwrap_or(0).into());
        if stands && !arrived && self.halted.get_or_insert_with(Instant::now).elapsed() > longest {
            return Some(format!("{to} does not confirm that it has all of the memory"));
        }
        if transfer.is_throttled && !stands {
            let (since, round) = *self.throttled.get_or_insert((Instant::now(), transfer.rounds));
            if since.elapsed() > stall && transfer.rounds >= round + LAST_ROUNDS {
                return Some(
                    "the machine changes its memory faster than it is sent: raise maxDowntimeMs or bandwidth".into(),
                );
            }
        }
        let now = (address.is_some(), *arrived, transfer.sent);
        if self.last != now {
            (self.last, self.changed) = (now, Instant::now());
        }
        let what = if address.is_none() { "does not answer" } else { "receives nothing" };
        (!stands && self.changed.elapsed() > stall).then(|| format!("{to} {what} for {} seconds", stall.as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_cannot_be_slowed_down_further_gets_three_more_rounds() {
        let (spec, migration, stall) = (Spec::default(), Migration::default(), Duration::from_secs(20));
        let mut progress = Progress { throttled: Some((Instant::now() - 2 * stall, 10)), ..Progress::new(0) };
        let mut check = |rounds| {
            let transfer = Transfer { sent: rounds, remaining: 1, rounds, is_throttled: true };
            progress.check((&spec, &migration), Some(&Phase::Sends(0)), transfer, stall)
        };
        assert_eq!(check(12), None);
        assert!(check(13).unwrap().contains("faster than it is sent"));
    }
}
