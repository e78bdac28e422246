//! Suspended executions.

use nova_program::NodeIx;

use crate::ids::{ExecutionId, TimeMs};
use crate::output::{ExecutionEvent, NodeState};
use crate::quarantine::AddedField;
use crate::state::{Execution, State, Suspension, Timer, TimerId};
use crate::work::{At, Work};

impl State {
    pub(super) fn on_suspended(&mut self, id: ExecutionId, reason: Box<str>, by: Box<str>) {
        let since = self.now;
        let Some(shard) = self.shard_mut(id.shard()) else { return };
        let Some(execution) = shard.executions.live_mut(id) else { return };
        execution
            .extras
            .0
            .change(|extras| extras.suspension = Some(Suspension { since, work: Vec::new(), by_pause: false }));
        let timers = timers_of(execution);
        shard.executions.note_suspended(true);
        // A timer that is overdue would later be taken for one that fired before the suspension.
        for (old, timer) in timers {
            if self.level >= nova_program::POLICIES_SINCE && old.0 < since && self.timers.contains_key(&old) {
                self.clear_timer(Some(old));
                self.renew(old, timer, since.0 - old.0.0);
            }
        }
        self.publish(id, ExecutionEvent::Suspended { reason, by: AddedField(by) });
        self.may_rest(id);
    }

    /// A task of a suspended execution waits like one whose next attempt is due when the execution continues.
    pub(super) fn on_unqueued(&mut self, at: At) {
        self.release(at);
        let id = self.set_timer(self.now, Timer::Node(at.execution, at.scope, at.node));
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Retrying;
            record.timer = Some(id);
        }
    }

    pub(super) fn keep_work(&mut self, work: Work) {
        if let Some(execution) = self.execution_mut(work.execution()) {
            execution.extras.0.change(|extras| extras.suspension.iter_mut().for_each(|it| it.work.push(work)));
        }
        self.may_rest(work.execution());
    }

    /// The time of an execution, at which a timer is due. It stands still while the execution is suspended.
    pub(super) fn due(&self, id: ExecutionId, due: TimeMs) -> TimeMs {
        let suspension = self.open(id).and_then(|execution| execution.suspension());
        suspension.map_or(due, |it| TimeMs(due.0.saturating_sub(self.now.0 - it.since.0)))
    }

    pub(super) fn on_resumed(&mut self, id: ExecutionId, by: Box<str>) {
        let now = self.now;
        let Some(shard) = self.shard_mut(id.shard()) else { return };
        let Some(execution) = shard.executions.live_mut(id) else { return };
        let Some(suspension) = execution.extras.0.change(|extras| extras.suspension.take()) else { return };
        let timers = timers_of(execution);
        shard.executions.note_suspended(false);
        let stood = now.0 - suspension.since.0;
        for (old, timer) in timers {
            // One that is not set any more has fired, either during the suspension or before it.
            if !self.timers.contains_key(&old) && old.0 < suspension.since {
                continue;
            }
            self.clear_timer(Some(old));
            self.renew(old, timer, stood);
        }
        suspension.work.into_iter().for_each(|work| self.want(work));
        self.publish(id, ExecutionEvent::Resumed { by: AddedField(by) });
        self.may_rest(id);
    }

    /// Sets a timer again, `stood` milliseconds later.
    fn renew(&mut self, old: TimerId, timer: Timer, stood: u64) {
        let new = Some(self.set_timer(TimeMs(old.0.0.saturating_add(stood)), timer.clone()));
        match timer {
            Timer::Node(execution, scope, node) => {
                if let Some(record) = self.record_mut(At { execution, scope, node }) {
                    record.timer = new;
                }
            }
            Timer::NodeTotal(execution, scope, node) => {
                if let Some(record) = self.record_mut(At { execution, scope, node }) {
                    record.total = new;
                }
            }
            Timer::Execution(id) => {
                if let Some(execution) = self.execution_mut(id) {
                    execution.total = new;
                }
            }
            Timer::Key(..) => {}
        }
    }
}

fn timers_of(execution: &Execution) -> Vec<(TimerId, Timer)> {
    let id = execution.id;
    let mut timers: Vec<(TimerId, Timer)> =
        execution.total.map(|total| (total, Timer::Execution(id))).into_iter().collect();
    for (scope, live) in &execution.scopes {
        let nodes = execution.workflow.program.body(live.body).nodes.clone().map(NodeIx);
        for (node, record) in nodes.zip(&live.nodes).filter(|(_, record)| !record.ended()) {
            timers.extend(record.timer.map(|timer| (timer, Timer::Node(id, *scope, node))));
            timers.extend(record.total.map(|timer| (timer, Timer::NodeTotal(id, *scope, node))));
        }
    }
    timers
}
