//! Brings the process of one machine in line with its record, step by step.

use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::counter;
use nova_client::records::{Key, Never, RecordError};
use nova_vm_lifecycle::{Duty, Holder, Job, Machine, Phase, Process, Purpose, Saved, Seen, Step, next};
use tokio::sync::{Notify, watch};

use crate::agent::Agent;
use crate::console::Console;
use crate::error::MachineError;
use crate::lease::now_ms;
use crate::metrics::MIGRATIONS;
use crate::process::{Directory, Exit, Facts};
use crate::progress::Progress;
use crate::qemu::{Events, Launch, Origin, QmpError, Vm};

/// Interval at which a machine is looked at without any event.
const LOOK: Duration = Duration::from_secs(1);
/// The same at the end of a migration, whose last step has no event.
const LOOK_AT_END: Duration = Duration::from_millis(2);
/// Pause after a failed step.
const PAUSE: Duration = Duration::from_millis(500);
/// Time that the former host has to store its last console output, before that of this host follows.
const HANDOVER: Duration = Duration::from_secs(10);

struct Reconciler<'a> {
    agent: &'a Agent,
    key: &'a Key,
    changed: &'a Notify,
    console: &'a Console,
    dir: Directory,
    /// The record that the present step is based on.
    machine: Arc<Machine>,
    vm: Option<Vm>,
    progress: Progress,
    /// When the machine has started or arrived here.
    arrived: Instant,
    /// When it has last continued, also after a checkpoint.
    resumed: Instant,
    /// Whether the store has nothing that this record says is outdated.
    is_collected: bool,
}

/// Takes care of a machine as long as this host has something to do with it.
pub(crate) async fn run(agent: &Agent, key: &Key, machine: Arc<Machine>, changed: &Notify) {
    let dir = agent.directory(&machine.id);
    let console = &Console::new(agent.payloads.clone(), &key.0, nova_client::machines::console_id(&machine), &dir.0);
    let (progress, resumed) = (Progress::new(0), Instant::now());
    let mut it = Reconciler {
        agent,
        key,
        changed,
        console,
        dir,
        machine,
        vm: None,
        progress,
        arrived: resumed,
        resumed,
        is_collected: false,
    };
    tokio::select! {
        () = it.follow() => {}
        () = console.follow() => {}
    }
    it.dir.end().await;
    it.dir.remove();
    agent.lease.progress.lock().remove(&it.machine.id);
    if it.machine.host != agent.config.name {
        agent.store.remove_local(&it.machine).await;
    }
}

impl Reconciler<'_> {
    fn holder(&self) -> Holder<'_> {
        Holder { name: &self.agent.config.name, epoch: self.agent.lease.times().epoch }
    }

    fn record(&self) -> Option<Arc<Machine>> {
        self.agent.record(self.key).filter(|machine| machine.id == self.machine.id)
    }

    async fn follow(&mut self) {
        if self.dir.facts().is_none() {
            self.dir.end().await;
        }
        while let Some(machine) = self.record() {
            self.is_collected &= Arc::ptr_eq(&machine, &self.machine);
            self.machine = machine;
            if let Err(error) = self.step().await {
                tracing::warn!(machine = self.key.1, %error, "a step of a machine failed, trying again");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn step(&mut self) -> Result<(), MachineError> {
        let is_new = self.vm.is_none() || self.arrived.elapsed() < HANDOVER;
        let has_arrived = self.vm.as_ref().is_some_and(|vm| vm.facts.incoming.is_some());
        self.console.hold(has_arrived || (is_new && !self.machine.left_behind.is_empty()));
        let facts = self.vm.as_ref().map(|vm| vm.facts.clone()).or_else(|| self.dir.facts());
        let Some(facts) = facts else { return self.act(None, None).await };
        // A process that must go is not asked, because it may not answer.
        let assumed = Process { instance: facts.instance, phase: Phase::Ready };
        if next(&self.machine, self.holder(), Some(&assumed)) == Step::Kill {
            return self.act(Some(assumed), None).await;
        }
        let Some(vm) = &mut self.vm else {
            if !self.dir.has_process() {
                return self.ended(&facts, self.dir.exit().await).await;
            }
            self.vm = Some(Vm::connect(&self.agent.config, &self.dir, facts, Duration::ZERO).await?);
            return Ok(());
        };
        let events = vm.qmp.events();
        match vm.look().await {
            Ok(process) => self.act(Some(process), Some(events)).await,
            Err(MachineError::Qmp(QmpError::Closed)) => self.ended(&facts, self.dir.exit().await).await,
            Err(MachineError::Failed(why)) => self.ended(&facts, Exit::Failed(why)).await,
            // At the end of a migration, QEMU waits for the network, and the machine with it.
            Err(MachineError::Qmp(QmpError::Silent(_))) if facts.outgoing.is_some() => {
                Ok(vm.cancel("it does not confirm that it has all of the memory".into()).await?)
            }
            Err(error) => Err(error),
        }
    }

    async fn act(
        &mut self,
        process: Option<Process>,
        events: Option<watch::Receiver<Events>>,
    ) -> Result<(), MachineError> {
        let step = next(&self.machine, self.holder(), process.as_ref());
        let phase = process.as_ref().map(|process| &process.phase);
        if step != Step::Wait {
            tracing::debug!(machine = self.key.1, ?step, ?process, "next step of a machine");
        }
        match (step, &mut self.vm) {
            (Step::Wait, _) => self.idle(phase, events).await?,
            (Step::Report(seen), _) => self.report(seen).await?,
            (Step::Start(instance) | Step::Listen(instance), _) => self.start(instance).await?,
            (Step::Save(job), _) => {
                let saved = self.save(&job, phase).await;
                // A checkpoint that has failed also waits for its next turn.
                self.resumed = Instant::now();
                self.report(saved.map_or_else(|why| Seen::NotSaved(job.number, why.to_string()), Seen::Saved)).await?;
            }
            (Step::Kill, _) => self.kill().await,
            (Step::Forget, _) => {
                self.agent.store.remove_all(&self.machine).await;
                self.console.remove().await;
                self.agent.machines.swap(self.key, Some(&self.machine), None).await?;
                self.agent.machines.refresh().await.map_err(RecordError::from)?;
            }
            (Step::Send(number, address), Some(vm)) => vm.send(number, &address, &self.machine.spec).await?,
            (Step::StopSending, Some(vm)) => {
                vm.cancel(String::new()).await?;
                vm.reset().await?;
            }
            (Step::Continue, Some(vm)) => {
                let arrival = vm.facts.incoming.as_ref().map(|_| vm.facts.instance);
                vm.resume().await?;
                self.resumed = Instant::now();
                if phase == Some(&Phase::Ready) {
                    self.arrived = self.resumed;
                }
                if let Some(migration) = arrival {
                    counter!(MIGRATIONS, "outcome" => "arrived").increment(1);
                    let Events { migrated, resumed, .. } = *vm.qmp.events().borrow();
                    tracing::info!(machine = self.key.1, migration, migrated, resumed, "a machine continues here");
                }
            }
            (Step::Send(..) | Step::StopSending | Step::Continue, None) => unreachable!("these steps need a process"),
        }
        Ok(())
    }

    async fn kill(&mut self) {
        self.dir.end().await;
        self.vm = None;
        self.console.finish().await;
    }

    async fn start(&mut self, instance: u64) -> Result<(), MachineError> {
        // A download can take long, and the machine may be stopped meanwhile.
        let is_wanted = |it: Arc<Machine>| matches!(next(&it, self.holder(), None), Step::Start(wanted) | Step::Listen(wanted) if wanted == instance);
        let unwanted = async {
            while self.record().is_some_and(is_wanted) {
                self.changed.notified().await;
            }
        };
        let started = tokio::select! {
            started = self.launch(instance) => Some(started),
            () = unwanted => None,
        };
        let facts = Facts { instance, ..Facts::default() };
        match started {
            Some(Ok(vm)) => self.vm = Some(vm),
            Some(Err(MachineError::Fenced)) => self.ended(&facts, Exit::Fenced).await?,
            Some(Err(error)) => self.ended(&facts, Exit::Failed(error.to_string())).await?,
            None => self.kill().await,
        }
        Ok(())
    }

    async fn launch(&self, instance: u64) -> Result<Vm, MachineError> {
        let (Agent { config, store, lease, starts, .. }, machine) = (self.agent, &*self.machine);
        self.dir.end().await;
        let (epoch, disks, origin) = match machine.migration.as_ref().filter(|it| it.number == instance) {
            Some(migration) => (migration.epoch, store.receive(machine, instance).await?, Origin::Migration),
            None => {
                let epoch = machine.grant.unwrap_or(0);
                let disks = store.prepare(machine, || !machine.spec.is_fenced() || lease.lasts(epoch)).await?;
                (epoch, disks, machine.load.as_ref().and_then(|it| store.memory(it)).map_or(Origin::Boot, Origin::File))
            }
        };
        let _turn = if origin == Origin::Boot { starts.acquire().await.ok() } else { None };
        let gpus = self.agent.take_gpus(&self.dir, machine.spec.gpus as usize)?;
        Vm::start(config, &self.dir, &Launch { name: &self.key.1, machine, instance, epoch, disks, gpus }, &origin)
            .await
    }

    /// Carries out a job, or the rest of it after a restart of the service.
    async fn save(&mut self, job: &Job, phase: Option<&Phase>) -> Result<Saved, MachineError> {
        let Agent { store, lease, .. } = self.agent;
        let saved = match (store.finished(&self.machine, job), &mut self.vm) {
            (Some(saved), _) => saved,
            (None, None) if self.machine.grant.is_some() => return Err(QmpError::Closed.into()),
            (None, None) => store.finish(&self.machine, job, None).await?,
            (None, Some(vm)) => {
                if phase == Some(&Phase::Runs) {
                    vm.save(job.number, &store.begin(&self.machine, job)?).await?;
                }
                vm.check_saved().await?;
                store.finish(&self.machine, job, Some(lease.platform())).await?
            }
        };
        if !matches!(job.purpose, Purpose::Snapshot(_)) {
            self.kill().await;
        }
        Ok(saved)
    }

    /// Does what is not urgent, and then waits until the record or the process changes.
    async fn idle(
        &mut self,
        phase: Option<&Phase>,
        events: Option<watch::Receiver<Events>>,
    ) -> Result<(), MachineError> {
        if let Some(broken) = self.supervise_migration(phase).await? {
            return self.report(broken).await;
        }
        if self.machine.migration.is_none() && !std::mem::replace(&mut self.is_collected, true) {
            self.agent.store.collect(&self.machine).await;
        }
        if let Some(seen) = self.observe().await {
            self.report(seen).await?;
        }
        let event = async {
            match events {
                Some(mut events) => drop(events.changed().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.changed.notified() => {}
            () = event => {}
            () = tokio::time::sleep(if matches!(phase, Some(Phase::Finishes(_))) { LOOK_AT_END } else { LOOK }) => {}
        }
        Ok(())
    }

    /// Ends a migration from here that has stalled, or for which the lease is too short.
    async fn supervise_migration(&mut self, phase: Option<&Phase>) -> Result<Option<Seen>, MachineError> {
        let Agent { config, lease, .. } = self.agent;
        let Some(migration) = self.machine.migration.as_ref().filter(|_| self.machine.host == config.name) else {
            lease.progress.lock().remove(&self.machine.id);
            return Ok(None);
        };
        if self.progress.number != migration.number {
            self.progress = Progress::new(migration.number);
        }
        let transfer = self.vm.as_ref().map(|vm| vm.transfer).unwrap_or_default();
        lease.progress.lock().insert(self.machine.id.clone(), (transfer.sent, transfer.remaining));
        let sends = matches!(phase, Some(Phase::Sends(_) | Phase::Finishes(_)));
        let why = match sends && now_ms() >= lease.times().short_at {
            true => Some(format!("{} cannot renew its lease", config.name)),
            false => {
                let stall = Duration::from_millis(config.stall_ms);
                self.progress.check((&self.machine.spec, migration), phase, transfer, stall)
            }
        };
        let Some(why) = why else { return Ok(None) };
        // The report comes first if it can. Otherwise, the target would report a broken connection as the reason.
        let _ = tokio::time::timeout(LOOK, self.report(Seen::Broken(migration.number, why.clone()))).await;
        // This needs no coordinator, because nothing is committed before this host reports that the machine has left.
        if let Some(vm) = self.vm.as_mut().filter(|_| sends) {
            vm.cancel(why.clone()).await?;
        }
        Ok(Some(Seen::Broken(migration.number, why)))
    }

    /// News about a machine that just runs.
    async fn observe(&self) -> Option<Seen> {
        let Machine { spec, instance, ports, migration, .. } = &*self.machine;
        let vm = self.vm.as_ref().filter(|_| migration.is_none() && self.machine.duty(self.holder()) == Duty::Run)?;
        if spec.checkpoint_seconds.is_some_and(|seconds| self.resumed.elapsed().as_secs() >= seconds.into()) {
            return Some(Seen::CheckpointDue(*instance));
        }
        let mut open = ports.clone();
        for &port in spec.ports.iter().filter(|port| !ports.contains_key(port)) {
            open.extend(vm.open_port(port).await.map(|address| (port, address)));
        }
        (open != *ports).then_some(Seen::Ports(*instance, open))
    }

    async fn report(&self, seen: Seen) -> Result<(), MachineError> {
        match (&seen, &self.vm) {
            (Seen::Cleaned(_), _) => {
                self.console.finish().await;
                self.agent.store.collect(&self.machine).await;
            }
            (Seen::Left(migration), Some(vm)) => {
                let Events { halted, migrated, .. } = *vm.qmp.events().borrow();
                tracing::info!(machine = self.key.1, migration, halted, migrated, "the memory of a machine was sent");
            }
            _ => {}
        }
        self.report_as(|_| seen.clone()).await
    }

    async fn report_as(&self, seen: impl Fn(&Machine) -> Seen) -> Result<(), MachineError> {
        let mut aborts = false;
        let changing = self.agent.machines.change(self.key, |machine| {
            let (seen, moved) = (seen(machine), machine.migration.is_some());
            // The name may belong to a new machine by now.
            if machine.id == self.machine.id {
                machine.report(&seen);
            }
            aborts = moved && machine.migration.is_none() && matches!(seen, Seen::Broken(..));
            Ok::<_, Never>(())
        });
        match changing.await {
            Ok(_) if aborts => counter!(MIGRATIONS, "outcome" => "aborted").increment(1),
            Ok(_) | Err(RecordError::Missing) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Reports that a process has ended, or could not start. It is only forgotten when that is stored.
    async fn ended(&mut self, facts: &Facts, exit: Exit) -> Result<(), MachineError> {
        tracing::info!(machine = self.key.1, ?exit, "the process of a machine has ended");
        let events = self.vm.as_ref().map(|vm| *vm.qmp.events().borrow()).unwrap_or_default();
        if self.dir.has_process() {
            self.kill().await;
        }
        // Whoever waits for the end finds the whole output.
        self.console.finish().await;
        let host = &self.agent.config.name;
        self.report_as(|machine| end_report(machine, host, facts, &exit, &events)).await?;
        self.kill().await;
        Ok(())
    }
}

/// What the end of a process means depends on the record of this moment: the machine may just have arrived.
fn end_report(machine: &Machine, host: &str, facts: &Facts, exit: &Exit, events: &Events) -> Seen {
    let why = match exit {
        Exit::Failed(why) => why.clone(),
        Exit::Fenced => format!("{host} has lost its lease"),
        Exit::Clean | Exit::Unknown => format!("its process on {host} is gone"),
    };
    let was_halted = events.halted > events.resumed;
    match (exit, machine.migration.as_ref().map(|it| it.number)) {
        (_, Some(number)) if number == facts.instance => Seen::Broken(number, format!("{host}: {why}")),
        (Exit::Clean, _) => Seen::Ended(facts.instance, None),
        // The target may have everything. If the machine had continued here, the target would be outdated.
        (Exit::Failed(_), Some(number)) if facts.outgoing == Some(number) && was_halted => Seen::Lost(number, why),
        (Exit::Failed(_), _) if facts.incoming.is_none() => Seen::Ended(facts.instance, Some(why)),
        _ => Seen::Vanished(facts.instance, why),
    }
}
