//! Called executions, and signals.

use crate::ids::ExecutionId;
use crate::output::{ExecutionEvent, NodeState, Outcome};
use crate::payload::Payload;
use crate::quarantine::AddedField;
use crate::signals::{Kept, Mailbox};
use crate::state::{Called, Caller, Ending, Listening, Progress, Shard, State};
use crate::work::{At, Work};

impl State {
    pub(super) fn on_call_prepared(&mut self, at: At, called: Called) {
        if let Some(record) = self.record_mut(at) {
            record.attempt += 1;
            record.progress = Progress::Call(Box::new(called));
        }
    }

    /// Joins a node and the execution that it has called. `depth` is 0 if the node does not wait for it.
    pub(super) fn on_call_begun(&mut self, at: At, execution: ExecutionId, depth: u8) {
        self.release(at);
        self.begin_total(at);
        let node = self.node_ref(at);
        let input = match self.record_mut(at).map(|record| &mut record.progress) {
            Some(Progress::Call(called)) => std::mem::replace(&mut called.input, Payload::null()),
            _ => Payload::null(),
        };
        if depth > 0 {
            if let Some(record) = self.record_mut(at) {
                record.state = NodeState::Waiting;
                if let Progress::Call(called) = &mut record.progress {
                    called.execution = Some(execution);
                }
            }
            self.may_rest(at.execution);
        }
        if let Some(called) = self.execution_mut(execution) {
            called.caller.0 = Some(Box::new(Caller { at, depth }));
        }
        self.publish(at.execution, ExecutionEvent::Called { node, execution, input });
    }

    /// Tells a node that the execution that it has called has ended.
    pub(super) fn on_called_ended(&mut self, at: At, id: ExecutionId, outcome: Outcome) {
        self.wake(at.execution);
        if let Some(record) = self.record_mut(at)
            && let Progress::Call(called) = &mut record.progress
            && called.execution == Some(id)
        {
            called.ending = Some(match outcome {
                Outcome::Completed(output) => Ending::Completed(Some(output)),
                Outcome::Failed(failure) => Ending::Failed(failure),
                Outcome::Cancelled(reason) => Ending::Cancelled(reason),
            });
            self.want(Work::Loop(at));
        }
    }

    pub(super) fn on_call_stopped(&mut self, id: ExecutionId, reason: Box<str>) {
        self.wake(id);
        let root = self.live_scope(id, crate::ids::ScopeId(0));
        if root.is_some_and(|(_, root)| !root.is_cancelled()) {
            self.publish(id, ExecutionEvent::CancelRequested { reason: reason.clone(), by: AddedField::default() });
            self.on_scope_stopping(id, crate::ids::ScopeId(0), Ending::Cancelled(reason));
            if self.policies().has_pauses() {
                self.want(Work::Pause(id));
            }
        }
    }

    /// The end of the attempt follows in the same step.
    pub(super) fn on_send_begun(&mut self, at: At) {
        self.begin_node(at);
        self.release(at);
        self.begin_total(at);
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Waiting;
            record.attempt += 1;
        }
    }

    /// A `wait` follows the changes of its execution. `was_false` is whether its condition was just evaluated.
    pub(super) fn on_watching(&mut self, at: At, was_false: bool) {
        if was_false {
            self.release(at);
            self.begin_total(at);
        }
        if let Some(record) = self.record_mut(at) {
            record.progress = Progress::Watch { changed: false };
            if was_false {
                record.state = NodeState::Waiting;
                // The next evaluation does not decide again whether the node starts.
                record.attempt = 1;
            }
        }
        if let Some(execution) = self.execution_mut(at.execution) {
            execution.watchers.0.change(|watchers| watchers.insert((at.scope, at.node)));
        }
        self.may_rest(at.execution);
    }

    /// Something changed while a condition was being evaluated.
    pub(super) fn on_condition_outdated(&mut self, at: At) {
        if let Some(record) = self.record_mut(at) {
            record.progress = Progress::Watch { changed: true };
        }
    }

    /// Evaluates the conditions again that the changes of an entry may have made true. This happens with the next entry,
    /// once for all changes.
    pub(crate) fn notify_watchers(&mut self) {
        let mut changed = std::mem::take(&mut self.changed);
        changed.sort_unstable();
        changed.dedup();
        for id in changed {
            let Some(execution) = self.open(id) else { continue };
            let watchers: Vec<_> = execution.watchers.0.get().into_iter().flatten().copied().collect();
            watchers.into_iter().for_each(|(scope, node)| self.want(Work::Loop(At { execution: id, scope, node })));
        }
    }

    pub(super) fn on_listening(&mut self, at: At, key: Option<Box<str>>) {
        self.begin_node(at);
        self.release(at);
        self.begin_total(at);
        let now = self.now;
        if let Some(record) = self.record_mut(at) {
            record.state = NodeState::Waiting;
            record.progress = Progress::Receive(Box::new(Listening { key, signal: None }));
        }
        let node = self.node_ref(at);
        self.publish(at.execution, ExecutionEvent::NodeStarted(node));
        let Some(mailbox) = self.mailbox_of(at) else { return };
        let Some(shard) = self.shard_mut(mailbox.shard(self.config.shards)) else { return };
        match shard.signals.0.take(&mailbox, now) {
            Some(signal) => self.deliver(at, &mailbox, signal),
            None => {
                shard.signals.0.wait(mailbox, at);
                self.may_rest(at.execution);
            }
        }
    }

    pub(super) fn on_signalled(&mut self, mailbox: Mailbox, signal: Kept) {
        let now = self.now;
        let Some(shard) = self.shard_mut(mailbox.shard(self.config.shards)) else { return };
        match shard.signals.0.next_waiting(&mailbox) {
            Some(at) => self.deliver(at, &mailbox, signal),
            None => {
                shard.signals.0.expire(now);
                if signal.until > now {
                    shard.signals.0.keep(mailbox, signal);
                }
            }
        }
    }

    fn deliver(&mut self, at: At, mailbox: &Mailbox, signal: Kept) {
        self.wake(at.execution);
        if self.at(at).is_some_and(|found| found.record.progress.is_loop()) {
            self.gather_signal(at, mailbox, signal);
            return;
        }
        if let Some(record) = self.record_mut(at)
            && let Progress::Receive(listening) = &mut record.progress
        {
            listening.signal = Some(signal);
        }
        self.want(Work::Loop(at));
    }

    pub(super) fn on_received(&mut self, at: At) {
        if let Some(record) = self.record_mut(at) {
            record.progress = Progress::None;
        }
    }

    /// Forgets that a node that has ended waits for a signal. A signal that it was about to receive goes back.
    pub(super) fn stop_listening(&mut self, at: At, listening: Listening) {
        let Some(mailbox) = self.mailbox_with(at, listening.key) else { return };
        match listening.signal {
            None => {
                if let Some(shard) = self.shard_mut(mailbox.shard(self.config.shards)) {
                    shard.signals.0.forget(&mailbox, at);
                }
            }
            Some(signal) => self.return_signal(&mailbox, signal),
        }
    }

    /// Gives a signal to the next node that waits for it, or keeps it in front of the others.
    pub(super) fn return_signal(&mut self, mailbox: &Mailbox, signal: Kept) {
        let now = self.now;
        let Some(shard) = self.shard_mut(mailbox.shard(self.config.shards)) else { return };
        match shard.signals.0.next_waiting(mailbox) {
            Some(next) => self.deliver(next, mailbox, signal),
            None if signal.until > now => shard.signals.0.give_back(mailbox.clone(), signal),
            None => {}
        }
    }

    fn mailbox_of(&self, at: At) -> Option<Mailbox> {
        let Progress::Receive(listening) = &self.at(at)?.record.progress else { return None };
        self.mailbox_with(at, listening.key.clone())
    }

    /// The mailbox of a `receive` with this key.
    fn mailbox_with(&self, at: At, key: Option<Box<str>>) -> Option<Mailbox> {
        let found = self.at(at)?;
        let nova_program::NodeKind::Receive(receive) = &found.node.kind else { return None };
        let (signal, namespace) = (receive.signal.clone(), found.execution.workflow.namespace.as_ref().into());
        Some(match key {
            Some(key) => Mailbox::Key { namespace, signal, key },
            None => Mailbox::Execution(at.execution, signal),
        })
    }

    /// Unpacks an execution, if it is parked.
    pub(super) fn wake(&mut self, id: ExecutionId) {
        let Some(shard) = self.shards.get_mut(usize::from(id.shard().0)) else { return };
        if shard.executions.sleeps(id) {
            let Shard { executions, .. } = std::sync::Arc::make_mut(shard);
            executions.wake(id, &self.catalogue.versions);
            self.may_rest(id);
        }
    }
}
