//! REST API to submit, watch and control executions.
//!
//! Owns: the HTTP surface, requests that wait for an answer, backpressure towards clients, the history of its process.
//! Must not know: how a command is decided, where a task runs.
//!
//! ```text
//! POST /executions ─▶ submitter: one record per shard for all queued commands ─▶ bus ─▶ scheduler ─▶ coordinator
//!        ▲                                                                                   │
//!        └── 201, 4xx ◀── replies: one inbox partition per api ◀── bus ◀── outbox ◀──────────┘
//! ```

mod access;
mod admission;
mod approvals;
pub mod audit;
mod config;
mod console;
mod drafts;
mod earlier;
mod erasures;
mod events;
mod explain;
mod handlers;
mod machines;
mod metrics;
mod openapi;
mod payloads;
mod pools;
mod problem;
mod replies;
mod retention;
mod routes;
mod run;
mod state;
mod submitter;
mod trace;
mod usage;
mod view;
mod webhooks;
mod workflows;

pub use access::{Needs, OidcSettings, Route};
pub use config::{AuthSettings, Config, HttpsSettings};
pub use handlers::keys::new_key;
pub use openapi::openapi_json;
pub use pools::ScalingSettings;
pub use problem::PROBLEM_CODES;
pub use retention::RetentionSettings;
pub use routes::permissions;
pub use run::{Api, RunError};
