//! Messages between the services: generated from `proto/`, and their conversion to and from the types of the core.
//!
//! Owns: the generated code, the record envelope with its checksum, every conversion, snapshots of the state.
//! Must not know: which service sends which message, and how messages are transported or stored.

mod envelope;
mod error;
mod from_wire;
mod hex;
mod limits;
mod loops;
mod outbox;
mod program;
mod signals;
mod snapshot;
mod to_wire;
mod traced;

/// The generated code of package `nova.v1`.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    include!("gen/nova.v1.rs");
}

/// The generated code of package `nova.raft.v1`.
#[allow(missing_docs, clippy::all)]
pub mod raft_v1 {
    include!("gen/nova.raft.v1.rs");
}

/// The generated code of the protocol of KEDA.
#[allow(missing_docs, clippy::all)]
pub mod keda {
    include!("gen/externalscaler.rs");
}

pub use envelope::{ClusterId, EnvelopeError, Opened, open, record_checksum, seal};
pub use error::WireError;
pub use from_wire::{
    check_entry_body, commands_from_wire, entry_body_from_wire, execution_id, lease_from_wire, payload_from_wire,
    program_from_wire,
};
pub use hex::hex;
pub use outbox::message_from_wire;
pub use program::program_to_wire;
pub use snapshot::{
    SNAPSHOT_VERSION, SnapshotError, read_snapshot, setting_to_wire, snapshot_to_wire, state_from_wire, write_snapshot,
};
pub use to_wire::{
    applied_to_wire, execution_bytes, execution_state_to_wire, failure_to_wire, labels_to_wire, message_to_wire,
    node_state_to_wire, offer_to_wire, payload_to_wire, position_to_wire, refusal_to_wire, trace_to_wire,
    verdict_to_wire,
};
pub use traced::{Traced, TracedCommand, traced_commands};

pub use nova_engine::signals::shard_of;
