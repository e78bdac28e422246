//! Runs virtual machines, and moves them to other hosts while they run.
//!
//! Owns: the lease of this host, its QEMU processes, their disks and consoles.
//! Must not know: which host a machine belongs to, and when it moves. [`nova_vm_lifecycle`] decides that.
//!
//! ```text
//! record of a machine ─▶ what this host owes it ─▶ compared with its process ─▶ one step, or a report that changes the record
//! ```
//! Processes outlive this service, which finds them again when it starts. A [`shim`] ends each of them with the lease.

mod agent;
mod config;
mod console;
mod error;
mod lease;
mod metrics;
mod offer;
mod process;
mod progress;
mod qemu;
mod reconciler;
pub mod shim;
mod store;

pub use agent::Agent;
pub use config::Config;
pub use error::RunError;
