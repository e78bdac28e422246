//! Internal events: the only way to change the state.

use std::sync::Arc;

use nova_program::{BodyIx, NodeIx, Subject, VarIx};

use crate::ids::{Epoch, ExecutionId, Offset, OwnerId, ScopeId, Seq, SessionId, ShardId, TimeMs, Token, WorkerId};
use crate::input::{LeaseRef, Namespace, PutWorkflow, Register, ReplyTo, Setting, SettingName, Submit, Trigger};
use crate::output::{Answer, Outcome, Rejection};
use crate::payload::{Failure, Payload};
use crate::signals::{Kept, Mailbox};
use crate::state::{AfterStop, AfterUndo, Called, Ending, Progress, QueueKey, Role, WorkflowVersion};
use crate::work::{At, Work};

/// How an item or round of a loop ended.
#[derive(Clone, Debug, PartialEq)]
pub enum IterationEnd {
    /// An item succeeded with this output.
    Completed(Payload),
    /// An item failed.
    Failed(Failure),
    /// An item was cancelled, because the loop ended early.
    Dropped,
    /// A round succeeded.
    Round {
        /// Its output.
        output: Payload,
        /// Whether another round may follow.
        again: bool,
        /// Delay before that, in milliseconds.
        pause_ms: u64,
    },
}

/// A change of the state. Applying it cannot fail.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A step was added to the work list.
    Wanted(Work),
    /// A submission was accepted.
    Submitted(Box<Submit>, Arc<WorkflowVersion>),
    /// A submission with this number of a source was decided.
    SourceAdvanced(ShardId, Arc<str>, Box<str>, u64),
    /// A submission was rejected, and the rejection is published.
    SubmissionRejected(ExecutionId, Box<str>, Rejection),
    /// An api process gets an answer.
    Replied(ShardId, ReplyTo, Answer),
    /// A worker is notified that the token of its result is stale.
    StaleTokenTold(ShardId, u32, LeaseRef),
    /// A cancel was accepted.
    CancelRequested(ExecutionId, Box<str>, Box<str>),
    /// An execution was suspended for this reason.
    Suspended(ExecutionId, Box<str>, Box<str>),
    /// A suspended execution continues.
    Resumed(ExecutionId, Box<str>),
    /// A task of a suspended execution has left the queue. It returns when the execution continues.
    Unqueued(At),
    /// A step of a cascade waits until its execution continues.
    WorkKept(Work),
    /// An evaluation request was created.
    Offered(ExecutionId, ScopeId, Subject, Token),
    /// An evaluation request was replaced, because a variable changed: old token, new token.
    Reoffered(ExecutionId, Token, Token),
    /// An evaluation request was answered.
    Evaluated(ExecutionId, Token),
    /// A node is ready, but waits because of the `parallel` limit of its scope.
    Held(At),
    /// A task waits for a slot. The argument is set if it was evaluated just now.
    Queued(At, Option<Payload>),
    /// A node waits until this time.
    Waiting(At, TimeMs),
    /// A scope instance began.
    ScopeEntered {
        /// Node to which it belongs.
        at: At,
        /// Number of the scope instance.
        scope: ScopeId,
        /// Its body.
        body: BodyIx,
        /// Number of the attempt, from 0.
        attempt: u32,
    },
    /// An `if` or `switch` chose these cases: bit n is case n.
    Chosen(At, u64),
    /// A `repeat` or `foreach` began.
    LoopBegun(At, Progress),
    /// An item or round of a loop began.
    IterationEntered {
        /// The loop.
        at: At,
        /// Number of the scope instance.
        scope: ScopeId,
        /// Its body.
        body: BodyIx,
        /// Number of the item or round, from 0.
        index: u32,
    },
    /// An item or round of a loop ended, and its scope instance is removed.
    IterationLeft(At, ScopeId, IterationEnd),
    /// The next items of a `foreach` are known.
    ItemsKnown(At, Vec<Payload>),
    /// The next round of a `repeat` begins at this time.
    RoundDelayed(At, TimeMs),
    /// No further item or round of a loop begins.
    LoopLeft(At),
    /// The items or rounds of a loop that run, except this one, continue without it.
    ItemsDetached(At, Option<ScopeId>),
    /// `break`, `continue` or `end` took effect. The step before it stays the last one that completed.
    Left(At),
    /// A `catch` clause or `finally` of a scope instance began.
    HandlerEntered {
        /// The execution.
        execution: ExecutionId,
        /// The scope instance whose end is handled.
        of: ScopeId,
        /// Number of the scope instance of the clause or `finally`.
        scope: ScopeId,
        /// Its body.
        body: BodyIx,
        /// Which of both.
        role: Role,
        /// How the scope instance ended.
        ending: Ending,
    },
    /// The input of a workflow to call is being checked.
    CallPrepared(At, Called),
    /// A called execution has begun.
    CallBegun {
        /// The node that has called it.
        at: At,
        /// The execution.
        execution: ExecutionId,
        /// Number of executions that wait for it; 0 if the node does not wait.
        depth: u8,
    },
    /// A called execution is cancelled, because its node is.
    CallStopped(ExecutionId, Box<str>),
    /// An attempt to send a signal began.
    SendBegun(At),
    /// A node begins to pass its limits, which have these keys.
    LimitsReached(At, Box<[Box<str>]>),
    /// A node has passed a limit. The argument is whether it holds a permit from now on.
    LimitPassed(At, bool),
    /// A node waits for a permit.
    PermitAwaited(At),
    /// A node has taken its turn in a rate limit: the time of the next turn in microseconds, and its own time if it has
    /// to wait.
    TurnTaken(At, u64, Option<TimeMs>),
    /// A node waits until a circuit may be tried.
    CircuitAwaited(At, TimeMs),
    /// A node tries a circuit that was open. Others wait until this time.
    CircuitTried(At, TimeMs),
    /// A `wait` follows the changes of its execution, because of its condition. The argument is whether the condition
    /// was false.
    Watching(At, bool),
    /// A list has passed a step whose result an earlier execution had.
    EarlierUsed(At),
    /// Something changed while the condition of a `wait` was being evaluated.
    ConditionOutdated(At),
    /// A node waits for a signal, with this key or to its execution.
    Listening(At, Option<Box<str>>),
    /// A signal goes to the node that waits for it, or is kept.
    Signalled(Mailbox, Kept),
    /// A node has received its signal.
    Received(At),
    /// A scope instance completed with this output, and can be undone.
    ScopeKept(ExecutionId, ScopeId, Payload),
    /// The scope instance that completed last in another one is being undone.
    UndoBegun {
        /// The execution.
        execution: ExecutionId,
        /// The scope instance that contains it.
        of: ScopeId,
        /// How that one ends.
        ending: Ending,
        /// What follows.
        then: AfterUndo,
    },
    /// A loop waits for items that arrive while it runs.
    Gathering(At),
    /// A path to such a loop was decided.
    PathArrived(At),
    /// A task was leased to a worker.
    Leased {
        /// The node.
        at: At,
        /// Its key in the queue.
        key: QueueKey,
        /// The worker.
        worker: WorkerId,
        /// Token of the lease.
        token: Token,
    },
    /// A lease ended; its slot is free.
    LeaseEnded(WorkerId, Token),
    /// A lease is being revoked: the worker has yet to stop the attempt.
    Revoked(At, AfterStop),
    /// The action after the stop has changed.
    AfterStopChanged(At, AfterStop),
    /// An attempt failed and is repeated at this time.
    Retrying(At, Failure, TimeMs),
    /// The worker was lost together with other tasks, so the attempt does not count.
    LossNotCounted(At, Failure),
    /// A revoked attempt was lost together with other tasks of its worker.
    LossNoted(At),
    /// A worker takes only quarantined tasks of this level; 0: any task again.
    Quarantined(WorkerId, u8),
    /// A worker declined a task. The attempt does not count, and the task is queued again at this time.
    Declined(At, TimeMs),
    /// The output of the work is kept until `output` and `set` are evaluated.
    OutputKept(At, Payload),
    /// The failure is kept until the fallback value is evaluated.
    FailureKept(At, Failure),
    /// One of several chosen bodies completed: its case and output.
    CaseCompleted(At, u8, Payload),
    /// A node completed.
    Completed {
        /// The node.
        at: At,
        /// Its output.
        output: Payload,
        /// Chosen cases: bit n is case n.
        cases: u64,
        /// Whether the output is the fallback value of a failed node.
        degraded: bool,
    },
    /// A node failed, and is not retried.
    Failed {
        /// The node.
        at: At,
        /// Error of the node.
        failure: Failure,
        /// Whether an edge of the node handles the error.
        handled: bool,
    },
    /// A node was skipped.
    Skipped(At),
    /// The condition of the join of a node is not true yet.
    Postponed(At),
    /// A node was cancelled.
    Cancelled(At),
    /// A variable was written.
    VarSet(ExecutionId, ScopeId, VarIx, Payload),
    /// An edge was decided.
    PathDecided {
        /// Node to which the edge leads.
        target: At,
        /// Whether the edge is alive.
        arrived: bool,
    },
    /// A list with jumps back continues with this step, which may have ended before.
    StepCounted(At),
    /// A list continues with this step, or has come to its end.
    ListAdvanced(ExecutionId, ScopeId, Option<NodeIx>),
    /// A scope instance is being stopped.
    ScopeStopping(ExecutionId, ScopeId, Ending),
    /// A scope instance ended and is removed.
    ScopeLeft(ExecutionId, ScopeId),
    /// An execution ended and is removed.
    ExecutionEnded(ExecutionId, Outcome),
    /// An idempotency key is deleted.
    KeyForgotten(ShardId, Arc<str>, Arc<str>),
    /// A record of the command topic was processed: next offset, and checksum of the record.
    RecordTaken(ShardId, Offset, u64),
    /// The bus has acknowledged the messages up to this number.
    OutboxAcked(ShardId, Seq),
    /// A shard has a new owner.
    Granted(ShardId, Epoch, OwnerId),
    /// A worker began a session.
    Registered(Box<Register>, WorkerId, SessionId, u32),
    /// A session ended.
    SessionEnded(WorkerId),
    /// A worker gets no new leases, or gets them again.
    DrainSet(WorkerId, bool),
    /// A namespace was created or changed.
    NamespacePut(Namespace),
    /// A version of a workflow was added.
    WorkflowPut(Box<PutWorkflow>),
    /// A trigger was created or changed.
    TriggerPut(Trigger),
    /// A trigger was deleted.
    TriggerDeleted(Box<str>, Box<str>),
    /// A setting was created or changed.
    SettingPut(Setting),
    /// A setting was deleted.
    SettingDeleted(SettingName),
    /// A namespace was deleted.
    NamespaceDeleted(Box<str>),
    /// Numbers that lost entries may have given out are skipped, and no shard has an owner.
    NumbersSkipped,
    /// The topics of the bus are new and empty.
    BusReplaced,
    /// The feature level was raised.
    LevelRaised(u32),
    /// Whether the suspension of an execution ends with its pause.
    SuspendedByPause(ExecutionId, bool),
    /// A limit holds back the task with this key, which was queued at this time.
    HeldBack(At, QueueKey, TimeMs),
    /// An attempt has used so many milliseconds of CPU time.
    CpuUsed(At, u32),
}
