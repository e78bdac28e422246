//! Unpacks executions. All values are checked, so that the engine can rely on them.

use std::sync::Arc;

use bytes::Bytes;
use nova_program::{BodyIx, NodeIx};

use crate::ids::{ExecutionId, ScopeId, TimeMs, Token, WorkerId};
use crate::input::ReplyTo;
use crate::kept::{Done, Kept};
use crate::output::NodeState;
use crate::payload::{Failure, Payload, TraceContext};
use crate::quarantine::AddedField;
use crate::rare::Rare;
use crate::state::{
    AfterStop, Ending, Execution, Extras, HANDLER, NodeRecord, Phase, Progress, QueueKey, Scope, TimerId, Watchers,
    WorkflowVersion,
};

use super::{TRACE_STATE, has, node, scope};

/// The bytes are not a valid execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadPack {
    /// Description of the problem.
    pub why: &'static str,
}

impl std::fmt::Display for BadPack {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.why)
    }
}

impl std::error::Error for BadPack {}

const CUT: BadPack = BadPack { why: "the bytes are truncated" };
pub(super) const RANGE: BadPack = BadPack { why: "a number is out of its range" };

/// Restores an execution from the bytes of [`super::pack`]. `versions` are those of the catalogue.
///
/// # Errors
/// If the bytes are truncated, too long, or refer to something that does not exist.
pub fn unpack(id: ExecutionId, bytes: &[u8], versions: &[Arc<WorkflowVersion>]) -> Result<Execution, BadPack> {
    let mut from = Reader { bytes, start: 0 };
    let flags = from.flags(has::ALL)?;
    let workflow = versions.get(from.number()? as usize).ok_or(BadPack { why: "the workflow version is not known" })?;
    from.start = from.number()?;
    let started_at = TimeMs(from.start);
    let input = from.payload()?;
    let started_by = from.text()?;
    let mut labels = Vec::new();
    if flags & has::LABELS != 0 {
        labels = from.list(|from| Ok((from.text()?, from.text()?)))?;
    }
    let key = from.when(flags & has::KEY, Reader::text)?;
    let reply_at_end = from.when(flags & has::REPLY, |from| {
        let inbox = from.small()?;
        Ok(ReplyTo { inbox, boot: u64::from_le_bytes(from.array()?), request: u64::from_le_bytes(from.array()?) })
    })?;
    let trace = from.when(flags & has::TRACE, |from| {
        let (trace_id, span_id, [flags]) = (from.array()?, from.array()?, from.array()?);
        let state = labels.pop_if(|(name, _)| &**name == TRACE_STATE).map(|(_, state)| Arc::from(state));
        Ok(Arc::new(TraceContext { trace_id, span_id, flags, state }))
    })?;
    let events = from.number()?;
    let next_scope = from.small()?;
    let total = from.when(flags & has::TOTAL, Reader::timer)?;
    let caller = from.when(flags & has::CALLER, Reader::caller)?.map(Box::new);
    let extras = if flags & (has::SUSPENDED | has::PERMITS | has::EARLIER) == 0 {
        Rare::default()
    } else {
        from.extras(flags, id)?
    };
    let mut kept = Kept::default();
    if flags & has::KEPT != 0 {
        for (of, order, done) in from.list(|from| {
            let (of, order, id) = (ScopeId(from.small()?), from.small()?, ScopeId(from.small()?));
            Ok((of, order, Done { id, scope: from.scope(workflow)?, output: from.payload()? }))
        })? {
            kept.add(of, order, done);
        }
    }
    let scopes = from.list(|from| Ok((ScopeId(from.small()?), from.scope(workflow)?)))?;
    if !from.bytes.is_empty() {
        return Err(BadPack { why: "there are bytes after the end" });
    }
    if !scopes.windows(2).all(|pair| pair[0].0 < pair[1].0) {
        return Err(BadPack { why: "scope instances are out of order" });
    }
    let mut watchers = Watchers::default();
    if flags & has::WATCHERS != 0 {
        for (id, scope) in &scopes {
            let nodes = workflow.program.body(scope.body).nodes.clone().map(NodeIx).zip(&scope.nodes);
            let watching = nodes.filter(|(_, record)| matches!(record.progress, Progress::Watch { .. }));
            watchers.0.change(|watchers| watchers.extend(watching.map(|(node, _)| (*id, node))));
        }
    }
    Ok(Execution {
        id,
        workflow: Arc::clone(workflow),
        input,
        started_at,
        started_by,
        labels,
        key,
        reply_at_end,
        trace,
        events,
        scopes: scopes.into_iter().collect(),
        next_scope,
        total,
        offers: Default::default(),
        readers: Default::default(),
        extras: AddedField(extras),
        watchers,
        kept: AddedField(kept),
        caller: AddedField(caller),
        pending: Default::default(),
    })
}

pub(super) struct Reader<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) start: u64,
}

impl<'a> Reader<'a> {
    fn raw(&mut self, len: usize) -> Result<&'a [u8], BadPack> {
        let (taken, rest) = self.bytes.split_at_checked(len).ok_or(CUT)?;
        self.bytes = rest;
        Ok(taken)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], BadPack> {
        let (taken, rest) = self.bytes.split_first_chunk::<N>().ok_or(CUT)?;
        self.bytes = rest;
        Ok(*taken)
    }

    pub(super) fn number(&mut self) -> Result<u64, BadPack> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return Err(RANGE);
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(RANGE)
    }

    pub(super) fn small<T: TryFrom<u64>>(&mut self) -> Result<T, BadPack> {
        T::try_from(self.number()?).map_err(|_| RANGE)
    }

    /// Reads flags. Refuses flags that are not in `known`.
    fn flags(&mut self, known: u64) -> Result<u64, BadPack> {
        let flags = self.number()?;
        if flags & !known == 0 { Ok(flags) } else { Err(BadPack { why: "a flag is not known" }) }
    }

    pub(super) fn when<T>(
        &mut self,
        flag: u64,
        read: impl FnOnce(&mut Self) -> Result<T, BadPack>,
    ) -> Result<Option<T>, BadPack> {
        if flag == 0 { Ok(None) } else { read(self).map(Some) }
    }

    /// Reads a list, which begins with its length. Each item takes at least one byte, so a length above the number of
    /// remaining bytes is refused before memory is allocated for it.
    pub(super) fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Result<T, BadPack>) -> Result<Vec<T>, BadPack> {
        let count: usize = self.small()?;
        if count > self.bytes.len() {
            return Err(CUT);
        }
        (0..count).map(|_| read(self)).collect()
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], BadPack> {
        let len = self.small()?;
        self.raw(len)
    }

    pub(super) fn text(&mut self) -> Result<Box<str>, BadPack> {
        let text = std::str::from_utf8(self.bytes()?).map_err(|_| BadPack { why: "a text is not UTF-8" })?;
        Ok(text.into())
    }

    pub(super) fn time(&mut self) -> Result<TimeMs, BadPack> {
        let number = self.number()?;
        let since = (number >> 1) as i64 ^ -((number & 1) as i64);
        Ok(TimeMs(self.start.wrapping_add(since as u64)))
    }

    fn timer(&mut self) -> Result<TimerId, BadPack> {
        Ok((self.time()?, self.number()?))
    }

    /// Reads what only few executions have.
    fn extras(&mut self, flags: u64, id: ExecutionId) -> Result<Rare<Extras>, BadPack> {
        let suspension = self.when(flags & has::SUSPENDED, |from| from.suspension(id, flags & has::PAUSED != 0))?;
        if suspension.is_none() && flags & has::PAUSED != 0 {
            return Err(RANGE);
        }
        let permits = self.when(flags & has::PERMITS, Self::permits)?.unwrap_or_default();
        let earlier = self.when(flags & has::EARLIER, |from| {
            from.list(|from| {
                let (node, [has_output]) = (NodeIx(from.small()?), from.array()?);
                Ok((node, (from.when(u64::from(has_output), Self::payload)?, from.number()?)))
            })
        })?;
        let earlier = earlier.unwrap_or_default().into_iter().collect();
        Ok(Rare::new(Extras { earlier, suspension, permits }))
    }

    pub(super) fn payload(&mut self) -> Result<Payload, BadPack> {
        let number = self.number()?;
        if number & 1 == 0 {
            return Ok(Payload::Inline(Bytes::copy_from_slice(self.raw((number >> 1) as usize)?)));
        }
        if number != 1 {
            return Err(BadPack { why: "a payload is neither inline nor stored" });
        }
        let size = self.number()?;
        Ok(Payload::Stored { store: self.text()?, key: self.text()?, size, hash: self.array()? })
    }

    pub(super) fn failure(&mut self) -> Result<Failure, BadPack> {
        let flags = self.flags(7)?;
        Ok(Failure {
            code: self.text()?,
            message: self.text()?,
            retryable: flags & 1 != 0,
            retry_after_ms: self.when(flags & 2, Self::number)?,
            detail: self.when(flags & 4, Self::bytes)?.map(Bytes::copy_from_slice),
            node: self.text()?,
        })
    }

    fn scope(&mut self, workflow: &WorkflowVersion) -> Result<Scope, BadPack> {
        let program = &*workflow.program;
        let flags = self.flags(scope::ALL)?;
        let body = BodyIx(self.small()?);
        let shape = program.bodies.get(body.0 as usize).ok_or(BadPack { why: "a body is not in the program" })?;
        let outside = BadPack { why: "a node is not in its body" };
        let inside = |node: u32| if shape.nodes.contains(&node) { Ok(NodeIx(node)) } else { Err(outside) };
        let parent = self.when(flags & scope::PARENT, |from| {
            let (scope, node): (_, u32) = (ScopeId(from.small()?), from.small()?);
            let is_handler = flags & scope::ROLE != 0 && node == HANDLER.0;
            let known = is_handler || (node as usize) < program.nodes.len();
            if known { Ok((scope, NodeIx(node))) } else { Err(outside) }
        })?;
        let role = self.when(flags & scope::ROLE, Self::role)?.unwrap_or_default();
        let index = self.when(flags & scope::ATTEMPT, Self::small)?.unwrap_or(0);
        let steps = self.when(flags & scope::STEPS, Self::small)?.unwrap_or(0);
        let phase = match flags & scope::PHASE {
            _ if flags & scope::OTHER_PHASE != 0 => self.other_phase()?,
            scope::BODY => Phase::Body,
            scope::OUTPUT => Phase::Output(Token(self.number()?)),
            scope::FAILED => Phase::Stopping(Ending::Failed(self.failure()?)),
            _ => Phase::Stopping(Ending::Cancelled(self.text()?)),
        };
        let vars = self.list(Self::variable)?;
        if vars.len() != shape.vars.len() {
            return Err(BadPack { why: "the number of variables is not that of the body" });
        }
        let (live, left) = (self.small()?, self.small()?);
        let last_completed = self.when(flags & scope::LAST, Self::small)?.map(inside).transpose()?;
        let held = self.when(flags & scope::HELD, |from| from.list(|from| inside(from.small()?)))?;
        let begun: usize = self.small()?;
        let mut nodes = Vec::with_capacity(shape.nodes.len());
        for _ in 0..begun {
            let skipped: usize = self.small()?;
            // `nodes` is never longer than the body, so the subtraction cannot underflow.
            if skipped >= shape.nodes.len() - nodes.len() {
                return Err(outside);
            }
            nodes.extend(std::iter::repeat_with(NodeRecord::pending).take(skipped));
            nodes.push(self.node()?);
        }
        nodes.resize_with(shape.nodes.len(), NodeRecord::pending);
        Ok(Scope {
            body,
            parent,
            role: AddedField(role),
            index,
            phase,
            nodes,
            vars,
            live,
            left,
            at_end: flags & scope::AT_END != 0,
            last_completed,
            held: held.unwrap_or_default().into(),
            steps: AddedField(steps),
        })
    }

    fn node(&mut self) -> Result<NodeRecord, BadPack> {
        let [state] = self.array()?;
        let state = node_state(state)?;
        let has = self.flags(node::ALL)?;
        let mut record = NodeRecord { state, held: has & node::HELD != 0, ..NodeRecord::pending() };
        record.timer = self.when(has & node::TIMER, Self::timer)?;
        record.started_at = self.when(has & node::STARTED, Self::time)?;
        record.visit = self.when(has & node::VISIT, Self::small)?.unwrap_or(0);
        record.attempt = self.when(has & node::ATTEMPT, Self::small)?.unwrap_or(0);
        record.arrived = self.when(has & node::ARRIVED, Self::small)?.unwrap_or(0);
        record.dead = self.when(has & node::DEAD, Self::small)?.unwrap_or(0);
        record.token = Token(self.when(has & node::TOKEN, Self::number)?.unwrap_or(0));
        record.cases = self.when(has & node::CASES, Self::number)?.unwrap_or(0);
        record.children = self.when(has & node::CHILDREN, Self::small)?.unwrap_or(0);
        record.output = self.when(has & node::OUTPUT, Self::payload)?;
        record.ended_at = self.when(has & node::ENDED, Self::time)?;
        record.worker = self.when(has & node::WORKER, Self::small)?.map(WorkerId);
        record.after_stop = self.when(has & node::AFTER_STOP, Self::after_stop)?.map(Box::new);
        record.total = self.when(has & node::TOTAL, Self::timer)?;
        record.queued = self.when(has & node::QUEUED, |from| {
            let [rank] = from.array()?;
            Ok(QueueKey { rank, place: from.time()?, number: from.number()? })
        })?;
        record.with = self.when(has & node::WITH, Self::payload)?;
        record.failure = self.when(has & node::FAILURE, Self::failure)?.map(Box::new);
        if has & node::CASE_OUTPUTS != 0 {
            record.progress = Progress::Cases(self.list(|from| {
                let [case] = from.array()?;
                Ok((case, from.payload()?))
            })?);
        }
        if has & node::LOSSES != 0 {
            let [losses] = self.array()?;
            record.losses = AddedField(losses);
        }
        if has & node::LOOP != 0 {
            record.progress = self.progress()?;
        }
        Ok(record)
    }

    fn after_stop(&mut self) -> Result<AfterStop, BadPack> {
        match self.array()? {
            [0] => Ok(AfterStop::Cancel),
            [1] => Ok(AfterStop::Fail(self.failure()?)),
            [2] => Ok(AfterStop::FailAttempt(self.failure()?)),
            _ => Err(BadPack { why: "the action after a stop is not known" }),
        }
    }
}

fn node_state(byte: u8) -> Result<NodeState, BadPack> {
    Ok(match byte {
        0 => NodeState::Pending,
        1 => NodeState::Evaluating,
        2 => NodeState::Waiting,
        3 => NodeState::Queued,
        4 => NodeState::Running,
        5 => NodeState::Retrying,
        6 => NodeState::Cancelling,
        7 => NodeState::Completed,
        8 => NodeState::Failed,
        9 => NodeState::Skipped,
        10 => NodeState::Cancelled,
        _ => return Err(BadPack { why: "a state is not known" }),
    })
}
