//! The decisions of the controller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use nova_vm_lifecycle::{
    Cause, Change, Disk, Fleet, Host, Key, Machine, Migrate, Rules, Seen, Spec, State, Storage, Wanted,
};

use crate::{host, spec};

#[derive(Default)]
struct Cluster {
    fleet: Fleet,
    machines: BTreeMap<String, Arc<Machine>>,
}

fn key(name: &str) -> Key {
    (String::new(), name.into())
}

impl Cluster {
    fn of(hosts: &[&str]) -> Self {
        let mut cluster = Self::default();
        hosts.iter().for_each(|name| cluster.set(host(name, 100)));
        cluster
    }

    fn store(&mut self, changes: Vec<Change>) -> usize {
        changes
            .into_iter()
            .map(|change| self.machines.insert(change.key.1, change.new.unwrap()))
            .fold(0, |count, _| count + 1)
    }

    fn settle(&mut self) {
        let changes = self.fleet.plan(100);
        if self.store(changes) > 0 {
            self.settle();
        }
    }

    fn relieve(&mut self, seconds: u64) -> usize {
        let changes = self.fleet.relieve(seconds * 1_000);
        self.store(changes)
    }

    fn set(&mut self, host: Host) {
        self.fleet.set_host(&host.name.clone(), Some(host.into()));
        self.settle();
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut Machine)) {
        let machine = self.machines.entry(name.into()).or_default();
        change(Arc::make_mut(machine));
        self.fleet.set_machine(&key(name), Some(machine.clone()));
        self.settle();
    }

    fn run(&mut self, name: &str, spec: Spec) {
        self.change(name, |it| *it = Machine::new(name.into(), spec, Some("a".into())));
        self.change(name, |it| it.report(&Seen::Runs(it.instance)));
    }

    fn arrive(&mut self, name: &str) {
        let number = self.machines[name].generation;
        let reports = [Seen::Arrived(number), Seen::Left(number), Seen::Cleaned("a".into())];
        self.change(name, |it| reports.iter().for_each(|seen| it.report(seen)));
    }

    /// The host of each machine, and its target.
    fn map(&self) -> String {
        let place = |it: &Arc<Machine>| match &it.migration {
            _ if it.grant.is_none() => "-".into(),
            Some(migration) => format!("{}>{}", it.host, migration.to),
            None => it.host.clone(),
        };
        self.machines.values().map(place).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn a_machine_waits_for_room_unless_it_could_never_fit() {
    let mut it = Cluster::of(&["a"]);
    [("1", 60), ("2", 60), ("3", 101)].into_iter().for_each(|(name, memory)| it.run(name, spec(memory)));
    assert_eq!((&*it.map(), it.machines["2"].state, it.machines["3"].state), ("a - -", State::Pending, State::Failed));
    it.change("1", |machine| machine.want(Wanted::Stopped).unwrap());
    assert_eq!(it.map(), "a - -", "its process is not gone yet");
    it.change("1", |machine| machine.report(&Seen::Ended(1, None)));
    assert_eq!(it.map(), "- a -");
}

#[test]
fn a_drain_moves_four_at_a_time_names_what_stays_and_can_be_called_off() {
    let mut it = Cluster::of(&["a", "b"]);
    (1..=6).for_each(|name| it.run(&name.to_string(), spec(10)));
    it.run("7", Spec { migrate: Migrate::Never, ..spec(10) });
    it.run("8", Spec { gpus: 1, ..spec(10) });
    let staying: Vec<_> = it.fleet.departures(&["a"]).into_iter().filter_map(|it| it.to.err()).collect();
    assert_eq!(staying, ["the machine has 'migrate: never'", "the machine has a GPU, whose state cannot be copied"]);
    it.set(Host { drain: Some(1), ..host("a", 100) });
    it.arrive("1");
    assert_eq!(it.map(), "b a>b a>b a>b a>b a a a");
    it.set(host("a", 100));
    it.arrive("2");
    assert_eq!(it.map(), "b b a>b a>b a>b a a a");
}

#[test]
fn three_targets_are_tried_in_each_drain() {
    let mut it = Cluster::of(&["a", "b", "c", "d", "e"]);
    it.run("1", spec(10));
    it.set(Host { drain: Some(1), ..host("a", 100) });
    it.set(Host { lost: true, ..host("b", 100) });
    for expected in ["a>c", "a>d"] {
        assert_eq!(it.map(), expected);
        it.change("1", |machine| machine.report(&Seen::Broken(machine.generation, "no route".into())));
    }
    assert_eq!((&*it.map(), it.fleet.departures(&["a"]).remove(0).to), ("a", Err("no route".into())));
    it.set(Host { drain: Some(2), ..host("a", 100) });
    assert_eq!(it.map(), "a>c");
}

#[test]
fn machines_of_a_lost_host_start_elsewhere_unless_their_disks_are_there() {
    let mut it = Cluster::of(&["a", "b"]);
    it.run("1", spec(10));
    it.run("2", Spec { storage: Storage::Local, disks: vec![Disk { size: 1, ..Disk::default() }], ..spec(10) });
    it.change("2", |machine| machine.request_move(None, Cause::User).unwrap());
    it.set(Host { lost: true, ..host("a", 100) });
    assert_eq!(it.map(), "b a");
    // The former host reports about its own instance, which no longer counts.
    it.change("1", |machine| machine.report(&Seen::Ended(1, Some("killed".into()))));
    it.set(Host { lost: true, off: true, ..host("a", 100) });
    assert_eq!(it.map(), "b -");
    it.set(Host { epoch: 2, ..host("a", 100) });
    assert_eq!((&*it.map(), it.machines["2"].volume), ("b a", 1));
}

#[test]
fn balance_and_pressure_move_one_machine_a_minute_and_none_back() {
    let mut it = Cluster::of(&["a", "b"]);
    (1..=3).for_each(|name| it.run(&name.to_string(), spec(30)));
    assert_eq!(it.relieve(0), 0);
    ["a", "b"].into_iter().for_each(|name| it.set(Host { balance: true, ..host(name, 100) }));
    assert_eq!(it.relieve(0), 1);
    it.arrive("1");
    assert_eq!((it.relieve(100), &*it.map()), (0, "b a a"));
    it.set(Host { pressure: true, ..host("a", 100) });
    assert_eq!(it.relieve(200), 1);
    it.arrive("2");
    assert_eq!((it.relieve(230), it.relieve(260), &*it.map()), (0, 1, "b b a>b"));
}

/// With `--nocapture`, this prints the figures of docs/performance.md.
#[test]
fn ten_thousand_machines_are_placed_evenly_and_fifty_hosts_can_be_drained() {
    let (mut it, names) = (Cluster::default(), (0..1_000).map(|number| format!("host-{number}")).collect::<Vec<_>>());
    for (number, name) in names.iter().enumerate() {
        let mut host = host(name, 65_536);
        host.offer.zone = (number % 3).to_string();
        it.set(host);
    }
    let begun = Instant::now();
    for number in 0..10_000_u32 {
        let group = (number / 10).to_string();
        let placement = Rules { anti_affinity: group.clone(), spread: group, ..Rules::default() };
        let machine = Machine::new(number.to_string(), Spec { placement, ..spec(1_024 << (number % 4)) }, None);
        it.change(&number.to_string(), |it| *it = machine);
    }
    let (placed, begun) = (begun.elapsed(), Instant::now());
    let drained: Vec<&str> = names[..50].iter().map(String::as_str).collect();
    let plan = it.fleet.departures(&drained);
    println!(
        "{:.0} placements/s; a plan for {} machines in {:?}",
        1e4 / placed.as_secs_f64(),
        plan.len(),
        begun.elapsed()
    );
    assert!(it.machines.values().all(|machine| machine.grant.is_some()));
    assert!(names.iter().all(|name| (28_000..50_000).contains(&it.fleet.used(name).memory)));
    assert!(plan.len() > 400 && plan.iter().all(|it| it.to.as_deref().is_ok_and(|to| !drained.contains(&to))));
}
