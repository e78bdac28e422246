//! Files that contain disks.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};

use nova_vm_lifecycle::DiskFormat;
use rustix::fs::{SeekFrom, ioctl_ficlone, seek};
use tempfile::NamedTempFile;

use crate::error::{FileError, MachineError, at};

const QCOW2: &[u8] = b"QFI\xfb";

/// A file and its format. The format is never guessed from the content, which the machine controls.
#[derive(Clone, Debug)]
pub(crate) struct Image {
    pub path: PathBuf,
    pub format: DiskFormat,
}

impl Image {
    /// A disk in a folder of the store.
    pub(super) fn numbered(folder: &Path, number: usize, format: DiskFormat) -> Self {
        Self { path: folder.join(format!("{number}.{}", format.name())), format }
    }

    /// The same in the format in which it exists.
    pub(super) fn find(folder: &Path, number: usize) -> Self {
        let qcow2 = Self::numbered(folder, number, DiskFormat::Qcow2);
        if qcow2.path.exists() { qcow2 } else { Self::numbered(folder, number, DiskFormat::Raw) }
    }

    fn header(&self) -> Result<[u8; 80], MachineError> {
        let mut header = [0; 80];
        let is_read = File::open(&self.path).map_err(at(&self.path))?.read_exact(&mut header).is_ok();
        if is_read && header.starts_with(QCOW2) {
            return Ok(header);
        }
        Err(MachineError::Failed(format!("{} is not a qcow2 image: is its format raw?", self.path.display())))
    }

    /// The size that the machine sees, in bytes.
    pub(crate) fn size(&self) -> Result<u64, MachineError> {
        Ok(match self.format {
            DiskFormat::Raw => self.path.metadata().map_err(at(&self.path))?.len(),
            DiskFormat::Qcow2 => self.header()?[24..32].iter().fold(0, |size, byte| size << 8 | u64::from(*byte)),
        })
    }

    /// Refuses an image with a backing file or a data file, through which a machine could read any file of its host.
    pub(super) fn check_standalone(&self) -> Result<(), MachineError> {
        if self.format == DiskFormat::Raw {
            return Ok(());
        }
        let header = self.header()?;
        let (has_backing, has_data_file) = (header[8..16] != [0; 8], header[7] >= 3 && header[79] & 4 != 0);
        if has_backing || has_data_file {
            let path = self.path.display();
            return Err(MachineError::Failed(format!(
                "{path} refers to another file: merge them with `qemu-img convert`"
            )));
        }
        Ok(())
    }
}

/// A new file beside `path`, which disappears unless it is given its name.
pub(super) fn part_of(path: &Path) -> io::Result<NamedTempFile> {
    let folder = path.parent().unwrap_or(path);
    std::fs::create_dir_all(folder)?;
    NamedTempFile::new_in(folder)
}

/// Gives a complete file its name, durably.
pub(super) fn persist(part: NamedTempFile, path: &Path) -> Result<(), FileError> {
    let named = part.persist(path).map_err(|failed| failed.error);
    named.and_then(|_| File::open(path.parent().unwrap_or(path))?.sync_all()).map_err(at(path))
}

/// Copies a file without its holes. File systems that can share blocks copy nothing.
pub(super) fn copy(from: &Path, to: &Path) -> Result<NamedTempFile, FileError> {
    let source = File::open(from).map_err(at(from))?;
    let copy = || {
        let part = part_of(to)?;
        let mut target = part.as_file();
        if ioctl_ficlone(target, &source).is_err() {
            target.set_len(source.metadata()?.len())?;
            let mut end = 0;
            loop {
                let start = match seek(&source, SeekFrom::Data(end)) {
                    Err(rustix::io::Errno::NXIO) => break,
                    start => start?,
                };
                end = seek(&source, SeekFrom::Hole(start))?;
                (&source).seek(io::SeekFrom::Start(start))?;
                target.seek(io::SeekFrom::Start(start))?;
                io::copy(&mut (&source).take(end - start), &mut target)?;
            }
        }
        target.sync_all().map(|()| part)
    };
    copy().map_err(at(to))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, MetadataExt};

    use super::*;

    #[test]
    fn a_copy_has_the_data_and_the_holes() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["a", "new/b"].map(|name| dir.path().join(name));
        let file = File::create(&from).unwrap();
        file.set_len(8 << 20).unwrap();
        file.write_all_at(b"one", 1 << 20).and_then(|()| file.write_all_at(b"two", 5 << 20)).unwrap();
        persist(copy(&from, &to).unwrap(), &to).unwrap();
        assert!(std::fs::read(&from).unwrap() == std::fs::read(&to).unwrap());
        assert!(to.metadata().unwrap().blocks() <= from.metadata().unwrap().blocks());
    }

    #[test]
    fn an_image_that_refers_to_other_files_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let image = Image::numbered(dir.path(), 0, DiskFormat::Qcow2);
        for (byte, value, why) in
            [(29, 16, ""), (15, 104, "another file"), (79, 4, "another file"), (0, 0, "not a qcow2")]
        {
            let mut header = [QCOW2, &[0, 0, 0, 3], &[0; 96]].concat();
            header[byte] = value;
            std::fs::write(&image.path, header).unwrap();
            match image.check_standalone() {
                Ok(()) => assert_eq!((why, image.size().unwrap()), ("", 1 << 20)),
                Err(error) => assert!(!why.is_empty() && error.to_string().contains(why), "{error}"),
            }
        }
    }
}
