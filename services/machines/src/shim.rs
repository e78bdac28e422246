//! The parent of a QEMU process. It records how that ends, and enforces the lease, whatever happens to the service.
//!
//! It uses signals and not QMP, which does not answer while QEMU waits for the network.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use nova_vm_lifecycle::LeaseTimes;
use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions};

use crate::lease;
use crate::process::{ENDED, FENCED};

/// First argument with which the program must call [`main`].
pub const ARGUMENT: &str = "__machine-shim";
/// Second argument of the child, which becomes QEMU.
const EXEC: &str = "exec";
/// Longest sleep, in milliseconds. Sleeping does not count the time in which the host is suspended, but the lease does.
const SLEEP_MS: u64 = 1_000;
/// The same while the machine is paused.
const PAUSED_MS: u64 = 50;

/// This program again, also if its file was replaced.
fn own() -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("nova").arg(ARGUMENT);
    command
}

/// The command of a shim for a program, which ends with the lease of this epoch if there is one.
pub(crate) fn command(epoch: Option<u64>, program: &Path) -> Command {
    let mut command = own();
    command.arg("watch").arg(epoch.map(|epoch| epoch.to_string()).unwrap_or_default()).arg(program);
    command
}

/// Runs the shim in the directory of its machine.
#[must_use]
pub fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().skip(2).collect();
    let [mode, number, program, rest @ ..] = &arguments[..] else { return ExitCode::from(2) };
    let number = number.to_str().and_then(|text| text.parse::<u64>().ok());
    let result = if mode == EXEC { exec(number, program, rest) } else { watch(number, &arguments[2..]) };
    result.map_or_else(
        |error| {
            eprintln!("cannot run {}: {error}", program.display());
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

/// Becomes the program, which the kernel kills if the shim dies. Between `fork` and `exec`, this would need unsafe code.
fn exec(shim: Option<u64>, program: &OsString, arguments: &[OsString]) -> io::Result<()> {
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    if shim != Some(std::os::unix::process::parent_id().into()) {
        return Err(io::Error::other("its shim has ended"));
    }
    Err(Command::new(program).args(arguments).exec())
}

fn watch(epoch: Option<u64>, command: &[OsString]) -> io::Result<()> {
    let mut child = own().arg(EXEC).arg(std::process::id().to_string()).args(command).spawn()?;
    let pid = Pid::from_child(&child);
    let is_fenced = epoch.is_some_and(|epoch| {
        let (runs, ended) = channel::<()>();
        std::thread::spawn(move || {
            // The process is not collected here, so that no other one gets its number while it may be signalled.
            let wait = || process::waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
            let _ = rustix::io::retry_on_intr(wait);
            drop(runs);
        });
        outlives_lease(pid, epoch, &ended)
    });
    if is_fenced {
        child.kill()?;
    }
    let status = child.wait()?;
    std::fs::write(ENDED, if is_fenced { FENCED.to_owned() } else { status.to_string() })
}

/// Waits for the end of the process or of the lease, and pauses the process shortly before the latter.
fn outlives_lease(pid: Pid, epoch: u64, ended: &Receiver<()>) -> bool {
    let (mut times, mut is_paused) = (LeaseTimes::default(), false);
    loop {
        times = lease::read(&Path::new("..").join(lease::FILE)).unwrap_or(times);
        let now = lease::now_ms();
        if times.epoch != epoch || now >= times.kill_at {
            return true;
        }
        if is_paused != (now >= times.pause_at) {
            is_paused = !is_paused;
            let _ = process::kill_process(pid, if is_paused { Signal::STOP } else { Signal::CONT });
        }
        let sleep = if is_paused { PAUSED_MS } else { SLEEP_MS.min(times.pause_at - now) };
        if ended.recv_timeout(Duration::from_millis(sleep)) != Err(RecvTimeoutError::Timeout) {
            return false;
        }
    }
}
