//! A PostgreSQL server in a folder of its own.

use std::io;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, getuid, kill_process};
use tempfile::TempDir;

use crate::ports::free_port;
use crate::{Error, Result};

/// Folder of the installed versions on Debian.
const VERSIONS: &str = "/usr/lib/postgresql";

/// A PostgreSQL server, which ends when this is dropped. Its data is not synced.
pub struct Postgres {
    server: Child,
    command: Command,
    port: u16,
    _folder: TempDir,
}

impl Postgres {
    /// Creates a database and starts its server. It accepts connections a moment later.
    ///
    /// # Errors
    /// If PostgreSQL is not installed, or cannot be started.
    pub fn start() -> Result<Self> {
        let file = |what, path: &Path, source| Error::File { what, path: path.to_owned(), source };
        let versions =
            std::fs::read_dir(VERSIONS).map_err(|error| file("find PostgreSQL in", Path::new(VERSIONS), error))?;
        let bin: Option<PathBuf> = versions.filter_map(|it| Some(it.ok()?.path().join("bin"))).max();
        let bin = bin.unwrap_or_default();
        let folder = tempfile::Builder::new().prefix("nova-postgres-").tempdir();
        let folder = folder.map_err(|error| file("create a folder in", &std::env::temp_dir(), error))?;
        // The server refuses to run as root.
        let user = if getuid().is_root() { postgres_user() } else { None };
        if let Some((user, group)) = user {
            chown(folder.path(), Some(user), Some(group))
                .map_err(|error| file("change the owner of", folder.path(), error))?;
        }
        let command = |name: &str| {
            let mut command = Command::new(bin.join(name));
            command.current_dir(folder.path()).stdout(Stdio::null()).stderr(Stdio::null());
            if let Some((user, group)) = user {
                command.uid(user).gid(group);
            }
            command
        };
        let spawn = |name: &str, source: io::Error| Error::Spawn { name: name.to_owned(), source };
        let mut initdb = command("initdb");
        let made = initdb.args(["-U", "nova", "-A", "trust", "-E", "UTF8", "--no-sync", "-D", "data"]).status();
        if !made.map_err(|error| spawn("initdb", error))?.success() {
            return Err(spawn("initdb", io::ErrorKind::Other.into()));
        }
        let port = free_port()?;
        let mut command = command("postgres");
        command.args(["-D", "data", "-h", "127.0.0.1", "-k", "", "-F", "-p", &port.to_string()]);
        let server = command.spawn().map_err(|error| spawn("postgres", error))?;
        Ok(Self { server, command, port, _folder: folder })
    }

    /// Ends the server as a crash would.
    pub fn stop(&mut self) {
        if matches!(self.server.try_wait(), Ok(None)) {
            // Killed, the server would leave its other processes running.
            let _ = kill_process(Pid::from_child(&self.server), Signal::QUIT);
            let _ = self.server.wait();
        }
    }

    /// Starts the server again.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn restart(&mut self) -> Result<()> {
        self.stop();
        self.server = self.command.spawn().map_err(|source| Error::Spawn { name: "postgres".into(), source })?;
        Ok(())
    }

    /// The address of its database.
    #[must_use]
    pub fn url(&self) -> String {
        format!("postgres://nova@127.0.0.1:{}/postgres", self.port)
    }
}

/// The ids of the user and group `postgres`.
fn postgres_user() -> Option<(u32, u32)> {
    let users = std::fs::read_to_string("/etc/passwd").ok()?;
    let line = users.lines().find(|line| line.starts_with("postgres:"))?;
    let mut ids = line.split(':').skip(2).map(str::parse);
    Some((ids.next()?.ok()?, ids.next()?.ok()?))
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.stop();
    }
}
