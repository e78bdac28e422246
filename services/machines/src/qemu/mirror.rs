//! Copies local disks to the target of a migration over NBD.
//!
//! ```text
//! the target exports empty disks ─▶ copied, and each write goes to both ─▶ memory is sent ─▶ the machine halts
//!   ─▶ the copies end without an error ─▶ the last memory is sent
//! ```
//! QEMU would complete a migration with a failed copy, so the order is checked here.

use std::time::Instant;

use serde_json::{Value, json};

use super::{BLOCKED, POLL, QmpError, Transfer, Vm};

/// The state of all copies.
pub(super) struct Mirrors {
    pub transfer: Transfer,
    /// Whether all disks are the same on both sides.
    pub are_ready: bool,
}

fn encrypted(mut arguments: Value, credentials: &str) -> Value {
    if !credentials.is_empty() {
        arguments["tls-creds"] = credentials.into();
    }
    arguments
}

impl Vm {
    /// Returns the port, if there are local disks.
    pub(super) async fn export_disks(&self, credentials: &str) -> Result<Option<u16>, QmpError> {
        if self.facts.local_disks.is_empty() {
            return Ok(None);
        }
        // QEMU does not tell which port it has chosen.
        let host = self.config.address.trim_matches(['[', ']']);
        let port = tokio::net::TcpListener::bind((host, 0)).await?.local_addr()?.port();
        let server = json!({ "addr": { "type": "inet", "data": { "host": host, "port": port.to_string() } } });
        self.qmp.execute("nbd-server-start", encrypted(server, credentials)).await?;
        for node in self.facts.local_disks.iter().map(|number| format!("disk{number}")) {
            let export = json!({ "type": "nbd", "id": node, "node-name": node, "writable": true });
            self.qmp.execute("block-export-add", export).await?;
        }
        Ok(Some(port))
    }

    pub(super) async fn start_mirrors(&self, host: &str, port: &str, credentials: &str) -> Result<(), QmpError> {
        let server = json!({ "type": "inet", "host": host.trim_matches(['[', ']']), "port": port });
        let speed = (self.config.bandwidth << 20) / self.facts.local_disks.len().max(1) as u64;
        for number in &self.facts.local_disks {
            let (disk, copy) = (format!("disk{number}"), format!("copy{number}"));
            let node =
                json!({ "driver": "nbd", "node-name": copy, "server": server, "export": disk, "discard": "unmap" });
            self.qmp.execute("blockdev-add", encrypted(node, credentials)).await?;
            // A job that has ended stays, so that its result is known after a restart of the service.
            let job = json!({
                "job-id": copy, "device": disk, "target": copy, "sync": "full", "copy-mode": "write-blocking",
                "speed": speed, "auto-dismiss": false,
            });
            self.qmp.execute("blockdev-mirror", job).await?;
        }
        Ok(())
    }

    async fn jobs(&self) -> Result<Vec<Value>, QmpError> {
        if self.facts.local_disks.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.ask("query-jobs").await?.as_array().cloned().unwrap_or_default())
    }

    async fn healthy_jobs(&self) -> Result<Vec<Value>, QmpError> {
        let jobs = self.jobs().await?;
        match jobs.iter().find_map(|job| job["error"].as_str()) {
            Some(error) => Err(QmpError::Refused(format!("the copy of a disk has failed: {error}"))),
            None => Ok(jobs),
        }
    }

    pub(super) async fn mirrors(&self) -> Result<Mirrors, QmpError> {
        let jobs = self.healthy_jobs().await?;
        let sum = |field: &str| jobs.iter().filter_map(|job| job[field].as_u64()).sum::<u64>();
        let sent = sum("current-progress");
        let transfer = Transfer { sent, remaining: sum("total-progress").saturating_sub(sent), ..Transfer::default() };
        Ok(Mirrors { transfer, are_ready: jobs.iter().all(|job| job["status"] == "ready") })
    }

    /// Ends the copies of a machine that stands still. Returns whether all of them are complete.
    pub(super) async fn finish_mirrors(&self) -> Result<bool, QmpError> {
        let jobs = self.healthy_jobs().await?;
        for job in jobs.iter().filter(|job| job["status"] == "ready") {
            // For a job that is ready, this means: write the rest, and keep using the original. It may just have ended.
            let _ = self.qmp.execute("block-job-cancel", json!({ "device": job["id"] })).await;
        }
        let are_complete =
            jobs.iter().filter(|job| job["status"] == "concluded").count() == self.facts.local_disks.len();
        if are_complete {
            self.disconnect().await;
        }
        Ok(are_complete)
    }

    async fn disconnect(&self) {
        for number in &self.facts.local_disks {
            let _ = self.qmp.execute("blockdev-del", json!({ "node-name": format!("copy{number}") })).await;
        }
    }

    /// Removes whatever is there of jobs, connections and the server.
    pub(super) async fn remove_mirrors(&self) -> Result<(), QmpError> {
        if self.facts.local_disks.is_empty() {
            return Ok(());
        }
        let _ = self.ask("nbd-server-stop").await;
        // A job would wait for a target that does not answer.
        self.cut().await?;
        let begun = Instant::now();
        while let Some(job) = self.jobs().await?.first() {
            let command = if job["status"] == "concluded" { "job-dismiss" } else { "job-cancel" };
            let _ = self.qmp.execute(command, json!({ "id": job["id"] })).await;
            if begun.elapsed() > BLOCKED {
                return Err(QmpError::Silent(command));
            }
            tokio::time::sleep(POLL).await;
        }
        self.disconnect().await;
        Ok(())
    }
}
