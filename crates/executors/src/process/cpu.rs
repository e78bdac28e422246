//! The CPU time of a command.

use std::process::ExitStatus;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::net::unix::pipe::Receiver;
use tokio::process::Child;

/// The unit of times in `/proc`.
const TICK_MS: u32 = 10;

/// Waits for the end of a supervisor, and stores the CPU time of the processes that it has waited for. Safe to cancel.
pub(super) async fn wait(supervisor: &mut Child, cpu_ms: Option<&AtomicU32>) -> std::io::Result<ExitStatus> {
    if let (Some(pid), Some(cpu_ms)) = (supervisor.id(), cpu_ms) {
        cpu_ms.store(of_children(pid).await.unwrap_or(0), Ordering::Relaxed);
    }
    supervisor.wait().await
}

/// The kernel has the times of a process from its end until it is collected.
async fn of_children(pid: u32) -> Option<u32> {
    let process = pidfd_open(Pid::from_raw(pid.cast_signed())?, PidfdFlags::empty()).ok()?;
    // It is no pipe, but becomes readable like one. `AsyncFd` would need unsafe code.
    Receiver::from_owned_fd_unchecked(process).ok()?.readable().await.ok()?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The fields `cutime` and `cstime`.
    let ticks = status.rsplit_once(") ")?.1.split(' ').skip(13).take(2).map(str::parse::<u32>);
    Some(ticks.flatten().fold(0, u32::saturating_add).saturating_mul(TICK_MS))
}
