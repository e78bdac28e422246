//! `process`: runs a command on the worker's machine, without a shell.
//!
//! ```text
//!   worker ── order, standard input ──▶ supervisor ──▶ the command, in a process group of its own
//!      ▲                                    │  ends the group when the attempt is stopped or the worker dies
//!      └──── output, exit code ─────────────┘
//! ```
//! The supervisor is this program again, with the argument [`SUPERVISE`]. It is small, so a command starts equally fast
//! whatever memory the worker uses.

mod argument;
mod cpu;
mod output;
mod supervisor;
mod user;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use tokio_util::sync::CancellationToken;

use crate::{Executor, Failure, Task};
use argument::Argument;
use output::Output;
use supervisor::Order;

pub use supervisor::{SUPERVISE, supervise};
pub use user::User;

/// Time after the signal to terminate at which the command is killed. A worker waits a second for a stopped attempt.
const KILL_AFTER: Duration = Duration::from_millis(500);

/// Time for which output is read after the command has ended, if a process that has left its group keeps it open.
const LINGER: Duration = Duration::from_millis(500);

/// Variables of the worker that every command gets. Others can contain secrets.
const INHERITED: [&str; 6] = ["PATH", "HOME", "LANG", "TZ", "TMPDIR", "SSL_CERT_FILE"];

/// The path of commands if the worker has none.
const PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// Runs tasks of the kind `process`.
pub struct Process {
    /// The supervisor: a program and its arguments.
    supervisor: Vec<OsString>,
    user: User,
}

impl Process {
    /// Runs commands as `user`. `supervisor` is the command line that calls [`supervise`].
    #[must_use]
    pub fn new(supervisor: Vec<OsString>, user: User) -> Self {
        Self { supervisor, user }
    }

    /// Like [`Self::new`], for a program that calls [`supervise`] itself if its first argument is [`SUPERVISE`].
    #[must_use]
    pub fn of_this_program(user: User) -> Self {
        // This also works after an update has replaced the file of the program.
        let own = PathBuf::from("/proc/self/exe");
        let own = if own.exists() { own } else { std::env::current_exe().unwrap_or_default() };
        Self::new(vec![own.into(), SUPERVISE.into()], user)
    }

    fn environment(&self, task: &Task, argument: &Argument, folder: &Path) -> BTreeMap<String, String> {
        let inherited = INHERITED.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)));
        let mut all: BTreeMap<String, String> = inherited.collect();
        all.entry("PATH".into()).or_insert_with(|| PATH.into());
        if self.user.is_other() || !all.contains_key("HOME") {
            all.insert("HOME".into(), folder.to_string_lossy().into_owned());
        }
        let attempt = task.attempt.to_string();
        let about = [
            ("NOVA_NAMESPACE", &*task.namespace),
            ("NOVA_EXECUTION", &task.execution),
            ("NOVA_NODE", &task.node),
            ("NOVA_ATTEMPT", &attempt),
            ("NOVA_IDEMPOTENCY_KEY", &task.idempotency_key),
        ];
        all.extend(about.map(|(name, value)| (name.to_owned(), value.to_owned())));
        all.extend(task.traceparent.iter().map(|parent| ("TRACEPARENT".to_owned(), parent.clone())));
        for (name, value) in &argument.env {
            match value {
                Some(value) => drop(all.insert(name.clone(), value.clone())),
                None => drop(all.remove(name)),
            }
        }
        all
    }

    fn start(&self, order: &Order) -> std::io::Result<Child> {
        let mut command = Command::new(&self.supervisor[0]);
        command.args(&self.supervisor[1..]).env_clear();
        tracing::debug!(program = %order.program.display(), "a command starts");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    }
}

/// Checks the argument without running the command.
pub(crate) fn check(task: &Task) -> Result<(), Failure> {
    Argument::of(task).map(|_| ())
}

#[async_trait]
impl Executor for Process {
    fn kinds(&self) -> Vec<&'static str> {
        vec!["process"]
    }

    fn writes_log(&self) -> bool {
        true
    }

    async fn run(&self, task: &Task, stop: &CancellationToken) -> Result<Bytes, Failure> {
        let argument = Argument::of(task)?;
        let io = |what: &str, error: &std::io::Error| Failure::retryable("process.start", format!("{what}: {error}"));
        let scratch = match argument.cwd {
            Some(_) => None,
            None => Some(self.user.folder().map_err(|error| io("no folder for the command", &error))?),
        };
        let folder =
            scratch.as_ref().map(tempfile::TempDir::path).or(argument.cwd.as_deref()).unwrap_or(Path::new("/"));
        if !folder.is_dir() {
            let message = format!("process: 'cwd' is {}, which is no folder on this worker", folder.display());
            return Err(Failure::permanent("task.bad_argument", message));
        }
        let env = self.environment(task, &argument, folder);
        let order = Order {
            program: program(&argument.argv[0], &env["PATH"], folder)?,
            argv: argument.argv.clone(),
            env,
            folder: folder.to_owned(),
            user: self.user.ids(),
            stdin: argument.stdin.as_ref().map(Vec::len),
            memory: argument.memory,
            cpu_seconds: argument.cpu_seconds,
        };
        let mut child = self.start(&order).map_err(|error| io("the supervisor does not start", &error))?;
        let ended = attend(&mut child, &order, argument.stdin.as_deref().unwrap_or_default(), task, stop).await;
        if let Some(scratch) = scratch {
            // A command may have left many files.
            let _ = tokio::task::spawn_blocking(move || drop(scratch)).await;
        }
        let (status, output) = ended?;
        match status.code().filter(|code| argument.exit_codes.contains(code)) {
            Some(code) => output.json(code, argument.stdout),
            None => Err(failed(status, &argument, &output)),
        }
    }
}

/// Passes the order on, and reads the output until the command has ended.
async fn attend(
    child: &mut Child,
    order: &Order,
    input: &[u8],
    task: &Task,
    stop: &CancellationToken,
) -> Result<(ExitStatus, Output), Failure> {
    let lost = |error: std::io::Error| Failure::retryable("process.start", format!("the supervisor is lost: {error}"));
    let (Some(mut stdin), Some(stdout), Some(stderr)) = (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        return Err(Failure::retryable("process.start", "the supervisor has no pipes"));
    };
    let mut output = Output::default();
    let outcome = {
        let reading = output.read(stdout, stderr, &task.log);
        tokio::pin!(reading);
        let sending = async {
            stdin.write_all(&order.to_bytes()).await?;
            stdin.write_all(input).await
        };
        tokio::select! {
            sent = sending => sent.map_err(lost)?,
            () = stop.cancelled() => return Err(stopped()),
        }
        let mut is_read = false;
        loop {
            tokio::select! {
                read = &mut reading, if !is_read => match read {
                    Ok(()) => is_read = true,
                    Err(failure) => break Err(failure),
                },
                status = cpu::wait(child, task.cpu_ms.as_deref()) => {
                    if !is_read && let Ok(Err(failure)) = tokio::time::timeout(LINGER, &mut reading).await {
                        break Err(failure);
                    }
                    break status.map_err(lost);
                }
                () = stop.cancelled() => break Err(stopped()),
            }
        }
    };
    match outcome {
        Ok(status) => Ok((status, output)),
        Err(failure) => {
            end(child, stdin).await;
            Err(failure)
        }
    }
}

/// Ends the command: first with the signal to terminate, then by killing its process group.
async fn end(child: &mut Child, mut stdin: ChildStdin) {
    let _ = stdin.write_all(b"t").await;
    if tokio::time::timeout(KILL_AFTER, child.wait()).await.is_err() {
        // The supervisor kills the group when its input ends.
        drop(stdin);
        let _ = tokio::time::timeout(LINGER, child.wait()).await;
    }
}

fn stopped() -> Failure {
    Failure::retryable("task.stopped", "stopped while the command ran")
}

/// The executable file of a command.
fn program(name: &str, path: &str, folder: &Path) -> Result<PathBuf, Failure> {
    let is_program = |file: &PathBuf| {
        std::fs::metadata(file).is_ok_and(|known| known.is_file() && known.permissions().mode() & 0o111 != 0)
    };
    let mut places: Vec<PathBuf> = if name.contains('/') {
        vec![folder.join(name)]
    } else {
        std::env::split_paths(path).map(|place| place.join(name)).collect()
    };
    places.retain(is_program);
    places.into_iter().next().ok_or_else(|| {
        let place = if name.contains('/') { "no executable file".to_owned() } else { format!("not in {path}") };
        Failure::permanent("process.not_found", format!("this worker has no command '{name}': {place}"))
    })
}

fn failed(status: ExitStatus, argument: &Argument, output: &Output) -> Failure {
    let last = output.last_line();
    let (code, mut message) = match (status.code(), status.signal()) {
        (Some(code), _) => {
            (format!("process.exit.{code}"), format!("'{}' ended with exit code {code}", argument.argv[0]))
        }
        (None, signal) => {
            let signal = signal.unwrap_or_default();
            let why = match signal {
                supervisor::CPU => ", because it used more than 'cpuSeconds'",
                supervisor::FILE_SIZE => ", because it wrote a file of more than 1 GiB",
                _ => "",
            };
            let message = format!("'{}' was ended by signal {signal}{why}", argument.argv[0]);
            (format!("process.signal.{signal}"), message)
        }
    };
    if !last.is_empty() {
        message.push_str(": ");
        message.push_str(&last);
    }
    Failure { detail: Some(output.detail(status.code())), ..Failure::retryable(code, message) }
}
