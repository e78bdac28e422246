//! Follows the records that mention this host, and gives each machine a reconciler.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metrics::gauge;
use nova_client::Coordinators;
use nova_client::records::{Key, Records};
use nova_journal::DirLock;
use nova_payloads::Payloads;
use nova_vm_lifecycle::{Machine, State};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::error::{MachineError, RunError, at};
use crate::lease::Lease;
use crate::metrics::RUNNING;
use crate::process::{self, Directory, GPUS};
use crate::reconciler;
use crate::store::Store;

/// Number of processes that boot at the same time. Hundreds would leave no processor for the renewal of the lease.
const STARTS: usize = 8;

/// A host of machines.
pub struct Agent {
    pub(crate) config: Arc<Config>,
    pub(crate) machines: Records<Machine>,
    pub(crate) lease: Lease,
    pub(crate) store: Store,
    pub(crate) payloads: Payloads,
    pub(crate) starts: Semaphore,
    /// Wakes the reconciler of each machine when its record changes.
    reconcilers: Mutex<BTreeMap<Key, Arc<Notify>>>,
    choosing_gpus: Mutex<()>,
    _lock: DirLock,
}

impl Agent {
    /// Registers this host.
    ///
    /// # Errors
    /// See [`RunError`].
    pub async fn start(
        mut config: Config,
        coordinators: Coordinators,
        payloads: Payloads,
    ) -> Result<Arc<Self>, RunError> {
        let lock = DirLock::take(&config.data)?;
        // QEMU runs in the directory of its machine.
        let qemu = Some(&mut config.qemu).filter(|path| path.components().count() > 1);
        for path in [&mut config.images, &mut config.data].into_iter().chain(qemu) {
            *path = std::path::absolute(&path).map_err(at(path))?;
        }
        let config = Arc::new(config);
        let lease = Lease::take(Arc::clone(&config), coordinators.clone()).await?;
        let machines = Records::mentioning(coordinators, &config.name);
        machines.refresh().await?;
        if machines.has_unreadable() {
            return Err(RunError::Unreadable);
        }
        tracing::info!(host = config.name, platform = lease.platform(), "ready for machines");
        Ok(Arc::new(Self {
            store: Store(Arc::clone(&config)),
            config,
            machines,
            lease,
            payloads,
            starts: Semaphore::new(STARTS),
            reconcilers: Mutex::default(),
            choosing_gpus: Mutex::default(),
            _lock: lock,
        }))
    }

    /// Takes care of all machines until the token is cancelled. They then go on as long as the lease lasts.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        tokio::select! {
            () = self.lease.keep() => {}
            () = self.machines.follow() => {}
            () = self.dispatch(&stop) => {}
            () = stop.cancelled() => {}
        }
    }

    /// The record of a machine that this host has something to do with.
    pub(crate) fn record(&self, key: &Key) -> Option<Arc<Machine>> {
        self.machines.get(key).filter(|machine| machine.hosts().any(|host| *host == self.config.name))
    }

    pub(crate) fn directory(&self, id: &str) -> Directory {
        Directory(self.config.data.join(id))
    }

    /// Ends the machines that were deleted while the service was off.
    async fn remove_unknown(&self) {
        let known = self.machines.all().into_iter().filter_map(|(key, _)| Some(self.record(&key)?.id.clone()));
        let known: BTreeSet<String> = known.collect();
        for id in process::ids(&self.config.data).filter(|id| !known.contains(id)) {
            self.directory(&id).end().await;
            self.directory(&id).remove();
        }
        // The cause can also be a wrong name or an old backup of the cluster, so they are not deleted.
        for id in process::ids(&self.store.local()).filter(|id| !known.contains(id)) {
            tracing::warn!(folder = %self.store.local().join(id).display(), "no machine of this host has these disks");
        }
    }

    async fn dispatch(self: &Arc<Self>, stop: &CancellationToken) {
        self.remove_unknown().await;
        let (mut changes, mut running) = (self.machines.changes(), BTreeSet::new());
        loop {
            for key in self.machines.take_changed() {
                let start = || {
                    let changed = Arc::new(Notify::new());
                    let work = Arc::clone(self).reconcile(key.clone(), Arc::clone(&changed));
                    tokio::spawn(stop.clone().run_until_cancelled_owned(work));
                    changed
                };
                self.reconcilers.lock().entry(key.clone()).or_insert_with(start).notify_one();
                match self.record(&key).is_some_and(|it| it.host == self.config.name && it.state == State::Running) {
                    true => running.insert(key),
                    false => running.remove(&key),
                };
            }
            gauge!(RUNNING).set(running.len() as f64);
            let _ = changes.changed().await;
        }
    }

    async fn reconcile(self: Arc<Self>, key: Key, changed: Arc<Notify>) {
        // Under the lock, so that no record arrives unnoticed between the last look and the end.
        let next = || {
            let mut reconcilers = self.reconcilers.lock();
            self.record(&key).or_else(|| reconcilers.remove(&key).and(None))
        };
        while let Some(machine) = next() {
            reconciler::run(&self, &key, machine, &changed).await;
        }
    }

    /// Gives free GPUs to the next process of a directory.
    pub(crate) fn take_gpus(&self, dir: &Directory, count: usize) -> Result<Vec<String>, MachineError> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let _choosing = self.choosing_gpus.lock();
        let taken: Vec<String> =
            process::ids(&self.config.data).filter_map(|id| self.directory(&id).read(GPUS)).collect();
        let is_free = |gpu: &&String| !taken.iter().flat_map(|file| file.lines()).any(|line| line == *gpu);
        let free: Vec<String> = self.config.gpus.iter().filter(is_free).take(count).cloned().collect();
        if free.len() < count {
            return Err(MachineError::Failed(format!("{} GPUs are free, and the machine needs {count}", free.len())));
        }
        dir.write(GPUS, &free.join("\n"))?;
        Ok(free)
    }
}
