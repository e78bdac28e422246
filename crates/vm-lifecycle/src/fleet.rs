//! All hosts and machines of a cluster, and where a machine can go.

mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use nova_placement::{Demand, NoHost, Pool, Resources, Rules};
pub use plan::Change;

use crate::host::Host;
use crate::machine::{Cause, Machine, Request};
use crate::request::Refused;
use crate::spec::{Migrate, Network};

/// Namespace and name of a machine.
pub type Key = (String, String);

/// What a drain does with a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Departure {
    /// The machine.
    pub key: Key,
    /// Its target, or why it stays.
    pub to: Result<String, String>,
}

/// All hosts and machines. The work for a change does not depend on their number.
#[derive(Debug, Default)]
pub struct Fleet {
    hosts: BTreeMap<String, Arc<Host>>,
    machines: BTreeMap<Key, Arc<Machine>>,
    by_host: BTreeMap<String, BTreeMap<Key, Arc<Machine>>>,
    /// Machines that are leaving each host.
    leaving: BTreeMap<String, BTreeSet<Key>>,
    pool: Pool,
    /// Machines for which there may be something to decide.
    open: BTreeSet<Key>,
    /// Whether anything has changed since the last plan.
    changed: bool,
    /// When each host last gave a machine away for pressure or balance.
    relieved: BTreeMap<String, u64>,
}

fn basic_demand<'a>(namespace: &'a str, machine: &'a Machine) -> Demand<'a> {
    let spec = &machine.spec;
    Demand { bridge: spec.network == Network::Bridge, ..Demand::new(namespace, spec.resources(), &spec.placement) }
}

/// Claims or releases what a machine occupies. One that is off only has its local disks.
fn book(pool: &mut Pool, namespace: &str, machine: &Machine, operation: fn(&mut Pool, &str, &Demand<'_>)) {
    static NO_RULES: LazyLock<Rules> = LazyLock::new(Rules::default);
    let demand = basic_demand(namespace, machine);
    if machine.grant.is_some() {
        operation(pool, &machine.host, &demand);
    } else if !machine.host.is_empty() {
        let disks = Resources { disk: demand.resources.disk, ..Resources::default() };
        operation(pool, &machine.host, &Demand::new(namespace, disks, &NO_RULES));
    }
    if let Some(migration) = &machine.migration {
        operation(pool, &migration.to, &demand);
    }
}

/// What a machine needs of its next host. `own` is its present or last one.
fn demand<'a>(namespace: &'a str, machine: &'a Machine, own: Option<&'a Host>) -> Demand<'a> {
    let mut demand = basic_demand(namespace, machine);
    if let Some(Request { to, tried, .. }) = &machine.request {
        (demand.only, demand.tried, demand.from) = (to.as_deref(), tried, Some(&*machine.host));
    }
    if machine.grant.is_some() {
        (demand.from, demand.platform) = (Some(&*machine.host), own.map(|host| &*host.offer.platform));
        return demand;
    }
    demand.platform = machine.load.as_ref().and_then(|saved| saved.platform.as_deref());
    let gets_new_disks = match &machine.load {
        Some(saved) => saved.has_disks,
        None => machine.recovers && machine.spec.is_fenced() && own.is_none_or(|host| host.lost),
    };
    if machine.spec.has_local_disks() && !machine.host.is_empty() && !gets_new_disks {
        demand.only = Some(&machine.host);
    }
    demand
}

impl Fleet {
    /// Adds, changes or removes a host.
    pub fn set_host(&mut self, name: &str, host: Option<Arc<Host>>) {
        let old = match &host {
            Some(host) => self.hosts.insert(name.into(), Arc::clone(host)),
            None => self.hosts.remove(name),
        };
        let standing = |it: &Host| (it.epoch, it.lost, it.off, it.drain, it.pressure);
        let is_renewal = |(old, new): (Arc<Host>, &Host)| standing(&old) == standing(new) && old.offer == new.offer;
        if !old.zip(host.as_deref()).is_some_and(is_renewal) {
            self.pool.set(name, host.as_ref().map(|it| &it.offer), host.as_ref().and_then(|it| it.closed()));
            self.open.extend(self.by_host.get(name).into_iter().flat_map(BTreeMap::keys).cloned());
            self.changed = true;
        }
    }

    /// Adds, changes or removes a machine.
    pub fn set_machine(&mut self, key: &Key, machine: Option<Arc<Machine>>) {
        self.changed = true;
        if let Some(old) = self.machines.remove(key) {
            book(&mut self.pool, &key.0, &old, Pool::release);
            self.leaving.get_mut(&old.host).map(|keys| keys.remove(key));
            for host in old.hosts() {
                self.by_host.get_mut(host).map(|keys| keys.remove(key));
            }
        }
        let Some(machine) = machine else {
            self.open.remove(key);
            return;
        };
        book(&mut self.pool, &key.0, &machine, Pool::claim);
        for host in machine.hosts() {
            self.by_host.entry(host.clone()).or_default().insert(key.clone(), Arc::clone(&machine));
        }
        if machine.migration.is_some() || (machine.job.is_some() && machine.request.is_some()) {
            self.leaving.entry(machine.host.clone()).or_default().insert(key.clone());
        }
        self.open.insert(key.clone());
        self.machines.insert(key.clone(), machine);
    }

    /// All hosts, by name.
    #[must_use]
    pub fn hosts(&self) -> &BTreeMap<String, Arc<Host>> {
        &self.hosts
    }

    /// The machines that a host has, receives or cleans up.
    pub fn machines_of(&self, host: &str) -> impl Iterator<Item = (&Key, &Arc<Machine>)> {
        self.by_host.get(host).into_iter().flatten()
    }

    /// What is occupied on a host.
    #[must_use]
    pub fn used(&self, host: &str) -> Resources {
        self.pool.used(host)
    }

    /// Asks the pool about the next host of a machine, which does not compete with itself.
    fn ask<T>(&mut self, key: &Key, machine: &Machine, question: impl FnOnce(&Pool, &Demand<'_>) -> T) -> T {
        let known = self.machines.get(key);
        known.inspect(|known| book(&mut self.pool, &key.0, known, Pool::release));
        let answer = question(&self.pool, &demand(&key.0, machine, self.hosts.get(&machine.host).map(|it| &**it)));
        known.inspect(|known| book(&mut self.pool, &key.0, known, Pool::claim));
        answer
    }

    /// The host on which a machine would start, or to which it would move if it runs.
    pub fn target(&mut self, key: &Key, machine: &Machine) -> Option<Arc<Host>> {
        let name = self.ask(key, machine, |pool, demand| {
            let last = Demand { only: demand.only.or(Some(&machine.host)), ..*demand };
            pool.choose(&last).or_else(|| pool.choose(demand))
        });
        self.hosts.get(&name?).cloned()
    }

    /// The hosts that [`Fleet::target`] refuses.
    pub fn refusals(&mut self, key: &Key, machine: &Machine) -> NoHost {
        self.ask(key, machine, Pool::refusals)
    }

    /// What a drain of these hosts does with the machines that still have a process there.
    #[must_use]
    pub fn departures(&self, names: &[&str]) -> Vec<Departure> {
        let mut pool = self.pool.clone();
        let hosts = || names.iter().filter_map(|name| self.hosts.get(*name));
        hosts().for_each(|host| pool.set(&host.name, Some(&host.offer), Some("it is drained")));
        let mut all = Vec::new();
        for host in hosts() {
            for (key, machine) in self.machines_of(&host.name) {
                let to = departure(&mut pool, &key.0, machine, host);
                all.extend(to.map(|to| Departure { key: key.clone(), to }));
            }
        }
        all
    }
}

fn departure(pool: &mut Pool, namespace: &str, machine: &Machine, host: &Host) -> Option<Result<String, String>> {
    if machine.host != host.name {
        return (!host.lost).then(|| Ok(machine.host.clone()));
    }
    machine.grant?;
    if let Some(migration) = &machine.migration {
        return Some(Ok(migration.to.clone()));
    }
    let why = if host.lost {
        (!machine.spec.is_fenced() && !host.off).then(|| "its host is lost, and may still run it".into())
    } else if machine.spec.migrate == Migrate::Never {
        Some(Refused::Pinned.to_string())
    } else if machine.spec.gpus > 0 {
        Some(Refused::Passthrough.to_string())
    } else {
        (host.drain.is_some() && machine.failed_drain == host.drain).then(|| machine.message.clone())
    };
    if let Some(why) = why {
        return Some(Err(why));
    }
    let demand = demand(namespace, machine, Some(host));
    let target = pool.choose(&demand).ok_or_else(|| pool.refusals(&demand).to_string());
    Some(target.inspect(|target| pool.claim(target, &demand)))
}

impl Request {
    /// Whether the drain that has caused it was called off.
    fn is_outdated(&self, host: &Host) -> bool {
        matches!(self.cause, Cause::Drain(number) if host.drain != Some(number))
    }
}
