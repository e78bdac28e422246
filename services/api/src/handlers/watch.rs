//! Following an execution with server-sent events.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive};
use axum::response::{IntoResponse, Response, Sse};
use futures::{StreamExt, stream};
use nova_engine::ids::ExecutionId;
use nova_history::{EventPage, HistoryError};

use crate::events::{Rendered, Renderer, is_last};
use crate::payloads;
use crate::problem::Problem;
use crate::state::{App, Id, Namespace};
use crate::view::Paths;
use crate::workflows::Version;

/// Number of history entries that are read at once.
const PAGE: u32 = 1_000;

/// Follow an execution as a stream of server-sent events.
///
/// The stream has one message for each event of the execution after `Last-Event-ID`, and ends with the execution. If
/// the execution has ended and `Last-Event-ID` is its last event, the response is 204, so that browsers do not
/// reconnect.
#[utoipa::path(get, path = "/api/v1/executions/{id}/watch", tag = "executions",
    params(("id" = String, Path), ("Last-Event-ID" = Option<String>, Header)),
    responses((status = 200, content_type = "text/event-stream", body = String),
        (status = 204, description = "the execution has ended, and the client has all its events"), (status = 404, body = Problem)))]
pub(crate) async fn watch(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let after = match headers.get("last-event-id") {
        None => 0,
        Some(value) => value
            .to_str()
            .ok()
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| Problem::bad_request("header Last-Event-ID is not a number"))?,
    };
    let follower = Follower::new(Arc::clone(&app), &namespace, id, after).await?;
    if after > 0 && is_over(&app, &namespace, &id.0.to_be_bytes(), after).await? {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let pages = stream::unfold(follower, |mut it| async move { Some((stream::iter(it.next().await.ok()??), it)) });
    let messages = pages.flatten().map(|event| {
        let message =
            Event::default().id(event["number"].to_string()).event(event["type"].as_str().unwrap_or_default());
        Ok::<_, Infallible>(message.data(event.to_string()))
    });
    let keep_alive = KeepAlive::new().interval(Duration::from_secs(15));
    Ok(Sse::new(messages).keep_alive(keep_alive).into_response())
}

/// Whether the execution has ended and has no events after this one.
async fn is_over(app: &App, namespace: &str, id: &[u8], after: u64) -> Result<bool, HistoryError> {
    let row = app.history.execution(namespace, id).await?;
    if row.is_none_or(|row| row.ended_at_ms.is_none()) {
        return Ok(false);
    }
    // The entry that contains this event, and the next one.
    let rows = app.history.events(id, after, 2).await?.rows;
    Ok(rows.iter().all(|row| row.happened.first_number + row.happened.events.len() as u64 <= after + 1))
}

/// Reads the events of an execution as they come.
pub(crate) struct Follower {
    app: App,
    id: [u8; 16],
    version: Arc<Version>,
    changes: tokio::sync::watch::Receiver<()>,
    /// They follow from events. So all events are read, but only those that the client does not know are sent.
    paths: Paths,
    read: u64,
    pub sent: u64,
    has_ended: bool,
}

impl Follower {
    pub(crate) async fn new(app: App, namespace: &str, id: ExecutionId, after: u64) -> Result<Self, Problem> {
        let (workflow, version) = super::executions::whose(&app, namespace, id).await?;
        let version = app.workflows.of_execution(namespace, &workflow, version).await?;
        let (id, paths) = (id.0.to_be_bytes(), Renderer::new(&version.compiled.program).paths);
        let mut changes = app.ingester.watch(id);
        changes.mark_changed();
        Ok(Self { app, id, version, changes, paths, read: 0, sent: after, has_ended: false })
    }

    /// Waits for further events. Returns `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Rendered>>, Problem> {
        let mut events = Vec::new();
        while events.is_empty() {
            if self.has_ended || self.changes.changed().await.is_err() {
                return Ok(None);
            }
            let EventPage { mut rows, more } = self.app.history.events(&self.id, self.read, PAGE).await?;
            rows.retain(|row| row.happened.first_number > self.read);
            payloads::fill_events(&self.app, &mut rows, &mut payloads::ANSWER_BYTES.clone()).await;
            let mut renderer =
                Renderer { program: &self.version.compiled.program, paths: std::mem::take(&mut self.paths) };
            for row in &rows {
                events.extend(renderer.entry(row, self.sent));
                self.read = row.happened.first_number + row.happened.events.len() as u64 - 1;
                (self.sent, self.has_ended) = (self.sent.max(self.read), is_last(row));
            }
            self.paths = renderer.paths;
            if more {
                self.changes.mark_changed();
            }
        }
        Ok(Some(events))
    }
}
