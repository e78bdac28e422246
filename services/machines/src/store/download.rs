//! Downloads images, once for all hosts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nova_vm_lifecycle::Disk;
use ring::digest::{Context, SHA256};
use tokio::io::AsyncWriteExt;

use super::image::{part_of, persist};
use crate::error::{MachineError, at};

/// Longest wait for a connection, and for further bytes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the file with the checksum of the disk. Its address must begin with one of `allowed`.
pub(super) async fn download(disk: &Disk, allowed: &[String], folder: &Path) -> Result<PathBuf, MachineError> {
    let failed = |why: &dyn std::fmt::Display| MachineError::Failed(format!("cannot download {}: {why}", disk.url));
    let unreachable = |error: reqwest::Error| {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        failed(&causes.last().map(ToString::to_string).unwrap_or_default())
    };
    let url = reqwest::Url::parse(&disk.url).map_err(|error| failed(&error))?;
    if !allowed.iter().any(|prefix| url.as_str().starts_with(prefix)) {
        return Err(failed(&"the setting image_urls of the host does not allow it"));
    }
    let wanted = disk.sha256.to_ascii_lowercase();
    let path = folder.join(&wanted);
    if path.exists() {
        return Ok(path);
    }
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client =
        reqwest::Client::builder().connect_timeout(TIMEOUT).read_timeout(TIMEOUT).build().map_err(unreachable)?;
    let mut response = client.get(url).send().await.and_then(|it| it.error_for_status()).map_err(unreachable)?;
    let part = part_of(&path).map_err(at(&path))?;
    let mut file = tokio::fs::File::from_std(part.reopen().map_err(at(&path))?);
    // A full qcow2 image is a little larger than its disk.
    let (mut checksum, mut room) = (Context::new(&SHA256), (u64::from(disk.size) * 9 / 8 + 1) << 20);
    while let Some(bytes) = response.chunk().await.map_err(unreachable)? {
        let too_large = || failed(&format!("it is larger than the disk of {} MiB", disk.size));
        room = room.checked_sub(bytes.len() as u64).ok_or_else(too_large)?;
        checksum.update(&bytes);
        file.write_all(&bytes).await.map_err(at(&path))?;
    }
    let found = nova_wire::hex(checksum.finish().as_ref());
    if found != wanted {
        return Err(failed(&format!("its sha256 is {found}, and not {wanted}")));
    }
    file.flush().await.and(file.sync_all().await).map_err(at(&path))?;
    persist(part, &path)?;
    Ok(path)
}
