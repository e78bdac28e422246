//! Errors of the host, and of single machines.

use std::io;
use std::path::{Path, PathBuf};

use nova_client::ClientError;
use nova_client::records::RecordError;
use nova_journal::LockError;

use crate::qemu::QmpError;

/// Why a host cannot run machines.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// QEMU cannot be started, or a file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// It is too old: earlier versions can lose memory during a migration.
    #[error("{0}: at least version 9.0 is needed")]
    Old(String),
    /// Another process uses the directory.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The name belongs to a host with another data directory.
    #[error(
        "another host has the name {0}: choose a different one, or remove that host with `nova vm remove-host {0}`"
    )]
    NameTaken(String),
    /// A newer version has written a record.
    #[error("the record of a machine cannot be read: upgrade this service")]
    Unreadable,
    /// The coordinators do not take the host.
    #[error("the cluster does not accept this host: {0}")]
    Refused(#[from] RecordError),
    /// The coordinators do not answer.
    #[error(transparent)]
    Unavailable(#[from] ClientError),
}

/// A file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {path}: {cause}")]
pub struct FileError {
    path: PathBuf,
    cause: io::Error,
}

/// Adds the path to an error.
pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> FileError + '_ {
    move |cause| FileError { path: path.to_owned(), cause }
}

/// Why a step of a machine has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MachineError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Qmp(#[from] QmpError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error("the lease of its host has ended")]
    Fenced,
    #[error("{0}")]
    Failed(String),
}
