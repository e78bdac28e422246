//! States of nodes.

use std::sync::Arc;

use nova_program::NodeIx;

use crate::ids::{ExecutionId, ScopeId, TimeMs, Token};
use crate::output::{ExecutionEvent, NodeRef, NodeState, ReplacedFailure};
use crate::payload::{Failure, Payload};
use crate::quarantine;
use crate::state::{Execution, Progress, QueueKey, Queued, State, Timer};
use crate::work::{At, Work};

impl State {
    /// Marks a node as started, unless it has already started, and counts it as live in its scope.
    pub(super) fn begin_node(&mut self, at: At) {
        let now = self.now;
        let Some(Execution { workflow, scopes, .. }) = self.execution_mut(at.execution) else { return };
        let Some(scope) = scopes.get_mut(&at.scope) else { return };
        let Some(position) = crate::find::position(&workflow.program, scope.body, at.node) else { return };
        let record = &mut scope.nodes[position];
        if record.state == NodeState::Pending {
            record.visit = record.visit.saturating_add(1);
            record.started_at = Some(now);
            scope.live += 1;
        }
    }

    /// Starts the total timeout of a node. It runs from the moment at which `when` was true.
    pub(super) fn begin_total(&mut self, at: At) {
        let now = self.now;
        let Some(found) = self.at(at) else { return };
        if found.record.total.is_none()
            && let Some(ms) = found.node.timeouts.total_ms
        {
            let due = TimeMs(now.0.saturating_add(ms));
            let id = self.set_timer(due, Timer::NodeTotal(at.execution, at.scope, at.node));
            if let Some(record) = self.record_mut(at) {
                record.total = Some(id);
            }
        }
    }

    /// Removes the queue entry, the timer and the evaluation request of a node, if it has them.
    pub(super) fn release(&mut self, at: At) {
        let Some(record) = self.record_mut(at) else { return };
        let (timer, queued, token) = (record.timer.take(), record.queued.take(), record.token);
        let evaluating = record.state == NodeState::Evaluating;
        if evaluating {
            record.token = Token(0);
        }
        self.clear_timer(timer);
        if let Some(key) = queued {
            self.unqueue(at, key);
        }
        if evaluating {
            self.drop_offer(at.execution, token);
        }
    }

    fn unqueue(&mut self, at: At, key: QueueKey) {
        let Some(execution) = self.open(at.execution) else { return };
        let workflow = Arc::clone(&execution.workflow);
        let Some(class) = crate::find::class_of(workflow.program.node(at.node)) else { return };
        self.queue.remove(class, &workflow.namespace, key);
    }

    pub(super) fn node_ref(&self, at: At) -> NodeRef {
        let visit = self.at(at).map_or(1, |found| found.record.visit);
        NodeRef { scope: at.scope, node: at.node, visit }
    }

    pub(super) fn on_node_offered(&mut self, at: At, token: Token) {
        self.begin_node(at);
        self.release(at);
        let Some(record) = self.record_mut(at) else { return };
        record.state = NodeState::Evaluating;
        record.token = token;
        if record.progress.is_loop() {
            let progress = std::mem::take(&mut record.progress);
            self.forget(at, progress);
        }
    }

    pub(super) fn on_queued(&mut self, at: At, with: Option<Payload>) {
        self.begin_node(at);
        self.release(at);
        let now = self.now;
        let Some(mut found) = self.at(at) else { return };
        if found.node.timeouts.total_ms.is_some() {
            self.begin_total(at);
            let Some(again) = self.at(at) else { return };
            found = again;
        }
        let workflow = Arc::clone(&found.execution.workflow);
        let Some(class) = crate::find::class_of(workflow.program.node(at.node)) else { return };
        let quarantine = quarantine::level(found.record.losses.0);
        let started_at = found.execution.started_at;
        let key = QueueKey::new(found.program.priority, quarantine, started_at, now, self.next_queue);
        let timeout = found.node.timeouts.queue_ms;
        self.next_queue += 1;
        let queued = Queued { execution: at.execution, scope: at.scope, node: at.node, since: now };
        self.queue.insert(class, &workflow.namespace, key, queued);
        if self.policies().has_pauses() && self.policies().pauses_pool(class.0) {
            self.want(Work::Pause(at.execution));
        }
        let timer = timeout.map(|ms| {
            let due = TimeMs(now.0.saturating_add(ms));
            self.set_timer(due, Timer::Node(at.execution, at.scope, at.node))
        });
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Queued;
            record.queued = Some(key);
            record.timer = timer;
            if with.is_some() {
                record.with = with;
            }
        }
    }

    pub(super) fn on_waiting(&mut self, at: At, due: TimeMs) {
        self.begin_node(at);
        self.release(at);
        self.begin_total(at);
        let id = self.set_timer(due, Timer::Node(at.execution, at.scope, at.node));
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Waiting;
            record.timer = Some(id);
        }
        self.may_rest(at.execution);
        let node = self.node_ref(at);
        self.publish(at.execution, ExecutionEvent::NodeStarted(node));
    }

    pub(super) fn on_chosen(&mut self, at: At, cases: u64) {
        self.begin_total(at);
        if let Some(record) = self.record_mut(at) {
            record.cases = cases;
        }
    }

    pub(super) fn on_retrying(&mut self, at: At, failure: Failure, due: TimeMs) {
        self.begin_node(at);
        self.release(at);
        let id = self.set_timer(self.due(at.execution, due), Timer::Node(at.execution, at.scope, at.node));
        let node = self.node_ref(at);
        let Some(record) = self.record_mut(at) else { return };
        record.state = NodeState::Retrying;
        record.timer = Some(id);
        record.after_stop = None;
        record.output = None;
        let progress = std::mem::take(&mut record.progress);
        let attempt = record.attempt;
        self.forget(at, progress);
        self.may_rest(at.execution);
        self.publish(at.execution, ExecutionEvent::AttemptFailed { node, attempt, failure, retry_at: due });
    }

    pub(super) fn on_loss_not_counted(&mut self, at: At, failure: Failure) {
        self.on_retrying(at, failure, self.now);
        if let Some(record) = self.record_mut(at) {
            record.attempt = record.attempt.saturating_sub(1);
            record.losses.0 = record.losses.0.saturating_add(1);
        }
    }

    pub(super) fn on_declined(&mut self, at: At, due: TimeMs) {
        self.release(at);
        let id = self.set_timer(self.due(at.execution, due), Timer::Node(at.execution, at.scope, at.node));
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Retrying;
            record.timer = Some(id);
            record.attempt = record.attempt.saturating_sub(1);
        }
        self.may_rest(at.execution);
    }

    pub(super) fn on_completed(&mut self, at: At, output: Payload, cases: u64, degraded: bool) {
        self.begin_node(at);
        let node = self.node_ref(at);
        let mut failure = ReplacedFailure::default();
        if let Some(record) = self.record_mut(at) {
            record.output = Some(output.clone());
            record.cases = cases;
            if degraded {
                failure.0.clone_from(&record.failure);
            }
        }
        self.end(at, NodeState::Completed);
        self.publish(at.execution, ExecutionEvent::NodeCompleted { node, output, cases, degraded, failure });
    }

    /// `break`, `continue` or `end` took effect.
    pub(super) fn on_left(&mut self, at: At) {
        self.begin_node(at);
        let node = self.node_ref(at);
        if let Some(record) = self.record_mut(at) {
            record.output = Some(Payload::null());
        }
        // The output of the scope is that of the step before it.
        let last = self.scope_mut(at.execution, at.scope).and_then(|scope| scope.last_completed);
        self.end(at, NodeState::Completed);
        if let Some(scope) = self.scope_mut(at.execution, at.scope) {
            scope.last_completed = last;
        }
        let (output, failure) = (Payload::null(), ReplacedFailure::default());
        self.publish(at.execution, ExecutionEvent::NodeCompleted { node, output, cases: 0, degraded: false, failure });
    }

    pub(super) fn on_failed(&mut self, at: At, failure: Failure, handled: bool) {
        self.begin_node(at);
        let node = self.node_ref(at);
        if let Some(record) = self.record_mut(at) {
            record.output = None;
            record.failure = Some(Box::new(failure.clone()));
        }
        self.end(at, NodeState::Failed);
        self.publish(at.execution, ExecutionEvent::NodeFailed { node, failure, handled });
    }

    pub(super) fn on_skipped(&mut self, at: At) {
        if self.record_mut(at).is_some_and(|record| std::mem::take(&mut record.held))
            && let Some(scope) = self.scope_mut(at.execution, at.scope)
        {
            scope.held.retain(|node| *node != at.node);
        }
        self.begin_node(at);
        let node = self.node_ref(at);
        self.end(at, NodeState::Skipped);
        self.publish(at.execution, ExecutionEvent::NodeSkipped(node));
    }

    /// The condition of a join is not true yet. The node waits for its next path.
    pub(super) fn on_postponed(&mut self, at: At) {
        self.release(at);
        let Some(record) = self.record_mut(at) else { return };
        record.state = NodeState::Pending;
        record.started_at = None;
        record.visit = record.visit.saturating_sub(1);
        let progress = std::mem::take(&mut record.progress);
        self.forget(at, progress);
        let Some(scope) = self.scope_mut(at.execution, at.scope) else { return };
        scope.live -= 1;
        let next = scope.held.pop_front();
        self.may_rest(at.execution);
        self.go_on(at.execution, at.scope, next);
    }

    pub(super) fn on_cancelled(&mut self, at: At) {
        let node = self.node_ref(at);
        self.end(at, NodeState::Cancelled);
        self.publish(at.execution, ExecutionEvent::NodeCancelled(node));
    }

    /// Ends a node: removes it from queue, timers and evaluation requests, and adds the steps that continue its edges
    /// or list, and its scope.
    fn end(&mut self, at: At, state: NodeState) {
        self.release(at);
        let now = self.now;
        let Some(record) = self.record_mut(at) else { return };
        assert!(!record.ended(), "a node ends once per visit");
        record.state = state;
        record.ended_at = Some(now);
        record.token = Token(0);
        record.worker = None;
        record.after_stop = None;
        record.with = None;
        let total = record.total.take();
        if !matches!(record.progress, Progress::None) {
            let progress = std::mem::take(&mut record.progress);
            self.forget(at, progress);
        }
        self.clear_timer(total);
        let Some(scope) = self.scope_mut(at.execution, at.scope) else { return };
        if state == NodeState::Completed {
            scope.last_completed = Some(at.node);
        }
        scope.live -= 1;
        scope.left -= 1;
        let next = scope.held.pop_front();
        // The remaining live nodes may all be waiting for timers. If no node is live, the scope continues, and the
        // following steps mark the execution if it becomes idle.
        let others = scope.live > 0;
        if others {
            self.may_rest(at.execution);
        }
        self.want(Work::Ended(at, 0));
        self.go_on(at.execution, at.scope, next);
    }

    /// Adds the steps that continue a scope instance in which less runs. `next` is the node that waited for that.
    pub(super) fn go_on(&mut self, execution: ExecutionId, scope: ScopeId, next: Option<NodeIx>) {
        if let Some(node) = next {
            let next = At { execution, scope, node };
            if let Some(record) = self.record_mut(next) {
                record.held = false;
            }
            self.want(Work::Begin(next));
        }
        self.want(Work::Settle(execution, scope));
    }

    /// Whether an execution is open; for tests and assertions.
    #[must_use]
    pub fn is_open(&self, id: ExecutionId) -> bool {
        self.shard(id.shard()).is_some_and(|shard| shard.executions.contains(id))
    }
}
