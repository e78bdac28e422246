//! Lists the objects in the store by execution, so that the caller can delete those that are not needed any more.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use futures::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;

use crate::stored::{Payloads, StoreError};
use crate::{files, logs};

/// The folder with the objects of an execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    /// The execution.
    pub execution: u128,
    path: Path,
}

impl Payloads {
    /// Executions that have objects in the store.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn folders(&self) -> Result<Vec<Folder>, StoreError> {
        let Some(store) = &self.0 else { return Ok(Vec::new()) };
        let mut folders = Vec::new();
        let namespaces = store.objects.list_with_delimiter(None).await.map_err(StoreError::Unavailable)?;
        for namespace in namespaces.common_prefixes {
            let executions = store.objects.list_with_delimiter(Some(&namespace)).await;
            for path in executions.map_err(StoreError::Unavailable)?.common_prefixes {
                let execution = path.parts().next_back().and_then(|name| u128::from_str_radix(name.as_ref(), 16).ok());
                folders.extend(execution.map(|execution| Folder { execution, path }));
            }
        }
        Ok(folders)
    }

    /// Keys of an execution's payloads, without its files and logs; empty if one of them is younger than `age`.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn objects(&self, folder: &Folder, age: Duration) -> Result<BTreeSet<String>, StoreError> {
        let Some(store) = &self.0 else { return Ok(BTreeSet::new()) };
        let youngest = SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH);
        let found: Vec<_> =
            store.objects.list(Some(&folder.path)).try_collect().await.map_err(StoreError::Unavailable)?;
        if found.iter().any(|object| SystemTime::from(object.last_modified) > youngest) {
            return Ok(BTreeSet::new());
        }
        // Nothing refers to them in a way that could be found here.
        let is_kept =
            |path: &Path| path.parts().nth(2).is_some_and(|part| matches!(part.as_ref(), files::FOLDER | logs::FOLDER));
        Ok(found.into_iter().filter(|it| !is_kept(&it.location)).map(|object| object.location.to_string()).collect())
    }

    /// Deletes all objects of an execution, with its files and logs.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn delete_all(&self, namespace: &str, execution: &[u8]) -> Result<(), StoreError> {
        self.delete_folder(&[namespace, &nova_wire::hex(execution)]).await
    }

    /// Deletes all objects in a folder.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn delete_folder(&self, folder: &[&str]) -> Result<(), StoreError> {
        let Some(store) = &self.0 else { return Ok(()) };
        let folder = Path::from_iter(folder.iter().copied());
        let found: Vec<_> = store.objects.list(Some(&folder)).try_collect().await.map_err(StoreError::Unavailable)?;
        for object in found {
            store.forget(object.location.as_ref());
            match store.objects.delete(&object.location).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(StoreError::Unavailable(error)),
            }
        }
        Ok(())
    }

    /// Deletes an object. Returns whether it was deleted.
    pub async fn delete(&self, key: &str) -> bool {
        let (Some(store), Ok(path)) = (&self.0, Path::parse(key)) else { return false };
        store.forget(key);
        match store.objects.delete(&path).await {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(key, %error, "a payload cannot be deleted");
                false
            }
        }
    }
}
