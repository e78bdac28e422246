//! An open draft on one API server.
//!
//! Each server stores all that it knows in an object of its own, and merges those of the others. So people on different servers
//! see each other a moment later, and no server has to own a draft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use nova_client::records::Key;
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};

use super::text::SharedText;
use super::{DraftBody, FOLDER};
use crate::payloads::problem;
use crate::problem::Problem;
use crate::state::{App, Shared};

const INTERVAL: Duration = Duration::from_millis(400);
const MAX_AUTHORS: usize = 50;
/// End of the name of an object with the cursors on one server, one for each line.
const PRESENCE: &str = ".presence";

/// What members are told.
#[derive(Clone)]
pub(super) enum News {
    Update(String),
    Presence(String),
    Changed,
    Problem(Box<Problem>),
}

pub(super) struct Content {
    pub text: SharedText,
    /// Number of updates from members.
    pub changes: u64,
    /// Authors and cursors that are not stored yet.
    pub authors: BTreeSet<String>,
    pub presence: BTreeMap<u64, String>,
}

pub(super) struct Room {
    pub key: Key,
    pub id: String,
    pub content: Mutex<Content>,
    /// With the member that it comes from, or 0.
    pub news: broadcast::Sender<(u64, News)>,
    /// Number of the changes that are stored.
    pub saved: watch::Sender<u64>,
}

type Versions = BTreeMap<String, String>;

impl Room {
    pub(super) async fn open(app: &App, key: Key, id: &str) -> Result<Arc<Self>, Problem> {
        app.drafts.records.refresh().await?;
        let record =
            app.drafts.records.get(&key).filter(|it| it.id == id).ok_or_else(|| Problem::not_found("draft"))?;
        let mut rooms = app.drafts.rooms.lock().await;
        if let Some(room) = rooms.get(id) {
            return Ok(Arc::clone(room));
        }
        let content =
            Content { text: SharedText::new(""), changes: 0, authors: BTreeSet::new(), presence: BTreeMap::new() };
        let (news, saved) = (broadcast::Sender::new(64), watch::Sender::new(0));
        let (room, mut versions) =
            (Arc::new(Self { key, id: id.into(), content: content.into(), news, saved }), Versions::new());
        room.merge(app, &mut versions, "").await?;
        if versions.is_empty() {
            return Err(Problem::unavailable(
                "the draft is on another API server: give all of them the same object_store",
            ));
        }
        rooms.insert(id.into(), Arc::clone(&room));
        tokio::spawn(Arc::clone(&room).run(Arc::clone(app), record, versions));
        Ok(room)
    }

    pub(super) fn tell(&self, member: u64, news: News) {
        // This fails if all members have left.
        let _ = self.news.send((member, news));
    }

    /// Reads the objects that have changed, except those of the server `own`.
    async fn merge(&self, app: &Shared, versions: &mut Versions, own: &str) -> Result<(), Problem> {
        let store = &app.drafts.store;
        for (name, version) in store.versions(&[&self.key.0, FOLDER, &self.id]).await.map_err(|it| problem(&it))? {
            if name.trim_end_matches(PRESENCE) == own || versions.get(&name) == Some(&version) {
                continue;
            }
            let Some(data) = store.read(&[&self.key.0, FOLDER, &self.id, &name]).await.map_err(|it| problem(&it))?
            else {
                continue;
            };
            if name.ends_with(PRESENCE) {
                String::from_utf8_lossy(&data).lines().for_each(|line| self.tell(0, News::Presence(line.into())));
            } else {
                match self.content.lock().text.apply(data.to_vec()) {
                    Ok(true) => self.tell(0, News::Update(BASE64_STANDARD.encode(&data))),
                    Ok(false) => {}
                    Err(why) => tracing::warn!(draft = self.key.1, name, why, "a stored part of a draft is left out"),
                }
            }
            versions.insert(name, version);
        }
        Ok(())
    }

    async fn save(&self, app: &Shared, own: &str) -> Result<(), Problem> {
        let (changes, state, authors, presence) = {
            let mut content = self.content.lock();
            let state = (content.changes > *self.saved.borrow()).then(|| content.text.state().to_vec());
            let presence: Vec<_> = std::mem::take(&mut content.presence).into_values().collect();
            (
                content.changes,
                state,
                content.authors.clone(),
                Some(presence.join("\n").into_bytes()).filter(|it| !it.is_empty()),
            )
        };
        for (name, data) in [(own.to_owned(), state), (format!("{own}{PRESENCE}"), presence)] {
            let Some(data) = data else { continue };
            app.drafts
                .store
                .write(&[&self.key.0, FOLDER, &self.id, &name], data.into())
                .await
                .map_err(|it| problem(&it))?;
        }
        if !authors.is_empty() {
            let add = |mut it: DraftBody| {
                it.authors.extend(authors.iter().take(MAX_AUTHORS.saturating_sub(it.authors.len())).cloned());
                it
            };
            app.drafts.records.update(&self.key, |record| record.map(add)).await?;
            self.content.lock().authors.retain(|it| !authors.contains(it));
        }
        self.saved.send_if_modified(|saved| std::mem::replace(saved, changes) != changes);
        Ok(())
    }

    /// Runs until all members have left and everything is stored, or the draft is discarded.
    async fn run(self: Arc<Self>, app: App, mut record: Arc<DraftBody>, mut versions: Versions) {
        let own = app.config.instance.to_string();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Some(now) = app.drafts.records.get(&self.key).filter(|it| it.id == self.id) else {
                self.tell(0, News::Problem(Problem::not_found("draft").into()));
                app.drafts.rooms.lock().await.remove(&self.id);
                return app.drafts.delete(&self.key.0, &self.id).await;
            };
            if std::mem::replace(&mut record, now) != record {
                self.tell(0, News::Changed);
            }
            if let Err(problem) = self.save(&app, &own).await.and(self.merge(&app, &mut versions, &own).await) {
                self.tell(0, News::Problem(problem.into()));
            }
            let mut rooms = app.drafts.rooms.lock().await;
            if Arc::strong_count(&self) == 2 && self.content.lock().changes == *self.saved.borrow() {
                return drop(rooms.remove(&self.id));
            }
        }
    }
}
