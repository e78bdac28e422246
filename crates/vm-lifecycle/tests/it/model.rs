//! Explores every order of events of a machine with a shared disk on two hosts: hosts that see old records, copies that fail or are
//! completed on one side only, processes that die, and leases that end. It never runs twice, and never with outdated memory.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

use nova_vm_lifecycle::{Disk, Holder, Machine, Phase, Process, Seen, Spec, State, Wanted, next};

use crate::{drive, runs, spec};

const HOSTS: [&str; 2] = ["a", "b"];
/// No start or migration begins from this generation on.
const GENERATIONS: u64 = 3;

/// A rule that is broken on purpose, to show that the search finds what follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plant {
    None,
    /// The target reports for the source that it has left.
    TrustsTarget,
    /// The source continues by itself after it has left.
    ContinuesAlone,
    /// The target continues as soon as it is loaded.
    RunsEarly,
    /// A process outlives the lease of its host.
    NoFence,
    /// A host that has returned acts on a grant of its former lease.
    IgnoresEpoch,
    /// A process is taken for the instance that the record names.
    IgnoresInstance,
    /// A loaded target gets the machine when the lease of the source ends.
    CommitsOnLoss,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Side {
    /// The record that it has seen last.
    view: Rc<Machine>,
    epoch: u64,
    process: Option<Process>,
    /// Whether the machine has run elsewhere since this process got its memory.
    is_outdated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    record: Rc<Machine>,
    sides: [Side; 2],
}

impl World {
    fn new() -> Self {
        let mut record = Machine::new(String::new(), Spec { disks: vec![Disk::default()], ..spec(8) }, None);
        record.place("a", 1);
        record.report(&Seen::Runs(1));
        record.events.clear();
        let record = Rc::new(record);
        let side = |process| Side { view: record.clone(), epoch: 1, process, is_outdated: false };
        Self { sides: [Some(Process { instance: 1, phase: Phase::Runs }), None].map(side), record }
    }

    fn change(&mut self, change: impl FnOnce(&mut Machine)) {
        let record = Rc::make_mut(&mut self.record);
        change(record);
        // These do not decide who runs, and would multiply the number of situations.
        (record.events, record.message, record.left_behind, record.recovers) = Default::default();
    }

    /// A report is applied to the newest record, which its host then knows.
    fn report(&mut self, host: usize, seen: &Seen) {
        self.change(|record| record.report(seen));
        self.sides[host].view = self.record.clone();
    }

    fn set(&mut self, host: usize, phase: Phase) {
        self.sides[host].process.as_mut().unwrap().phase = phase;
    }

    fn step(&mut self, host: usize, plant: Plant) {
        let Side { view, epoch, process, .. } = &mut self.sides[host];
        let epoch = view.grant.filter(|_| plant == Plant::IgnoresEpoch).unwrap_or(*epoch);
        if let Some(process) = process.as_mut().filter(|_| plant == Plant::IgnoresInstance && view.host == HOSTS[host])
        {
            process.instance = view.instance;
        }
        if let Some(seen) = drive(view, next(view, Holder { name: HOSTS[host], epoch }, process.as_ref()), process) {
            self.report(host, &seen);
        }
    }

    /// Everything that can happen next.
    fn after(&self, plant: Plant) -> Vec<Self> {
        let mut all = Vec::new();
        let mut may = |change: &dyn Fn(&mut Self)| {
            let mut world = self.clone();
            change(&mut world);
            all.push(world);
        };
        for host in 0..HOSTS.len() {
            self.at_host(host, plant, &mut may);
            self.at_controller(host, plant, &mut may);
        }
        may(&|world| world.change(|record| drop(record.cancel_move())));
        for wanted in [Wanted::Stopped, Wanted::Running] {
            may(&|world| world.change(|record| drop(record.want(wanted))));
        }
        all.retain(|world| world != self);
        all
    }

    fn at_host(&self, host: usize, plant: Plant, may: &mut dyn FnMut(&dyn Fn(&mut Self))) {
        let other = 1 - host;
        may(&|world| world.sides[host].view = world.record.clone());
        may(&|world| world.step(host, plant));
        may(&|world| world.sides[host].process = None);
        // One lease ends, and its host returns with a new one.
        if self.sides.iter().all(|side| side.epoch == 1) {
            may(&|world| {
                world.sides[host].epoch += 1;
                world.sides[host].process.take_if(|_| plant != Plant::NoFence);
            });
        }
        let Some(Process { instance, phase }) = &self.sides[host].process else { return };
        match (phase, plant) {
            (&Phase::Sends(number), _) => {
                let unsent = Phase::Unsent(number, String::new());
                may(&|world| world.set(host, unsent.clone()));
                if self.sides[other].process == Some(Process { instance: number, phase: Phase::Listens("x".into()) }) {
                    // The target has everything, and the source knows that, or continues.
                    for source in [Phase::Left(number), unsent] {
                        may(&|world| {
                            world.set(host, source.clone());
                            world.set(other, Phase::Ready);
                        });
                    }
                }
            }
            (Phase::Left(_), Plant::ContinuesAlone) | (Phase::Ready, Plant::RunsEarly) => {
                may(&|it| it.set(host, Phase::Runs))
            }
            (Phase::Ready, Plant::TrustsTarget) => may(&|world| world.report(host, &Seen::Left(*instance))),
            (&Phase::Left(number), _) => may(&|world| {
                world.sides[host].process = None;
                world.report(host, &Seen::Lost(number, "killed".into()));
            }),
            _ => {}
        }
    }

    fn at_controller(&self, host: usize, plant: Plant, may: &mut dyn FnMut(&dyn Fn(&mut Self))) {
        let (record, name, epoch) = (&self.record, HOSTS[host], self.sides[host].epoch);
        if record.host == name && record.grant.is_some_and(|granted| granted < epoch) {
            let seen = match &record.migration {
                Some(migration) if plant == Plant::CommitsOnLoss => Seen::Left(migration.number),
                _ => Seen::Vanished(record.instance, String::new()),
            };
            may(&|world| world.change(|record| record.report(&seen)));
        }
        if record.generation >= GENERATIONS {
            return;
        }
        if record.is_unplaced() {
            may(&|world| world.change(|record| record.place(name, epoch)));
        } else if record.host != name && record.state == State::Running && record.migration.is_none() {
            may(&|world| world.change(|record| record.send_to(name, epoch)));
        }
    }

    /// Notes whose memory is outdated, and returns whether the machine runs with such memory. That includes running twice.
    fn is_broken(&mut self) -> bool {
        let running = self.sides.each_ref().map(|side| side.process.as_ref().is_some_and(runs));
        for (side, other_runs) in self.sides.iter_mut().zip([running[1], running[0]]) {
            let has_memory = side.process.as_ref().is_some_and(|it| !matches!(it.phase, Phase::Listens(_)));
            side.is_outdated = has_memory && (side.is_outdated || other_runs);
        }
        self.sides.iter().zip(running).any(|(side, runs)| runs && side.is_outdated)
    }
}

/// Returns the number of situations and of those after a completed migration, or one that is broken.
fn explore(plant: Plant) -> Result<(usize, usize), Box<World>> {
    let (hasher, mut known, mut open, mut moved) =
        (RandomState::new(), HashSet::new(), VecDeque::from([World::new()]), 0);
    while let Some(world) = open.pop_front() {
        let is_committed =
            world.record.instance == 2 && world.record.generation == 3 && world.record.migration.is_none();
        moved += usize::from(is_committed && world.sides[1].process.as_ref().is_some_and(runs));
        for mut next in world.after(plant) {
            if next.is_broken() {
                return Err(Box::new(next));
            }
            if known.insert(hasher.hash_one(&next)) {
                open.push_back(next);
            }
        }
    }
    Ok((known.len(), moved))
}

#[test]
fn a_machine_never_runs_twice_or_with_outdated_memory() {
    let (count, moved) = explore(Plant::None).unwrap_or_else(|world| panic!("{world:#?}"));
    println!("{count} situations");
    assert!(count > 10_000 && moved > 0, "{count}, {moved}");
}

#[test]
fn each_planted_break_is_found() {
    use Plant::*;
    for plant in [TrustsTarget, ContinuesAlone, RunsEarly, NoFence, IgnoresEpoch, IgnoresInstance, CommitsOnLoss] {
        assert!(explore(plant).is_err(), "{plant:?}");
    }
}
