//! Decides what happens to virtual machines.
//!
//! Owns: the record of a machine, which all services share; who may run it; the steps of a migration; when machines move.
//! Must not know: QEMU, where records are stored, time.
//!
//! ```text
//! requested ─▶ the target listens ─▶ memory is copied ─▶ the source has left (it stands still, and cannot continue by itself)
//!     │                  │                  │        └─▶ the target has arrived (it is loaded, and stands still)
//!     └──────────────────┴──────────────────┴─▶ aborted: the source continues          both ─▶ committed: the target continues
//! ```
//! Records only change by comparing and replacing, so *committed* and *aborted* exclude each other. A host continues a machine
//! only after one of them was recorded in its favour.
//!
//! Three parties change a record: users (`request`), hosts (`report`, after a `step`), and the controller (`fleet`).

mod fleet;
mod host;
mod machine;
mod report;
mod request;
mod spec;
mod step;

pub use fleet::{Change, Departure, Fleet, Key};
pub use host::{Expiry, Host, LeaseTimes};
pub use machine::{CHECKPOINT, Cause, Event, Job, Machine, Migration, Purpose, Request, Saved, State, Wanted};
pub use nova_placement::{NoHost, Offer, Refusal, Resources, Rules};
pub use report::Seen;
pub use request::{Refused, Size};
pub use spec::{Disk, DiskFormat, HostLoss, Migrate, Network, STORE, Spec, Storage};
pub use step::{Duty, Holder, Phase, Process, Step, next};
