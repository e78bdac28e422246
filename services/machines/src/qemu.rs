//! The QEMU process of a machine.

mod arguments;
mod migration;
mod mirror;
mod network;
mod qmp;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use arguments::Launch;
pub(crate) use migration::Transfer;
use nova_vm_lifecycle::{Network, Phase, Process, Storage};
use qmp::Qmp;
pub(crate) use qmp::{Events, QmpError};
use serde_json::{Value, json};

use crate::config::Config;
use crate::error::MachineError;
use crate::process::{Directory, Exit, Facts, INSTANCE};
use crate::shim;

/// Longest wait for a new process.
const START: Duration = Duration::from_secs(60);
/// Time without an answer after which QEMU is considered blocked.
const BLOCKED: Duration = Duration::from_secs(5);
/// Interval between two questions while QEMU finishes something.
const POLL: Duration = Duration::from_millis(5);

/// Where the memory of a new process comes from.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Boot,
    File(PathBuf),
    Migration,
}

/// A running QEMU process.
#[derive(Debug)]
pub(crate) struct Vm {
    config: Arc<Config>,
    dir: Directory,
    pub qmp: Qmp,
    pub facts: Facts,
    /// How far its migration was at the last look.
    pub transfer: Transfer,
    /// Why this host has ended its migration.
    failure: Option<String>,
    /// Time that the last part of its migration may take, during which QEMU does not answer.
    downtime: Duration,
}

impl Vm {
    /// Starts a process that stands still.
    pub(crate) async fn start(
        config: &Arc<Config>,
        dir: &Directory,
        launch: &Launch<'_>,
        origin: &Origin,
    ) -> Result<Self, MachineError> {
        let spec = &launch.machine.spec;
        dir.write(INSTANCE, &launch.instance.to_string())?;
        launch.write_files(dir)?;
        let mut command = shim::command(spec.is_fenced().then_some(launch.epoch), &config.qemu);
        command.args(launch.arguments(config));
        if *origin != Origin::Boot {
            command.args(["-incoming", "defer"]);
        }
        let mut shim = dir.spawn(command)?;
        let local = (0..spec.disks.len()).filter(|&it| spec.storage == Storage::Local && spec.disks[it].is_own());
        let facts = Facts { instance: launch.instance, local_disks: local.collect(), ..Facts::default() };
        let preparing = async {
            let mut vm = Self::connect(config, dir, facts, START).await?;
            vm.prepare(launch, origin).await.map(|()| vm)
        };
        let prepared = tokio::select! {
            prepared = preparing => prepared,
            _ = shim.wait() => Err(QmpError::Closed.into()),
        };
        match prepared {
            Err(MachineError::Qmp(error @ (QmpError::Closed | QmpError::Io(_)))) => Err(match dir.exit().await {
                Exit::Failed(why) => MachineError::Failed(why),
                Exit::Fenced => MachineError::Fenced,
                Exit::Clean | Exit::Unknown => error.into(),
            }),
            other => other,
        }
    }

    /// Connects to a process, which may be there from before.
    pub(crate) async fn connect(
        config: &Arc<Config>,
        dir: &Directory,
        facts: Facts,
        within: Duration,
    ) -> Result<Self, QmpError> {
        let qmp = Qmp::connect(&dir.0, within).await?;
        Ok(Self {
            config: Arc::clone(config),
            dir: dir.clone(),
            qmp,
            facts,
            transfer: Transfer::default(),
            failure: None,
            downtime: Duration::ZERO,
        })
    }

    async fn prepare(&mut self, launch: &Launch<'_>, origin: &Origin) -> Result<(), MachineError> {
        let spec = &launch.machine.spec;
        if spec.network == Network::Bridge {
            network::attach(&launch.tap(), &self.config.bridge).await?;
        }
        match origin {
            Origin::Migration => self.facts.incoming = Some(self.listen().await?),
            Origin::File(memory) => {
                self.qmp.execute("migrate-incoming", file(memory)).await?;
                // QEMU ends if it cannot load the file. It may not answer while it reads it.
                while self.ask_slow("query-status").await?["status"] == "inmigrate" {
                    tokio::time::sleep(POLL).await;
                }
            }
            Origin::Boot => {
                for (number, (image, disk)) in launch.disks.iter().zip(&spec.disks).enumerate() {
                    let size = u64::from(disk.size) << 20;
                    if disk.is_own() && image.size()? < size {
                        self.qmp
                            .execute("block_resize", json!({ "node-name": format!("disk{number}"), "size": size }))
                            .await?;
                    }
                }
            }
        }
        Ok(self.dir.keep(&self.facts)?)
    }

    async fn ask(&self, command: &'static str) -> Result<Value, QmpError> {
        self.qmp.send("execute", command, json!({}), BLOCKED + self.downtime).await
    }

    /// The same while QEMU waits for a disk, which has no time limit.
    async fn ask_slow(&self, command: &'static str) -> Result<Value, QmpError> {
        self.qmp.send("execute", command, json!({}), Duration::MAX).await
    }

    fn change(&mut self, change: impl FnOnce(&mut Facts)) -> Result<(), MachineError> {
        let mut facts = self.facts.clone();
        change(&mut facts);
        if facts != self.facts {
            self.dir.keep(&facts)?;
            self.facts = facts;
        }
        Ok(())
    }

    /// What the process does. A migration takes its next step if it is ready for it.
    pub(crate) async fn look(&mut self) -> Result<Process, MachineError> {
        // First the migration: one that ends in between is then still seen as in progress, and not as failed.
        let unsent = if self.facts.outgoing.is_some() { self.advance().await? } else { None };
        let number = self.facts.outgoing.unwrap_or(0);
        let status = self.ask("query-status").await?;
        let phase = match (status["status"].as_str().unwrap_or_default(), unsent) {
            ("inmigrate", _) => Phase::Listens(self.facts.incoming.clone().unwrap_or_default()),
            ("postmigrate", _) => Phase::Left(number),
            ("finish-migrate", _) => Phase::Finishes(number),
            (status @ ("internal-error" | "guest-panicked"), _) => {
                return Err(MachineError::Failed(format!("QEMU has stopped the machine: {status}")));
            }
            (_, Some(why)) => Phase::Unsent(number, why),
            _ if number != 0 => Phase::Sends(number),
            ("paused" | "prelaunch", _) => Phase::Ready,
            _ => Phase::Runs,
        };
        // The service has ended just after it had let the machine continue.
        if phase == Phase::Runs && self.facts.incoming.is_some() {
            self.reset().await?;
        }
        Ok(Process { instance: self.facts.instance, phase })
    }

    pub(crate) async fn resume(&mut self) -> Result<(), MachineError> {
        self.qmp.execute("cont", json!({})).await?;
        if self.facts.incoming.is_some() {
            // Switches learn where the machine is now.
            let times = json!({ "initial": 50, "max": 550, "rounds": 5, "step": 100 });
            self.qmp.execute("announce-self", times).await?;
        }
        self.reset().await
    }

    /// Halts the machine, and begins to write its memory to a file. It then stands still like the source of a migration.
    pub(crate) async fn save(&mut self, job: u64, memory: &Path) -> Result<(), MachineError> {
        self.set_capabilities(&[]).await?;
        self.qmp.execute("migrate-set-parameters", json!({ "tls-creds": "", "max-bandwidth": 0 })).await?;
        self.change(|facts| facts.outgoing = Some(job))?;
        self.ask_slow("stop").await?;
        Ok(self.qmp.execute("migrate", file(memory)).await.map(drop)?)
    }

    /// Waits until the file of [`Vm::save`] is complete.
    pub(crate) async fn check_saved(&self) -> Result<(), MachineError> {
        let ended = self.migration_end().await?;
        while self.ask_slow("query-status").await?["status"] == "finish-migrate" {
            tokio::time::sleep(POLL).await;
        }
        if ended["status"] == "completed" { Ok(()) } else { Err(MachineError::Failed(migration::failure(&ended))) }
    }
}

fn file(path: &Path) -> Value {
    json!({ "uri": format!("file:{}", path.display()) })
}
