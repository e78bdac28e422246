//! Pauses and limits of [policies](crate::policies).
//!
//! A pause suspends each execution that it concerns: before its next step, or when a sweep over all open executions reaches it.

use super::Decider;
use crate::event::Event;
use crate::ids::{ExecutionId, WorkerId};
use crate::policies::ALL;
use crate::queue::Next;
use crate::state::Execution;
use crate::work::{At, Work};

/// Number of executions that one step of a sweep reads.
const SWEPT: usize = 8;

impl Decider<'_> {
    /// Finds the executions from this one on whose pause has begun or ended.
    pub(super) fn sweep(&mut self, from: ExecutionId) {
        let state = self.state;
        let shards = state.shards.iter().skip(usize::from(from.shard().0));
        let mut ids = shards.flat_map(|shard| shard.executions.ids_from(from, SWEPT + 1));
        for view in ids.by_ref().take(SWEPT).filter_map(|id| state.execution(id)) {
            let is_paused = state.policies().pause_of(&view.execution).is_some();
            if view.execution.suspension().map_or(is_paused, |it| it.by_pause && !is_paused) {
                self.say(Event::Wanted(Work::Pause(view.execution.id)));
            }
        }
        if let Some(next) = ids.next() {
            self.say(Event::Wanted(Work::Sweep(next)));
        }
    }

    /// Suspends an execution if a pause concerns it, and resumes it if its pause has ended.
    pub(super) fn follow_pauses(&mut self, id: ExecutionId) {
        let Some(execution) = self.state.open(id) else { return };
        match execution.suspension() {
            None => _ = self.pause(execution),
            Some(suspension) if suspension.by_pause => _ = self.resume_unless_paused(id, ""),
            Some(_) => {}
        }
    }

    /// Suspends an execution whose workflow or namespace is paused. Returns whether it did.
    pub(super) fn pause_before_step(&mut self, id: ExecutionId) -> bool {
        let state = self.state;
        state.open(id).is_some_and(|it| state.policies().pauses_workflow(&it.workflow) && self.pause(it))
    }

    fn pause(&mut self, execution: &Execution) -> bool {
        let reason = match self.state.policies().pause_of(execution) {
            None => return false,
            Some(("", pool)) => format!("the pool '{pool}' is paused"),
            Some((_, ALL)) => "the namespace is paused".into(),
            Some(_) => "the workflow is paused".into(),
        };
        self.suspend(execution.id, &reason, "");
        self.say(Event::SuspendedByPause(execution.id, true));
        true
    }

    /// Returns whether the execution runs. Otherwise, it continues when its pause ends.
    pub(super) fn resume_unless_paused(&mut self, id: ExecutionId, by: &str) -> bool {
        let is_paused = self.state.open(id).is_some_and(|it| self.state.policies().pause_of(it).is_some());
        if is_paused {
            self.say(Event::SuspendedByPause(id, true));
        } else {
            self.resume(id, by);
        }
        !is_paused
    }

    /// Takes a task out of its line if it may not have a slot now. Returns whether it did.
    pub(super) fn hold_back(&mut self, at: At, next: &Next<'_, WorkerId>) -> bool {
        let state = self.state;
        let (Some(execution), Some(worker)) = (state.open(at.execution), state.worker(next.worker)) else {
            return false;
        };
        let (policies, workflow) = (state.policies(), &execution.workflow);
        if (policies.pauses_pool(&worker.pool) || policies.pauses_workflow(workflow)) && self.pause(execution) {
            return true;
        }
        // Quarantined tasks have to stay with their workers.
        let is_limited = next.key.quarantine() == 0
            && policies.limit_reached(&workflow.namespace, &workflow.name, &worker.pool).is_some();
        if is_limited {
            self.say(Event::HeldBack(at, next.key, next.queued.since));
        }
        is_limited
    }
}
