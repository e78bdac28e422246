//! What users ask of a machine. A request that is refused changes nothing.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::machine::{Cause, Machine, Purpose, Request, Saved, State, Wanted};
use crate::spec::{Disk, Migrate, Spec};

/// Maximum number of snapshots of a machine.
const SNAPSHOTS: usize = 32;

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It must run for this.
    #[error("the machine does not run")]
    Off,
    /// It must be off for this.
    #[error("the machine is not off: stop it first")]
    On,
    /// It moves already.
    #[error("the machine is already moving to {0}")]
    Moving(String),
    /// It does not move.
    #[error("no live migration of the machine is in progress")]
    NotMoving,
    /// Its state is being saved.
    #[error("the state of the machine is being saved")]
    Saving,
    /// It is being deleted.
    #[error("the machine is being deleted")]
    Deleted,
    /// It must not move.
    #[error("the machine has 'migrate: never'")]
    Pinned,
    /// The state of a device that is passed through cannot be copied.
    #[error("the machine has a GPU, whose state cannot be copied")]
    Passthrough,
    /// There is no such snapshot.
    #[error("the machine has no snapshot '{0}'")]
    NoSnapshot(String),
    /// There is such a snapshot.
    #[error("the machine already has a snapshot '{0}'")]
    SnapshotExists(String),
    /// There are too many.
    #[error("the machine has {SNAPSHOTS} snapshots: delete one first")]
    SnapshotLimit,
    /// The hardware is not possible.
    #[error("{0}")]
    Hardware(String),
}

/// The part of the hardware that can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Size {
    /// Memory, in MiB.
    pub memory: u32,
    /// Number of processors.
    pub cpus: u32,
    /// Size of each disk, in MiB.
    pub disks: Vec<u32>,
}

impl Spec {
    fn sized(&self, size: &Size) -> Self {
        let mut spec = Self { memory: size.memory, cpus: size.cpus, ..self.clone() };
        for (disk, size) in spec.disks.iter_mut().zip(&size.disks).filter(|(disk, _)| disk.is_own()) {
            disk.size = *size;
        }
        spec
    }
}

// All errors are described by `Refused`.
impl Machine {
    fn check_idle(&self) -> Result<(), Refused> {
        let target = self.migration.as_ref().map(|it| it.to.clone());
        if self.wanted == Wanted::Deleted {
            Err(Refused::Deleted)
        } else if target.is_some() || (self.request.is_some() && self.grant.is_some()) {
            Err(Refused::Moving(target.unwrap_or_else(|| "another host".into())))
        } else if self.job.is_some() {
            Err(Refused::Saving)
        } else {
            Ok(())
        }
    }

    fn check_off(&self) -> Result<(), Refused> {
        self.check_idle()?;
        if self.wanted == Wanted::Stopped && self.grant.is_none() { Ok(()) } else { Err(Refused::On) }
    }

    /// Checks that its memory can be copied now.
    pub(crate) fn check_running(&self) -> Result<(), Refused> {
        self.check_idle()?;
        if self.wanted != Wanted::Running || self.state != State::Running {
            return Err(Refused::Off);
        }
        if self.spec.gpus > 0 { Err(Refused::Passthrough) } else { Ok(()) }
    }

    /// Starts, resumes, suspends, stops or deletes it. The last two abort a migration or a snapshot.
    pub fn want(&mut self, wanted: Wanted) -> Result<(), Refused> {
        match wanted {
            _ if self.wanted == wanted && self.state != State::Failed => return Ok(()),
            Wanted::Running => self.check_idle()?,
            Wanted::Suspended => {
                self.check_running()?;
                self.save(Purpose::Suspend);
            }
            Wanted::Stopped if self.wanted == Wanted::Deleted => return Err(Refused::Deleted),
            Wanted::Stopped | Wanted::Deleted => {
                self.abort("the machine is switched off");
                (self.job, self.request) = (None, None);
                self.discard_memory();
            }
        }
        self.wanted = wanted;
        self.message.clear();
        if self.grant.is_some() || wanted == Wanted::Running {
            self.state = State::Pending;
        } else if self.state != State::Stopped {
            self.end(None);
        }
        Ok(())
    }

    fn discard_memory(&mut self) {
        self.load = self.load.take().filter(|it| it.has_disks).map(|it| Saved { platform: None, ..it });
    }

    /// Asks for another host.
    pub fn request_move(&mut self, to: Option<String>, cause: Cause) -> Result<(), Refused> {
        if self.spec.migrate == Migrate::Never {
            return Err(Refused::Pinned);
        }
        self.check_running()?;
        self.request = Some(Request { to, cause, tried: Vec::new() });
        self.message.clear();
        Ok(())
    }

    /// Aborts its live migration.
    pub fn cancel_move(&mut self) -> Result<(), Refused> {
        // If the source is lost, the target has the only copy.
        if self.migration.as_ref().is_none_or(|it| !it.lost.is_empty()) {
            return Err(Refused::NotMoving);
        }
        self.give_up_move();
        self.abort("the migration was cancelled");
        Ok(())
    }

    /// Saves its disks, and its memory if it runs.
    pub fn snapshot(&mut self, name: &str) -> Result<(), Refused> {
        if !self.has_disks || self.load.is_some() || self.check_off().is_err() {
            self.check_running()?;
        }
        if self.snapshots.contains_key(name) {
            return Err(Refused::SnapshotExists(name.into()));
        }
        if self.snapshots.len() >= SNAPSHOTS {
            return Err(Refused::SnapshotLimit);
        }
        self.save(Purpose::Snapshot(name.into()));
        Ok(())
    }

    /// Deletes a snapshot.
    pub fn delete_snapshot(&mut self, name: &str) -> Result<(), Refused> {
        self.snapshots.remove(name).ok_or_else(|| Refused::NoSnapshot(name.into()))?;
        self.note("snapshotDeleted", name);
        Ok(())
    }

    fn saved(&self, name: &str) -> Result<Saved, Refused> {
        self.snapshots.get(name).cloned().ok_or_else(|| Refused::NoSnapshot(name.into()))
    }

    pub(crate) fn start_from(&mut self, saved: Saved) {
        self.spec = Arc::new(self.spec.sized(&saved.size));
        self.load = Some(saved);
    }

    /// Starts it from a snapshot. What it has written since is lost.
    pub fn restore(&mut self, name: &str) -> Result<(), Refused> {
        let saved = self.saved(name)?;
        self.check_off()?;
        self.start_from(saved);
        self.note("restoring", name);
        self.want(Wanted::Running)
    }

    /// A new machine that boots from copies of the disks of a snapshot. With its memory, both would have the same identity.
    pub fn cloned(&self, id: String, snapshot: &str) -> Result<Self, Refused> {
        let saved = self.saved(snapshot)?;
        let mut spec = Spec::clone(&self.spec);
        spec.disks.iter_mut().filter(|disk| !disk.read_only).for_each(|disk| *disk = Disk::default());
        let mut clone = Self::new(id, spec, None);
        clone.start_from(Saved { platform: None, ..saved });
        Ok(clone)
    }

    /// Changes the hardware for its next start. Disks only grow.
    pub fn resize(&mut self, size: &Size) -> Result<(), Refused> {
        self.check_off()?;
        for (index, (disk, &new)) in self.spec.disks.iter().zip(&size.disks).enumerate() {
            let why = match disk.is_own() {
                false if new != 0 => "is an image, which keeps its size".into(),
                true if new < disk.size => format!("has {} MiB, and cannot shrink to {new}", disk.size),
                _ => continue,
            };
            return Err(Refused::Hardware(format!("disk {index} {why}")));
        }
        let spec = self.spec.sized(size);
        if let problems @ [_, ..] = &spec.problems()[..] {
            return Err(Refused::Hardware(problems.join("; ")));
        }
        self.spec = Arc::new(spec);
        self.discard_memory();
        self.note("resized", "");
        Ok(())
    }
}
