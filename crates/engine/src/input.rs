//! Inputs of the engine: the entries of the replicated log and the commands that they contain.

use std::sync::Arc;

use bytes::Bytes;
use nova_program::{NodeIx, Program, VarIx};

use crate::ids::{Epoch, ExecutionId, Offset, OwnerId, Seq, SessionId, ShardId, TimeMs, Token, WorkerId};
use crate::payload::{Failure, Payload, TraceContext};
use crate::signals::Mailbox;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Time, set by the leader. It is never earlier than that of the previous entry.
    pub now: TimeMs,
    /// Position in the log. The random part of retry delays is derived from it.
    pub index: u64,
    /// Term of the leader that appended it.
    pub term: u64,
    /// Content of the entry.
    pub body: EntryBody,
}

/// Content of an entry.
#[derive(Clone, Debug, PartialEq)]
pub enum EntryBody {
    /// Commands and evaluations of one shard, proposed by its owner (rule 1).
    Propose(Proposal),
    /// Advances the time, because a timer is due and no other entry is in flight (rule 6).
    Tick,
    /// Gives a shard to a new owner (rule 14). Refused unless `after` is the current epoch.
    Grant {
        /// The shard.
        shard: ShardId,
        /// Epoch of the shard when the leader decided.
        after: Epoch,
        /// The new owner.
        owner: OwnerId,
    },
    /// Opens a session of a worker (rule 21).
    Register(Register),
    /// Closes the session of a worker at its own request (rule 29). Refused while the session holds leases.
    Close {
        /// The worker.
        worker: WorkerId,
        /// Session of the worker.
        session: SessionId,
    },
    /// The leader declares a session lost (rules 25, 26).
    SessionLost {
        /// The worker.
        worker: WorkerId,
        /// Session of the worker.
        session: SessionId,
        /// Term in which the leader measured the silence. The entry is refused if its own term is another.
        counted_in_term: u64,
    },
    /// Queues tasks again whose assignment or result was lost in the bus (rule 27). The report of the worker is
    /// compared with the state once more when the entry is applied.
    Requeue {
        /// The worker.
        worker: WorkerId,
        /// Session of the worker.
        session: SessionId,
        /// Highest outbox number per shard that the worker had seen when it renewed its session.
        seen: Vec<(ShardId, Seq)>,
        /// Per shard, the offset after the last result of the worker that the bus had acknowledged.
        last_result: Vec<(ShardId, Offset)>,
        /// Tokens of the leases that the worker held.
        held: Vec<Token>,
    },
    /// Starts or ends the drain of a worker. A draining worker gets no new leases.
    Drain {
        /// The worker.
        worker: WorkerId,
        /// False ends the drain.
        draining: bool,
    },
    /// Creates or changes a namespace.
    PutNamespace(Namespace),
    /// Adds a version of a workflow (rule 37). Changes nothing if the newest version has the same hash.
    PutWorkflow(PutWorkflow),
    /// Creates or changes a trigger.
    PutTrigger(Trigger),
    /// Deletes a trigger.
    DeleteTrigger {
        /// Namespace.
        namespace: Box<str>,
        /// Id of the trigger within the namespace.
        id: Box<str>,
    },
    /// Creates or changes a setting.
    PutSetting {
        /// The setting.
        setting: Setting,
        /// Whether an existing setting is left unchanged.
        only_new: bool,
        /// The value that the setting must have.
        replaces: Option<Bytes>,
    },
    /// Deletes a setting.
    DeleteSetting {
        /// The setting.
        name: SettingName,
        /// The value that it must have.
        replaces: Option<Bytes>,
    },
    /// Deletes a namespace that is not in use.
    DeleteNamespace(Box<str>),
    /// Continues from a state whose later entries may be lost: it was restored from a backup, or the end of its log is
    /// missing.
    Recover {
        /// Whether the topics of the bus are new and empty, so that reading begins at their start. False if they are
        /// the topics that the state knows.
        new_bus: bool,
    },
    /// Raises the feature level. All members must run builds that support the new level.
    RaiseLevel {
        /// The new level. The current level changes nothing, and a lower one is refused.
        to: u32,
    },
}

/// Kind, namespace and name of a setting. The namespace is empty if the setting belongs to the whole cluster.
pub type SettingName = (Box<str>, Box<str>, Box<str>);

/// A value that services share, such as an API key. The engine does not interpret it.
#[derive(Clone, Debug, PartialEq)]
pub struct Setting {
    /// Kind, namespace and name.
    pub name: SettingName,
    /// Content.
    pub value: Bytes,
}

/// Commands and evaluations of one shard.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// The shard.
    pub shard: ShardId,
    /// Epoch of the proposer. It is compared when the entry is applied (rule 2).
    pub epoch: Epoch,
    /// Offset of the first record.
    pub first_offset: Offset,
    /// Offset after the last record; equal to `first_offset` when there are none.
    pub next_offset: Offset,
    /// Checksum of the record before `first_offset` (rule 3); 0 at the start of the log.
    pub before: u64,
    /// Records in order of offset.
    pub records: Vec<Record>,
    /// Results of evaluation requests.
    pub locals: Vec<Local>,
    /// Watermark: the bus has acknowledged all outbox messages up to this number (rule 11).
    pub outbox_acked: Seq,
}

/// One record of the command partition: one or more commands that are applied together.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// Offset of the record.
    pub offset: Offset,
    /// Checksum of its bytes.
    pub checksum: u64,
    /// Commands of the record. Empty for a record that was dropped as foreign or damaged, and written as a dead letter.
    pub commands: Vec<Command>,
}

/// A command that a client, trigger or worker sends over the bus.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Start an execution.
    Submit(Submit),
    /// End an execution early.
    Cancel {
        /// The execution.
        execution: ExecutionId,
        /// Reason, for display only.
        reason: Box<str>,
        /// Who requested it, for display only. Empty if it is not known.
        by: Box<str>,
        /// Request that waits for the answer.
        reply_to: Option<ReplyTo>,
    },
    /// Suspend an execution, or resume it.
    Suspend {
        /// The execution.
        execution: ExecutionId,
        /// Whether it continues.
        resume: bool,
        /// Reason, for display only.
        reason: Box<str>,
        /// Who requested it, for display only. Empty if it is not known.
        by: Box<str>,
        /// Request that waits for the answer.
        reply_to: Option<ReplyTo>,
    },
    /// Send a signal.
    Signal {
        /// Who receives it.
        to: Mailbox,
        /// Its value.
        value: Payload,
        /// Time for which it is kept if no node waits for it, in milliseconds; `None`: the default.
        keep_ms: Option<u64>,
        /// Request that waits for the answer.
        reply_to: Option<ReplyTo>,
    },
    /// An attempt ended (rules 19, 28).
    Result(TaskResult),
    /// A worker did not begin an attempt (rule 20).
    Declined {
        /// Lease of the attempt.
        lease: LeaseRef,
        /// Reason, for display only.
        reason: Box<str>,
    },
    /// A worker has stopped a revoked attempt (rule 18).
    Stopped {
        /// Lease of the attempt.
        lease: LeaseRef,
    },
}

/// A submission: the command to start an execution.
#[derive(Clone, Debug, PartialEq)]
pub struct Submit {
    /// Id of the new execution. It determines the shard.
    pub execution: ExecutionId,
    /// Tenant.
    pub namespace: Box<str>,
    /// Name of the workflow.
    pub workflow: Box<str>,
    /// Version of the workflow.
    pub version: u32,
    /// Hash of that version. The submission is rejected if the version has another hash.
    pub hash: [u8; 32],
    /// Input that was checked against the schema of that version.
    pub input: Payload,
    /// blake3 over workflow and input: the same key with another hash is a conflict (rule 32).
    pub content_hash: [u8; 32],
    /// Key by which a repeat is recognised.
    pub dedupe: Dedupe,
    /// Request that waits for the answer.
    pub reply_to: Option<ReplyTo>,
    /// Whether `reply_to` is also answered when the execution ends.
    pub reply_at_end: bool,
    /// What started the execution: `api` or `trigger:<id>`.
    pub started_by: Box<str>,
    /// Labels for search.
    pub labels: Vec<(Box<str>, Box<str>)>,
    /// Trace context of the execution.
    pub trace: Option<Arc<TraceContext>>,
    /// Results of an earlier execution.
    pub earlier: Option<Box<Earlier>>,
}

/// Results of an earlier execution, which a new one keeps. They belong to the outermost scope.
#[derive(Clone, Debug, PartialEq)]
pub struct Earlier {
    /// Nodes with their output and chosen cases, by id. Those without output are skipped.
    pub nodes: Vec<(Box<str>, Option<Payload>, u64)>,
    /// Variables, by name.
    pub vars: Vec<(Box<str>, Payload)>,
}

/// Key by which a repeated submission is recognised (rule 5).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Dedupe {
    /// No key: a repeat is recognised only by the offset of its record.
    None,
    /// An idempotency key of a client, within the namespace.
    Key(Box<str>),
    /// The source of a trigger and a number that only grows (rule 36).
    Source {
        /// `trigger id` or `trigger id/partition`, within the namespace.
        source: Box<str>,
        /// Time of a schedule's slot in milliseconds, or offset of a record. Higher than all previous numbers of the
        /// source.
        number: u64,
    },
}

/// Address of an answer: a request of one api process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReplyTo {
    /// Partition of the reply topic.
    pub inbox: u32,
    /// Random number that the process chose when it started.
    pub boot: u64,
    /// Number that the process gave to the request.
    pub request: u64,
}

/// Reference to a lease, as it stands in messages to and from workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseRef {
    /// Execution to which the node belongs.
    pub execution: ExecutionId,
    /// Token of the lease.
    pub token: Token,
    /// Worker that holds the lease.
    pub worker: WorkerId,
    /// Session of the worker.
    pub session: SessionId,
}

/// Result of an attempt.
#[derive(Clone, Debug, PartialEq)]
pub struct TaskResult {
    /// Lease of the attempt.
    pub lease: LeaseRef,
    /// How the attempt ended.
    pub outcome: TaskOutcome,
    /// CPU time of its processes, in milliseconds.
    pub cpu_ms: u32,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq)]
pub enum TaskOutcome {
    /// It succeeded with this output.
    Completed(Payload),
    /// It failed with this error.
    Failed(Failure),
}

/// Result of an evaluation request (rule 13). Only the first result with a token counts.
#[derive(Clone, Debug, PartialEq)]
pub struct Local {
    /// Execution that waits for the evaluation.
    pub execution: ExecutionId,
    /// Token of the request.
    pub token: Token,
    /// Result of the evaluation.
    pub outcome: LocalOutcome,
}

/// Result of an evaluation.
#[derive(Clone, Debug, PartialEq)]
pub enum LocalOutcome {
    /// `when` was false: the node is skipped.
    Skip,
    /// The node starts.
    Run {
        /// Argument of the task, if it contains expressions.
        with: Option<Payload>,
    },
    /// The address of a signal, which the node receives or sends.
    Addressed {
        /// A key, or the id of an execution; empty if neither is evaluated.
        to: Box<str>,
        /// Value of a signal that is sent.
        value: Option<Payload>,
    },
    /// The keys of the limits of a node, in their order.
    Keys(Box<[Box<str>]>),
    /// The node waits until this time.
    WaitUntil(TimeMs),
    /// The node waits for this duration, which begins with the entry that contains the result.
    WaitFor {
        /// Milliseconds.
        ms: u64,
    },
    /// An `if` or `switch` with bodies has chosen the bodies to run.
    Chosen {
        /// Chosen cases: bit n is case n.
        cases: u64,
        /// Variables that are written.
        sets: Vec<VarWrite>,
    },
    /// The items of a `foreach`.
    Items {
        /// Number of all items. Only when the node starts.
        total: u32,
        /// The list from which later items are taken. `None` if these are all, or if the items are numbers.
        list: Option<Payload>,
        /// The first or next items.
        items: Vec<Payload>,
    },
    /// The number of rounds of a `repeat`.
    Rounds {
        /// Number of rounds after which it ends.
        times: u32,
    },
    /// The output of a round of a `repeat`.
    Round {
        /// The output.
        output: Payload,
        /// Whether another round may follow.
        again: bool,
        /// Delay before that in milliseconds, if it is evaluated.
        after_ms: Option<u64>,
    },
    /// The node is completed, or the output of the scope is evaluated.
    Done {
        /// The output.
        output: Payload,
        /// Chosen cases of an `if` or `switch`: bit n is case n.
        cases: u64,
        /// Variables that are written.
        sets: Vec<VarWrite>,
    },
    /// The evaluation failed, with a code `expression.*`.
    Failed(Failure),
}

/// A variable that `set` writes.
#[derive(Clone, Debug, PartialEq)]
pub struct VarWrite {
    /// Index of the variable.
    pub var: VarIx,
    /// Its new value.
    pub value: Payload,
}

/// Registration of a worker.
#[derive(Clone, Debug, PartialEq)]
pub struct Register {
    /// Unique name.
    pub name: Box<str>,
    /// Pool.
    pub pool: Box<str>,
    /// Kinds of tasks that the worker can carry out.
    pub kinds: Vec<Box<str>>,
    /// Labels.
    pub labels: Vec<(Box<str>, Box<str>)>,
    /// Number of slots.
    pub capacity: u32,
    /// Random number that the process chose when it started.
    pub boot: u64,
    /// Last session that the worker knows under this name; 0 if it knows none.
    pub last_session: SessionId,
    /// Whether the worker has proved that all attempts of the open session under this name have ended, so that it may
    /// replace that session (rule 21).
    pub fenced: bool,
    /// Number of inbox partitions of the task topic.
    pub inboxes: u32,
}

/// A namespace: the tenant boundary.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Namespace {
    /// Its name.
    pub name: Box<str>,
    /// Maximum number of open executions. Further submissions are rejected.
    pub max_open_executions: u64,
    /// Maximum number of remembered idempotency keys. Further submissions with a key are rejected.
    pub max_keys: u64,
}

/// A version of a workflow.
#[derive(Clone, Debug, PartialEq)]
pub struct PutWorkflow {
    /// Tenant.
    pub namespace: Box<str>,
    /// Name.
    pub name: Box<str>,
    /// blake3 of the canonical document.
    pub hash: [u8; 32],
    /// Compiled form.
    pub program: Arc<Program>,
    /// Canonical document, for schedulers, which evaluate its expressions. The engine never reads it.
    pub document: Bytes,
}

/// A trigger, which starts executions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Trigger {
    /// Tenant.
    pub namespace: Box<str>,
    /// Id of the trigger within the namespace.
    pub id: Box<str>,
    /// Name of the workflow that the trigger starts.
    pub workflow: Box<str>,
    /// Specification of the trigger as JSON, for the trigger service. The engine never reads it.
    pub spec: Bytes,
}

/// A place in an execution: a node of a scope instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// Scope instance.
    pub scope: crate::ids::ScopeId,
    /// Node of its body.
    pub node: NodeIx,
}
