//! Suspending and resuming executions.
//!
//! Attempts that run on workers go on, and their results are recorded. Nothing else happens: steps of cascades wait, tasks
//! leave the queue, results of evaluations are ignored and requested again, and timers that fire have no effect. When the
//! execution continues, its timers are set anew with the time that was left.

use super::command::cut;
use super::{Decider, NoEffect};
use crate::event::Event;
use crate::ids::{ExecutionId, ShardId};
use crate::input::ReplyTo;
use crate::output::{Answer, NodeState};
use crate::state::Execution;
use crate::work::{At, Work};

impl Decider<'_> {
    pub(super) fn is_suspended(&self, id: ExecutionId) -> bool {
        self.state.shard(id.shard()).is_some_and(|shard| shard.executions.suspends(id))
    }

    pub(super) fn suspend_command(
        &mut self,
        shard: ShardId,
        id: ExecutionId,
        resume: bool,
        reason: &str,
        by: &str,
        reply_to: Option<ReplyTo>,
    ) -> Result<(), NoEffect> {
        if self.root(shard, id, reply_to)?.is_cancelled() {
            self.reply(shard, reply_to, Answer::Cancelling { execution: id });
            return Ok(());
        }
        let resumed = resume && self.resume_unless_paused(id, by);
        if !resume {
            self.suspend(id, cut(reason), by);
        }
        self.reply(shard, reply_to, Answer::Suspended { execution: id, resumed });
        Ok(())
    }

    /// A called execution is suspended and resumed with its caller.
    pub(super) fn follow(&mut self, id: ExecutionId, resume: bool) {
        if resume {
            self.resume_unless_paused(id, "");
        } else {
            self.suspend(id, "the calling execution is suspended", "");
        }
    }

    pub(super) fn suspend(&mut self, id: ExecutionId, reason: &str, by: &str) {
        let Some(execution) = self.state.open(id) else { return };
        if execution.suspension().is_some() {
            self.say(Event::SuspendedByPause(id, false));
            return;
        }
        self.say(Event::Suspended(id, reason.into(), self.known_by(by)));
        for (scope, live) in &execution.scopes {
            let nodes = execution.workflow.program.body(live.body).nodes.clone().map(nova_program::NodeIx);
            for (node, _) in nodes.zip(&live.nodes).filter(|(_, record)| record.state == NodeState::Queued) {
                self.say(Event::Unqueued(At { execution: id, scope: *scope, node }));
            }
        }
        self.called(execution, false);
    }

    /// Continues an execution, if it is suspended.
    pub(super) fn resume(&mut self, id: ExecutionId, by: &str) {
        let Some(execution) = self.state.open(id).filter(|execution| execution.suspension().is_some()) else { return };
        self.say(Event::Resumed(id, self.known_by(by)));
        for token in &execution.offers {
            let anew = self.token();
            self.say(Event::Reoffered(id, *token, anew));
        }
        self.called(execution, true);
    }

    fn called(&mut self, execution: &Execution, resume: bool) {
        let records = execution.scopes.values().flat_map(|scope| &scope.nodes);
        for id in records.filter_map(|record| record.progress.called()) {
            self.say(Event::Wanted(Work::Suspend(id, resume)));
        }
    }
}
