//! The WebSocket of a tab: events of executions, and the changes of one draft.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{MatchedPath, State};
use axum::http::{HeaderMap, Method};
use axum::response::Response;
use nova_access::Permission;
use nova_host::Activity;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use utoipa::ToSchema;

use crate::access::Caller;
use crate::drafts::member::Member;
use crate::events::{EventBody, Rendered};
use crate::handlers::watch::Follower;
use crate::problem::Problem;
use crate::state::{App, Namespace};

/// Interval at which the server shows that it is alive, and checks the client and its credential.
const HEARTBEAT: Duration = Duration::from_secs(20);
/// Shortest time between two messages about an execution. Events in between are sent together.
const GAP: Duration = Duration::from_millis(50);
const MAX_WATCHED: usize = 8;
const MAX_MESSAGE_BYTES: usize = 4 << 20;

/// A message to the server. `data` is an update or awareness update of Yjs in Base64.
#[derive(Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "camelCase")]
pub(crate) enum ClientMessage {
    /// Asks for the events of an execution after this number, until it ends.
    Watch {
        execution: String,
        after: u64,
    },
    Unwatch {
        execution: String,
    },
    /// Opens the draft with this name and id. `author` counts only without authentication.
    Join {
        name: String,
        draft: String,
        author: String,
    },
    Update {
        data: String,
        number: u64,
    },
    Presence {
        data: String,
    },
    Leave,
}

/// A message to the client.
#[derive(Serialize, ToSchema)]
#[serde(tag = "type", rename_all = "camelCase")]
pub(crate) enum ServerMessage {
    /// The first message, and then one every 20 seconds.
    Alive,
    Events {
        execution: String,
        #[schema(value_type = Vec<EventBody>)]
        events: Vec<Rendered>,
    },
    /// The first one after `join` has the whole draft.
    Update {
        draft: String,
        data: String,
    },
    Presence {
        draft: String,
        data: String,
    },
    /// The updates of this client up to this number are stored.
    Saved {
        draft: String,
        number: u64,
    },
    /// The base version or the authors have changed.
    Changed {
        draft: String,
    },
    /// A message was refused, or the draft cannot be stored. `draft` is empty if none is concerned.
    Problem {
        draft: String,
        problem: Box<Problem>,
    },
}

/// A WebSocket with JSON messages: the client sends `ClientMessage`, and gets `ServerMessage`.
#[utoipa::path(get, path = "/api/v1/socket", tag = "console", operation_id = "socket", responses((status = 101)))]
pub(crate) async fn open(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    caller: Caller,
    (route, headers): (MatchedPath, HeaderMap),
    upgrade: WebSocketUpgrade,
    Extension(activity): Extension<Activity>,
) -> Response {
    let request = activity.begin_request(false);
    upgrade.max_message_size(MAX_MESSAGE_BYTES).read_buffer_size(4 << 10).on_upgrade(async move |socket| {
        let (out, queued) = mpsc::channel(2);
        let tab = Tab { app, namespace, caller, out, watched: HashMap::new(), draft: None };
        tab.run(socket, queued, &route, &headers).await;
        drop(request);
    })
}

struct Tab {
    app: App,
    namespace: String,
    caller: Caller,
    out: mpsc::Sender<ServerMessage>,
    watched: HashMap<String, AbortOnDropHandle<()>>,
    draft: Option<Member>,
}

impl Tab {
    async fn run(
        mut self,
        mut socket: WebSocket,
        mut queued: mpsc::Receiver<ServerMessage>,
        route: &MatchedPath,
        headers: &HeaderMap,
    ) -> Option<()> {
        let (mut heartbeat, mut heard) = (tokio::time::interval(HEARTBEAT), Instant::now());
        loop {
            let message = tokio::select! {
                _ = heartbeat.tick() => {
                    let is_admitted = self.app.access.admit(&Method::GET, headers, Some(route)).await.is_ok();
                    (is_admitted && heard.elapsed() < 3 * HEARTBEAT).then_some(())?;
                    socket.send(Message::Ping(Default::default())).await.ok()?;
                    ServerMessage::Alive
                }
                message = queued.recv() => message?,
                Some(message) = async { Some(self.draft.as_mut()?.next().await) } => message,
                received = socket.recv() => {
                    heard = Instant::now();
                    let Message::Text(text) = received?.ok()? else { continue };
                    let Some(refusal) = self.answer(&text).await else { continue };
                    refusal
                }
            };
            socket.send(serde_json::to_string(&message).ok()?.into()).await.ok()?;
        }
    }

    async fn answer(&mut self, text: &str) -> Option<ServerMessage> {
        let message = serde_json::from_str(text);
        let draft = match (&message, &self.draft) {
            (Ok(ClientMessage::Join { draft, .. }), _) => draft.clone(),
            (Ok(ClientMessage::Update { .. }), Some(member)) => member.id(),
            _ => String::new(),
        };
        let problem = async { self.take(message?).await }.await.err()?;
        Some(ServerMessage::Problem { draft, problem: problem.into() })
    }

    async fn take(&mut self, message: ClientMessage) -> Result<(), Problem> {
        match message {
            ClientMessage::Watch { execution, after } => {
                self.watched.retain(|id, task| !task.is_finished() && *id != execution);
                if self.watched.len() >= MAX_WATCHED {
                    return Err(Problem::invalid(format!("a socket watches at most {MAX_WATCHED} executions")));
                }
                let watching =
                    watch(Arc::clone(&self.app), self.namespace.clone(), execution.clone(), after, self.out.clone());
                self.watched.insert(execution, AbortOnDropHandle::new(tokio::spawn(watching)));
            }
            ClientMessage::Unwatch { execution } => drop(self.watched.remove(&execution)),
            ClientMessage::Join { name, draft, author } => {
                self.draft = None;
                self.caller.needs(Permission::WorkflowsWrite, &self.namespace)?;
                let author = Some(self.caller.name()).filter(|it| !it.is_empty()).unwrap_or(author);
                self.draft = Some(Member::join(&self.app, (self.namespace.clone(), name), &draft, &author).await?);
            }
            ClientMessage::Update { data, number } => {
                // Later updates depend on one that is refused, so the client has to join again.
                if let Some(mut member) = self.draft.take() {
                    member.update(&data, number)?;
                    self.draft = Some(member);
                }
            }
            ClientMessage::Presence { data } => self.draft.iter().for_each(|member| member.announce(&data)),
            ClientMessage::Leave => self.draft = None,
        }
        Ok(())
    }
}

async fn watch(app: App, namespace: String, execution: String, mut after: u64, out: mpsc::Sender<ServerMessage>) {
    loop {
        let following = async {
            let id = execution.parse().map_err(|_| Problem::bad_request("execution: must be 32 hexadecimal digits"))?;
            let mut follower = Follower::new(Arc::clone(&app), &namespace, id, after).await?;
            while let Some(events) = follower.next().await? {
                after = follower.sent;
                let _ = out.send(ServerMessage::Events { execution: execution.clone(), events }).await;
                tokio::time::sleep(GAP).await;
            }
            Ok::<_, Problem>(())
        };
        match following.await {
            Ok(()) => return,
            Err(problem) if problem.status >= 500 => tokio::time::sleep(Duration::from_secs(1)).await,
            Err(problem) => {
                return drop(out.send(ServerMessage::Problem { draft: String::new(), problem: problem.into() }).await);
            }
        }
    }
}
