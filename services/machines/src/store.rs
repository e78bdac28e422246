//! The disks and saved states of machines.
//!
//! ```text
//! <images>/.nova/downloads/<sha256>
//! <images>/.nova/<machine>/disks/<disk>.<format>
//! <images>/.nova/<machine>/saved/<number>/{memory, <disk>.<format>, saved.json}
//! <data>/disks/<machine>/<volume>/<disk>.<format>
//! ```

mod download;
mod image;

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use image::Image;
use nova_client::machines::wall_ms;
use nova_vm_lifecycle::{Disk, DiskFormat, Job, Machine, Purpose, STORE, Saved, Size, Storage};
use tempfile::NamedTempFile;

use crate::config::Config;
use crate::error::{FileError, MachineError, at};

const MEMORY: &str = "memory";
/// It is written last, so a saved state without it is incomplete.
const MANIFEST: &str = "saved.json";

pub(crate) struct Store(pub Arc<Config>);

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, FileError> + Send + 'static,
) -> Result<T, MachineError> {
    Ok(tokio::task::spawn_blocking(work).await.map_err(|error| MachineError::Failed(error.to_string()))??)
}

async fn copy(from: &Image, to: &Image) -> Result<NamedTempFile, MachineError> {
    from.check_standalone()?;
    let (from, to) = (from.path.clone(), to.path.clone());
    blocking(move || image::copy(&from, &to)).await
}

async fn persist(part: NamedTempFile, to: &Path) -> Result<(), MachineError> {
    let to = to.to_owned();
    blocking(move || image::persist(part, &to)).await
}

fn empty(disk: &Disk, to: &Image) -> Result<NamedTempFile, FileError> {
    let sized = |part: NamedTempFile| part.as_file().set_len(u64::from(disk.size) << 20).map(|()| part);
    image::part_of(&to.path).and_then(sized).map_err(at(&to.path))
}

/// A failure only wastes space, so it stops nothing.
async fn remove(folder: &Path) {
    if let Err(error) = tokio::fs::remove_dir_all(folder).await
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(folder = %folder.display(), %error, "data of a machine cannot be removed");
    }
}

/// Removes the numbered folders in a folder that are not needed.
async fn retain(folder: &Path, is_needed: impl Fn(u64) -> bool) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok) {
        if entry.file_name().to_str().and_then(|name| name.parse().ok()).is_some_and(|number| !is_needed(number)) {
            remove(&entry.path()).await;
        }
    }
}

impl Store {
    fn shared(&self) -> PathBuf {
        self.0.images.join(STORE)
    }

    pub(crate) fn local(&self) -> PathBuf {
        self.0.data.join("disks")
    }

    fn saved(&self, machine: &str, number: u64) -> PathBuf {
        self.shared().join(format!("{machine}/saved/{number}"))
    }

    fn own_disks(&self, machine: &Machine, volume: u64) -> PathBuf {
        match machine.spec.storage {
            Storage::Shared => self.shared().join(&machine.id).join("disks"),
            Storage::Local => self.local().join(&machine.id).join(volume.to_string()),
        }
    }

    /// All disks of a machine, whether or not they exist.
    fn disks(&self, machine: &Machine, volume: u64) -> Vec<Image> {
        let image = |(number, disk): (usize, &Disk)| match disk.is_own() {
            true => Image::find(&self.own_disks(machine, volume), number),
            false => Image { path: self.0.images.join(&disk.image), format: disk.format },
        };
        machine.spec.disks.iter().enumerate().map(image).collect()
    }

    fn checked_disks(&self, machine: &Machine, volume: u64) -> Result<Vec<Image>, MachineError> {
        self.disks(machine, volume).into_iter().map(|image| image.check_standalone().map(|()| image)).collect()
    }

    /// The disks of the target of a migration. Local ones are empty.
    pub(crate) async fn receive(&self, machine: &Machine, migration: u64) -> Result<Vec<Image>, MachineError> {
        for (image, disk) in self.disks(machine, migration).iter().zip(&machine.spec.disks) {
            if disk.is_own() && machine.spec.storage == Storage::Local {
                persist(empty(disk, image)?, &image.path).await?;
            }
        }
        self.checked_disks(machine, migration)
    }

    /// Creates or restores the disks of a machine that starts. A copy can outlast the lease, which `may_write` checks.
    pub(crate) async fn prepare(
        &self,
        machine: &Machine,
        may_write: impl Fn() -> bool,
    ) -> Result<Vec<Image>, MachineError> {
        let (folder, disks) = (self.own_disks(machine, machine.volume), self.disks(machine, machine.volume));
        for (number, (old, disk)) in disks.into_iter().zip(&machine.spec.disks).enumerate() {
            let source = match &machine.load {
                Some(it) if it.has_disks && !disk.read_only => {
                    Some(Image::find(&self.saved(&it.machine, it.number), number))
                }
                None if disk.is_own() && !machine.has_disks && !old.path.try_exists().map_err(at(&old.path))? => {
                    self.template(disk).await?
                }
                _ => continue,
            };
            let format = source.as_ref().map_or(DiskFormat::Raw, |source| source.format);
            let new = if disk.is_own() { Image::numbered(&folder, number, format) } else { old.clone() };
            let part = if let Some(source) = &source { copy(source, &new).await? } else { empty(disk, &new)? };
            if !may_write() {
                return Err(MachineError::Fenced);
            }
            if old.path != new.path && old.path.exists() {
                std::fs::remove_file(&old.path).map_err(at(&old.path))?;
            }
            persist(part, &new.path).await?;
        }
        self.checked_disks(machine, machine.volume)
    }

    async fn template(&self, disk: &Disk) -> Result<Option<Image>, MachineError> {
        let (path, name) = match (&*disk.template, &*disk.url) {
            ("", "") => return Ok(None),
            ("", url) => (download::download(disk, &self.0.image_urls, &self.shared().join("downloads")).await?, url),
            (template, _) => (self.0.images.join(template), template),
        };
        let image = Image { path, format: disk.format };
        match image.size()?.div_ceil(1 << 20) {
            size if size <= disk.size.into() => Ok(Some(image)),
            size => Err(MachineError::Failed(format!("{name} has {size} MiB, and the disk only {}", disk.size))),
        }
    }

    /// The file with the memory of a saved state, if it has one.
    pub(crate) fn memory(&self, saved: &Saved) -> Option<PathBuf> {
        saved.platform.as_ref().map(|_| self.saved(&saved.machine, saved.number).join(MEMORY))
    }

    /// The result of a job that is already done.
    pub(crate) fn finished(&self, machine: &Machine, job: &Job) -> Option<Saved> {
        serde_json::from_slice(&std::fs::read(self.saved(&machine.id, job.number).join(MANIFEST)).ok()?).ok()
    }

    /// Returns the file for the memory.
    pub(crate) fn begin(&self, machine: &Machine, job: &Job) -> Result<PathBuf, FileError> {
        let folder = self.saved(&machine.id, job.number);
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder).map_err(at(&folder))?;
        Ok(folder.join(MEMORY))
    }

    /// Completes a saved state while the machine stands still. With a platform, its memory is already written.
    pub(crate) async fn finish(
        &self,
        machine: &Machine,
        job: &Job,
        platform: Option<&str>,
    ) -> Result<Saved, MachineError> {
        let (spec, folder) = (&machine.spec, self.saved(&machine.id, job.number));
        let has_disks = match job.purpose {
            Purpose::Snapshot(_) => true,
            Purpose::Suspend => false,
            Purpose::Move => spec.has_local_disks(),
        };
        let mut size = Size { memory: spec.memory, cpus: spec.cpus, disks: Vec::new() };
        for (number, (image, disk)) in self.disks(machine, machine.volume).iter().zip(&spec.disks).enumerate() {
            size.disks.push(image.size()?.div_ceil(1 << 20) as u32);
            if has_disks && !disk.read_only {
                let to = Image::numbered(&folder, number, image.format);
                persist(copy(image, &to).await?, &to.path).await?;
            }
        }
        let (machine, platform) = (machine.id.clone(), platform.map(str::to_owned));
        let saved = Saved { machine, number: job.number, at_ms: wall_ms(), platform, has_disks, size };
        let (memory, manifest) = (self.memory(&saved), folder.join(MANIFEST));
        blocking(move || {
            let write = || {
                memory.map_or(Ok(()), |memory| File::open(memory)?.sync_all())?;
                let mut part = image::part_of(&manifest)?;
                part.write_all(&serde_json::to_vec(&saved)?)?;
                part.as_file().sync_all().map(|()| part)
            };
            image::persist(write().map_err(at(&folder))?, &manifest).map(|()| saved)
        })
        .await
    }

    /// Removes what the record says is outdated. Only the host of a machine removes shared data.
    pub(crate) async fn collect(&self, machine: &Machine) {
        let local = self.local().join(&machine.id);
        retain(&local, |volume| machine.needs_volume(volume)).await;
        // This only succeeds if it is empty.
        let _ = std::fs::remove_dir(local);
        if machine.host == self.0.name {
            retain(&self.shared().join(&machine.id).join("saved"), |number| machine.needs_saved(number)).await;
        }
    }

    /// Removes the local disks of a machine.
    pub(crate) async fn remove_local(&self, machine: &Machine) {
        remove(&self.local().join(&machine.id)).await;
    }

    /// Removes everything that belongs to a machine.
    pub(crate) async fn remove_all(&self, machine: &Machine) {
        self.remove_local(machine).await;
        remove(&self.shared().join(&machine.id)).await;
    }
}
