//! Read access to the state.

use std::sync::Arc;

use nova_program::{NodeIx, NodeKind, Subject};
use xxhash_rust::xxh3::Xxh3;

use crate::decide::pick;
use crate::find::{port_alive, reads_of, scope_of_body};
use crate::ids::{ExecutionId, ScopeId, Seq, ShardId, TimeMs, Token};
use crate::input::Namespace;
use crate::limits::Config;
use crate::output::{ExecutionState, Message, NodeView, Offer};
use crate::payload::{Failure, Payload};
use crate::quarantine;
use crate::state::{
    Catalogue, Ending, Execution, Items, NamespaceRecord, NodeRecord, OfferRecord, Outbox, Phase, Progress, Queue,
    Scope, Shard, State, Workers, WorkflowVersion,
};

/// An open execution.
#[derive(Clone, Debug)]
pub struct ExecutionView {
    /// The execution itself.
    pub execution: Arc<Execution>,
    /// State of the execution, as the API shows it.
    pub state: ExecutionState,
}

/// Statistics of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardStats {
    /// Open executions.
    pub open: u64,
    /// Messages in the outbox.
    pub outbox_messages: u64,
    /// Estimated size of these messages, in bytes.
    pub outbox_bytes: u64,
    /// Pending evaluation requests.
    pub offers: u64,
    /// Remembered idempotency keys.
    pub keys: u64,
}

/// Statistics of the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupStats {
    /// Tasks that wait for a slot.
    pub queued: u64,
    /// Time since which the oldest of these tasks has waited.
    pub oldest_queued: Option<TimeMs>,
    /// Timers that are set.
    pub timers: u64,
    /// Open leases, including those that are being revoked.
    pub leases: u64,
    /// Slots of workers with an open session.
    pub slots: u64,
    /// Open sessions.
    pub sessions: u64,
}

impl State {
    /// The state of a new cluster. It contains only the namespace `default`.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let shards = (0..config.shards).map(|number| {
            Arc::new(Shard {
                id: ShardId(number),
                epoch: Default::default(),
                owner: None,
                next_offset: Default::default(),
                before: 0,
                executions: Default::default(),
                keys: Default::default(),
                sources: Default::default(),
                offers: Default::default(),
                outbox: Outbox::default(),
                signals: Default::default(),
            })
        });
        let default = Namespace { name: "default".into(), max_open_executions: 10_000_000, max_keys: 10_000_000 };
        let mut catalogue = Catalogue { revision: 1, ..Catalogue::default() };
        catalogue.namespaces.insert("default".into(), NamespaceRecord { spec: default, open: 0, keys: 0 });
        Self {
            shards: shards.collect(),
            config,
            level: 1,
            now: TimeMs(0),
            index: 0,
            next_token: 1,
            next_timer: 1,
            next_queue: 1,
            catalogue,
            workers: Workers::default(),
            queue: Queue::default(),
            limiters: Default::default(),
            policies: Default::default(),
            timers: Default::default(),
            work: Default::default(),
            pending: Vec::new(),
            changed: Vec::new(),
            resting: Vec::new(),
        }
    }

    /// Time at which the next entry is needed even if no command arrives: when a timer is due, or at once if a cascade
    /// is unfinished or free slots can be filled.
    #[must_use]
    pub fn next_due(&self) -> Option<TimeMs> {
        if !self.work.is_empty()
            || pick(self).is_some()
            || (quarantine::is_used(self) && quarantine::next(self).is_some())
        {
            return Some(self.now);
        }
        let timers = self.timers.first().map(|id| id.0);
        quarantine::next_due(self).map_or(timers, |due| Some(timers.map_or(due, |timers| timers.min(due))))
    }

    /// A hash over the whole state; equal on members that applied the same entries.
    #[must_use]
    pub fn hash(&self) -> u64 {
        let mut hasher = Xxh3::new();
        std::hash::Hash::hash(self, &mut hasher);
        hasher.digest()
    }

    /// Messages of a shard above `after`, in order; at most `max`.
    pub fn outbox(&self, shard: ShardId, after: Seq, max: usize) -> impl Iterator<Item = &Arc<Message>> {
        let outbox = self.shard(shard).map(|shard| &shard.outbox);
        let skip = outbox.map_or(0, |outbox| after.0.saturating_sub(outbox.acked.0)) as usize;
        outbox.into_iter().flat_map(move |outbox| outbox.messages.iter().skip(skip).take(max))
    }

    /// Evaluation requests of a shard with tokens above `after`, in order; at most `max`.
    #[must_use]
    pub fn offers(&self, shard: ShardId, after: Token, max: usize) -> Vec<Offer> {
        let Some(shard) = self.shard(shard) else { return Vec::new() };
        let above = shard.offers.range((std::ops::Bound::Excluded(after), std::ops::Bound::Unbounded));
        let versions = &self.catalogue.versions;
        above.take(max).filter_map(|(token, record)| offer(shard, versions, *token, record)).collect()
    }

    /// An open execution.
    #[must_use]
    pub fn execution(&self, id: ExecutionId) -> Option<ExecutionView> {
        let execution = self.shard(id.shard())?.executions.get(id, &self.catalogue.versions)?;
        let cancelling = execution.scopes.get(&ScopeId(0)).is_some_and(Scope::is_cancelled);
        let state = match cancelling {
            true => ExecutionState::Cancelling,
            false if execution.suspension().is_some() => ExecutionState::Suspended,
            false => ExecutionState::Running,
        };
        Some(ExecutionView { execution, state })
    }

    /// A version of a workflow; the newest if `version` is `None`.
    #[must_use]
    pub fn workflow(&self, namespace: &str, name: &str, version: Option<u32>) -> Option<&Arc<WorkflowVersion>> {
        let versions = self.catalogue.workflows.get(&(namespace.into(), name.into()))?;
        match version {
            None => versions.last(),
            Some(version) => versions.get((version as usize).wrapping_sub(1)),
        }
    }

    /// The highest number of a source that was decided.
    #[must_use]
    pub fn source_position(&self, shard: ShardId, namespace: &str, source: &str) -> Option<u64> {
        self.shard(shard)?.source(namespace, source)
    }

    /// Statistics of a shard.
    #[must_use]
    pub fn shard_stats(&self, shard: ShardId) -> ShardStats {
        self.shard(shard).map_or_else(ShardStats::default, |shard| ShardStats {
            open: shard.executions.len() as u64,
            outbox_messages: shard.outbox.messages.len() as u64,
            outbox_bytes: shard.outbox.bytes,
            offers: shard.offers.len() as u64,
            keys: shard.keys.len() as u64,
        })
    }

    /// Statistics of the group.
    #[must_use]
    pub fn group_stats(&self) -> GroupStats {
        let open = self.workers.all.iter().filter(|worker| worker.open);
        GroupStats {
            queued: self.queue.len(),
            oldest_queued: self.queue.oldest(),
            timers: self.timers.len() as u64,
            leases: self.workers.all.iter().map(|worker| worker.leases.len() as u64).sum(),
            slots: open.clone().map(|worker| u64::from(worker.capacity)).sum(),
            sessions: open.count() as u64,
        }
    }
}

fn offer(shard: &Shard, versions: &[Arc<WorkflowVersion>], token: Token, record: &OfferRecord) -> Option<Offer> {
    // An execution that waits for an evaluation is never parked.
    let execution = shard.executions.live(record.execution)?;
    let workflow = &execution.workflow;
    let program = &*workflow.program;
    let reads = reads_of(program, record.subject);
    let nodes = reads.nodes.iter().filter_map(|ix| node_view(execution, record, *ix));
    let vars = reads.vars.iter().filter_map(|ix| {
        let body = program.variables.get(ix.0 as usize)?.body;
        let (_, scope) = scope_of_body(execution, record.scope, body)?;
        let first = program.body(body).vars.start;
        Some((*ix, scope.vars.get((ix.0 - first) as usize)?.value.clone()))
    });
    let own = record.subject.node().and_then(|node| own_record(execution, record.scope, node));
    let (raw_output, index) = raw_output(execution, record, own);
    let failure = match record.subject {
        Subject::Catch(_) => caught(execution, record.scope),
        _ => own.and_then(|own| own.failure.as_deref()),
    };
    // The input of a called workflow is checked by the schema of that workflow.
    let workflow = match own.map(|own| &own.progress) {
        Some(Progress::Call(called)) if matches!(record.subject, Subject::Input(_)) => {
            versions.get(called.version as usize).unwrap_or(workflow)
        }
        _ => workflow,
    };
    Some(Offer {
        token,
        execution: record.execution,
        namespace: workflow.namespace.as_ref().into(),
        workflow: workflow.name.as_ref().into(),
        version: workflow.version,
        scope: record.scope,
        subject: record.subject,
        visit: own.map_or(1, |own| own.visit),
        now: record.at,
        seed: record.seed,
        input: reads.input.then(|| execution.input.clone()),
        nodes: nodes.collect(),
        vars: vars.collect(),
        raw_output,
        index,
        left: is_left(execution, record),
        failure: failure.cloned(),
        started_at: execution.started_at,
        started_by: execution.started_by.clone(),
        trace: execution.trace.clone(),
    })
}

/// The value that an evaluation reads as the output of its subject, and the number of the round or item.
fn raw_output(execution: &Execution, record: &OfferRecord, own: Option<&NodeRecord>) -> (Option<Payload>, u32) {
    match record.subject {
        Subject::Finish(_) => (own.and_then(|own| own.output.clone()), 0),
        Subject::Items(node) => {
            let progress = own_record(execution, record.scope, node).map(|own| &own.progress);
            let Some(Progress::Foreach(items)) = progress else { return (None, 0) };
            (items.list.clone(), items.begun + items.page.len() as u32)
        }
        Subject::Enough(node) => {
            let progress = own_record(execution, record.scope, node).map(|own| &own.progress);
            let Some(Progress::Foreach(items)) = progress else { return (None, 0) };
            let Items { succeeded, failed, total, .. } = &**items;
            (Some(Payload::Inline(format!("[{succeeded},{failed},{total}]").into())), 0)
        }
        Subject::ScopeOutput(body) => {
            let program = &*execution.workflow.program;
            let Some(scope) = execution.scopes.get(&record.scope) else { return (None, 0) };
            let owner = program.body(body).owner.map(|owner| &program.node(owner).kind);
            let last = scope.last_completed.filter(|_| matches!(owner, Some(NodeKind::Repeat(_))));
            let last = last.and_then(|node| own_record(execution, record.scope, node));
            (last.and_then(|last| last.output.clone()), scope.index)
        }
        Subject::Input(_) => match own.map(|own| &own.progress) {
            Some(Progress::Call(called)) => (Some(called.input.clone()), 0),
            _ => (None, 0),
        },
        Subject::Prepare(_) => (None, own.map_or(0, |own| own.attempt)),
        Subject::Fallback(_) | Subject::Catch(_) => (None, 0),
    }
}

/// Whether the round whose output is evaluated is the last one, because of a `break`.
fn is_left(execution: &Execution, record: &OfferRecord) -> bool {
    let round = execution.scopes.get(&record.scope).filter(|_| matches!(record.subject, Subject::ScopeOutput(_)));
    let of = round.and_then(|round| round.parent).and_then(|(scope, node)| own_record(execution, scope, node));
    matches!(of.map(|of| &of.progress), Some(Progress::Repeat(rounds)) if rounds.left)
}

/// The error that a `catch` clause may handle.
fn caught(execution: &Execution, scope: ScopeId) -> Option<&Failure> {
    match &execution.scopes.get(&scope)?.phase {
        Phase::Handling(handling) => match &handling.ending {
            Ending::Failed(failure) => Some(failure),
            Ending::Cancelled(_) | Ending::Completed(_) => None,
        },
        Phase::Body | Phase::Output(_) | Phase::Stopping(_) => None,
    }
}

fn own_record(execution: &Execution, scope: ScopeId, node: NodeIx) -> Option<&NodeRecord> {
    let scope = execution.scopes.get(&scope)?;
    scope.nodes.get(crate::find::position(&execution.workflow.program, scope.body, node)?)
}

fn node_view(execution: &Execution, reader: &OfferRecord, ix: NodeIx) -> Option<NodeView> {
    let program = &*execution.workflow.program;
    let (_, scope) = scope_of_body(execution, reader.scope, program.node(ix).body)?;
    let record = scope.nodes.get(crate::find::position(program, scope.body, ix)?)?;
    // The paths to a node with handlers lead to the group around it.
    let target = reader.subject.node().map(|node| program.own_group_of(node).unwrap_or(node));
    let arrived = target.is_some_and(|target| {
        let mut paths = program.edges_of(ix).iter().filter(|edge| edge.target == target);
        paths.any(|edge| port_alive(program, ix, record, edge.port))
    });
    Some(NodeView {
        node: ix,
        state: record.state,
        arrived,
        output: record.output.clone().filter(|_| record.ended()),
        failure: record.failure.as_deref().cloned(),
        attempts: record.attempt,
        started_at: record.started_at,
        ended_at: record.ended_at,
    })
}
