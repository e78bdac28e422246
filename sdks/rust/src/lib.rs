//! Workers and a client for NovaFlow.

mod client;
mod http;
mod task;
mod worker;

pub use client::Client;
pub use http::Error;
pub use task::{Task, TaskError};
pub use tokio_util::sync::CancellationToken;
pub use worker::Worker;
