//! The packed form of executions: of parked ones in memory, and of all of them in snapshots.
//!
//! ```text
//! execution = flags workflow started_at input started_by [labels] [key] [reply] [trace] events next_scope [total] scopes
//! scope     = id flags body [parent] [attempt] [phase] vars live left [last] [held] nodes that differ from a new one
//! node      = position state mask, and the fields in the mask
//! ```
//! Numbers are varints, times are relative to the start of the execution, and the id of the execution is stored
//! separately. Equal executions have equal bytes, so that the bytes can be compared and hashed instead of the
//! executions. Evaluation requests are not included: [`crate::State::rebuild_indexes`] restores them from the shard.
//!
//! Snapshots pass these bytes to other builds. A change of the format must therefore raise [`FORM`], or take effect
//! only from a feature level on that older builds do not support.

mod loops;
mod program;
mod read;
mod suspension;
mod write;

pub(crate) use program::{pack_program, unpack_program};
pub use read::{BadPack, unpack};
pub use write::pack;

/// Version of the format.
pub const FORM: u32 = 2;

/// Name under which `tracestate` is stored after the labels. Builds that do not know it read it as a label.
const TRACE_STATE: &str = "\0tracestate";

/// Bits of the flags of an execution.
mod has {
    pub(super) const LABELS: u64 = 1;
    pub(super) const KEY: u64 = 1 << 1;
    pub(super) const REPLY: u64 = 1 << 2;
    pub(super) const TRACE: u64 = 1 << 3;
    pub(super) const TOTAL: u64 = 1 << 4;
    /// Written only from feature level 4 on.
    pub(super) const CALLER: u64 = 1 << 5;
    pub(super) const KEPT: u64 = 1 << 6;
    pub(super) const EARLIER: u64 = 1 << 7;
    /// Nodes wait for conditions. Which ones follows from their progress.
    pub(super) const WATCHERS: u64 = 1 << 8;
    pub(super) const SUSPENDED: u64 = 1 << 9;
    pub(super) const PERMITS: u64 = 1 << 10;
    /// Written only from feature level 6 on.
    pub(super) const PAUSED: u64 = 1 << 11;
    pub(super) const ALL: u64 = (1 << 12) - 1;
}

/// Bits of the flags of a scope instance. The two lowest are its phase.
mod scope {
    pub(super) const BODY: u64 = 0;
    pub(super) const OUTPUT: u64 = 1;
    pub(super) const FAILED: u64 = 2;
    pub(super) const CANCELLED: u64 = 3;
    pub(super) const PHASE: u64 = 3;
    pub(super) const PARENT: u64 = 1 << 2;
    pub(super) const ATTEMPT: u64 = 1 << 3;
    pub(super) const AT_END: u64 = 1 << 4;
    pub(super) const LAST: u64 = 1 << 5;
    pub(super) const HELD: u64 = 1 << 6;
    /// Written only from feature level 4 on, like the following ones.
    pub(super) const ROLE: u64 = 1 << 7;
    pub(super) const STEPS: u64 = 1 << 8;
    /// The phase is none of the four above, and follows as a byte.
    pub(super) const OTHER_PHASE: u64 = 1 << 9;
    pub(super) const ALL: u64 = (1 << 10) - 1;
}

/// Bits of the mask of a node. Those of a waiting node fit into the first byte.
mod node {
    pub(super) const TIMER: u64 = 1;
    pub(super) const STARTED: u64 = 1 << 1;
    pub(super) const VISIT: u64 = 1 << 2;
    pub(super) const ATTEMPT: u64 = 1 << 3;
    pub(super) const OUTPUT: u64 = 1 << 4;
    pub(super) const ENDED: u64 = 1 << 5;
    pub(super) const ARRIVED: u64 = 1 << 6;
    pub(super) const DEAD: u64 = 1 << 7;
    pub(super) const HELD: u64 = 1 << 8;
    pub(super) const TOKEN: u64 = 1 << 9;
    pub(super) const WORKER: u64 = 1 << 10;
    pub(super) const AFTER_STOP: u64 = 1 << 11;
    pub(super) const TOTAL: u64 = 1 << 12;
    pub(super) const QUEUED: u64 = 1 << 13;
    pub(super) const CASES: u64 = 1 << 14;
    pub(super) const CHILDREN: u64 = 1 << 15;
    pub(super) const WITH: u64 = 1 << 16;
    pub(super) const FAILURE: u64 = 1 << 17;
    pub(super) const CASE_OUTPUTS: u64 = 1 << 18;
    /// Written only from feature level 3 on.
    pub(super) const LOSSES: u64 = 1 << 19;
    /// Written only from feature level 4 on.
    pub(super) const LOOP: u64 = 1 << 20;
    pub(super) const ALL: u64 = (1 << 21) - 1;
}
