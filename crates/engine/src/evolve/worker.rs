//! Workers, sessions, leases.

use std::sync::Arc;

use nova_program::{NodeKind, With};

use crate::ids::{SessionId, TimeMs, Token, WorkerId};
use crate::input::{LeaseRef, Register};
use crate::limits;
use crate::output::{Assignment, ExecutionEvent, MessageBody, NodeRef, NodeState};
use crate::payload::Payload;
use crate::quarantine::{AddedField, Quarantine};
use crate::state::{AfterStop, Lease, QueueKey, State, Timer, Worker, WorkflowVersion};
use crate::work::At;

impl State {
    /// Changes a worker and updates the indexes of free slots and of quarantined workers.
    pub(super) fn change_worker(&mut self, id: WorkerId, change: impl FnOnce(&mut Worker)) {
        let Some(worker) = self.workers.all.get_mut((id.0 as usize).wrapping_sub(1)) else { return };
        let before = worker.free_for_work();
        let quarantined = worker.quarantine.0.is_some();
        let ability = worker.ability();
        change(worker);
        let after = worker.free_for_work();
        match worker.quarantine.0 {
            Some(_) if !quarantined => drop(self.workers.quarantined.0.insert(id)),
            None if quarantined => drop(self.workers.quarantined.0.remove(&id)),
            _ => {}
        }
        let moved = !(Arc::ptr_eq(&ability.0, &worker.pool) && Arc::ptr_eq(&ability.1, &worker.kinds));
        if before == after && !moved {
            return;
        }
        let ability_after = moved.then(|| worker.ability());
        if let Some(free) = before
            && let Some(set) = self.workers.free.get_mut(&ability)
        {
            set.remove(&(free, id));
            if let (Some(free), false) = (after, moved) {
                set.insert((free, id));
                return;
            }
            // Empty entries are removed, so that the index is equal to that of a state restored from a snapshot.
            if set.is_empty() {
                self.workers.free.remove(&ability);
            }
        }
        if let Some(free) = after {
            self.workers.free.entry(ability_after.unwrap_or(ability)).or_default().insert((free, id));
        }
    }

    pub(super) fn on_registered(&mut self, register: Register, id: WorkerId, session: SessionId, inbox: u32) {
        self.workers.last_session = session;
        if id.0 as usize == self.workers.all.len() + 1 {
            self.workers.by_name.insert(register.name.clone(), id);
            self.workers.all.push(Worker {
                id,
                name: register.name.clone(),
                pool: Arc::from(&*register.pool),
                kinds: Default::default(),
                labels: Vec::new(),
                capacity: 0,
                session: SessionId(0),
                open: false,
                draining: false,
                inbox,
                boot: 0,
                leases: Default::default(),
                quarantine: Default::default(),
            });
        }
        *self.workers.inboxes.entry(inbox).or_default() += 1;
        // The leases of the previous session are ended by the following steps, which release the slots in the new pool
        // of the worker. Therefore the slots are moved to that pool.
        let leases: Vec<_> =
            self.worker(id).map(|worker| worker.leases.values().copied().collect()).unwrap_or_default();
        leases.iter().for_each(|lease| self.slot_ended(id, lease));
        self.change_worker(id, |worker| {
            worker.pool = Arc::from(&*register.pool);
            worker.kinds = Arc::new(register.kinds.into_iter().collect());
            worker.labels = register.labels;
            worker.capacity = register.capacity;
            worker.session = session;
            worker.open = true;
            worker.draining = false;
            worker.inbox = inbox;
            worker.boot = register.boot;
        });
        for lease in &leases {
            let workflow = self.open(lease.execution).map(|execution| Arc::clone(&execution.workflow));
            if let (Some(worker), Some(workflow)) = (self.worker(id), workflow) {
                let pool = Arc::clone(&worker.pool);
                self.slot_begun(&pool, &workflow);
            }
        }
    }

    pub(super) fn on_session_ended(&mut self, id: WorkerId) {
        let Some(worker) = self.worker(id).filter(|worker| worker.open) else { return };
        let inbox = worker.inbox;
        if let Some(count) = self.workers.inboxes.get_mut(&inbox) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.workers.inboxes.remove(&inbox);
            }
        }
        self.change_worker(id, |worker| {
            worker.open = false;
            worker.quarantine = AddedField(None);
        });
    }

    pub(super) fn on_quarantined(&mut self, id: WorkerId, level: u8) {
        let until = TimeMs(self.now.0 + limits::QUARANTINE_MS);
        let first = Token(self.next_token);
        let waits = self.worker(id).is_none_or(|worker| worker.quarantine.0.is_none());
        let quarantine = (level > 0).then_some(Quarantine { level, first, until, waits });
        self.change_worker(id, |worker| worker.quarantine = AddedField(quarantine));
    }

    pub(super) fn on_leased(&mut self, at: At, key: QueueKey, id: WorkerId, token: Token) {
        self.used_token(token);
        let Some(workflow) = self.open(at.execution).map(|execution| Arc::clone(&execution.workflow)) else { return };
        let Some(class) = crate::find::class_of(workflow.program.node(at.node)) else { return };
        self.queue.remove(class, &workflow.namespace, key);
        let now = self.now;
        let Some(worker) = self.worker(id) else { return };
        let lease = LeaseRef { execution: at.execution, token, worker: id, session: worker.session };
        let (inbox, pool) = (worker.inbox, Arc::clone(&worker.pool));
        let Some(record) = self.record_mut(at) else { return };
        record.queued = None;
        record.state = NodeState::Running;
        record.token = token;
        record.worker = Some(id);
        record.attempt += 1;
        let old = record.timer.take();
        self.clear_timer(old);
        let Some(found) = self.at(at) else { return };
        let attempt_timeout_ms = found.node.timeouts.attempt_ms;
        let NodeKind::Work { kind, with, .. } = &found.node.kind else { return };
        let with = match (&found.record.with, with) {
            (Some(with), _) => with.clone(),
            (None, With::Constant(bytes)) => Payload::Inline(bytes::Bytes::copy_from_slice(bytes)),
            (None, With::Absent | With::Evaluated) => Payload::null(),
        };
        let (visit, attempt) = (found.record.visit, found.record.attempt);
        let assignment = Assignment {
            inbox,
            lease,
            namespace: Box::from(&*workflow.namespace),
            kind: kind.clone(),
            scope: at.scope,
            node: at.node,
            node_id: found.node.id.clone(),
            visit,
            attempt,
            with,
            attempt_timeout_ms,
            trace: found.execution.trace.clone(),
        };
        if let Some(ms) = attempt_timeout_ms {
            let due = TimeMs(now.0.saturating_add(ms));
            let timer = self.set_timer(due, Timer::Node(at.execution, at.scope, at.node));
            if let Some(record) = self.record_mut(at) {
                record.timer = Some(timer);
            }
        }
        let assigned = self.post(at.execution.shard(), MessageBody::Assign(assignment));
        let held = Lease { execution: at.execution, scope: at.scope, node: at.node, assigned, revoking: false };
        self.change_worker(id, |worker| {
            worker.leases.insert(token, held);
        });
        self.slot_begun(&pool, &workflow);
        let node = NodeRef { scope: at.scope, node: at.node, visit };
        self.publish(at.execution, ExecutionEvent::AttemptStarted { node, attempt, worker: id, token });
    }

    pub(super) fn on_lease_ended(&mut self, id: WorkerId, token: Token) {
        let lease = self.worker(id).and_then(|worker| worker.leases.get(&token)).copied();
        self.change_worker(id, |worker| {
            worker.leases.remove(&token);
        });
        let Some(lease) = lease else { return };
        self.slot_ended(id, &lease);
        let at = At { execution: lease.execution, scope: lease.scope, node: lease.node };
        if let Some(record) = self.record_mut(at)
            && record.token == token
        {
            record.worker = None;
            let timer = record.timer.take();
            self.clear_timer(timer);
        }
    }

    fn slot_begun(&mut self, pool: &Arc<str>, workflow: &WorkflowVersion) {
        self.queue.slot_begun(pool, &workflow.namespace);
        self.policies.0.count(workflow, pool, 1);
    }

    /// Releases the slot that the namespace of the lease uses in the pool of the worker.
    fn slot_ended(&mut self, id: WorkerId, lease: &Lease) {
        let (Some(worker), Some(execution)) = (self.worker(id), self.open(lease.execution)) else { return };
        let (pool, workflow) = (Arc::clone(&worker.pool), Arc::clone(&execution.workflow));
        self.queue.slot_ended(&pool, &workflow.namespace);
        self.policies.0.count(&workflow, &pool, -1);
    }

    pub(super) fn on_revoked(&mut self, at: At, after: AfterStop) {
        let Some(record) = self.record_mut(at) else { return };
        let (Some(id), token) = (record.worker, record.token) else { return };
        record.state = NodeState::Cancelling;
        record.after_stop = Some(Box::new(after));
        let timer = record.timer.take();
        self.clear_timer(timer);
        let Some(worker) = self.worker(id) else { return };
        let lease = LeaseRef { execution: at.execution, token, worker: id, session: worker.session };
        let inbox = worker.inbox;
        self.change_worker(id, |worker| {
            if let Some(lease) = worker.leases.get_mut(&token) {
                lease.revoking = true;
            }
        });
        self.post(at.execution.shard(), MessageBody::Revoke { inbox, lease });
    }
}
