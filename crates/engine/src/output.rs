//! Outputs of the engine: verdicts on entries, messages of the outbox, evaluation requests, and events of executions.

use std::sync::Arc;

use nova_program::{BodyIx, NodeIx, VarIx};
pub use nova_program::{NodeState, Subject};

use crate::ids::{Epoch, ExecutionId, Offset, OwnerId, Seq, SessionId, TimeMs, Token, WorkerId};
use crate::input::{LeaseRef, ReplyTo};
use crate::payload::{Failure, Payload, TraceContext};
use crate::quarantine::AddedField;

/// Result of an entry. Identical on every member.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// The entry was applied.
    Applied(Applied),
    /// The entry was refused.
    Refused(Refusal),
}

/// Answer to the proposer of an applied entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Applied {
    /// To a proposal.
    Proposal {
        /// Next offset of the command partition.
        next_offset: Offset,
    },
    /// To a grant: all that the new owner needs to continue (rule 15 a).
    Granted(ShardPosition),
    /// To a registration.
    Registered(Registered),
    /// To a workflow version.
    Workflow {
        /// Number of the version with the submitted hash.
        version: u32,
        /// Whether the entry added this version. False if the newest version already had the hash.
        new: bool,
    },
    /// To any other entry.
    Done,
}

/// Ownership of a shard, and its positions in the command topic and in the outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardPosition {
    /// Current epoch.
    pub epoch: Epoch,
    /// Current owner. `None` before the first grant and after a recovery.
    pub owner: Option<OwnerId>,
    /// Next offset of the command partition.
    pub next_offset: Offset,
    /// Checksum of the record before `next_offset`; 0 at the start of the log.
    pub before: u64,
    /// The bus has acknowledged the outbox messages up to this number.
    pub outbox_acked: Seq,
    /// Highest number in the outbox.
    pub outbox_last: Seq,
}

/// The new session of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// Number of the worker.
    pub worker: WorkerId,
    /// Number of the session.
    pub session: SessionId,
    /// Partition of the task topic that the worker reads.
    pub inbox: u32,
}

/// Reason why an entry was refused.
#[derive(Clone, Debug, PartialEq)]
pub enum Refusal {
    /// The proposal has another epoch than the shard (rule 2). The sender is not the owner and drops the shard.
    StaleEpoch {
        /// Epoch of the shard.
        current: Epoch,
    },
    /// Records are missing before the first one of the proposal (rule 3).
    Gap {
        /// Next offset that the shard expects.
        next_offset: Offset,
    },
    /// The record before the proposal is not the one that was applied: the command topic was rewritten (rule 3).
    Rewritten {
        /// Next offset that the shard expects.
        next_offset: Offset,
        /// Checksum of the applied record before `next_offset`.
        expected: u64,
    },
    /// The outbox is full (rule 35). The shard accepts only watermarks and evaluations.
    OutboxFull,
    /// The cluster has no such shard.
    UnknownShard,
    /// A worker with this name has an open session (rule 21).
    NameTaken {
        /// The open session.
        session: SessionId,
    },
    /// `last_session` is not the last session under this name (rule 21).
    NotLastSession {
        /// The last session under this name.
        last: SessionId,
    },
    /// The worker has no open session with this number.
    NoSuchSession,
    /// The session still holds leases (rule 29).
    LeasesOpen {
        /// Number of open leases.
        count: u32,
    },
    /// The leader measured the silence of the worker in another term (rule 6).
    OtherTerm,
    /// All inboxes are full (rule 22).
    NoInbox,
    /// The namespace does not exist.
    UnknownNamespace,
    /// A field of the entry is not valid.
    Invalid {
        /// Names the field and what is allowed.
        what: Box<str>,
    },
    /// The entry names a trigger or worker that does not exist.
    NotFound,
    /// There is already a setting with this name.
    Exists,
    /// The namespace is in use.
    InUse {
        /// By what.
        what: Box<str>,
    },
}

/// A message of the outbox. It is published only after the entry that created it is committed.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Message {
    /// Number of the message in the outbox of its shard.
    pub seq: Seq,
    /// Time of the entry that created the message.
    pub at: TimeMs,
    /// Recipient and content.
    pub body: MessageBody,
}

/// Recipient and content of a message.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum MessageBody {
    /// To the inbox of a worker: run this attempt.
    Assign(Assignment),
    /// To the inbox of a worker: stop this attempt (rule 18).
    Revoke {
        /// Partition of the task topic.
        inbox: u32,
        /// Lease of the attempt.
        lease: LeaseRef,
    },
    /// To the inbox of a worker: its result was ignored, because the token is stale (rule 19).
    StaleToken {
        /// Partition of the task topic.
        inbox: u32,
        /// Lease that the result named.
        lease: LeaseRef,
    },
    /// To the inbox of an api process: the answer to a request.
    Reply {
        /// The request.
        to: ReplyTo,
        /// The answer.
        answer: Answer,
    },
    /// To the event topic: the events of one execution in one entry.
    Events(ExecutionEvents),
}

/// An attempt that is assigned to a worker.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Assignment {
    /// Partition of the task topic.
    pub inbox: u32,
    /// Lease of the attempt.
    pub lease: LeaseRef,
    /// Tenant.
    pub namespace: Box<str>,
    /// Kind of work.
    pub kind: Box<str>,
    /// Scope instance of the node.
    pub scope: crate::ids::ScopeId,
    /// Node.
    pub node: NodeIx,
    /// Id of the node in the document.
    pub node_id: Box<str>,
    /// How often the node has started, including this time.
    pub visit: u16,
    /// Attempt, from 1.
    pub attempt: u32,
    /// Argument of the task.
    pub with: Payload,
    /// Timeout of the attempt, in milliseconds from its start.
    pub attempt_timeout_ms: Option<u64>,
    /// Trace context of the execution.
    pub trace: Option<Arc<TraceContext>>,
}

/// An answer to a request.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Answer {
    /// The submission was accepted, now or earlier.
    Accepted {
        /// Id of the execution. If the submission is a repeat, this is the id of the first one.
        execution: ExecutionId,
        /// Workflow version that the execution runs.
        version: u32,
        /// Whether the submission is a repeat.
        repeated: bool,
    },
    /// The submission or cancel was rejected.
    Rejected {
        /// Execution that the submission or cancel names.
        execution: ExecutionId,
        /// Reason.
        why: Rejection,
    },
    /// The execution ended.
    Finished {
        /// Id of the execution.
        execution: ExecutionId,
        /// How the execution ended.
        outcome: Outcome,
    },
    /// The signal was sent.
    Signalled {
        /// Whether a node has received it. Otherwise it is kept, or was dropped.
        received: bool,
    },
    /// The execution is suspended or continues, from now on or since earlier.
    Suspended {
        /// Id of the execution.
        execution: ExecutionId,
        /// Whether it continues.
        resumed: bool,
    },
    /// The cancel was accepted.
    Cancelling {
        /// Id of the execution.
        execution: ExecutionId,
    },
}

/// Reason why a submission or cancel was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Rejection {
    /// The namespace does not exist.
    UnknownNamespace,
    /// The workflow version does not exist.
    UnknownWorkflow,
    /// The workflow version has another hash than the submission names.
    WorkflowChanged,
    /// The idempotency key was used with other content (rule 32).
    KeyConflict {
        /// Execution that was started with the key.
        first: ExecutionId,
    },
    /// The number of the source is not above the last one, so the submission is a repeat (rule 36).
    SourceRepeated {
        /// Last number of the source.
        last: u64,
    },
    /// The namespace has reached its maximum number of open executions.
    QuotaExecutions,
    /// The namespace has reached its maximum number of idempotency keys.
    QuotaKeys,
    /// The shard has reached its maximum number of open executions.
    BacklogFull,
    /// The execution id is already in use, or belongs to another shard.
    BadId,
    /// The execution does not exist or has ended.
    NotOpen,
    /// Too many signals wait for a node that receives them.
    SignalsFull,
    /// A field of the submission is not valid.
    Invalid {
        /// Names the field and what is allowed.
        what: Box<str>,
    },
    /// A quota of the namespace or workflow is used up.
    QuotaUsage {
        /// End of its period.
        until: TimeMs,
    },
}

/// How an execution ended.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Outcome {
    /// It completed with this output.
    Completed(Payload),
    /// It failed with this error.
    Failed(Failure),
    /// It was cancelled for this reason.
    Cancelled(Box<str>),
}

/// Events of one execution in one entry.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct ExecutionEvents {
    /// Id of the execution.
    pub execution: ExecutionId,
    /// Tenant.
    pub namespace: Box<str>,
    /// Number of the first event. The events of an execution are numbered from 1, without gaps.
    pub first_number: u64,
    /// The events, in order.
    pub events: Vec<ExecutionEvent>,
}

/// An event in the life of an execution.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum ExecutionEvent {
    /// The execution was accepted.
    Accepted {
        /// Name of its workflow.
        workflow: Box<str>,
        /// Version of the workflow.
        version: u32,
        /// What started the execution: `api` or `trigger:<id>`.
        started_by: Box<str>,
        /// Input.
        input: Payload,
        /// Labels.
        labels: Vec<(Box<str>, Box<str>)>,
        /// Trace context.
        trace: Option<Arc<TraceContext>>,
    },
    /// A scope instance began.
    ScopeEntered {
        /// Number of the scope instance.
        scope: crate::ids::ScopeId,
        /// Body that it runs.
        body: BodyIx,
        /// Scope instance that contains it.
        parent: crate::ids::ScopeId,
        /// Number of the item or round, from 0.
        index: AddedField<u32>,
    },
    /// A node began to wait for a timer.
    NodeStarted(NodeRef),
    /// A node has called a workflow.
    Called {
        /// The node.
        node: NodeRef,
        /// Execution of the called workflow.
        execution: ExecutionId,
        /// Its input. The called execution may refer to stored payloads of this one, which are kept with this event.
        input: Payload,
    },
    /// An attempt was leased to a worker.
    AttemptStarted {
        /// Node of the attempt.
        node: NodeRef,
        /// Number of the attempt, from 1.
        attempt: u32,
        /// Worker that received the lease.
        worker: WorkerId,
        /// Token of the lease.
        token: Token,
    },
    /// An attempt failed and will be repeated.
    AttemptFailed {
        /// Node of the attempt.
        node: NodeRef,
        /// Number of the attempt, from 1.
        attempt: u32,
        /// Error of the attempt.
        failure: Failure,
        /// Earliest time of the next attempt.
        retry_at: TimeMs,
    },
    /// A node completed.
    NodeCompleted {
        /// Node that completed.
        node: NodeRef,
        /// Output of the node.
        output: Payload,
        /// Chosen cases: bit n is case n.
        cases: u64,
        /// Whether the output is the fallback value of a failed node.
        degraded: bool,
        /// Error that was replaced by the fallback value.
        failure: ReplacedFailure,
    },
    /// A node failed, and is not retried.
    NodeFailed {
        /// Node that failed.
        node: NodeRef,
        /// Error of the node.
        failure: Failure,
        /// Whether an edge of the node handles the error. Otherwise the scope fails.
        handled: bool,
    },
    /// A node was skipped.
    NodeSkipped(NodeRef),
    /// A node was cancelled.
    NodeCancelled(NodeRef),
    /// A variable was written.
    VarSet {
        /// Scope instance that holds the variable.
        scope: crate::ids::ScopeId,
        /// Index of the variable.
        var: VarIx,
        /// New value.
        value: Payload,
    },
    /// A cancel was accepted.
    CancelRequested {
        /// Reason, for display only.
        reason: Box<str>,
        /// Who requested it. Empty if it is not known.
        by: AddedField<Box<str>>,
    },
    /// The execution was suspended.
    Suspended {
        /// Reason, for display only.
        reason: Box<str>,
        /// Who requested it. Empty if it is not known.
        by: AddedField<Box<str>>,
    },
    /// The execution continues.
    Resumed {
        /// Who requested it. Empty if it is not known.
        by: AddedField<Box<str>>,
    },
    /// The execution ended. This is its last event.
    Ended(Outcome),
    /// The submission was rejected. This is the only event of its id (rule 33).
    Rejected(Rejection),
    /// The processes of an attempt have used CPU time.
    CpuUsed {
        /// The node.
        node: NodeRef,
        /// The time in milliseconds.
        ms: u32,
    },
}

/// Error of a node whose output was replaced by its fallback value; for display only.
///
/// Older builds do not record this error. During an upgrade, members with old and new builds must compute the same hash
/// of the state. Therefore this value affects neither the hash nor the estimated size of a message.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReplacedFailure(pub Option<Box<Failure>>);

impl std::hash::Hash for ReplacedFailure {
    fn hash<H: std::hash::Hasher>(&self, _: &mut H) {}
}

/// A node of a live scope instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeRef {
    /// Scope instance.
    pub scope: crate::ids::ScopeId,
    /// Node.
    pub node: NodeIx,
    /// How often the node has started, including this time.
    pub visit: u16,
}

/// A request to the owner of a shard to evaluate expressions. It is part of the state, not a message (rule 13).
#[derive(Clone, Debug, PartialEq)]
pub struct Offer {
    /// Token of the request.
    pub token: Token,
    /// Execution that waits for the evaluation.
    pub execution: ExecutionId,
    /// Tenant.
    pub namespace: Box<str>,
    /// Workflow.
    pub workflow: Box<str>,
    /// Version.
    pub version: u32,
    /// Scope instance.
    pub scope: crate::ids::ScopeId,
    /// What is evaluated.
    pub subject: Subject,
    /// How often the node has started, including this time.
    pub visit: u16,
    /// Time of the entry that created the request. This is `now()` in the expressions.
    pub now: TimeMs,
    /// Seed of `random()` and `uuid()`.
    pub seed: u64,
    /// Input of the execution, if the expressions read it.
    pub input: Option<Payload>,
    /// Nodes that the expressions read.
    pub nodes: Vec<NodeView>,
    /// Variables that the expressions read.
    pub vars: Vec<(VarIx, Payload)>,
    /// Output of the work, for [`Subject::Finish`]; the output of the last step, for a round of a `repeat`; the list, for
    /// [`Subject::Items`].
    pub raw_output: Option<Payload>,
    /// Number of the round that has ended, or of the next item, from 0; for [`Subject::Prepare`], the number of earlier
    /// attempts.
    pub index: u32,
    /// Whether no further round follows, because `break` has ended the loop.
    pub left: bool,
    /// Error of the node or scope, for [`Subject::Fallback`] and [`Subject::Catch`].
    pub failure: Option<Failure>,
    /// Time at which the execution was accepted.
    pub started_at: TimeMs,
    /// What started the execution: `api` or `trigger:<id>`.
    pub started_by: Box<str>,
    /// Trace context of the execution.
    pub trace: Option<Arc<TraceContext>>,
}

/// What expressions can read of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeView {
    /// Index of the node.
    pub node: NodeIx,
    /// Its state.
    pub state: NodeState,
    /// Whether an edge from this node to the evaluated node is alive (for `merge`).
    pub arrived: bool,
    /// Its output, once completed.
    pub output: Option<Payload>,
    /// Its error, once failed.
    pub failure: Option<Failure>,
    /// Number of attempts so far.
    pub attempts: u32,
    /// Time at which the node started.
    pub started_at: Option<TimeMs>,
    /// Time at which the node ended.
    pub ended_at: Option<TimeMs>,
}

/// State of an execution, as the API shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ExecutionState {
    /// The execution is open.
    Running,
    /// The execution is suspended: nothing of it starts, and its timers stand still.
    Suspended,
    /// The cancel was accepted, and running attempts are being stopped.
    Cancelling,
    /// The execution succeeded.
    Completed,
    /// The execution ended with an error.
    Failed,
    /// The execution was cancelled.
    Cancelled,
}
