//! Logs of executions: parts that are read in the order of their names.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::ObjectStoreExt;
use object_store::path::Path;

use crate::stored::{Owner, Payloads, StoreError};

/// The folder of an execution that has its logs.
pub(crate) const FOLDER: &str = "logs";
/// Number of parts that are read at once.
const PARTS: usize = 500;
/// Size in bytes after which no further part is read.
const BYTES: usize = 4 << 20;

impl Payloads {
    /// Stores a part of a log. Parts are sorted by name, so that has to begin with a time.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub async fn write_log(&self, owner: Owner<'_>, name: &str, lines: Bytes) -> Result<(), StoreError> {
        self.write(&[owner.namespace, &nova_wire::hex(owner.execution), FOLDER, name], lines).await
    }

    /// Deletes the parts of all logs that are older than `age`.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn expire_logs(&self, age: Duration) -> Result<(), StoreError> {
        let Some(store) = &self.0 else { return Ok(()) };
        let mut all = store.objects.list(None);
        while let Some(object) = all.try_next().await.map_err(StoreError::Unavailable)? {
            let parts: Vec<_> = object.location.as_ref().split('/').collect();
            let is_log = matches!(parts[..], [_, id, FOLDER, _] if id.len() == 32);
            if is_log && SystemTime::from(object.last_modified).elapsed().is_ok_and(|it| it > age) {
                self.delete(object.location.as_ref()).await;
            }
        }
        Ok(())
    }

    /// Reads the parts after the one with the name `after`, up to some MiB. Returns the name of the last one too.
    ///
    /// # Errors
    /// See [`StoreError`].
    pub async fn read_log(&self, owner: Owner<'_>, after: &str) -> Result<(Vec<Bytes>, Option<String>), StoreError> {
        let store = self.0.as_ref().ok_or(StoreError::NoFiles)?;
        let folder = Path::from_iter([owner.namespace, &nova_wire::hex(owner.execution), FOLDER]);
        let names = store.objects.list(Some(&folder)).map_ok(|part| part.location);
        let names = names.try_filter(|path| std::future::ready(path.filename().is_some_and(|name| name > after)));
        let mut names: Vec<Path> = names.try_collect().await.map_err(StoreError::Unavailable)?;
        names.sort_unstable();
        names.truncate(PARTS);
        let (mut parts, mut last, mut size) = (Vec::new(), None, 0);
        let read = |path: Path| async move { Ok((store.objects.get(&path).await?.bytes().await?, path)) };
        let mut reading = futures::stream::iter(names).map(read).buffered(8);
        while let Some(part) = reading.next().await {
            let (part, path): (Bytes, Path) = part.map_err(StoreError::Unavailable)?;
            size += part.len();
            parts.push(part);
            last = path.filename().map(str::to_owned);
            if size >= BYTES {
                break;
            }
        }
        Ok((parts, last))
    }
}
