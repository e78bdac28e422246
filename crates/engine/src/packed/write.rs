//! Packs executions.

use crate::ids::TimeMs;
use crate::input::ReplyTo;
use crate::kept::Done;
use crate::output::NodeState;
use crate::payload::{Failure, Payload, TraceContext};
use crate::state::{AfterStop, Ending, Execution, NodeRecord, Phase, Progress, QueueKey, Role, Scope, TimerId};

use super::loops::WATCH;
use super::{TRACE_STATE, has, node, scope};

/// Appends the packed form of an execution to `out`.
pub fn pack(execution: &Execution, out: &mut Vec<u8>) {
    // All fields are named, so that the compiler reports a new field that is missing here.
    let Execution {
        id: _,
        workflow,
        input,
        started_at,
        started_by,
        labels,
        key,
        reply_at_end,
        trace,
        events,
        scopes,
        next_scope,
        total,
        offers: _,
        readers: _,
        extras,
        watchers,
        kept,
        caller,
        pending: _,
    } = execution;
    let earlier = extras.0.get().map(|extras| &extras.earlier).filter(|earlier| !earlier.is_empty());
    let suspension = execution.suspension();
    let permits = extras.0.get().map(|extras| &extras.permits).filter(|permits| !permits.is_empty());
    let mut out = Writer { out, start: started_at.0 };
    let state = trace.as_ref().and_then(|trace| trace.state.as_deref());
    let flags = [
        (has::LABELS, !labels.is_empty() || state.is_some()),
        (has::KEY, key.is_some()),
        (has::REPLY, reply_at_end.is_some()),
        (has::TRACE, trace.is_some()),
        (has::TOTAL, total.is_some()),
        (has::CALLER, caller.0.is_some()),
        (has::KEPT, !kept.0.is_empty()),
        (has::EARLIER, earlier.is_some()),
        (has::WATCHERS, !watchers.0.is_empty()),
        (has::SUSPENDED, suspension.is_some()),
        (has::PAUSED, suspension.is_some_and(|it| it.by_pause)),
        (has::PERMITS, permits.is_some()),
    ];
    out.number(mask(&flags));
    out.number(u64::from(workflow.number));
    out.number(started_at.0);
    out.payload(input);
    out.text(started_by);
    if !labels.is_empty() || state.is_some() {
        out.number(labels.len() as u64 + u64::from(state.is_some()));
        for (name, value) in labels {
            out.text(name);
            out.text(value);
        }
        if let Some(state) = state {
            out.text(TRACE_STATE);
            out.text(state);
        }
    }
    if let Some(key) = key {
        out.text(key);
    }
    if let Some(ReplyTo { inbox, boot, request }) = reply_at_end {
        out.number(u64::from(*inbox));
        out.raw(&boot.to_le_bytes());
        out.raw(&request.to_le_bytes());
    }
    if let Some(trace) = trace {
        let TraceContext { trace_id, span_id, flags, state: _ } = &**trace;
        out.raw(trace_id);
        out.raw(span_id);
        out.raw(&[*flags]);
    }
    out.number(*events);
    out.number(u64::from(*next_scope));
    if let Some(total) = total {
        out.timer(*total);
    }
    if let Some(caller) = &caller.0 {
        out.caller(caller);
    }
    if let Some(suspension) = suspension {
        out.suspension(suspension);
    }
    if let Some(permits) = permits {
        out.permits(permits);
    }
    if let Some(earlier) = earlier {
        out.number(earlier.len() as u64);
        for (node, (output, cases)) in earlier {
            out.number(u64::from(node.0));
            out.raw(&[u8::from(output.is_some())]);
            output.iter().for_each(|output| out.payload(output));
            out.number(*cases);
        }
    }
    if !kept.0.is_empty() {
        out.number(kept.0.len() as u64);
        for (of, order, Done { id, scope, output }) in kept.0.iter() {
            [of.0, order, id.0].into_iter().for_each(|number| out.number(u64::from(number)));
            out.scope(scope);
            out.payload(output);
        }
    }
    out.number(scopes.len() as u64);
    for (id, it) in scopes {
        out.number(u64::from(id.0));
        out.scope(it);
    }
}

fn mask(bits: &[(u64, bool)]) -> u64 {
    bits.iter().filter(|(_, is)| *is).map(|(bit, _)| bit).sum()
}

pub(super) struct Writer<'a> {
    pub(super) out: &'a mut Vec<u8>,
    /// Start of the execution, to which other times are relative.
    pub(super) start: u64,
}

impl Writer<'_> {
    pub(super) fn raw(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    pub(super) fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.out.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.out.push(number as u8);
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.raw(bytes);
    }

    pub(super) fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(super) fn time(&mut self, time: TimeMs) {
        let since = time.0.wrapping_sub(self.start) as i64;
        self.number(((since << 1) ^ (since >> 63)) as u64);
    }

    fn timer(&mut self, id: TimerId) {
        self.time(id.0);
        self.number(id.1);
    }

    pub(super) fn payload(&mut self, payload: &Payload) {
        match payload {
            Payload::Inline(bytes) => {
                self.number((bytes.len() as u64) << 1);
                self.raw(bytes);
            }
            Payload::Stored { store, key, size, hash } => {
                self.number(1);
                self.number(*size);
                self.text(store);
                self.text(key);
                self.raw(hash);
            }
        }
    }

    pub(super) fn failure(&mut self, failure: &Failure) {
        let Failure { code, message, retryable, retry_after_ms, detail, node } = failure;
        let flags = [(1, *retryable), (2, retry_after_ms.is_some()), (4, detail.is_some())];
        self.number(mask(&flags));
        self.text(code);
        self.text(message);
        if let Some(ms) = retry_after_ms {
            self.number(*ms);
        }
        if let Some(detail) = detail {
            self.bytes(detail);
        }
        self.text(node);
    }

    fn scope(&mut self, it: &Scope) {
        let Scope { body, parent, role, index, phase, nodes, vars, live, left, at_end, last_completed, held, steps } =
            it;
        let phase_bits = match phase {
            Phase::Stopping(Ending::Completed(_)) | Phase::Handling(_) => scope::OTHER_PHASE,
            Phase::Body => scope::BODY,
            Phase::Output(_) => scope::OUTPUT,
            Phase::Stopping(Ending::Failed(_)) => scope::FAILED,
            Phase::Stopping(Ending::Cancelled(_)) => scope::CANCELLED,
        };
        let flags = [
            (scope::PARENT, parent.is_some()),
            (scope::ATTEMPT, *index > 0),
            (scope::AT_END, *at_end),
            (scope::LAST, last_completed.is_some()),
            (scope::HELD, !held.is_empty()),
            (scope::ROLE, role.0 != Role::Body),
            (scope::STEPS, steps.0 > 0),
        ];
        self.number(phase_bits | mask(&flags));
        self.number(u64::from(body.0));
        if let Some((scope, node)) = parent {
            self.number(u64::from(scope.0));
            self.number(u64::from(node.0));
        }
        match role.0 {
            Role::Body => {}
            Role::Catch => self.raw(&[1]),
            Role::Finally => self.raw(&[2]),
            Role::Undo => self.raw(&[3]),
            Role::Detached => self.raw(&[4]),
        }
        if *index > 0 {
            self.number(u64::from(*index));
        }
        if steps.0 > 0 {
            self.number(u64::from(steps.0));
        }
        match phase {
            Phase::Body => {}
            Phase::Output(token) => self.number(token.0),
            Phase::Stopping(Ending::Failed(failure)) => self.failure(failure),
            Phase::Stopping(Ending::Cancelled(reason)) => self.text(reason),
            Phase::Stopping(ending) => {
                self.raw(&[0]);
                self.ending(ending);
            }
            Phase::Handling(handling) => self.handling(handling),
        }
        self.number(vars.len() as u64);
        vars.iter().for_each(|var| self.variable(var));
        self.number(u64::from(*live));
        self.number(u64::from(*left));
        if let Some(node) = last_completed {
            self.number(u64::from(node.0));
        }
        if !held.is_empty() {
            self.number(held.len() as u64);
            held.iter().for_each(|node| self.number(u64::from(node.0)));
        }
        let begun = || nodes.iter().enumerate().filter(|(_, record)| !is_pending(record));
        self.number(begun().count() as u64);
        let mut after = 0;
        for (position, record) in begun() {
            self.number((position - after) as u64);
            after = position + 1;
            self.node(record);
        }
    }

    fn node(&mut self, record: &NodeRecord) {
        let NodeRecord {
            state,
            arrived,
            dead,
            held,
            visit,
            attempt,
            losses,
            token,
            worker,
            after_stop,
            timer,
            total,
            queued,
            cases,
            children,
            with,
            output,
            failure,
            progress,
            started_at,
            ended_at,
        } = record;
        self.raw(&[state_byte(*state)]);
        let flags = [
            (node::TIMER, timer.is_some()),
            (node::STARTED, started_at.is_some()),
            (node::VISIT, *visit > 0),
            (node::ATTEMPT, *attempt > 0),
            (node::OUTPUT, output.is_some()),
            (node::ENDED, ended_at.is_some()),
            (node::ARRIVED, *arrived > 0),
            (node::DEAD, *dead > 0),
            (node::HELD, *held),
            (node::TOKEN, token.0 > 0),
            (node::WORKER, worker.is_some()),
            (node::AFTER_STOP, after_stop.is_some()),
            (node::TOTAL, total.is_some()),
            (node::QUEUED, queued.is_some()),
            (node::CASES, *cases > 0),
            (node::CHILDREN, *children > 0),
            (node::WITH, with.is_some()),
            (node::FAILURE, failure.is_some()),
            (node::CASE_OUTPUTS, matches!(progress, Progress::Cases(_))),
            (node::LOSSES, losses.0 > 0),
            (node::LOOP, !matches!(progress, Progress::None | Progress::Cases(_))),
        ];
        let mask = mask(&flags);
        self.number(mask);
        timer.iter().for_each(|it| self.timer(*it));
        started_at.iter().for_each(|it| self.time(*it));
        let numbers = [
            (node::VISIT, u64::from(*visit)),
            (node::ATTEMPT, u64::from(*attempt)),
            (node::ARRIVED, u64::from(*arrived)),
            (node::DEAD, u64::from(*dead)),
            (node::TOKEN, token.0),
            (node::CASES, *cases),
            (node::CHILDREN, u64::from(*children)),
        ];
        for (_, number) in numbers.iter().filter(|(bit, _)| mask & bit != 0) {
            self.number(*number);
        }
        output.iter().for_each(|it| self.payload(it));
        ended_at.iter().for_each(|it| self.time(*it));
        worker.iter().for_each(|it| self.number(u64::from(it.0)));
        match after_stop.as_deref() {
            None => {}
            Some(AfterStop::Cancel) => self.raw(&[0]),
            Some(AfterStop::Fail(failure)) => {
                self.raw(&[1]);
                self.failure(failure);
            }
            Some(AfterStop::FailAttempt(failure)) => {
                self.raw(&[2]);
                self.failure(failure);
            }
        }
        total.iter().for_each(|it| self.timer(*it));
        if let Some(QueueKey { rank, place, number }) = queued {
            self.raw(&[*rank]);
            self.time(*place);
            self.number(*number);
        }
        with.iter().for_each(|it| self.payload(it));
        failure.iter().for_each(|it| self.failure(it));
        if let Progress::Cases(case_outputs) = progress {
            self.number(case_outputs.len() as u64);
            for (case, output) in case_outputs {
                self.raw(&[*case]);
                self.payload(output);
            }
        }
        if losses.0 > 0 {
            self.raw(&[losses.0]);
        }
        match progress {
            Progress::None | Progress::Cases(_) => {}
            Progress::Repeat(rounds) => self.rounds(rounds),
            Progress::Foreach(items) => self.items(items),
            Progress::Call(called) => self.called(called),
            Progress::Receive(listening) => self.listening(listening),
            Progress::Limited(limited) => self.limited(limited),
            Progress::Watch { changed } => self.raw(&[WATCH | u8::from(*changed) << 1]),
        }
    }
}

/// Whether a node is equal to a new one, and is therefore not written. The first comparison is cheap and excludes most
/// nodes.
fn is_pending(record: &NodeRecord) -> bool {
    record.state == NodeState::Pending && *record == NodeRecord::pending()
}

fn state_byte(state: NodeState) -> u8 {
    match state {
        NodeState::Pending => 0,
        NodeState::Evaluating => 1,
        NodeState::Waiting => 2,
        NodeState::Queued => 3,
        NodeState::Running => 4,
        NodeState::Retrying => 5,
        NodeState::Cancelling => 6,
        NodeState::Completed => 7,
        NodeState::Failed => 8,
        NodeState::Skipped => 9,
        NodeState::Cancelled => 10,
    }
}
