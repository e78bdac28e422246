//! The last changes of settings, so that services which follow thousands of them only receive what has changed.
//!
//! The feed is not replicated: a member that does not know the changes after a revision answers with all settings.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use nova_engine::State;
use nova_engine::input::{Entry, EntryBody, SettingName};
use nova_wire::v1;
use tokio::sync::oneshot;

/// Total size of the changes that are kept, in bytes.
const BYTES: usize = 8 << 20;
/// Size of a change without its values.
const OVERHEAD: usize = 256;

struct Change {
    revision: u64,
    name: SettingName,
    old: Option<Bytes>,
    new: Option<Bytes>,
}

impl Change {
    fn concerns(&self, request: &v1::GetSettingsRequest) -> bool {
        self.old.iter().chain(&self.new).any(|value| selects(request, &self.name, value))
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.old.iter().chain(&self.new).map(Bytes::len).sum::<usize>()
    }
}

#[derive(Default)]
pub(crate) struct Feed {
    changes: VecDeque<Change>,
    bytes: usize,
    /// All changes after this revision are known.
    floor: u64,
    /// The last revision that may have changed something other than a setting.
    other: u64,
    /// Requests that wait for settings, or for the rest of the catalogue. Dropping the sender wakes one. Waking all of them for each
    /// change would take a processor with a thousand hosts of machines.
    waiting: Vec<(Option<v1::GetSettingsRequest>, oneshot::Sender<()>)>,
}

/// The setting that an entry may change.
fn named(entry: &Entry) -> Option<&SettingName> {
    match &entry.body {
        EntryBody::PutSetting { setting, .. } => Some(&setting.name),
        EntryBody::DeleteSetting { name, .. } => Some(name),
        _ => None,
    }
}

/// The value of the setting that an entry may change.
pub(crate) fn value(state: &State, entry: &Entry) -> Option<Bytes> {
    state.catalogue.settings.0.get(named(entry)?).cloned()
}

fn selects(request: &v1::GetSettingsRequest, (kind, ..): &SettingName, value: &Bytes) -> bool {
    let text = &request.containing;
    (request.kinds.is_empty() || request.kinds.iter().any(|wanted| **wanted == **kind))
        && (text.is_empty() || std::str::from_utf8(value).is_ok_and(|value| value.contains(text)))
}

impl Feed {
    /// A feed that knows nothing up to this revision.
    pub(crate) fn after(revision: u64) -> Self {
        Self { floor: revision, other: revision, ..Self::default() }
    }

    /// Records an entry that has changed the catalogue. `old` is its [`value`] before it was applied.
    pub(crate) fn record(&mut self, state: &State, entry: &Entry, old: Option<Bytes>) {
        let revision = state.catalogue.revision;
        match (named(entry), &entry.body) {
            (Some(name), _) => self.push(Change { revision, name: name.clone(), old, new: value(state, entry) }),
            (None, EntryBody::DeleteNamespace(_) | EntryBody::Recover { .. }) => *self = Self::after(revision),
            (None, _) => {
                self.other = revision;
                self.waiting.retain(|(request, _)| request.is_some());
            }
        }
    }

    fn push(&mut self, change: Change) {
        self.waiting.retain(|(request, _)| !request.as_ref().is_some_and(|request| change.concerns(request)));
        self.bytes += change.bytes();
        self.changes.push_back(change);
        while self.bytes > BYTES
            && let Some(oldest) = self.changes.pop_front()
        {
            (self.bytes, self.floor) = (self.bytes - oldest.bytes(), oldest.revision);
        }
    }

    /// The changes after a revision that concern a request, if all of them are known.
    fn since(&self, revision: u64, request: &v1::GetSettingsRequest) -> Option<impl Iterator<Item = &Change>> {
        let newer = self.changes.range(self.changes.partition_point(|it| it.revision <= revision)..);
        (revision >= self.floor).then(|| newer.filter(|change| change.concerns(request)))
    }

    /// The receiver ends when the answer to a request, or without one the rest of the catalogue, may have changed after a revision.
    pub(crate) fn wait(&mut self, revision: u64, request: Option<&v1::GetSettingsRequest>) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let has_news = |request| self.since(revision, request).is_none_or(|mut changes| changes.next().is_some());
        if !request.map_or(self.other > revision, has_news) {
            if self.waiting.len() == self.waiting.capacity() {
                self.waiting.retain(|(_, sender)| !sender.is_closed());
            }
            self.waiting.push((request.cloned(), sender));
        }
        receiver
    }

    pub(crate) fn answer(&self, state: &State, request: &v1::GetSettingsRequest) -> v1::GetSettingsResponse {
        let mut answer = v1::GetSettingsResponse { revision: state.catalogue.revision, ..Default::default() };
        let Some(changes) = request.changes_since.and_then(|revision| self.since(revision, request)) else {
            let all = state.catalogue.settings.0.iter().filter(|(name, value)| selects(request, name, value));
            answer.settings = all.map(|(name, value)| nova_wire::setting_to_wire(name, value)).collect();
            return answer;
        };
        answer.only_changes = true;
        for (name, value) in changes.map(|it| (&it.name, &it.new)).collect::<BTreeMap<_, _>>() {
            match value.as_ref().filter(|value| selects(request, name, value)) {
                Some(value) => answer.settings.push(nova_wire::setting_to_wire(name, value)),
                None => answer.removed.push(nova_wire::setting_to_wire(name, &Bytes::new())),
            }
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use nova_engine::Config;
    use nova_engine::ids::TimeMs;
    use nova_engine::input::Setting;

    use super::*;

    fn put(state: &mut State, feed: &mut Feed, kind: &str, name: &str, text: String) {
        let setting = Setting { name: (kind.into(), "".into(), name.into()), value: text.into() };
        let body = EntryBody::PutSetting { setting, only_new: false, replaces: None };
        let entry = Entry { now: TimeMs(1), index: state.index + 1, term: 1, body };
        let old = value(state, &entry);
        let _ = state.apply(&entry);
        feed.record(state, &entry, old);
    }

    #[test]
    fn a_follower_gets_what_concerns_it_and_everything_if_it_is_too_far_behind() {
        let (mut state, mut feed) = (State::new(Config { shards: 1 }), Feed::default());
        put(&mut state, &mut feed, "machine", "stays", "on a".into());
        put(&mut state, &mut feed, "machine", "leaves", "on a".into());
        let known = state.catalogue.revision;
        let (kinds, containing) = (vec!["machine".into()], "on a".into());
        let request = v1::GetSettingsRequest { kinds, containing, changes_since: Some(known), ..Default::default() };
        put(&mut state, &mut feed, "machine", "comes", "on b".into());
        put(&mut state, &mut feed, "key", "other", "on a".into());
        let mut news = feed.wait(known, Some(&request));
        put(&mut state, &mut feed, "machine", "elsewhere", "on b".into());
        assert_eq!(news.try_recv(), Err(oneshot::error::TryRecvError::Empty));

        put(&mut state, &mut feed, "machine", "comes", "on a".into());
        put(&mut state, &mut feed, "machine", "leaves", "on b".into());
        let names = |all: &[v1::Setting]| all.iter().map(|it| &*it.name).collect::<Vec<_>>().join(" ");
        let answer = feed.answer(&state, &request);
        for mut news in [news, feed.wait(known, Some(&request))] {
            assert_eq!(news.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        }
        assert!(answer.only_changes);
        assert_eq!([names(&answer.settings), names(&answer.removed)], ["comes", "leaves"]);

        for round in 0..100 {
            put(&mut state, &mut feed, "key", "other", "x".repeat(60_000 + round));
        }
        let answer = feed.answer(&state, &request);
        assert_eq!((answer.only_changes, &*names(&answer.settings)), (false, "comes stays"));
    }
}
