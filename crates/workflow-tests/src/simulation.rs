//! Runs one execution on the engine of the cluster, in this process: tasks are mocked, and time is skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use jiff::Timestamp;
use nova_engine::ids::{Epoch, ExecutionId, Offset, OwnerId, Seq, SessionId, ShardId, TimeMs, Token};
use nova_engine::input::{
    Command, Dedupe, Entry, EntryBody, LeaseRef, Local, LocalOutcome, Namespace, Proposal, PutWorkflow, Record,
    Register, ReplyTo, Submit, TaskOutcome, TaskResult, VarWrite,
};
use nova_engine::output::{Answer, Assignment, ExecutionEvent, MessageBody, NodeRef, Outcome, Verdict};
use nova_engine::payload::{Assembly, Failure, MAX_INLINE_BYTES, Payload};
use nova_engine::signals::Mailbox;
use nova_engine::state::Progress;
use nova_engine::{Config, State};
use nova_executors::Task;
use nova_model::Compiled;
use nova_model::approvals::Answer as Decided;
use nova_program::{APPROVAL, NodeIx, NodeKind, SendTo};
use serde_json::Value;
use serde_json::value::to_raw_value;

use super::file::{Decision, SentAnswer, Test};
use super::requests;

const SHARD: ShardId = ShardId(0);
/// 2026-01-01T00:00:00Z, so that a test without `startedAt` has the same times in every run.
const START_MS: u64 = 1_767_225_600_000;
/// Entries of one execution. A workflow that needs more does not end.
const MOST_ENTRIES: u64 = 1_000_000;
/// Time limit of `http` where its node has none: the default of workers.
const HTTP_TIMEOUT_MS: u64 = 30_000;
const MOST_STORED_BYTES: usize = 128 << 20;
const EXECUTION: ExecutionId = ExecutionId(1);

/// How an execution ended.
#[derive(Debug, Default)]
pub struct Ended {
    /// `COMPLETED`, `FAILED` or `CANCELLED`.
    pub state: &'static str,
    /// Its output, if it completed.
    pub output: Value,
    /// Code and message of its error, if it failed.
    pub error: Option<(String, String)>,
    /// Ids of the nodes that completed, in order.
    pub path: Vec<String>,
    /// The last state of each node that ended.
    pub nodes: BTreeMap<String, &'static str>,
    /// The number of attempts of each task, and of each scope that was repeated.
    pub attempts: BTreeMap<String, u32>,
    /// Simulated duration in milliseconds.
    pub lasted_ms: u64,
}

struct Simulation<'a> {
    compiled: &'a Compiled,
    test: &'a Test,
    state: State,
    deadline: Option<Instant>,
    stored_bytes: usize,
    now: u64,
    index: u64,
    offset: u64,
    seen: Seq,
    /// Commands of workers and clients, by time and order.
    due: BTreeMap<(u64, u64), Command>,
    order: u64,
    /// Values that are too large for the state.
    stored: BTreeMap<Box<str>, Bytes>,
    ended: Ended,
    /// Keys of the approvals that have waited, and the numbers of the answers that were sent.
    asked: BTreeSet<Box<str>>,
    answered: BTreeSet<usize>,
}

/// Runs the execution of a test to its end.
///
/// # Errors
/// Why it cannot be run, or does not end.
pub fn run(compiled: &Compiled, test: &Test, deadline: Option<Instant>) -> Result<Ended, String> {
    let compiled = &with_mocked_calls(compiled);
    let now = test.started_at.map_or(START_MS, |at| u64::try_from(at.as_millisecond()).unwrap_or(0));
    let mut run = Simulation {
        compiled,
        test,
        state: State::new(Config { shards: 1 }),
        deadline,
        stored_bytes: 0,
        now,
        index: 0,
        offset: 0,
        seen: Seq(0),
        due: BTreeMap::new(),
        order: 0,
        stored: BTreeMap::new(),
        ended: Ended::default(),
        asked: BTreeSet::new(),
        answered: BTreeSet::new(),
    };
    run.prepare()?;
    run.submit()?;
    if let Some(after) = test.cancel_after {
        let cancel = Command::Cancel {
            execution: EXECUTION,
            reason: "the test cancels it".into(),
            by: "".into(),
            reply_to: None,
        };
        run.later(after, cancel);
    }
    for sent in &test.signals {
        let signal = sent.signal.as_str().into();
        let to = match &sent.key {
            Some(key) => Mailbox::Key { namespace: run.namespace().into(), signal, key: key.as_str().into() },
            None => Mailbox::Execution(EXECUTION, signal),
        };
        let value = Payload::Inline(sent.value.to_string().into());
        run.later(sent.after.unwrap_or(0), Command::Signal { to, value, keep_ms: None, reply_to: None });
    }
    run.run_until_end()?;
    run.ended.lasted_ms = run.now - now;
    Ok(run.ended)
}

/// Turns calls of other workflows into tasks, so that they are mocked like these. Signals to other executions reach
/// nobody.
fn with_mocked_calls(compiled: &Compiled) -> Compiled {
    let mut compiled = compiled.clone();
    for node in &mut compiled.program.nodes {
        if let NodeKind::Call(call) = &node.kind {
            let with = call.with.clone();
            node.kind = NodeKind::Work { kind: "workflow".into(), pool: "default".into(), with };
        } else if let NodeKind::Send(send) = &mut node.kind
            && matches!(send.to, SendTo::Parent | SendTo::Evaluated)
        {
            (send.to, send.signal) = (SendTo::Own, ".sent".into());
        }
    }
    compiled
}

impl Simulation<'_> {
    /// A cluster with the workflow, and with workers for all of its tasks.
    fn prepare(&mut self) -> Result<(), String> {
        self.entry(EntryBody::RaiseLevel { to: nova_program::HIGHEST_LEVEL })?;
        self.entry(EntryBody::Grant { shard: SHARD, after: Epoch(0), owner: OwnerId(1) })?;
        let (max_open_executions, max_keys) = (1, 1);
        let namespace = Namespace { name: self.namespace().into(), max_open_executions, max_keys };
        self.entry(EntryBody::PutNamespace(namespace))?;
        self.entry(EntryBody::PutWorkflow(PutWorkflow {
            namespace: self.namespace().into(),
            name: self.compiled.name.as_str().into(),
            hash: self.compiled.hash,
            program: Arc::new(self.compiled.program.clone()),
            document: Bytes::new(),
        }))?;
        let mut pools: BTreeMap<&str, BTreeSet<Box<str>>> = BTreeMap::new();
        for node in &self.compiled.program.nodes {
            if let NodeKind::Work { kind, pool, .. } = &node.kind {
                pools.entry(pool).or_default().insert(kind.clone());
            }
        }
        let inboxes = pools.len() as u32 + 1;
        for (pool, kinds) in pools {
            self.entry(EntryBody::Register(Register {
                name: pool.into(),
                pool: pool.into(),
                kinds: kinds.into_iter().collect(),
                labels: Vec::new(),
                capacity: nova_engine::limits::MAX_CAPACITY,
                boot: 1,
                last_session: SessionId(0),
                fenced: false,
                inboxes,
            }))?;
        }
        Ok(())
    }

    fn namespace(&self) -> &str {
        self.compiled.namespace.as_deref().unwrap_or("default")
    }

    fn submit(&mut self) -> Result<(), String> {
        let input = self.keep(self.test.input.to_string().into_bytes());
        let submit = Submit {
            earlier: None,
            execution: EXECUTION,
            namespace: self.namespace().into(),
            workflow: self.compiled.name.as_str().into(),
            version: 1,
            hash: self.compiled.hash,
            input,
            content_hash: [0; 32],
            dedupe: Dedupe::None,
            reply_to: Some(ReplyTo { inbox: 0, boot: 1, request: 1 }),
            reply_at_end: true,
            started_by: "api".into(),
            labels: Vec::new(),
            trace: None,
        };
        self.propose(vec![Command::Submit(submit)], Vec::new())
    }

    fn check_limits(&self) -> Result<(), String> {
        match self.deadline.is_some_and(|end| Instant::now() > end || self.stored_bytes > MOST_STORED_BYTES) {
            true => Err("the test needs too much time or memory for a server; run it with `nova test`".into()),
            false => Ok(()),
        }
    }

    fn run_until_end(&mut self) -> Result<(), String> {
        while self.index < MOST_ENTRIES {
            self.check_limits()?;
            self.take_messages()?;
            if !self.ended.state.is_empty() {
                return Ok(());
            }
            let requests = self.state.offers(SHARD, Token(0), 1_000);
            if !requests.is_empty() {
                let mut locals = Vec::with_capacity(requests.len());
                for request in &requests {
                    self.check_limits()?;
                    let outcome = requests::evaluate(self.compiled, request, &|payload| self.read(payload));
                    let outcome = self.keep_outcome(outcome);
                    locals.push(Local { execution: request.execution, token: request.token, outcome });
                }
                self.propose(Vec::new(), locals)?;
                continue;
            }
            self.answer_approvals()?;
            let command = self.due.first_key_value().map(|((at, _), _)| *at);
            let timer = self.state.next_due().map(|at| at.0);
            let Some(next) = command.into_iter().chain(timer).min() else {
                return Err(self.stuck());
            };
            self.now = self.now.max(next);
            let mut commands = Vec::new();
            while let Some(first) = self.due.first_entry().filter(|first| first.key().0 <= self.now) {
                commands.push(first.remove());
            }
            if commands.is_empty() {
                self.entry(EntryBody::Tick)?;
            } else {
                self.propose(commands, Vec::new())?;
            }
        }
        Err(format!("the execution has not ended after {MOST_ENTRIES} steps"))
    }

    /// Sends the answers of the test to the approvals that have begun to wait.
    fn answer_approvals(&mut self) -> Result<(), String> {
        let waiting = self.state.shards[0].signals.0.awaited(self.namespace(), APPROVAL, "");
        let new: Vec<_> =
            waiting.filter(|(key, _)| !self.asked.contains(*key)).map(|(key, at)| (key.into(), at)).collect();
        for (key, at) in new {
            let program = &self.compiled.program;
            let owner = program.body(program.node(at.node).body).owner;
            let id = owner.map_or("", |owner| &*program.node(owner).id);
            let mut answers = self.test.approvals.iter().enumerate();
            let next = answers.find(|(number, answer)| answer.node == id && !self.answered.contains(number));
            if let Some((number, answer)) = next {
                self.answered.insert(number);
                let value = self.answer(answer)?;
                let namespace = self.namespace().into();
                let to = Mailbox::Key { namespace, signal: APPROVAL.into(), key: Box::clone(&key) };
                self.later(answer.after.unwrap_or(0), Command::Signal { to, value, keep_ms: Some(0), reply_to: None });
            }
            self.asked.insert(key);
        }
        Ok(())
    }

    fn answer(&self, sent: &SentAnswer) -> Result<Payload, String> {
        let form = sent.form.as_ref().map(to_raw_value).transpose().map_err(|error| error.to_string())?;
        let at = self.now.saturating_add(sent.after.unwrap_or(0));
        let at =
            Timestamp::from_millisecond(i64::try_from(at).unwrap_or(i64::MAX)).map_err(|error| error.to_string())?;
        let decision = match sent.decision {
            Decision::Approved => "approved",
            Decision::Rejected => "rejected",
        };
        let answer =
            Decided { decision, by: &sent.by, at: at.to_string(), comment: &sent.comment, form: form.as_deref() };
        serde_json::to_vec(&answer).map(|json| Payload::Inline(json.into())).map_err(|error| error.to_string())
    }

    fn stuck(&self) -> String {
        let hangs = self.test.mocks.iter().filter(|(_, replies)| replies.iter().any(|reply| reply.hangs));
        let hangs = hangs.map(|(node, _)| node.as_str());
        let open = self.state.execution(EXECUTION);
        let waiting = open.iter().flat_map(|open| open.execution.scopes.iter()).flat_map(|(_, scope)| {
            let nodes = self.compiled.program.body(scope.body).nodes.clone();
            nodes.zip(&scope.nodes).filter(|(_, record)| matches!(record.progress, Progress::Receive(_)))
        });
        let program = &self.compiled.program;
        let waiting = waiting.map(|(ix, _)| {
            let node = program.node(NodeIx(ix));
            // The step of an approval stands for the approval.
            let owner = program.body(node.body).owner.filter(|_| node.id.starts_with('.'));
            owner.map_or(&*node.id, |owner| &*program.node(owner).id)
        });
        let hangs: Vec<_> = hangs.chain(waiting).map(|node| format!("'{node}'")).collect();
        format!("the execution never ends: it waits for {}, which has no timeout", hangs.join(" or "))
    }

    fn entry(&mut self, body: EntryBody) -> Result<(), String> {
        self.index += 1;
        match self.state.apply(&Entry { now: TimeMs(self.now), index: self.index, term: 1, body }) {
            Verdict::Applied(_) => Ok(()),
            Verdict::Refused(why) => Err(format!("the engine refuses the workflow: {why:?}")),
        }
    }

    fn propose(&mut self, commands: Vec<Command>, locals: Vec<Local>) -> Result<(), String> {
        let first = self.offset;
        // Offsets stand for checksums: there is no log that could be damaged.
        let record = |commands| Record { offset: Offset(first), checksum: first + 1, commands };
        let records: Vec<_> = (!commands.is_empty()).then(|| record(commands)).into_iter().collect();
        self.offset += records.len() as u64;
        self.entry(EntryBody::Propose(Proposal {
            shard: SHARD,
            epoch: Epoch(1),
            first_offset: Offset(first),
            next_offset: Offset(self.offset),
            before: first,
            records,
            locals,
            outbox_acked: self.seen,
        }))
    }

    /// A command of a worker or client arrives after some time.
    fn later(&mut self, after_ms: u64, command: Command) {
        self.order += 1;
        self.due.insert((self.now.saturating_add(after_ms), self.order), command);
    }

    fn take_messages(&mut self) -> Result<(), String> {
        let messages: Vec<_> = self.state.outbox(SHARD, self.seen, usize::MAX).cloned().collect();
        for message in messages {
            self.seen = message.seq;
            match &message.body {
                MessageBody::Assign(assignment) => self.assigned(assignment)?,
                MessageBody::Revoke { lease, .. } => self.revoked(*lease),
                MessageBody::Events(events) => events.events.iter().for_each(|event| self.note(event)),
                MessageBody::Reply { answer: Answer::Finished { outcome, .. }, .. } => self.finish(outcome),
                MessageBody::Reply { answer: Answer::Rejected { why, .. }, .. } => {
                    return Err(format!("the engine refuses the execution: {why:?}"));
                }
                MessageBody::Reply { .. } | MessageBody::StaleToken { .. } => {}
            }
        }
        Ok(())
    }

    fn assigned(&mut self, assignment: &Assignment) -> Result<(), String> {
        let id = &*assignment.node_id;
        *self.ended.attempts.entry(id.to_owned()).or_default() += 1;
        let calls = self.ended.attempts[id] as usize;
        let mock = self.test.mocks.get(id).map(|mocks| &mocks[(calls - 1).min(mocks.len() - 1)]);
        let (after_ms, result) = match self.task(assignment) {
            Err(failure) => (0, Err(failure)),
            Ok(task) => match (mock, nova_executors::dry_run(&task)) {
                // A real worker checks the argument first.
                (Some(_), _) if let Err(failure) = nova_executors::check_argument(&task) => (0, Err(failure)),
                (Some(mock), _) if mock.hangs => (u64::MAX, Ok(Bytes::new())),
                (Some(mock), _) => (mock.after.unwrap_or(0), mock.result(&assignment.kind)),
                (None, Some((duration, result))) => (duration.as_millis() as u64, result),
                (None, None) => {
                    return Err(format!("the node '{id}' runs the task '{}', which needs a mock", assignment.kind));
                }
            },
        };
        // Workers limit `http` themselves where its node does not.
        let is_limited = &*assignment.kind == "http" && assignment.attempt_timeout_ms.is_none();
        let (after_ms, result) = if is_limited && after_ms >= HTTP_TIMEOUT_MS {
            let timeout = nova_executors::Failure::retryable("timeout.attempt", "there was no response in time");
            (HTTP_TIMEOUT_MS, Err(timeout))
        } else {
            (after_ms, result)
        };
        if after_ms == u64::MAX {
            return Ok(());
        }
        let outcome = match result {
            Ok(output) => TaskOutcome::Completed(self.keep(output)),
            Err(failure) => TaskOutcome::Failed(Failure {
                code: failure.code.into(),
                message: failure.message.into(),
                retryable: failure.retryable,
                retry_after_ms: failure.retry_after.map(|after| after.as_millis() as u64),
                detail: failure.detail,
                node: "".into(),
            }),
        };
        self.later(after_ms, Command::Result(TaskResult { cpu_ms: 0, lease: assignment.lease, outcome }));
        Ok(())
    }

    /// The task as a worker gets it, with masked secrets.
    fn task(&self, assignment: &Assignment) -> Result<Task, nova_executors::Failure> {
        Ok(Task {
            kind: assignment.kind.clone(),
            namespace: assignment.namespace.clone(),
            execution: EXECUTION.to_string().into(),
            node: assignment.node_id.clone(),
            idempotency_key: assignment.node_id.clone(),
            attempt: assignment.attempt,
            token: assignment.lease.token.0,
            with: nova_executors::without_secrets(&self.read(&assignment.with))?,
            timeout: assignment.attempt_timeout_ms.map(Duration::from_millis),
            traceparent: None,
            tracestate: None,
            log: Default::default(),
            cpu_ms: None,
            handed_over: None,
        })
    }

    /// The worker stops the attempt at once.
    fn revoked(&mut self, lease: LeaseRef) {
        self.due.retain(|_, command| !matches!(command, Command::Result(result) if result.lease.token == lease.token));
        self.later(0, Command::Stopped { lease });
    }

    fn note(&mut self, event: &ExecutionEvent) {
        let program = &self.compiled.program;
        let id = |node: &NodeRef| program.node(node.node).id.to_string();
        let (node, state) = match event {
            ExecutionEvent::NodeCompleted { node, .. } if !program.is_in_document(node.node) => return,
            // Attempts of tasks are counted when they begin; only a scope that fails is told here.
            ExecutionEvent::AttemptFailed { node, attempt, .. } => {
                if !program.node(node.node).is_work() {
                    self.ended.attempts.insert(id(node), attempt + 1);
                }
                return;
            }
            ExecutionEvent::NodeCompleted { node, .. } => (id(node), "COMPLETED"),
            ExecutionEvent::NodeFailed { node, .. } => (id(node), "FAILED"),
            ExecutionEvent::NodeSkipped(node) => (id(node), "SKIPPED"),
            ExecutionEvent::NodeCancelled(node) => (id(node), "CANCELLED"),
            _ => return,
        };
        if state == "COMPLETED" {
            self.ended.path.push(node.clone());
        }
        self.ended.nodes.insert(node, state);
    }

    fn finish(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Completed(output) => {
                self.ended.output = serde_json::from_slice(&self.read(output)).unwrap_or_default();
                self.ended.state = "COMPLETED";
            }
            Outcome::Failed(failure) => {
                self.ended.error = Some((failure.code.to_string(), failure.message.to_string()));
                self.ended.state = "FAILED";
            }
            Outcome::Cancelled(_) => self.ended.state = "CANCELLED",
        }
    }

    fn keep_outcome(&mut self, outcome: LocalOutcome) -> LocalOutcome {
        let mut keep = |payload| match payload {
            Payload::Inline(json) => self.keep(json),
            stored @ Payload::Stored { .. } => stored,
        };
        match outcome {
            LocalOutcome::Run { with } => LocalOutcome::Run { with: with.map(keep) },
            LocalOutcome::Addressed { to, value } => LocalOutcome::Addressed { to, value: value.map(keep) },
            LocalOutcome::Done { output, cases, sets } => {
                let output = keep(output);
                let sets = sets.into_iter().map(|set| VarWrite { value: keep(set.value), ..set }).collect();
                LocalOutcome::Done { output, cases, sets }
            }
            LocalOutcome::Items { total, list, items } => {
                let list = list.map(&mut keep);
                LocalOutcome::Items { total, list, items: items.into_iter().map(keep).collect() }
            }
            LocalOutcome::Round { output, again, after_ms } => {
                LocalOutcome::Round { output: keep(output), again, after_ms }
            }
            other => other,
        }
    }

    /// JSON as the engine keeps it: large values stand outside of the state.
    fn keep(&mut self, json: impl Into<Bytes>) -> Payload {
        let json = json.into();
        if json.len() <= MAX_INLINE_BYTES {
            return Payload::Inline(json);
        }
        let key: Box<str> = self.stored.len().to_string().into();
        let size = json.len() as u64;
        self.stored_bytes += json.len();
        self.stored.insert(key.clone(), json);
        Payload::Stored { store: "test".into(), key, size, hash: [0; 32] }
    }

    fn read(&self, payload: &Payload) -> Bytes {
        match payload {
            Payload::Stored { key, .. } => self.stored.get(key).cloned().unwrap_or_default(),
            Payload::Inline(bytes) => match Assembly::decode(bytes.clone()) {
                None => bytes.clone(),
                Some(assembly) if assembly.is_list => {
                    let parts: Vec<_> = assembly.fields.iter().map(|(_, part)| self.read(part)).collect();
                    [&b"["[..], &parts.join(&b","[..]), b"]"].concat().into()
                }
                Some(assembly) => {
                    let read = |(name, value): &(Box<str>, Payload)| {
                        let value: Value = serde_json::from_slice(&self.read(value)).unwrap_or_default();
                        (name.to_string(), value)
                    };
                    Value::Object(assembly.fields.iter().map(read).collect()).to_string().into()
                }
            },
        }
    }
}
