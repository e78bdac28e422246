//! A fleet in simulated time: the real controller, leases and steps of hosts with the fake driver, under partitions, power failures,
//! clocks that drift, and users who ask for anything. No machine runs twice, and after the faults each does what is wanted.

use std::sync::Arc;

use nova_vm_lifecycle::{
    Cause, Disk, Expiry, Fleet, Holder, Host, HostLoss, Key, LeaseTimes, Machine, Migrate, Phase, Process, Spec, State,
    Storage, Wanted, next,
};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::{drive, host, runs, spec};

const HOSTS: usize = 4;
const MACHINES: usize = 10;
const TICK_MS: u64 = 250;

struct Agent {
    /// Speed of its clock, in percent.
    clock: u64,
    cut_off_until: u64,
    lease: LeaseTimes,
    views: Vec<Arc<Machine>>,
    processes: Vec<Option<Process>>,
}

struct World {
    random: StdRng,
    now: u64,
    hosts: Vec<Host>,
    machines: Vec<Arc<Machine>>,
    agents: Vec<Agent>,
    /// Two, as during a change of the leadership.
    controllers: [(Fleet, Expiry); 2],
    /// Speed of their clocks, in percent.
    clock: u64,
    migrated: u64,
    lost: u64,
}

fn key(number: usize) -> Key {
    (String::new(), number.to_string())
}

fn machine(number: usize) -> Arc<Machine> {
    let spec = match number % 5 {
        0 => Spec { on_host_loss: Some(HostLoss::Wait), ..spec(10) },
        1 => Spec { migrate: Migrate::Checkpoint, ..spec(10) },
        2 => Spec { storage: Storage::Local, disks: vec![Disk::default()], ..spec(10) },
        _ => spec(10),
    };
    Arc::new(Machine::new(number.to_string(), spec, None))
}

impl World {
    fn new(seed: u64, clock: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let machines: Vec<_> = (0..MACHINES).map(machine).collect();
        let agent = |_| Agent {
            clock: random.random_range(90..=110),
            cut_off_until: 0,
            lease: LeaseTimes::default(),
            views: machines.clone(),
            processes: vec![None; MACHINES],
        };
        let (agents, hosts) =
            ((0..HOSTS).map(agent).collect(), (0..HOSTS).map(|it| host(&it.to_string(), 100)).collect());
        Self { random, now: 0, hosts, machines, agents, controllers: Default::default(), clock, migrated: 0, lost: 0 }
    }

    fn disturb(&mut self) {
        let (host, number) = (self.random.random_range(0..HOSTS), self.random.random_range(0..MACHINES));
        let machine = Arc::make_mut(&mut self.machines[number]);
        match self.random.random_range(0..200) {
            0 | 1 => self.agents[host].cut_off_until = self.now + self.random.random_range(0..25_000),
            2 => self.agents[host].processes.fill(None),
            3..8 => self.agents[host].processes[number] = None,
            8 => self.hosts[host].drain = Some(self.now),
            9..14 => self.hosts[host].drain = None,
            14..16 => drop(machine.want(Wanted::Stopped)),
            16..18 => drop(machine.want(Wanted::Suspended)),
            18..20 => drop(machine.snapshot("s").or_else(|_| machine.delete_snapshot("s"))),
            20..30 => drop(machine.restore("s")),
            30..35 => drop(machine.cancel_move()),
            35..55 => drop(machine.want(Wanted::Running)),
            55..90 => drop(machine.request_move(None, Cause::User)),
            _ => {}
        }
    }

    fn agent(&mut self, host: usize) {
        let (agent, record) = (&mut self.agents[host], &mut self.hosts[host]);
        let (is_connected, now, epoch) =
            (self.now >= agent.cut_off_until, self.now * agent.clock / 100, agent.lease.epoch);
        if is_connected && self.now.is_multiple_of(1_000) {
            record.renew();
            agent.lease = LeaseTimes::of(record, now);
        }
        for ((view, process), stored) in agent.views.iter_mut().zip(&mut agent.processes).zip(&mut self.machines) {
            if is_connected && self.random.random_bool(0.7) {
                *view = stored.clone();
            }
            let step = next(view, Holder { name: &record.name, epoch: agent.lease.epoch }, process.as_ref());
            if let Some(seen) = drive(view, step, process).filter(|_| is_connected) {
                let before = stored.instance;
                Arc::make_mut(stored).report(&seen);
                self.migrated += u64::from(stored.instance != before);
                *view = stored.clone();
            }
            // The shim.
            process.take_if(|_| view.spec.is_fenced() && (now >= agent.lease.kill_at || epoch != agent.lease.epoch));
        }
    }

    fn network(&mut self, number: usize) {
        let mut all: Vec<_> = self.agents.iter_mut().filter_map(|agent| agent.processes[number].as_mut()).collect();
        let sends =
            |(at, it): (usize, &&mut Process)| if let Phase::Sends(to) = it.phase { Some((at, to)) } else { None };
        let Some((source, instance)) = all.iter().enumerate().find_map(sends).filter(|_| self.random.random_bool(0.3))
        else {
            return;
        };
        let target = all.iter_mut().find(|it| it.instance == instance).filter(|_| self.random.random_bool(0.9));
        let is_confirmed = target.map(|it| it.phase = Phase::Ready).is_some() && self.random.random_bool(0.9);
        all[source].phase = if is_confirmed { Phase::Left(instance) } else { Phase::Unsent(instance, "cut".into()) };
    }

    fn controller(&mut self, which: usize) {
        let (fleet, expiry) = &mut self.controllers[which];
        // It decides on what it has read the last time.
        for change in fleet.plan(100) {
            let stored = &mut self.machines[change.key.1.parse::<usize>().unwrap()];
            if *stored == change.old {
                *stored = change.new.unwrap();
            }
        }
        for host in &mut self.hosts {
            if expiry.is_due(host, self.now * self.clock / 100) {
                (host.lost, self.lost) = (true, self.lost + 1);
            }
            fleet.set_host(&host.name, Some(Arc::new(host.clone())));
        }
        self.machines.iter().enumerate().for_each(|(number, it)| fleet.set_machine(&key(number), Some(it.clone())));
    }

    fn copies(&self, number: usize) -> impl Iterator<Item = &Process> {
        self.agents.iter().filter_map(move |agent| agent.processes[number].as_ref())
    }

    fn tick(&mut self) -> Result<(), String> {
        self.now += TICK_MS;
        (0..HOSTS).for_each(|host| self.agent(host));
        (0..MACHINES).for_each(|number| self.network(number));
        if let which @ 0..2 = self.random.random_range(0..5) {
            self.controller(which);
        }
        match (0..MACHINES).find(|&number| self.copies(number).filter(|it| runs(it)).count() > 1) {
            Some(number) => Err(format!("it runs twice: {:#?}", self.machines[number])),
            None => Ok(()),
        }
    }

    fn run(&mut self) -> Result<(), String> {
        for _ in 0..1_200 {
            self.disturb();
            self.tick()?;
        }
        self.hosts.iter_mut().for_each(|host| host.drain = None);
        (0..400).try_for_each(|_| self.tick())?;
        for (number, it) in self.machines.iter().enumerate() {
            let phases: Vec<_> = self.copies(number).map(|process| &process.phase).collect();
            let is_busy =
                it.request.is_some() || it.migration.is_some() || it.job.is_some() || !it.left_behind.is_empty();
            if is_busy
                || it.state == State::Pending
                || phases != vec![&Phase::Runs; (it.wanted == Wanted::Running).into()]
            {
                return Err(format!("it does not settle: {phases:?} {it:#?}"));
            }
        }
        Ok(())
    }
}

/// `NOVA_MACHINE_SEEDS` is the number of runs.
#[test]
fn machines_run_once_under_faults_and_settle_afterwards() {
    let seeds = std::env::var("NOVA_MACHINE_SEEDS").map_or(10, |text| text.parse().unwrap());
    let (mut migrated, mut lost) = (0, 0);
    for seed in 0..seeds {
        let mut world = World::new(seed, 105);
        world.run().unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        (migrated, lost) = (migrated + world.migrated, lost + world.lost);
    }
    println!("{migrated} migrations, {lost} lost hosts");
    assert!(migrated > 20 * seeds && lost > seeds);
}

#[test]
fn a_controller_that_does_not_wait_for_the_end_of_leases_is_found() {
    assert!((0..10).any(|seed| World::new(seed, 400).run().is_err_and(|why| why.contains("twice"))));
}
