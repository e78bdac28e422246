//! Both ends of a live migration.
//!
//! The address of a target is `host:port`, after `tls:` if it is encrypted, and before `/port` if it also receives disks.

use std::time::Duration;

use nova_service_kit::{TlsMode, TlsSettings};
use nova_vm_lifecycle::Spec;
use serde_json::{Value, json};

use super::{POLL, QmpError, Vm};
use crate::error::MachineError;

const ENCRYPTED: &str = "tls:";
/// Time that a migration has to end after it was cancelled.
const CANCEL: Duration = Duration::from_secs(1);
/// Longest standstill that a migration aims at by default, in milliseconds.
const DOWNTIME_MS: u32 = 300;
/// Shares of its processor time that a machine loses first, in each further step, and at most, in percent.
const THROTTLE: [u64; 3] = [50, 25, 99];

/// How far a migration is.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Transfer {
    /// Bytes of memory and disks.
    pub sent: u64,
    pub remaining: u64,
    /// Number of passes over the memory.
    pub rounds: u64,
    /// Whether the machine cannot be slowed down any further.
    pub is_throttled: bool,
}

/// Whether a migration has begun, and not ended.
fn is_under_way(migration: &Value) -> bool {
    !matches!(migration["status"].as_str().unwrap_or("none"), "none" | "completed" | "failed" | "cancelled")
}

pub(super) fn failure(migration: &Value) -> String {
    migration["error-desc"].as_str().unwrap_or("the connection was lost").to_owned()
}

impl Vm {
    fn encrypts(&self) -> bool {
        !self.config.tls.certificate.as_os_str().is_empty() && self.config.tls.mode != TlsMode::Accept
    }

    /// Loads the certificates that are there now, and returns their id. Both ends verify each other.
    async fn credentials(&self, end: &'static str) -> Result<&'static str, QmpError> {
        // QEMU expects these names.
        let dir = self.dir.0.join(end);
        std::fs::create_dir_all(&dir)?;
        let TlsSettings { certificate, key, ca, .. } = &self.config.tls;
        for (name, file) in [("ca-cert", ca), (&format!("{end}-cert"), certificate), (&format!("{end}-key"), key)] {
            let link = dir.join(format!("{name}.pem"));
            let _ = std::fs::remove_file(&link);
            std::os::unix::fs::symlink(std::path::absolute(file)?, link)?;
        }
        let _ = self.qmp.execute("object-del", json!({ "id": end })).await;
        // Its check of the files demands a use of keys that TLS 1.3 does not have.
        let credentials = json!({
            "qom-type": "tls-creds-x509", "id": end, "endpoint": end, "dir": end, "verify-peer": true, "sanity-check": false
        });
        self.qmp.execute("object-add", credentials).await.map(|_| end)
    }

    /// Turns these capabilities on, and the others off.
    pub(super) async fn set_capabilities(&self, on: &[&str]) -> Result<(), QmpError> {
        let all = ["events", "return-path", "auto-converge", "pause-before-switchover"];
        let all = all.map(|name| json!({ "capability": name, "state": name == "events" || on.contains(&name) }));
        self.qmp.execute("migrate-set-capabilities", json!({ "capabilities": all })).await.map(drop)
    }

    /// Prepares for a migration, and returns the address.
    pub(super) async fn listen(&self) -> Result<String, QmpError> {
        self.set_capabilities(&["return-path"]).await?;
        let (prefix, credentials) =
            if self.encrypts() { (ENCRYPTED, self.credentials("server").await?) } else { ("", "") };
        let disks = self.export_disks(credentials).await?.map(|port| format!("/{port}")).unwrap_or_default();
        let host = &self.config.address;
        self.qmp.execute("migrate-set-parameters", json!({ "tls-creds": credentials })).await?;
        self.qmp.execute("migrate-incoming", json!({ "uri": format!("tcp:{host}:0") })).await?;
        let migration = self.ask("query-migrate").await?;
        Ok(format!("{prefix}{host}:{}{disks}", migration["socket-address"][0]["port"].as_str().unwrap_or_default()))
    }

    /// Begins a migration. The next look tells if that has failed.
    pub(crate) async fn send(&mut self, number: u64, address: &str, spec: &Spec) -> Result<(), MachineError> {
        self.change(|facts| facts.outgoing = Some(number))?;
        self.failure = self.begin(address, spec).await.err().map(|error| error.to_string());
        Ok(())
    }

    async fn begin(&mut self, address: &str, spec: &Spec) -> Result<(), MachineError> {
        let (address, credentials) = match address.strip_prefix(ENCRYPTED) {
            Some(_) if self.config.tls.certificate.as_os_str().is_empty() => {
                return Err(MachineError::Failed("migrations are encrypted, and the source has no certificate".into()));
            }
            None if self.encrypts() && self.config.tls.mode == TlsMode::Require => {
                return Err(MachineError::Failed("migrations are not encrypted, and the source requires it".into()));
            }
            Some(address) => (address, self.credentials("client").await?),
            None => (address, ""),
        };
        let downtime = spec.max_downtime_ms.unwrap_or(DOWNTIME_MS);
        self.downtime = Duration::from_millis(downtime.into());
        let [first, step, most] = THROTTLE;
        let parameters = json!({
            "tls-creds": credentials, "max-bandwidth": self.config.bandwidth << 20,
            "downtime-limit": downtime,
            "cpu-throttle-initial": first, "cpu-throttle-increment": step, "max-cpu-throttle": most,
        });
        self.qmp.execute("migrate-set-parameters", parameters).await?;
        // Without the return path, the source could report a copy that nobody has received.
        let Some((address, port)) = address.split_once('/') else {
            self.set_capabilities(&["return-path", "auto-converge"]).await?;
            return Ok(self.send_memory(address).await?);
        };
        self.set_capabilities(&["return-path", "auto-converge", "pause-before-switchover"]).await?;
        self.start_mirrors(address.rsplit_once(':').map_or(address, |(host, _)| host), port, credentials).await?;
        self.change(|facts| facts.after_disks = Some(address.into()))
    }

    async fn send_memory(&self, address: &str) -> Result<(), QmpError> {
        self.qmp.execute("migrate", json!({ "uri": format!("tcp:{address}") })).await.map(drop)
    }

    /// Takes the next step of the migration. Returns why it has failed, in case that the machine still runs here.
    pub(super) async fn advance(&mut self) -> Result<Option<String>, MachineError> {
        if self.failure.is_none() {
            match self.try_advance().await {
                Err(MachineError::Qmp(QmpError::Refused(why))) => self.cancel(why).await?,
                other => return other,
            }
        }
        Ok(self.failure.clone())
    }

    async fn try_advance(&mut self) -> Result<Option<String>, MachineError> {
        let mirrors = self.mirrors().await?;
        self.transfer = mirrors.transfer;
        if let Some(address) = self.facts.after_disks.clone() {
            if mirrors.are_ready {
                self.change(|facts| facts.after_disks = None)?;
                self.send_memory(&address).await?;
            }
            return Ok(None);
        }
        let migration = self.ask("query-migrate").await?;
        let memory = |field: &str| migration["ram"][field].as_u64().unwrap_or(0);
        self.transfer.sent += memory("transferred");
        self.transfer.remaining += memory("remaining");
        self.transfer.rounds = memory("dirty-sync-count");
        self.transfer.is_throttled = migration["cpu-throttle-percentage"] == THROTTLE[2];
        if migration["status"] == "pre-switchover" && self.finish_mirrors().await? {
            self.qmp.execute("migrate-continue", json!({ "state": "pre-switchover" })).await?;
            // A second request would be refused.
            while self.ask("query-migrate").await?["status"] == "pre-switchover" {
                tokio::time::sleep(POLL).await;
            }
        }
        Ok((!is_under_way(&migration)).then(|| failure(&migration)))
    }

    pub(super) async fn migration_end(&self) -> Result<Value, QmpError> {
        loop {
            let migration = self.ask_slow("query-migrate").await?;
            if !is_under_way(&migration) {
                return Ok(migration);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Ends a migration from here. The machine continues by itself, unless the migration has just been completed.
    pub(crate) async fn cancel(&mut self, why: String) -> Result<(), QmpError> {
        self.failure.get_or_insert(why);
        let cancelling = async {
            self.ask("migrate_cancel").await?;
            self.migration_end().await.map(drop)
        };
        if let Ok(done) = tokio::time::timeout(CANCEL, cancelling).await {
            return done;
        }
        self.cut().await?;
        let ended = tokio::time::timeout(super::BLOCKED, self.migration_end()).await;
        ended.unwrap_or(Err(QmpError::Silent("migrate_cancel"))).map(drop)
    }

    /// Removes what is left of a migration that has ended on record.
    pub(crate) async fn reset(&mut self) -> Result<(), MachineError> {
        self.remove_mirrors().await?;
        (self.failure, self.transfer) = (None, Transfer::default());
        self.change(|facts| (facts.incoming, facts.outgoing, facts.after_disks) = (None, None, None))
    }

    /// Closes the connections of a migration. It also works while QEMU waits for one of them.
    pub(super) async fn cut(&self) -> Result<(), QmpError> {
        let all = self.qmp.out_of_band("query-yank", json!({})).await?;
        for connection in all.as_array().into_iter().flatten().filter(|it| it["type"] != "chardev") {
            // It may be gone by now.
            let _ = self.qmp.out_of_band("yank", json!({ "instances": [connection] })).await;
        }
        Ok(())
    }
}
