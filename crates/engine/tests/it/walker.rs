//! Random walks: sequences of inputs that are read from a tape, with checks after each step.

use std::collections::{BTreeMap, BTreeSet};

use nova_engine::ids::{Epoch, ExecutionId, Seq, SessionId, Token, WorkerId};
use nova_engine::input::{
    Command, Dedupe, EntryBody, LeaseRef, Local, LocalOutcome, Proposal, TaskOutcome, TaskResult, VarWrite,
};
use nova_engine::limits::QUARANTINE_SINCE;
use nova_engine::output::{ExecutionEvent, MessageBody, Offer, Outcome, Subject, Verdict};
use nova_engine::payload::Payload;
use nova_engine::policies::{ALL, LIMIT, PAUSE};
use nova_engine::signals::Mailbox;
use nova_program::{NodeKind, Program, SendTo, VarIx, WaitTime};

use crate::build::program;
use crate::invariants;
use crate::rig::{Rig, SHARD, failure, json, registration};
use crate::tape::{Tape, program_text};

/// What the tests have observed from outside, and the checks of it.
#[derive(Default)]
struct Seen {
    /// How often each situation was reached.
    reached: BTreeMap<String, u32>,
    leases: Vec<LeaseRef>,
    revoked: Vec<LeaseRef>,
    offers: Vec<Offer>,
    executions: Vec<ExecutionId>,
    numbers: BTreeMap<ExecutionId, u64>,
    ended: BTreeMap<ExecutionId, Outcome>,
    tokens: BTreeSet<Token>,
    last_token: u64,
    proposals: Vec<Proposal>,
}

/// The name of a variant.
fn kind(what: &impl std::fmt::Debug) -> String {
    let text = format!("{what:?}");
    text.split(['(', ' ', '{']).next().unwrap_or_default().to_owned()
}

impl Seen {
    fn reach(&mut self, body: &MessageBody) {
        let mut names = vec![kind(body)];
        match body {
            MessageBody::Reply { answer, .. } => names.push(format!("Reply {}", kind(answer))),
            MessageBody::Events(events) => {
                for event in &events.events {
                    names.push(match event {
                        ExecutionEvent::Ended(outcome) => format!("Ended {}", kind(outcome)),
                        ExecutionEvent::NodeCompleted { degraded: true, .. } => "Degraded".into(),
                        ExecutionEvent::NodeFailed { handled: true, .. } => "Handled".into(),
                        ExecutionEvent::NodeFailed { failure, .. } | ExecutionEvent::AttemptFailed { failure, .. } => {
                            format!("{} {}", kind(event), failure.code)
                        }
                        other => kind(other),
                    });
                }
            }
            _ => {}
        }
        for name in names {
            *self.reached.entry(name).or_default() += 1;
        }
    }

    fn look(&mut self, rig: &mut Rig) {
        invariants::check(&rig.state);
        if rig.state.shards.iter().any(|shard| shard.executions.parked() > 0) {
            *self.reached.entry("Parked".into()).or_default() += 1;
        }
        if !rig.state.workers.quarantined.0.is_empty() {
            *self.reached.entry("Quarantined".into()).or_default() += 1;
        }
        assert!(rig.state.next_token >= self.last_token, "tokens only grow");
        for message in rig.news() {
            self.reach(&message.body);
            match &message.body {
                MessageBody::Assign(it) => {
                    let fresh = it.lease.token.0 >= self.last_token && self.tokens.insert(it.lease.token);
                    assert!(fresh, "each assignment has a new token");
                    assert!(!self.ended.contains_key(&it.lease.execution), "nothing starts after the end");
                    self.leases.push(it.lease);
                }
                MessageBody::Revoke { lease, .. } => {
                    assert!(self.tokens.contains(&lease.token) && !self.revoked.contains(lease), "revoked once");
                    self.revoked.push(*lease);
                }
                MessageBody::Events(events) => {
                    let number = self.numbers.entry(events.execution).or_default();
                    assert_eq!(events.first_number, *number + 1, "events are gapless");
                    *number += events.events.len() as u64;
                    for event in &events.events {
                        assert!(!self.ended.contains_key(&events.execution), "nothing follows the end: {event:?}");
                        if let ExecutionEvent::Ended(outcome) = event {
                            self.ended.insert(events.execution, outcome.clone());
                        }
                    }
                }
                MessageBody::StaleToken { .. } | MessageBody::Reply { .. } => {}
            }
        }
        self.last_token = rig.state.next_token;
        for offer in rig.offers() {
            if self.offers.iter().all(|known| known.token != offer.token) {
                assert!(self.tokens.insert(offer.token), "tokens of evaluation requests are unique");
                self.offers.push(offer);
            }
        }
    }
}

fn outcome(tape: &mut Tape<'_>, program: &Program, offer: &Offer) -> LocalOutcome {
    let sets = || vec![VarWrite { var: VarIx(0), value: json("1") }];
    if tape.one_in(8) {
        return LocalOutcome::Failed(failure("expression.type", false));
    }
    if let Subject::Catch(_) = offer.subject {
        return if tape.one_in(3) { LocalOutcome::Skip } else { LocalOutcome::Chosen { cases: 1, sets: vec![] } };
    }
    if let Subject::Enough(_) = offer.subject {
        return LocalOutcome::Chosen { cases: u64::from(tape.one_in(3)), sets: vec![] };
    }
    if let Subject::Items(_) = offer.subject {
        return LocalOutcome::Items { total: 0, list: None, items: vec![json("7"); 2] };
    }
    if let Subject::ScopeOutput(body) = offer.subject
        && let Some(owner) = program.body(body).owner
        && matches!(program.node(owner).kind, NodeKind::Repeat(_))
    {
        let after_ms = [None, Some(0), Some(100)][tape.below(3)];
        return LocalOutcome::Round { output: json("3"), again: !tape.one_in(3), after_ms };
    }
    if let Subject::Input(_) = offer.subject {
        // The workflow calls itself, so the input must be refused often enough.
        let fits = tape.below(3) == 2;
        return if fits {
            LocalOutcome::Run { with: None }
        } else {
            LocalOutcome::Failed(failure("input.schema", false))
        };
    }
    let Subject::Prepare(node) = offer.subject else {
        let sets = if tape.one_in(3) && !matches!(offer.subject, Subject::ScopeOutput(_)) { sets() } else { vec![] };
        return LocalOutcome::Done { output: json("2"), cases: 0, sets };
    };
    if tape.one_in(5) {
        return LocalOutcome::Skip;
    }
    if !program.node(node).limits.is_empty() {
        return LocalOutcome::Keys(program.node(node).limits.iter().map(|_| "k".into()).collect());
    }
    match &program.node(node).kind {
        NodeKind::Work { .. }
        | NodeKind::Scope(_)
        | NodeKind::Leave(_)
        | NodeKind::Wait(nova_program::WaitTime::ForMs(_)) => LocalOutcome::Run { with: None },
        NodeKind::Repeat(_) if tape.one_in(3) => LocalOutcome::Run { with: None },
        NodeKind::Repeat(_) => LocalOutcome::Rounds { times: tape.below(4) as u32 },
        NodeKind::Foreach(_) if tape.one_in(2) => {
            LocalOutcome::Items { total: tape.below(6) as u32, list: None, items: vec![] }
        }
        NodeKind::Foreach(_) => LocalOutcome::Items { total: 6, list: Some(json("[]")), items: vec![json("7"); 2] },
        NodeKind::Wait(WaitTime::Condition) => LocalOutcome::Chosen { cases: u64::from(!tape.one_in(2)), sets: vec![] },
        NodeKind::Wait(_) => LocalOutcome::WaitFor { ms: 200 },
        NodeKind::Evaluate => LocalOutcome::Done { output: Payload::null(), cases: 0, sets: sets() },
        NodeKind::Stop(_) | NodeKind::Gather(_) => LocalOutcome::Run { with: None },
        NodeKind::Call(_) => LocalOutcome::Run { with: None },
        NodeKind::Receive(receive) if !receive.keyed => LocalOutcome::Run { with: None },
        NodeKind::Receive(_) => LocalOutcome::Addressed { to: "k".into(), value: None },
        NodeKind::Send(send) => {
            let to = if send.to == SendTo::Key { "k".to_owned() } else { offer.execution.to_string() };
            LocalOutcome::Addressed { to: to.into(), value: Some(json("5")) }
        }
        NodeKind::Choose => LocalOutcome::Chosen { cases: tape.below(4) as u64, sets: vec![] },
    }
}

/// Mostly one of the last items, which may still be live, but sometimes any.
fn recent<'b, T>(tape: &mut Tape<'_>, all: &'b [T]) -> Option<&'b T> {
    let from = if tape.one_in(5) { all } else { &all[all.len().saturating_sub(6)..] };
    tape.pick(from)
}

fn command(tape: &mut Tape<'_>, rig: &mut Rig, seen: &mut Seen) -> Option<Command> {
    Some(match tape.below(12) {
        0 | 1 => {
            let mut submit = rig.submission();
            submit.dedupe = match tape.below(4) {
                0 => Dedupe::Key(format!("k{}", tape.below(3)).into()),
                1 => Dedupe::Source { source: "s".into(), number: tape.below(20) as u64 },
                _ => Dedupe::None,
            };
            submit.content_hash = [tape.below(2) as u8; 32];
            seen.executions.push(submit.execution);
            Command::Submit(submit)
        }
        2..=4 => crate::rig::completed(*recent(tape, &seen.leases)?),
        5 | 6 => {
            let outcome = TaskOutcome::Failed(failure("task.bad", !tape.one_in(3)));
            Command::Result(TaskResult { cpu_ms: 0, lease: *recent(tape, &seen.leases)?, outcome })
        }
        7 => Command::Stopped { lease: *recent(tape, &seen.leases)? },
        9 => {
            let to = match tape.pick(&seen.executions) {
                Some(id) if tape.one_in(2) => Mailbox::Execution(*id, "s".into()),
                _ => Mailbox::Key { namespace: "default".into(), signal: "s".into(), key: "k".into() },
            };
            Command::Signal { to, value: json("6"), keep_ms: None, reply_to: None }
        }
        10 => {
            let execution = *recent(tape, &seen.executions)?;
            Command::Suspend { execution, resume: tape.one_in(2), reason: "walk".into(), by: "".into(), reply_to: None }
        }
        8 => Command::Declined { lease: *recent(tape, &seen.leases)?, reason: "full".into() },
        _ => {
            let execution = *tape.pick(&seen.executions)?;
            Command::Cancel { execution, reason: "walk".into(), by: "".into(), reply_to: None }
        }
    })
}

fn worker(tape: &mut Tape<'_>, rig: &Rig) -> (WorkerId, SessionId) {
    let id = WorkerId(1 + tape.below(3) as u32);
    (id, rig.state.worker(id).map_or(SessionId(0), |worker| worker.session))
}

fn register(tape: &mut Tape<'_>, rig: &Rig) -> EntryBody {
    let name = ["one", "two", "three"][tape.below(3)];
    let known = rig.state.workers.by_name.get(name).and_then(|id| rig.state.worker(*id));
    let mut register = registration(name, 1 + tape.below(4) as u32, known.map_or(0, |worker| worker.session.0));
    register.fenced = tape.one_in(4);
    register.boot = tape.below(50) as u64;
    EntryBody::Register(register)
}

const POLICIES: [(&str, &str, &str); 5] = [
    (PAUSE, "default", "w"),
    (PAUSE, "default", ALL),
    (PAUSE, "", "default"),
    (LIMIT, "default", "w/default"),
    (LIMIT, "default", "*/default"),
];

fn act(tape: &mut Tape<'_>, rig: &mut Rig, seen: &mut Seen, program: &Program) {
    match tape.below(16) {
        0..=6 => {
            let commands: Vec<_> = (0..1 + tape.below(4)).filter_map(|_| command(tape, rig, seen)).collect();
            let mut proposal = rig.proposal(commands);
            for _ in 0..tape.below(3) {
                let Some(offer) = recent(tape, &seen.offers) else { continue };
                let outcome = outcome(tape, program, offer);
                proposal.locals.push(Local { execution: offer.execution, token: offer.token, outcome });
            }
            rig.offset = proposal.next_offset.0;
            seen.proposals.push(proposal.clone());
            rig.entry(EntryBody::Propose(proposal));
        }
        7 | 8 => {
            let Some(offer) = recent(tape, &seen.offers).cloned() else { return };
            let outcome = outcome(tape, program, &offer);
            rig.answer(&offer, outcome);
        }
        9 | 10 => rig.advance([0, 20, 100, 400][tape.below(4)]),
        11 => {
            let body = register(tape, rig);
            rig.entry(body);
        }
        12 => {
            let (worker, session) = worker(tape, rig);
            rig.entry(match tape.below(4) {
                0 => EntryBody::SessionLost { worker, session, counted_in_term: 1 },
                1 => EntryBody::Close { worker, session },
                2 => EntryBody::Drain { worker, draining: tape.one_in(2) },
                _ => {
                    let held = seen.leases.iter().map(|lease| lease.token).filter(|_| tape.one_in(2)).collect();
                    let seen = vec![(SHARD, rig.seen)];
                    EntryBody::Requeue { worker, session, seen, last_result: vec![], held }
                }
            });
        }
        13 => {
            let outbox_acked = Seq(tape.below(60) as u64);
            let proposal = Proposal { outbox_acked: outbox_acked.min(rig.seen), ..rig.proposal(vec![]) };
            rig.entry(EntryBody::Propose(proposal));
        }
        14 if tape.one_in(2) => {
            let (kind, namespace, name) = POLICIES[tape.below(POLICIES.len())];
            rig.policy(kind, namespace, name, [None, Some(1), Some(2)][tape.below(3)]);
            // Timers are overdue in the next entry.
            rig.now += 100;
            let commands = command(tape, rig, seen).into_iter().collect();
            rig.commands(commands);
        }
        14 => rig.grant(tape.below(3) as u64),
        _ => foreign(tape, rig, seen),
    }
}

/// Repeats an old proposal, or sends one with a former epoch, a gap or a wrong checksum. None of them may change
/// anything.
fn foreign(tape: &mut Tape<'_>, rig: &mut Rig, seen: &Seen) {
    let Some(mut proposal) = tape.pick(&seen.proposals).cloned() else { return };
    // First everything that is due is done, so that only the entry itself could change the state.
    while rig.state.next_due().is_some_and(|due| due.0 <= rig.now) {
        rig.advance(0);
    }
    let before = rig.state.clone();
    let verdict = match tape.below(3) {
        0 => {
            // All records are known, and so are the results of evaluation requests that have been answered.
            proposal.epoch = rig.epoch;
            let known: BTreeSet<_> = rig.offers().iter().map(|offer| offer.token).collect();
            proposal.locals.retain(|local| !known.contains(&local.token));
            rig.entry(EntryBody::Propose(proposal))
        }
        1 => {
            proposal.epoch = Epoch(rig.epoch.0 - 1);
            rig.entry(EntryBody::Propose(proposal))
        }
        _ => {
            let submit = rig.submission();
            let mut ahead = rig.proposal(vec![Command::Submit(submit)]);
            if tape.one_in(2) {
                ahead.before ^= 1;
            } else {
                ahead.first_offset.0 += 1;
                ahead.next_offset.0 += 1;
                ahead.records[0].offset.0 += 1;
            }
            let verdict = rig.entry(EntryBody::Propose(ahead));
            assert!(matches!(verdict, Verdict::Refused(_)), "{verdict:?}");
            verdict
        }
    };
    let mut after = rig.state.clone();
    after.index = before.index;
    assert!(after == before, "something changed that must not: {verdict:?}");
}

/// Finishes all attempts and evaluations, until all executions have ended.
fn finish(tape: &mut Tape<'_>, rig: &mut Rig, seen: &mut Seen, program: &Program) {
    for worker in rig.state.workers.all.clone() {
        rig.entry(EntryBody::Drain { worker: worker.id, draining: false });
    }
    for (kind, namespace, name) in rig.state.catalogue.settings.0.clone().into_keys().filter(|it| *it.0 == *PAUSE) {
        rig.policy(&kind, &namespace, &name, None);
    }
    rig.register("good", 4, 0);
    for _ in 0..3_000 {
        seen.look(rig);
        let shard = &rig.state.shards[0];
        if shard.executions.is_empty() {
            return;
        }
        let held: Vec<_> =
            rig.state.workers.all.iter().flat_map(|worker| worker.leases.iter()).map(|(t, l)| (*t, *l)).collect();
        let mut commands = Vec::new();
        for (token, lease) in held {
            let lease_ref = *seen.leases.iter().find(|known| known.token == token).expect("it was assigned");
            commands.push(if lease.revoking {
                Command::Stopped { lease: lease_ref }
            } else {
                crate::rig::completed(lease_ref)
            });
        }
        let open = rig.state.shards[0].executions.iter(&rig.state.catalogue.versions);
        for (execution, _) in open.filter(|(_, open)| open.suspension().is_some_and(|it| !it.by_pause)) {
            commands.push(Command::Suspend {
                execution,
                resume: true,
                reason: "".into(),
                by: "".into(),
                reply_to: None,
            });
        }
        let mut proposal = rig.proposal(commands);
        for offer in rig.offers() {
            let outcome = outcome(tape, program, &offer);
            proposal.locals.push(Local { execution: offer.execution, token: offer.token, outcome });
        }
        if !proposal.records.is_empty() || !proposal.locals.is_empty() {
            rig.offset = proposal.next_offset.0;
            rig.entry(EntryBody::Propose(proposal));
        } else {
            let Some(due) = rig.state.next_due() else { panic!("nothing continues {:#?}", shard.executions) };
            let due = due.0;
            rig.advance(due.saturating_sub(rig.now));
        }
    }
    panic!("not over: {:?}", rig.state.shards[0].executions);
}

/// Two workers are lost one after the other, with all tasks that can run at the beginning.
fn lose_workers(rig: &mut Rig, seen: &mut Seen) {
    seen.executions.extend([rig.submit(), rig.submit()]);
    for name in ["lost", "lost too"] {
        let open: Vec<_> = rig.state.workers.all.iter().filter(|worker| worker.open).cloned().collect();
        for worker in open {
            rig.entry(EntryBody::SessionLost { worker: worker.id, session: worker.session, counted_in_term: 1 });
        }
        rig.register(name, 8, 0);
        seen.look(rig);
    }
    let last = rig.state.workers.all.last().cloned().expect("a worker");
    rig.entry(EntryBody::SessionLost { worker: last.id, session: last.session, counted_in_term: 1 });
    rig.register("third", 8, 0);
}

/// Performs a walk, with checks after each step, and finishes all executions. Returns the rig and the situations that
/// were reached.
pub fn walk(bytes: &[u8]) -> (Rig, BTreeMap<String, u32>) {
    let mut tape = Tape::new(bytes);
    let program = program(&program_text(&mut tape));
    let mut rig = Rig::new(program.clone());
    let mut seen = Seen::default();
    let quarantine = tape.one_in(2);
    if quarantine {
        rig.entry(EntryBody::RaiseLevel { to: QUARANTINE_SINCE });
    }
    let body = register(&mut tape, &rig);
    rig.entry(body);
    let first = rig.submit();
    seen.executions.push(first);
    if quarantine {
        lose_workers(&mut rig, &mut seen);
    }
    while !tape.is_over() {
        act(&mut tape, &mut rig, &mut seen, &program);
        seen.look(&mut rig);
    }
    finish(&mut tape, &mut rig, &mut seen, &program);
    let state = &rig.state;
    assert!(state.work.is_empty() && state.queue.is_empty() && state.shards[0].offers.is_empty());
    assert!(state.workers.all.iter().all(|worker| worker.leases.is_empty()), "no slot is held");
    assert_eq!(state.timers.len(), state.shards[0].keys.len(), "only keys wait to be forgotten");
    let accepted: BTreeSet<_> = seen.numbers.keys().collect();
    assert!(accepted.iter().all(|id| seen.ended.contains_key(id) || seen.numbers[*id] == 1), "all have ended");
    (rig, seen.reached)
}
