//! Settings that several services change: each change compares the value that it replaces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nova_wire::v1;
use parking_lot::RwLock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::{ClientError, Coordinators, Repeat};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a coordinator may hold a request for changes open, in milliseconds.
const WAIT_MS: u64 = 5_000;
const PAUSE: Duration = Duration::from_millis(200);
/// Number of times that a change is tried while others change the same record.
const TRIES: u32 = 20;

/// Namespace and name of a record.
pub type Key = (String, String);

/// A value that is stored as JSON in a setting.
pub trait Record: Clone + PartialEq + Serialize + DeserializeOwned {
    /// Kind of the setting.
    const KIND: &str;

    /// Completes the value before it is stored.
    fn complete(&mut self) {}
}

/// Why a record was not changed.
#[derive(Debug, thiserror::Error)]
pub enum RecordError<E = Never> {
    /// There is no such record.
    #[error("there is no such record")]
    Missing,
    /// The change is not possible.
    #[error(transparent)]
    Refused(E),
    /// The coordinators refused it.
    #[error("the cluster refused the change: {}", describe(.0))]
    Cluster(Box<v1::Refusal>),
    /// It cannot be written as JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// Others changed the record again and again.
    #[error("others change the record at the same time")]
    Busy,
    /// The coordinators did not answer.
    #[error(transparent)]
    Unavailable(#[from] ClientError),
}

/// Stands for the refusals of a change that is always possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Never {}

fn describe(refusal: &v1::Refusal) -> String {
    if refusal.what.is_empty() { refusal.kind().as_str_name().to_lowercase() } else { refusal.what.clone() }
}

struct Known<T> {
    revision: Option<u64>,
    /// Each record as it is stored, and decoded.
    all: BTreeMap<Key, (Bytes, Arc<T>)>,
    changed: BTreeSet<Key>,
    /// Records that this version cannot decode. They are not the same as deleted ones.
    unreadable: BTreeSet<Key>,
}

/// A copy of the records of one kind. It never goes back to an older state.
pub struct Records<T> {
    coordinators: Coordinators,
    containing: String,
    known: RwLock<Known<T>>,
    changed: watch::Sender<()>,
}

impl<T: Record> Records<T> {
    /// All records. [`Records::follow`] keeps them up to date.
    #[must_use]
    pub fn new(coordinators: Coordinators) -> Self {
        let known =
            Known { revision: None, all: BTreeMap::new(), changed: BTreeSet::new(), unreadable: BTreeSet::new() };
        Self { coordinators, containing: String::new(), known: known.into(), changed: watch::Sender::new(()) }
    }

    /// Only the records that have this text as a value, in any field.
    #[must_use]
    pub fn mentioning(coordinators: Coordinators, text: &str) -> Self {
        Self { containing: serde_json::Value::from(text).to_string(), ..Self::new(coordinators) }
    }

    /// Keeps the records up to date, without end.
    pub async fn follow(&self) {
        loop {
            if let Err(error) = self.read(Some(WAIT_MS)).await {
                tracing::debug!(%error, kind = T::KIND, "the records cannot be read now");
                // A coordinator of an older version refuses until it is upgraded.
                tokio::time::sleep(if matches!(error, ClientError::Refused(_)) { TIMEOUT } else { PAUSE }).await;
            }
        }
    }

    /// Reads all changes up to now.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn refresh(&self) -> Result<(), ClientError> {
        self.read(None).await
    }

    async fn read(&self, wait_ms: Option<u64>) -> Result<(), ClientError> {
        let revision = self.known.read().revision;
        let request = v1::GetSettingsRequest {
            kinds: vec![T::KIND.into()],
            after_revision: wait_ms.and(revision),
            wait_ms: wait_ms.unwrap_or(0),
            changes_since: revision,
            containing: self.containing.clone(),
        };
        let asking = self.coordinators.call_slow(TIMEOUT, Repeat::Read, |mut member| {
            let request = request.clone();
            async move { member.get_settings(request).await }
        });
        let answer = asking.await?;
        if self.known.write().take(answer) {
            self.changed.send_replace(());
        }
        Ok(())
    }

    /// A receiver that changes whenever records have changed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// The keys of the records that were changed or removed since the last call.
    #[must_use]
    pub fn take_changed(&self) -> BTreeSet<Key> {
        std::mem::take(&mut self.known.write().changed)
    }

    /// Whether there is a record that this version cannot decode. [`Records::get`] has its last value that it could.
    #[must_use]
    pub fn has_unreadable(&self) -> bool {
        !self.known.read().unreadable.is_empty()
    }

    /// Up to `limit` records after a key, sorted by namespace and name.
    #[must_use]
    pub fn after(&self, key: &Key, limit: usize) -> Vec<(Key, Arc<T>)> {
        let known = self.known.read();
        let all = known.all.range(key..).filter(|(found, _)| *found != key);
        all.take(limit).map(|(key, (_, record))| (key.clone(), Arc::clone(record))).collect()
    }

    /// All records.
    #[must_use]
    pub fn all(&self) -> Vec<(Key, Arc<T>)> {
        self.after(&Key::default(), usize::MAX)
    }

    /// A record.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<Arc<T>> {
        self.known.read().all.get(key).map(|(_, record)| Arc::clone(record))
    }

    /// Creates, replaces or removes a record if it is still `old`, and returns whether it was. The answer can also be `false`
    /// for a change whose first answer was lost. This copy only has the change after the next read.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub async fn swap(&self, key: &Key, old: Option<&T>, new: Option<T>) -> Result<bool, RecordError> {
        self.store(key, old, new).await
    }

    async fn store<E>(&self, key: &Key, old: Option<&T>, mut new: Option<T>) -> Result<bool, RecordError<E>> {
        let replaces = match (old, self.known.read().all.get(key)) {
            (None, None) if new.is_some() => None,
            (Some(old), Some((stored, known))) if *old == **known => Some(stored.clone()),
            _ => return Ok(false),
        };
        new.iter_mut().for_each(T::complete);
        let value = new.as_ref().map(serde_json::to_vec).transpose()?.map(Bytes::from);
        let asking = self.coordinators.call_slow(TIMEOUT, Repeat::Harmless, |mut member| {
            let (kind, (namespace, name), value, replaces) =
                (T::KIND.into(), key.clone(), value.clone(), replaces.clone());
            async move {
                let Some(value) = value else {
                    return member.delete_setting(v1::DeleteSetting { kind, namespace, name, replaces }).await;
                };
                let setting = Some(v1::Setting { kind, namespace, name, value });
                member.put_setting(v1::PutSetting { setting, only_new: replaces.is_none(), replaces }).await
            }
        });
        let Some(v1::put_response::Result::Refused(refusal)) = asking.await?.result else { return Ok(true) };
        if !matches!(refusal.kind(), v1::refusal::Kind::Exists | v1::refusal::Kind::NotFound) {
            return Err(RecordError::Cluster(refusal.into()));
        }
        // A request that was repeated is refused because of its own first attempt.
        self.refresh().await?;
        Ok(self.known.read().all.get(key).map(|(stored, _)| stored) == value.as_ref())
    }

    /// Creates, replaces or removes a record, and returns the previous one. `update` may be called several times.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub async fn update(&self, key: &Key, update: impl Fn(Option<T>) -> Option<T>) -> Result<Option<T>, RecordError> {
        self.refresh().await?;
        for _ in 0..TRIES {
            let old = self.get(key).as_deref().cloned();
            let new = update(old.clone());
            if new == old || self.swap(key, old.as_ref(), new).await? {
                return Ok(old);
            }
        }
        Err(RecordError::Busy)
    }

    /// Changes a record, and returns the result. `change` may be called several times, each time with the newest record.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub async fn change<E>(
        &self,
        key: &Key,
        mut change: impl FnMut(&mut T) -> Result<(), E>,
    ) -> Result<T, RecordError<E>> {
        for _ in 0..TRIES {
            let old = self.get(key).ok_or(RecordError::Missing)?;
            let mut new = T::clone(&old);
            change(&mut new).map_err(RecordError::Refused)?;
            if new == *old {
                return Ok(new);
            }
            new.complete();
            if self.store(key, Some(&old), Some(new.clone())).await? {
                self.refresh().await?;
                return Ok(new);
            }
        }
        Err(RecordError::Busy)
    }
}

impl<T: Record> Known<T> {
    /// Takes an answer, unless a newer one has overtaken it. Returns whether a record has changed.
    fn take(&mut self, answer: v1::GetSettingsResponse) -> bool {
        if self.revision.is_some_and(|known| answer.revision <= known) {
            return false;
        }
        self.revision = Some(answer.revision);
        let new: BTreeMap<Key, Bytes> =
            answer.settings.into_iter().map(|it| ((it.namespace, it.name), it.value)).collect();
        let mut changed: Vec<Key> = match answer.only_changes {
            true => answer.removed.into_iter().map(|it| (it.namespace, it.name)).collect(),
            false => self.all.keys().chain(&self.unreadable).filter(|key| !new.contains_key(*key)).cloned().collect(),
        };
        for key in &changed {
            self.all.remove(key);
            self.unreadable.remove(key);
        }
        for (key, value) in new {
            if self.all.get(&key).is_some_and(|(known, _)| *known == value) {
                continue;
            }
            match serde_json::from_slice(&value) {
                Ok(record) => {
                    self.unreadable.remove(&key);
                    // A slice would keep the whole answer in memory.
                    self.all.insert(key.clone(), (Bytes::copy_from_slice(&value), Arc::new(record)));
                    changed.push(key);
                }
                Err(error) => {
                    tracing::error!(kind = T::KIND, name = key.1, %error, "a record cannot be read: upgrade this service");
                    self.unreadable.insert(key);
                }
            }
        }
        let has_changed = !changed.is_empty();
        self.changed.extend(changed);
        has_changed
    }
}
