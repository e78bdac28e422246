//! Decides the effects of a step: reads the state and produces events, without changing the state.

mod call;
mod choice;
mod command;
mod construct;
mod foreach;
mod handler;
mod leave;
mod limit;
mod local;
mod node;
mod pause;
mod repeat;
mod scope;
mod signal;
mod suspend;
mod timer;
mod undo;
mod worker;

pub(crate) use limit::name_of as limit_name;
pub(crate) use node::mix;
pub(crate) use worker::pick;

use crate::event::Event;
use crate::ids::{ScopeId, ShardId, Token};
use crate::input::{Command, EntryBody, Local};
use crate::limits;
use crate::output::{Refusal, Rejection};
use crate::state::{State, Timer, TimerId};
use crate::work::Work;

/// A step to decide.
#[derive(Clone, Copy, Debug)]
pub enum Step<'a> {
    /// A command from the log of this shard.
    Command(ShardId, &'a Command),
    /// The result of an evaluation request, from the owner of this shard.
    Local(ShardId, &'a Local),
    /// A step of a cascade.
    Work(Work),
    /// A timer that is due.
    Timer(TimerId, &'a Timer),
    /// Any entry except a proposal, with its term.
    Entry(&'a EntryBody, u64),
    /// A lease that ended with its session, and the number of leases that the worker lost together with it; 0 if no
    /// worker was lost.
    LeaseLost(crate::ids::WorkerId, Token, usize),
    /// A lease whose assignment or result was lost in the bus.
    LeaseDropped(crate::ids::WorkerId, Token),
    /// Assign the first queued task for which a worker has a free slot.
    Fill,
    /// Take the next action for quarantined tasks.
    Quarantine,
}

/// Reason why a step had no effect.
#[derive(Clone, Debug, PartialEq)]
pub enum NoEffect {
    /// A command was rejected. The events may contain the rejection and an answer.
    Rejected(Rejection),
    /// An entry was refused.
    Refused(Refusal),
    /// The step came too late, was a repeat, or concerned something that has ended.
    Stale,
}

/// Decides a step and appends the resulting events to `out`.
///
/// # Errors
/// The reason why the step has no effect. `out` may still contain answers to clients and workers.
pub fn decide(state: &State, step: Step<'_>, out: &mut Vec<Event>) -> Result<(), NoEffect> {
    let mut decider = Decider { state, out, tokens: 0, scopes: 0, kept: Vec::new() };
    match step {
        Step::Command(shard, command) => decider.command(shard, command),
        Step::Local(shard, local) => decider.local(shard, local),
        Step::Work(work) => {
            decider.work(work);
            Ok(())
        }
        Step::Timer(id, timer) => {
            decider.timer(id, timer);
            Ok(())
        }
        Step::Entry(body, term) => decider.entry(body, term),
        Step::LeaseLost(worker, token, lost) => decider.lease_lost(worker, token, lost),
        Step::LeaseDropped(worker, token) => decider.lease_dropped(worker, token),
        Step::Fill => decider.fill(),
        Step::Quarantine => decider.quarantine(),
    }
}

struct Decider<'a> {
    state: &'a State,
    out: &'a mut Vec<Event>,
    /// Number of tokens that this step has used.
    tokens: u64,
    /// Number of scope instances that this step has created.
    scopes: u32,
    /// Scope instances in which this step has kept others that can be undone.
    kept: Vec<ScopeId>,
}

impl Decider<'_> {
    fn token(&mut self) -> Token {
        let token = Token(self.state.next_token + self.tokens);
        self.tokens += 1;
        token
    }

    fn say(&mut self, event: Event) {
        self.out.push(event);
    }

    fn work(&mut self, work: Work) {
        let id = work.execution();
        if !matches!(work, Work::Suspend(..) | Work::Pause(_) | Work::Sweep(_))
            && (self.is_suspended(id) || (self.state.policies().has_pauses() && self.pause_before_step(id)))
        {
            self.say(Event::WorkKept(work));
            return;
        }
        match work {
            Work::Suspend(execution, resume) => self.follow(execution, resume),
            Work::Pause(execution) => self.follow_pauses(execution),
            Work::Sweep(from) => self.sweep(from),
            Work::Enter(execution, scope, from) => self.enter(execution, scope, from),
            Work::Begin(at) => self.begin(at),
            Work::Join(at) => self.join(at),
            Work::Ended(at, edge) => self.ended(at, edge),
            Work::Settle(execution, scope) => self.settle(execution, scope),
            Work::Stop(execution, scope, from) => self.stop(execution, scope, from),
            Work::Loop(at) => self.continue_loop(at),
        }
    }
}

/// Whether a text from a user is not empty and not too long.
fn text_fits(text: &str) -> bool {
    !text.is_empty() && text.len() <= limits::MAX_TEXT
}
