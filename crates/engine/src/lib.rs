//! The replicated state machine of executions.
//!
//! Owns: executions and their scope instances, joins, leases and tokens, the ready queue, retries, timeouts, timers,
//! exactly-once application of commands, the outbox, sessions of workers, the catalogue of workflows.
//! Must not know: expressions, the content of payloads, clocks, randomness, I/O, serialisation, Raft, the bus.
//!
//! ```text
//!             entry                     step                   events
//!   log ───────────────▶ State::apply ───────▶ decide(&State) ───────▶ evolve(&mut State)
//!                            │  ▲                                          │
//!                            │  └───────────── work list, timers, queue ◀──┘
//!                            ▼
//!                        verdict; outbox messages and evaluation requests are added to the state
//! ```
//!
//! An execution of which nothing runs is *parked*: it is packed at the end of the entry, and unpacked when a step
//! concerns it. Collections that may hold millions of items are stored in pieces that copies of the state share, so
//! that a copy for a snapshot is cheap. The program of a workflow version is packed as well while no execution needs
//! it.
//!
//! A command is decided into events. Applying an event may add follow-up steps to the work list. These steps, a
//! *cascade*, are decided in the same way, about [`limits::SLICE`] per entry.
//!
//! Comments refer to the rules in `docs/reference/protocol.md` by their numbers.

mod apply;
mod code;
mod decide;
pub mod deleted;
mod derived;
mod event;
mod evolve;
mod executions;
mod find;
pub mod ids;
pub mod input;
pub mod kept;
mod keys;
pub mod limiters;
pub mod limits;
mod memory;
pub mod output;
pub mod packed;
mod packs;
mod park;
pub mod payload;
mod phase;
mod pieces;
pub mod policies;
mod progress;
pub mod quarantine;
mod queue;
mod rare;
mod restore;
mod scopes;
pub mod signals;
mod sorted;
pub mod state;
mod timers;
mod view;
mod weight;
pub mod work;

pub use code::{Code, Compact};
pub use decide::{NoEffect, Step, decide};
pub use event::Event;
pub use evolve::evolve;
pub use executions::{Executions, Run};
pub use limits::Config;
pub use memory::Memory;
pub use sorted::Sorted;
pub use state::State;
pub use timers::Timers;
pub use view::{ExecutionView, GroupStats, ShardStats};

use ids::{ExecutionId, ScopeId};
use nova_program::Subject;

/// Seed of the random functions of an evaluation. It depends only on the place in the execution, so that each
/// evaluation of the same place uses the same random values.
pub(crate) fn decide_seed(execution: ExecutionId, scope: ScopeId, subject: Subject) -> u64 {
    let subject = match subject {
        Subject::Prepare(node) => u64::from(node.0) << 2,
        Subject::Finish(node) => u64::from(node.0) << 2 | 1,
        Subject::Fallback(node) => u64::from(node.0) << 2 | 2,
        Subject::ScopeOutput(body) => u64::from(body.0) << 2 | 3,
        Subject::Items(node) => u64::from(node.0) | 1 << 40,
        Subject::Catch(body) => u64::from(body.0) | 2 << 40,
        Subject::Input(node) => u64::from(node.0) | 3 << 40,
        Subject::Enough(node) => u64::from(node.0) | 4 << 40,
    };
    let id = (execution.0 >> 64) as u64 ^ execution.0 as u64;
    xxhash_rust::xxh3::xxh3_64_with_seed(&subject.to_le_bytes(), id ^ u64::from(scope.0))
}
