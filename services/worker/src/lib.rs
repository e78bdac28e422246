//! Runs attempts.
//!
//! Owns: its session, its inbox, its running attempts, and the results that are not acknowledged yet.
//! Must not know: workflows, other workers, how tasks are assigned.
//!
//! ```text
//! registered ──▶ open ──▶ (renewal answered) ──▶ open …
//!                 │ no answer until TTL − margin, or closed by the leader
//!                 ▼
//!          all attempts are stopped ──▶ registers again
//! ```

mod attempt;
mod config;
mod drain;
mod feed;
mod files;
mod gateway;
mod inbox;
mod ledger;
mod live;
mod log;
mod machines;
mod memory;
mod metrics;
mod name;
mod renewal;
mod results;
mod running;
mod session;
mod spending;
mod validity;

pub use config::Config;
pub use gateway::port::GatewaySettings;
pub use session::{RunError, Worker};
