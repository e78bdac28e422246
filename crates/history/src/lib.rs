//! The history of executions: a database for queries, built from the event topic.
//!
//! Owns: the tables in SQLite or PostgreSQL, the positions up to which topics were read, the age of the data.
//! Must not know: the live state. Everything here can be lost and built again from the event topic.

mod ingest;
mod list;
mod metrics;
mod migrations;
mod postgres;
mod reruns;
mod rows;
mod sql;
mod sqlite;
mod store;
mod triggers;
mod usage;
mod write;

pub use ingest::{Ingester, Labeller, Told};
pub use list::Filter;
pub use store::{EventPage, EventRow, ExecutionRow, History, HistoryError};
pub use triggers::{PROBLEMS, TriggerProblem};
pub use usage::{DAY_MS, MINUTE_MS, SPANS, Usage, UsageFilter, UsageRow};
