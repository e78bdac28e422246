//! The directory of a machine, which says what its process is, also after a restart of the service.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};

use crate::error::{FileError, at};

/// Time after which a process that does not end is killed.
const QUIT: Duration = Duration::from_secs(2);

pub(crate) const SOCKET: &str = "qmp.sock";
pub(crate) const PID: &str = "pid";
/// The output of the serial port.
pub(crate) const CONSOLE: &str = "console.log";
/// Contains the last instance. The output of consoles is in the order of these numbers.
pub(crate) const INSTANCE: &str = "instance";
/// Contains the exit status of the process, or [`FENCED`].
pub(crate) const ENDED: &str = "ended";
pub(crate) const FENCED: &str = "fenced";
/// Contains the addresses of its GPUs.
pub(crate) const GPUS: &str = "gpus";
const ERRORS: &str = "errors.log";
/// The shim and QEMU inherit a lock on it, so that it is free exactly when both are gone.
const LOCK: &str = "lock";
/// Contains the [`Facts`]. Without it, a process is only half started or half ended.
const FACTS: &str = "facts.json";

/// What QEMU cannot tell about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Facts {
    pub instance: u64,
    /// Numbers of its local disks.
    pub local_disks: Vec<usize>,
    /// Where it receives a migration, until it has continued.
    pub incoming: Option<String>,
    /// The migration or job that it has begun.
    pub outgoing: Option<u64>,
    /// Where it sends its memory once its disks are copied.
    pub after_disks: Option<String>,
}

/// How a process has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The machine has switched itself off.
    Clean,
    /// With this error.
    Failed(String),
    /// Its shim has killed it.
    Fenced,
    /// Its shim has died too, as when the host loses power.
    Unknown,
}

#[derive(Clone, Debug)]
pub(crate) struct Directory(pub PathBuf);

impl Directory {
    pub(crate) fn read(&self, file: &str) -> Option<String> {
        std::fs::read_to_string(self.0.join(file)).ok()
    }

    /// Replaces a file, whole or not at all.
    pub(crate) fn write(&self, file: &str, text: &str) -> Result<(), FileError> {
        let path = self.0.join(file);
        let part = path.with_extension("part");
        let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        folder
            .and_then(|()| std::fs::write(&part, text))
            .and_then(|()| std::fs::rename(&part, &path))
            .map_err(at(&path))
    }

    pub(crate) fn facts(&self) -> Option<Facts> {
        serde_json::from_str(&self.read(FACTS)?).ok()
    }

    pub(crate) fn keep(&self, facts: &Facts) -> Result<(), FileError> {
        self.write(FACTS, &serde_json::json!(facts).to_string())
    }

    /// Starts a process here, which goes on when the service ends.
    pub(crate) fn spawn(&self, command: std::process::Command) -> Result<Child, FileError> {
        let spawn = || {
            let lock = File::create(self.0.join(LOCK))?;
            lock.lock()?;
            let mut command = Command::from(command);
            command.stdin(lock).stdout(Stdio::null()).stderr(File::create(self.0.join(ERRORS))?);
            command.current_dir(&self.0).process_group(0).spawn()
        };
        spawn().map_err(at(&self.0))
    }

    pub(crate) fn has_process(&self) -> bool {
        match File::open(self.0.join(LOCK)) {
            Ok(lock) => lock.try_lock_shared().is_err(),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// The QEMU process. The number in the file may belong to another program by now.
    fn pid(&self) -> Option<Pid> {
        let number = self.read(PID)?.trim().parse().ok()?;
        let cwd = std::fs::read_link(format!("/proc/{number}/cwd")).ok()?;
        Pid::from_raw(number).filter(|_| self.0.canonicalize().is_ok_and(|own| own == cwd))
    }

    async fn wait_or_kill(&self) {
        let begun = Instant::now();
        while self.has_process() {
            if let Some(pid) = self.pid().filter(|_| begun.elapsed() > QUIT) {
                let _ = kill_process(pid, Signal::KILL);
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits for a process that is ending.
    pub(crate) async fn exit(&self) -> Exit {
        self.wait_or_kill().await;
        let errors = self.read(ERRORS).unwrap_or_default();
        let is_error = |line: &&str| line.contains(": ") && !line.contains("warning:");
        match (self.read(ENDED).as_deref(), errors.lines().rfind(is_error)) {
            (None | Some(""), _) => Exit::Unknown,
            (Some(FENCED), _) => Exit::Fenced,
            (_, Some(said)) if said.contains("terminating on signal") => Exit::Failed(said.into()),
            (Some("exit status: 0"), _) => Exit::Clean,
            // Otherwise, the message may be that of an earlier migration.
            (Some("exit status: 1"), Some(said)) => Exit::Failed(said.into()),
            (Some(status), _) => Exit::Failed(format!("QEMU has ended with {status}")),
        }
    }

    /// Ends the process, if there is one, waits until it is gone, and forgets it.
    pub(crate) async fn end(&self) {
        let _ = std::fs::remove_file(self.0.join(FACTS));
        if let Some(pid) = self.pid() {
            let _ = kill_process(pid, Signal::TERM);
        }
        self.wait_or_kill().await;
        for file in [SOCKET, PID, ENDED, GPUS] {
            let _ = std::fs::remove_file(self.0.join(file));
        }
    }

    /// Removes the directory, whole or not at all: a part of it could be taken for a machine.
    pub(crate) fn remove(&self) {
        let gone = self.0.with_extension("gone");
        let _ = std::fs::remove_dir_all(&gone);
        if std::fs::rename(&self.0, &gone).is_ok() {
            let _ = std::fs::remove_dir_all(&gone);
        }
    }
}

/// The ids of the machines that have something in a folder.
pub(crate) fn ids(folder: &Path) -> impl Iterator<Item = String> + use<> {
    let all = std::fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    let names = all.filter_map(|entry| entry.path().file_stem()?.to_str().map(str::to_owned));
    names.filter(|name| name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
