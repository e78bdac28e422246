//! Tests of the engine through its public interface.

mod batches;
mod build;
mod cost;
mod invariants;
mod joins;
mod life;
mod limits;
mod parked;
mod pauses;
mod policy;
mod queue;
mod rig;
mod scenario;
mod tape;
mod walk;
mod walker;
