//! Bridges and forwarded ports.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::Vm;
use crate::error::{MachineError, at};

/// Time that a machine has to accept a connection.
const ACCEPT: Duration = Duration::from_millis(200);

/// Adds an interface to a bridge. The sandbox of QEMU does not let it start a helper for this.
pub(super) async fn attach(tap: &str, bridge: &str) -> Result<(), MachineError> {
    let output = Command::new("ip").args(["link", "set", "dev", tap, "master", bridge, "up"]).output().await;
    let output = output.map_err(at(Path::new("ip")))?;
    if output.status.success() {
        return Ok(());
    }
    Err(MachineError::Failed(format!(
        "cannot join the bridge {bridge}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    )))
}

impl Vm {
    /// The port on this host of a socket that leads to a port of the machine, and is in one of these states.
    async fn socket(&self, port: u16, states: &[&str]) -> Option<u16> {
        let table = self.qmp.execute("human-monitor-command", json!({ "command-line": "info usernet" })).await.ok()?;
        table.as_str()?.lines().find_map(|line| {
            let [state, _, _, outer, _, inner, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
                return None;
            };
            outer.parse().ok().filter(|_| states.contains(&state) && inner.parse() == Ok(port))
        })
    }

    /// The address of a forwarded port, if the machine accepts a connection there. QEMU itself accepts every one.
    pub(crate) async fn open_port(&self, port: u16) -> Option<String> {
        let address = format!("{}:{}", self.config.address, self.socket(port, &["TCP[HOST_FORWARD]"]).await?);
        let stream = tokio::time::timeout(ACCEPT, TcpStream::connect(&address)).await.ok()?.ok()?;
        let greets = matches!(tokio::time::timeout(ACCEPT, stream.peek(&mut [0])).await, Ok(Ok(1..)));
        (greets || self.socket(port, &["TCP[ESTABLISHED]", "TCP[CLOSE_WAIT]"]).await.is_some()).then_some(address)
    }
}
