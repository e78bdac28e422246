//! Chooses a host for each virtual machine.
//!
//! Owns: the resources of hosts and their use, labels, affinity, zones, and the reason for which a host is refused.
//! Must not know: the life cycle of machines, where state is kept, what time it is.

mod demand;
mod pool;
mod refusal;

pub use demand::{Demand, Offer, Resources, Rules};
pub use pool::Pool;
pub use refusal::{NoHost, Refusal};
