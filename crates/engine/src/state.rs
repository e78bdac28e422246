//! The replicated state, as plain data.
//!
//! All fields are public, so that other crates can write and read snapshots. Only [`crate::evolve`] changes the state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use nova_program::{BodyIx, NodeIx, VarIx};

use crate::code::{Code, Compact};
use crate::derived::Derived;
use crate::executions::Executions;
use crate::ids::{Epoch, ExecutionId, Offset, OwnerId, ScopeId, Seq, SessionId, ShardId, TimeMs, Token, WorkerId};
use crate::input::{Namespace, ReplyTo, SettingName, Trigger};
use crate::kept::Kept;
use crate::limiters::{LimiterName, Limiters};
use crate::limits::Config;
use crate::output::{ExecutionEvents, Message, NodeState, Subject};
use crate::payload::{Failure, Payload, TraceContext};
use crate::policies::Policies;
use crate::quarantine::{AddedField, Quarantine};
use crate::rare::Rare;
use crate::signals::Mailboxes;
use crate::sorted::Sorted;
use crate::timers::Timers;
use crate::work::{At, Work};

pub use crate::phase::{AfterUndo, Ending, Handling, HandlingStep, Phase};
pub use crate::progress::{Arrivals, Called, Check, Items, Limited, Listening, Outputs, Progress, Rounds};
pub use crate::queue::{Backlog, Class, QUARANTINED, Queue, QueueKey, Queued};
pub use crate::scopes::Scopes;

/// The state that the members of a group replicate.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct State {
    /// Settings that are fixed when the cluster is created.
    pub config: Config,
    /// Feature level. New behaviour takes effect from a level on, so that members with different builds decide alike.
    pub level: u32,
    /// Time of the last entry.
    pub now: TimeMs,
    /// Position of the last entry. The random part of retry delays is derived from it.
    pub index: u64,
    /// The next token.
    pub next_token: u64,
    /// Number of the next timer. It distinguishes and orders timers that are due in the same millisecond.
    pub next_timer: u64,
    /// Number of the next task in the ready queue.
    pub next_queue: u64,
    /// Workflows, namespaces, triggers.
    pub catalogue: Catalogue,
    /// Workers and their sessions.
    pub workers: Workers,
    /// Shards by number. Each is shared with the copies from which snapshots are written, and is copied when it
    /// changes.
    pub shards: Vec<Arc<Shard>>,
    /// Tasks that wait for a slot.
    pub queue: Queue,
    /// Limits with a key, and the nodes that wait for them.
    pub limiters: AddedField<Arc<Limiters>>,
    /// Index of pauses, limits and quotas.
    pub policies: Derived<Policies>,
    /// Timers that are set.
    pub timers: Timers,
    /// Remaining steps of cascades.
    pub work: VecDeque<Work>,
    /// Events of the entry being applied; empty between entries.
    pub pending: Vec<ExecutionEvents>,
    /// Executions that have changed and have nodes that wait for a condition; empty between entries.
    pub changed: Vec<ExecutionId>,
    /// Executions that may have become idle, to be checked at the end of the entry; empty between entries.
    pub resting: Vec<ExecutionId>,
}

/// Due time and number of a timer.
pub type TimerId = (TimeMs, u64);

/// A name within a namespace: namespace and name.
pub type FullName = (Box<str>, Box<str>);

/// What a worker can carry out: its pool and kinds. Many workers share the same combination.
pub type Ability = (Arc<str>, Arc<BTreeSet<Box<str>>>);

/// Workflows, namespaces, triggers.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct Catalogue {
    /// Number that grows with each change of the catalogue.
    pub revision: u64,
    /// Namespaces by name.
    pub namespaces: BTreeMap<Box<str>, NamespaceRecord>,
    /// All versions of all workflows, in the order in which they were added. The index is [`WorkflowVersion::number`].
    pub versions: Vec<Arc<WorkflowVersion>>,
    /// Versions of each workflow, by namespace and name. Version n has index n − 1.
    pub workflows: BTreeMap<FullName, Vec<Arc<WorkflowVersion>>>,
    /// Triggers by namespace and id.
    pub triggers: BTreeMap<FullName, Arc<Trigger>>,
    /// Settings by kind, namespace and name.
    pub settings: AddedField<BTreeMap<SettingName, Bytes>>,
}

/// A namespace and its usage.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct NamespaceRecord {
    /// Definition of the namespace.
    pub spec: Namespace,
    /// Open executions.
    pub open: u64,
    /// Remembered idempotency keys.
    pub keys: u64,
}

/// One version of a workflow.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkflowVersion {
    /// Tenant.
    pub namespace: Arc<str>,
    /// Name.
    pub name: Arc<str>,
    /// Index in [`Catalogue::versions`].
    pub number: u32,
    /// Number of the version within its workflow, from 1.
    pub version: u32,
    /// blake3 of the document.
    pub hash: [u8; 32],
    /// Compiled form.
    pub program: Code,
    /// The document.
    pub document: Compact,
    /// Time at which the version was added.
    pub created_at: TimeMs,
}

// The hash of the document covers both the document and the program.
impl Hash for WorkflowVersion {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.namespace, &self.name, self.number, self.version, self.hash, self.created_at).hash(hasher);
    }
}

/// All workers, with indexes.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct Workers {
    /// Workers by number. Worker n has index n − 1.
    pub all: Vec<Worker>,
    /// Numbers of the workers by name.
    pub by_name: BTreeMap<Box<str>, WorkerId>,
    /// Number of the newest session.
    pub last_session: SessionId,
    /// Workers that can get ordinary tasks, by their ability: (free slots, worker). Each has an open session and a free
    /// slot, and is neither draining nor quarantined.
    pub free: BTreeMap<Ability, BTreeSet<(u32, WorkerId)>>,
    /// Number of workers with an open session, per inbox.
    pub inboxes: BTreeMap<u32, u32>,
    /// Workers that take only quarantined tasks.
    pub quarantined: AddedField<BTreeSet<WorkerId>>,
}

/// A worker and its leases.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Worker {
    /// Its number.
    pub id: WorkerId,
    /// Its name.
    pub name: Box<str>,
    /// Its pool.
    pub pool: Arc<str>,
    /// Kinds of tasks that it can carry out.
    pub kinds: Arc<BTreeSet<Box<str>>>,
    /// Labels, for display only.
    pub labels: Vec<(Box<str>, Box<str>)>,
    /// Number of slots.
    pub capacity: u32,
    /// The newest session under this name.
    pub session: SessionId,
    /// Whether that session is open.
    pub open: bool,
    /// Whether it is draining and gets no new leases.
    pub draining: bool,
    /// Partition of the task topic that it reads.
    pub inbox: u32,
    /// Random number of the process that registered.
    pub boot: u64,
    /// Open leases, including those that are being revoked. Their number is the number of slots in use, which is stored
    /// nowhere else.
    pub leases: BTreeMap<Token, Lease>,
    /// Set while the worker takes only quarantined tasks.
    pub quarantine: AddedField<Option<Quarantine>>,
}

impl Worker {
    /// Its pool and kinds.
    #[must_use]
    pub fn ability(&self) -> Ability {
        (Arc::clone(&self.pool), Arc::clone(&self.kinds))
    }

    /// Number of free slots.
    #[must_use]
    pub fn free(&self) -> u32 {
        self.capacity.saturating_sub(self.leases.len() as u32)
    }

    /// Number of free slots, if there are any and the worker can get ordinary tasks.
    #[must_use]
    pub fn free_for_work(&self) -> Option<u32> {
        Some(self.free()).filter(|free| *free > 0 && self.open && !self.draining && self.quarantine.0.is_none())
    }
}

/// The right to carry out one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lease {
    /// Execution to which the node belongs.
    pub execution: ExecutionId,
    /// Scope instance.
    pub scope: ScopeId,
    /// Node.
    pub node: NodeIx,
    /// Number of the assignment in the outbox of the shard.
    pub assigned: Seq,
    /// Whether the lease is being revoked: the worker has yet to stop the attempt.
    pub revoking: bool,
}

/// One shard.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Shard {
    /// Its number.
    pub id: ShardId,
    /// Current epoch.
    pub epoch: Epoch,
    /// Current owner. `None` before the first grant and after a recovery.
    pub owner: Option<OwnerId>,
    /// Next offset of the command partition.
    pub next_offset: Offset,
    /// Checksum of the record before `next_offset`.
    pub before: u64,
    /// Open executions.
    pub executions: Executions,
    /// Remembered idempotency keys by namespace and key.
    pub keys: Sorted<(Arc<str>, Arc<str>), KeyRecord>,
    /// Highest number by namespace and source.
    pub sources: Sorted<(Arc<str>, Box<str>), u64>,
    /// Pending evaluation requests.
    pub offers: BTreeMap<Token, OfferRecord>,
    /// Messages that still have to be published.
    pub outbox: Outbox,
    /// Signals, and the nodes that wait for them.
    pub signals: AddedField<Mailboxes>,
}

/// Messages that are not acknowledged yet, in order and without gaps.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct Outbox {
    /// Highest number acknowledged by the bus.
    pub acked: Seq,
    /// The messages, numbered from `acked + 1`.
    pub messages: VecDeque<Arc<Message>>,
    /// Estimated size of the messages, in bytes.
    pub bytes: u64,
}

impl Outbox {
    /// Number of the newest message.
    #[must_use]
    pub fn last(&self) -> Seq {
        Seq(self.acked.0 + self.messages.len() as u64)
    }
}

/// An idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyRecord {
    /// Execution that was started with the key.
    pub execution: ExecutionId,
    /// Workflow version of that execution.
    pub version: u32,
    /// Hash of workflow and input.
    pub content_hash: [u8; 32],
    /// Time at which the key is deleted; `None` while the execution is open.
    pub until: Option<TimeMs>,
}

/// A pending evaluation request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct OfferRecord {
    /// Execution that waits for the evaluation.
    pub execution: ExecutionId,
    /// Scope instance.
    pub scope: ScopeId,
    /// The expressions to evaluate.
    pub subject: Subject,
    /// Time at which the request was created.
    pub at: TimeMs,
    /// Seed of the random functions.
    pub seed: u64,
}

/// An open execution.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Execution {
    /// Its id.
    pub id: ExecutionId,
    /// Workflow version that it runs.
    pub workflow: Arc<WorkflowVersion>,
    /// Input.
    pub input: Payload,
    /// Time at which it was accepted.
    pub started_at: TimeMs,
    /// What started it: `api` or `trigger:<id>`.
    pub started_by: Box<str>,
    /// Labels.
    pub labels: Vec<(Box<str>, Box<str>)>,
    /// Its idempotency key.
    pub key: Option<Box<str>>,
    /// Request that is answered when it ends.
    pub reply_at_end: Option<ReplyTo>,
    /// Trace context.
    pub trace: Option<Arc<TraceContext>>,
    /// Number of its last event.
    pub events: u64,
    /// Live scope instances.
    pub scopes: Scopes,
    /// Number of the next scope instance.
    pub next_scope: u32,
    /// Timer of the total timeout.
    pub total: Option<TimerId>,
    /// Tokens of the pending evaluation requests.
    pub offers: BTreeSet<Token>,
    /// Those that read a variable.
    pub readers: Readers,
    /// What only few executions have.
    pub extras: AddedField<Rare<Extras>>,
    /// Nodes that wait for a condition.
    pub watchers: Watchers,
    /// Scope instances that have completed and can be undone.
    pub kept: AddedField<Kept>,
    /// The node that has called it.
    pub caller: AddedField<Option<Box<Caller>>>,
    /// Position of its events in [`State::pending`] while an entry is applied.
    pub pending: Pending,
}

/// What only few executions have.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct Extras {
    /// Output and chosen cases of nodes of the outermost scope that do not run, because an earlier execution did it.
    /// Those without output are skipped.
    pub earlier: BTreeMap<NodeIx, (Option<Payload>, u64)>,
    /// Set while the execution is suspended.
    pub suspension: Option<Suspension>,
    /// Permits that the execution holds until it ends.
    pub permits: Vec<LimiterName>,
}

/// The suspension of an execution.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Suspension {
    /// Its start.
    pub since: TimeMs,
    /// Steps that are taken when the execution continues.
    pub work: Vec<Work>,
    /// Whether it ends by itself when no pause concerns the execution any more.
    pub by_pause: bool,
}

impl Execution {
    /// Its suspension, if it is suspended.
    #[must_use]
    pub fn suspension(&self) -> Option<&Suspension> {
        self.extras.0.get()?.suspension.as_ref()
    }

    /// The result that a node of the outermost scope takes over from an earlier execution.
    #[must_use]
    pub fn earlier(&self, node: NodeIx) -> Option<&(Option<Payload>, u64)> {
        self.extras.0.get()?.earlier.get(&node)
    }
}

/// The node that has called an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    /// The node.
    pub at: At,
    /// Number of executions that wait for this one, directly or through others; 0 if the node does not wait.
    pub depth: u8,
}

/// Pending evaluation requests by the variables that they read, each with its scope instance.
pub type Readers = Derived<Rare<BTreeMap<(ScopeId, VarIx), BTreeSet<Token>>>>;

/// Nodes that wait for a condition.
pub type Watchers = Derived<Rare<BTreeSet<(ScopeId, NodeIx)>>>;

/// Position of an execution's events in [`State::pending`]. It has no meaning between entries.
pub type Pending = Derived<u32>;

/// A scope instance: one run of a body.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Scope {
    /// The body.
    pub body: BodyIx,
    /// Scope instance and node to which it belongs; `None` for the root. A `catch` clause or `finally` belongs to a scope
    /// instance itself, and has [`HANDLER`] in place of the node.
    pub parent: Option<(ScopeId, NodeIx)>,
    /// What it is to its parent.
    pub role: AddedField<Role>,
    /// Number of the item, of the round, or of the attempt of its node, from 0.
    pub index: u32,
    /// Current phase.
    pub phase: Phase,
    /// States of its nodes, in order of the body.
    pub nodes: Vec<NodeRecord>,
    /// Values of its variables, in order of the body.
    pub vars: Vec<Variable>,
    /// Number of nodes that have started and not ended.
    pub live: u32,
    /// Number of nodes that have not ended (only for a graph).
    pub left: u32,
    /// Whether no further step of a list will start.
    pub at_end: bool,
    /// The last step that completed (list).
    pub last_completed: Option<NodeIx>,
    /// Nodes that are ready to start, but wait because of the `parallel` limit.
    pub held: VecDeque<NodeIx>,
    /// Number of steps that have begun after the first one (only for a list with jumps back).
    pub steps: AddedField<u32>,
}

impl Scope {
    /// Whether it was cancelled.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        match &self.phase {
            Phase::Stopping(ending) => matches!(ending, Ending::Cancelled(_)),
            Phase::Handling(handling) => matches!(handling.ending, Ending::Cancelled(_)),
            Phase::Body | Phase::Output(_) => false,
        }
    }
}

/// Stands for the node of a scope instance that belongs to another scope instance.
pub const HANDLER: NodeIx = NodeIx(u32::MAX);

/// What a scope instance is to its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Role {
    /// A body of the parent node.
    #[default]
    Body,
    /// The `catch` clause that handles the failure of the parent scope instance.
    Catch,
    /// The `finally` of the parent scope instance.
    Finally,
    /// Undoes the parent scope instance, or a scope instance that completed in it.
    Undo,
    /// An item or round of a loop in the parent scope instance. The loop has ended without it.
    Detached,
}

/// A variable of a scope instance.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Variable {
    /// Its value.
    pub value: Payload,
    /// Number of writes. Nothing reads it, but it is part of the hash that members of all builds compare.
    pub version: u32,
}

/// A node of a live scope instance.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct NodeRecord {
    /// Current state.
    pub state: NodeState,
    /// Number of incoming edges that are alive.
    pub arrived: u16,
    /// Number of incoming edges that are dead.
    pub dead: u16,
    /// Whether it is in [`Scope::held`], which must contain a node only once, even if several edges start it.
    pub held: bool,
    /// How often it has started.
    pub visit: u16,
    /// Number of attempts that have started.
    pub attempt: u32,
    /// How often it was on a lost worker together with other tasks. Such a loss does not count as an attempt.
    pub losses: AddedField<u8>,
    /// Token of its evaluation request or lease; 0 if it has none.
    pub token: Token,
    /// Worker that holds its lease.
    pub worker: Option<WorkerId>,
    /// What happens once the worker has stopped the revoked attempt, or the child scopes have ended.
    pub after_stop: Option<Box<AfterStop>>,
    /// Timer that ends its current state.
    pub timer: Option<TimerId>,
    /// Timer of the total timeout.
    pub total: Option<TimerId>,
    /// Its place in the ready queue.
    pub queued: Option<QueueKey>,
    /// Chosen cases: bit n is case n.
    pub cases: u64,
    /// Number of live child scopes.
    pub children: u32,
    /// Its argument, once evaluated.
    pub with: Option<Payload>,
    /// Output of the work, then the final output.
    pub output: Option<Payload>,
    /// Error with which it failed.
    pub failure: Option<Box<Failure>>,
    /// Progress of its bodies.
    pub progress: Progress,
    /// Time at which it started.
    pub started_at: Option<TimeMs>,
    /// Time at which it ended.
    pub ended_at: Option<TimeMs>,
}

impl NodeRecord {
    /// The record of a node that has not started.
    #[must_use]
    pub fn pending() -> Self {
        Self {
            state: NodeState::Pending,
            arrived: 0,
            dead: 0,
            held: false,
            visit: 0,
            attempt: 0,
            losses: AddedField(0),
            token: Token(0),
            worker: None,
            after_stop: None,
            timer: None,
            total: None,
            queued: None,
            cases: 0,
            children: 0,
            with: None,
            output: None,
            failure: None,
            progress: Progress::None,
            started_at: None,
            ended_at: None,
        }
    }

    /// Whether the node has ended.
    #[must_use]
    pub fn ended(&self) -> bool {
        matches!(self.state, NodeState::Completed | NodeState::Failed | NodeState::Skipped | NodeState::Cancelled)
    }
}

/// What happens once a worker has stopped a revoked attempt, or the child scopes of a node have ended.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum AfterStop {
    /// The attempt failed; a retry policy may repeat it.
    FailAttempt(Failure),
    /// The node failed; no retry.
    Fail(Failure),
    /// The node is cancelled.
    Cancel,
}

/// What a timer does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// End the current state of a node: a wait, a retry delay, the queue timeout or the attempt timeout.
    Node(ExecutionId, ScopeId, NodeIx),
    /// Apply the total timeout of a node.
    NodeTotal(ExecutionId, ScopeId, NodeIx),
    /// Apply the total timeout of an execution.
    Execution(ExecutionId),
    /// Delete an idempotency key.
    Key(ShardId, Arc<str>, Arc<str>),
}
