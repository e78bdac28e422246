//! Stores payloads that are too large for the replicated state, and files.
//!
//! Owns: their location, their keys and their owners.
//! Must not know: their content, and the purpose of an execution.
//!
//! ```text
//! a value ─▶ at most 16 KiB: inline in the state
//!         └▶ larger: <namespace>/<execution>/<blake3> in the object store; the state holds a reference
//! ```
//! An object belongs to one execution and never changes. It may be deleted when nothing of that execution refers to it.

mod cache;
mod encrypted;
mod files;
mod logs;
mod messages;
mod named;
mod open;
mod stored;
mod sums;
mod sweep;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;

pub use messages::HasPayloads;
pub use nova_engine::payload::MAX_INLINE_BYTES;
pub use open::OpenError;
pub use stored::{Owner, Payloads, StoreError, key};
pub use sums::Sum;
pub use sweep::Folder;

/// Largest payload, in bytes of JSON.
pub const MAX_BYTES: usize = 8 << 20;
