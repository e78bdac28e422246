//! Objects whose paths the caller chooses, such as drafts and archives.

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::{ObjectMeta, ObjectStoreExt};

use crate::stored::{Payloads, StoreError};

impl Payloads {
    /// Stores an object under a path that is given by its parts.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub async fn write(&self, path: &[&str], content: Bytes) -> Result<(), StoreError> {
        let store = self.0.as_ref().ok_or(StoreError::NoFiles)?;
        store
            .objects
            .put(&path.iter().copied().collect(), content.into())
            .await
            .map(drop)
            .map_err(StoreError::Unavailable)
    }

    /// Reads an object, if it exists.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub async fn read(&self, path: &[&str]) -> Result<Option<Bytes>, StoreError> {
        let Some(store) = &self.0 else { return Ok(None) };
        match async { store.objects.get(&path.iter().copied().collect()).await?.bytes().await }.await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => found.map(Some).map_err(StoreError::Unavailable),
        }
    }

    /// The names of the objects in a folder, each with a text that changes with its content.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub async fn versions(&self, folder: &[&str]) -> Result<Vec<(String, String)>, StoreError> {
        let store = self.0.as_ref().ok_or(StoreError::NoFiles)?;
        let version = |it: ObjectMeta| {
            (it.location.filename().unwrap_or_default().into(), format!("{} {:?}", it.last_modified, it.e_tag))
        };
        store
            .objects
            .list(Some(&folder.iter().copied().collect()))
            .map_ok(version)
            .try_collect()
            .await
            .map_err(StoreError::Unavailable)
    }
}
