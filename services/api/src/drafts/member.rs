//! One tab in a draft.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use nova_client::records::Key;
use tokio::sync::{broadcast, watch};

use super::room::{News, Room};
use crate::console::socket::ServerMessage;
use crate::problem::Problem;
use crate::state::App;

const MAX_PRESENCE_BYTES: usize = 4 << 10;

pub(crate) struct Member {
    room: Arc<Room>,
    number: u64,
    author: String,
    news: broadcast::Receiver<(u64, News)>,
    saved: watch::Receiver<u64>,
    /// Whether it needs the whole text: at first, and after it was too slow for the news.
    is_behind: bool,
    /// Its last update, by the numbers of the client and of the room, until that is stored.
    unsaved: Option<(u64, u64)>,
}

impl Member {
    pub(crate) async fn join(app: &App, key: Key, id: &str, author: &str) -> Result<Self, Problem> {
        let (room, author) = (Room::open(app, key, id).await?, author.chars().take(100).collect());
        let (news, saved) = (room.news.subscribe(), room.saved.subscribe());
        Ok(Self { room, number: rand::random::<u64>() | 1, author, news, saved, is_behind: true, unsaved: None })
    }

    pub(crate) fn id(&self) -> String {
        self.room.id.clone()
    }

    pub(crate) fn update(&mut self, data: &str, number: u64) -> Result<(), Box<Problem>> {
        let update = BASE64_STANDARD.decode(data).map_err(|error| Problem::bad_request(format!("data: {error}")))?;
        let mut content = self.room.content.lock();
        if content.text.apply(update).map_err(Problem::invalid)? {
            content.authors.insert(self.author.clone());
        }
        content.changes += 1;
        self.unsaved = Some((number, content.changes));
        self.room.tell(self.number, News::Update(data.into()));
        Ok(())
    }

    pub(crate) fn announce(&self, data: &str) {
        if data.len() <= MAX_PRESENCE_BYTES {
            self.room.content.lock().presence.insert(self.number, data.into());
            self.room.tell(self.number, News::Presence(data.into()));
        }
    }

    /// The next message to the client. Safe to cancel.
    pub(crate) async fn next(&mut self) -> ServerMessage {
        let draft = self.id();
        while !std::mem::take(&mut self.is_behind) {
            if let Some((number, _)) = self.unsaved.take_if(|(_, change)| *change <= *self.saved.borrow()) {
                return ServerMessage::Saved { draft, number };
            }
            let news = tokio::select! {
                news = self.news.recv() => news,
                _ = self.saved.changed() => continue,
            };
            match news {
                Err(_) => self.is_behind = true,
                Ok((from, _)) if from == self.number => {}
                Ok((_, News::Update(data))) => return ServerMessage::Update { draft, data },
                Ok((_, News::Presence(data))) => return ServerMessage::Presence { draft, data },
                Ok((_, News::Changed)) => return ServerMessage::Changed { draft },
                Ok((_, News::Problem(problem))) => return ServerMessage::Problem { draft, problem },
            }
        }
        ServerMessage::Update { draft, data: BASE64_STANDARD.encode(self.room.content.lock().text.state()) }
    }
}
