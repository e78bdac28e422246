//! The hosts, and what is occupied on them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::demand::{Demand, Offer, Resources};
use crate::refusal::{NoHost, Reason, Refusal};

#[derive(Clone, Debug, Default)]
struct Entry {
    /// `None` for a host that is only known from its machines.
    offer: Option<Arc<Offer>>,
    /// Why it takes no machines.
    closed: Option<&'static str>,
    used: Resources,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    Affinity,
    AntiAffinity,
    Spread,
}

/// Rule, namespace and name.
type Group = (Rule, String, String);
/// Number of machines on each host.
type Members = BTreeMap<String, u64>;

/// The hosts of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Pool {
    hosts: BTreeMap<Arc<str>, Entry>,
    /// Hosts in the order in which they are tried, so that a choice usually looks at only one.
    by_free_memory: BTreeSet<(Reverse<u64>, Arc<str>)>,
    groups: BTreeMap<Group, Members>,
    /// Number of hosts in each zone.
    zones: BTreeMap<String, u64>,
}

fn group(rule: Rule, demand: &Demand<'_>) -> Option<Group> {
    let name = match rule {
        Rule::Affinity => &demand.rules.affinity,
        Rule::AntiAffinity => &demand.rules.anti_affinity,
        Rule::Spread => &demand.rules.spread,
    };
    (!name.is_empty()).then(|| (rule, demand.namespace.to_owned(), name.clone()))
}

fn count(counts: &mut BTreeMap<String, u64>, name: &str, operation: fn(u64, u64) -> u64) {
    match operation(counts.get(name).copied().unwrap_or(0), 1) {
        0 => counts.remove(name),
        left => counts.insert(name.to_owned(), left),
    };
}

/// Why a host with these resources in use does not fit.
fn misfit<'a>(offer: &'a Offer, used: Resources, demand: &Demand<'a>) -> Option<Reason<'a>> {
    if let Some(needs) = demand.platform.filter(|needs| *needs != offer.platform) {
        return Some(Reason::Platform { has: &offer.platform, needs });
    }
    if let Some((name, value)) = demand.rules.labels.iter().find(|(name, it)| offer.labels.get(*name) != Some(it)) {
        return Some(Reason::Label(name, value));
    }
    if demand.bridge && !offer.bridge {
        return Some(Reason::Bridge);
    }
    let mut amounts = offer.capacity.named().into_iter().zip(used.named()).zip(demand.resources.named());
    amounts.find_map(|(((of, unit), (used, _)), (needs, _))| {
        let free = of.saturating_sub(used);
        (free < needs).then_some(Reason::Room { unit, free, of, needs })
    })
}

impl Pool {
    fn change(&mut self, host: &str, change: impl FnOnce(&mut Entry)) {
        let (name, mut entry) = self.hosts.remove_entry(host).unwrap_or_else(|| (host.into(), Entry::default()));
        let position = |entry: &Entry| {
            let free = entry.offer.as_ref()?.capacity.memory.saturating_sub(entry.used.memory);
            Some((Reverse(free), Arc::clone(&name)))
        };
        if let Some(position) = position(&entry) {
            self.by_free_memory.remove(&position);
        }
        change(&mut entry);
        self.by_free_memory.extend(position(&entry));
        if entry.offer.is_some() || entry.used != Resources::default() {
            self.hosts.insert(name, entry);
        }
    }

    /// Adds, changes or removes a host. `closed` is the reason for which it takes no machines.
    pub fn set(&mut self, host: &str, offer: Option<&Offer>, closed: Option<&'static str>) {
        if let Some(old) = self.hosts.get(host).and_then(|entry| entry.offer.as_ref()) {
            count(&mut self.zones, &old.zone, u64::saturating_sub);
        }
        if let Some(new) = offer {
            count(&mut self.zones, &new.zone, u64::saturating_add);
        }
        self.change(host, |entry| (entry.offer, entry.closed) = (offer.cloned().map(Arc::new), closed));
    }

    /// Records that a machine occupies a host.
    pub fn claim(&mut self, host: &str, demand: &Demand<'_>) {
        self.book(host, demand, u64::saturating_add);
    }

    /// Reverses [`Pool::claim`].
    pub fn release(&mut self, host: &str, demand: &Demand<'_>) {
        self.book(host, demand, u64::saturating_sub);
    }

    fn book(&mut self, host: &str, demand: &Demand<'_>, operation: fn(u64, u64) -> u64) {
        self.change(host, |entry| entry.used = entry.used.combined(demand.resources, operation));
        for group in [Rule::Affinity, Rule::AntiAffinity, Rule::Spread].into_iter().filter_map(|it| group(it, demand)) {
            let mut members = self.groups.remove(&group).unwrap_or_default();
            count(&mut members, host, operation);
            if !members.is_empty() {
                self.groups.insert(group, members);
            }
        }
    }

    /// What is occupied on a host.
    #[must_use]
    pub fn used(&self, host: &str) -> Resources {
        self.hosts.get(host).map(|entry| entry.used).unwrap_or_default()
    }

    fn members(&self, rule: Rule, demand: &Demand<'_>) -> Option<&Members> {
        self.groups.get(&group(rule, demand)?)
    }

    /// Each host with the reason for which it is refused, the one with the most free memory first.
    fn verdicts<'a>(&'a self, demand: Demand<'a>) -> impl Iterator<Item = (&'a str, &'a Offer, Option<Reason<'a>>)> {
        // A group can leave its host: the first machine goes anywhere, and the others follow it.
        let attracts = move |host: &String| {
            demand.from != Some(host) && self.hosts.get(host.as_str()).is_some_and(|it| it.closed.is_none())
        };
        let together = self.members(Rule::Affinity, &demand).filter(|hosts| hosts.keys().any(attracts));
        let apart = self.members(Rule::AntiAffinity, &demand);
        let all = self.by_free_memory.iter().map(|(_, host)| &**host).take_while(move |_| demand.only.is_none());
        demand.only.into_iter().chain(all).filter_map(move |host| {
            let entry = self.hosts.get(host)?;
            let offer = entry.offer.as_deref()?;
            let reason = if demand.from == Some(host) {
                Some(Reason::Source)
            } else if let Some(why) = entry.closed {
                Some(Reason::Closed(why))
            } else if demand.tried.iter().any(|tried| tried == host) {
                Some(Reason::Tried)
            } else if together.is_some_and(|hosts| !hosts.contains_key(host)) {
                Some(Reason::Affinity(&demand.rules.affinity))
            } else if apart.is_some_and(|hosts| hosts.contains_key(host)) {
                Some(Reason::AntiAffinity(&demand.rules.anti_affinity))
            } else {
                misfit(offer, entry.used, &demand)
            };
            Some((host, offer, reason))
        })
    }

    /// Chooses the suitable host with the most free memory, in the zone that has the fewest machines of the group.
    #[must_use]
    pub fn choose(&self, demand: &Demand<'_>) -> Option<String> {
        if self.by_free_memory.first()?.0.0 < demand.resources.memory {
            return None;
        }
        let mut by_zone = BTreeMap::<&str, u64>::new();
        for (host, count) in self.members(Rule::Spread, demand).into_iter().flatten() {
            if let Some(offer) = self.hosts.get(host.as_str()).and_then(|entry| entry.offer.as_ref()) {
                *by_zone.entry(&offer.zone).or_default() += count;
            }
        }
        let in_zone = |zone: &str| by_zone.get(zone).copied().unwrap_or(0);
        let fewest = self.zones.keys().map(|zone| in_zone(zone)).min()?;
        let mut best = None::<(u64, &str)>;
        for (host, offer, _) in self.verdicts(*demand).filter(|(.., reason)| reason.is_none()) {
            let count = in_zone(&offer.zone);
            if best.is_none_or(|(least, _)| count < least) {
                best = Some((count, host));
            }
            if count == fewest {
                break;
            }
        }
        best.map(|(_, host)| host.to_owned())
    }

    /// The hosts that cannot take a machine, each with its reason.
    #[must_use]
    pub fn refusals(&self, demand: &Demand<'_>) -> NoHost {
        if let Some(host) = demand.only.filter(|_| self.verdicts(*demand).next().is_none()) {
            return NoHost(vec![Refusal { host: host.into(), reason: "there is no such host".into() }]);
        }
        let refused = self.verdicts(*demand).filter_map(|(host, _, reason)| Some((host, reason?)));
        NoHost(refused.map(|(host, reason)| Refusal { host: host.into(), reason: reason.to_string() }).collect())
    }

    /// Whether any host could take the machine if it were empty and open. Otherwise, waiting is of no use.
    #[must_use]
    pub fn could_fit(&self, demand: &Demand<'_>) -> bool {
        let mut offers = self.hosts.values().filter_map(|entry| entry.offer.as_deref());
        offers.any(|offer| misfit(offer, Resources::default(), demand).is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rules;

    const SMALL: Resources = Resources { memory: 100, cpus: 1, disk: 0, gpus: 0 };

    fn pool(hosts: &[(&str, u64, &str)]) -> Pool {
        let mut pool = Pool::default();
        for &(host, memory, zone) in hosts {
            let capacity = Resources { memory, cpus: 8, disk: 50, gpus: 1 };
            pool.set(
                host,
                Some(&Offer { capacity, zone: zone.into(), platform: "new".into(), ..Offer::default() }),
                None,
            );
        }
        pool
    }

    /// Places machines one after the other, and returns their hosts.
    fn fill(pool: &mut Pool, demand: &Demand<'_>, count: usize) -> String {
        let mut place = || pool.choose(demand).inspect(|host| pool.claim(host, demand));
        (0..count).map(|_| place().unwrap_or("-".into())).collect()
    }

    #[test]
    fn hosts_fill_evenly_and_released_room_is_used_again() {
        let (mut pool, rules) = (pool(&[("a", 250, ""), ("b", 300, "")]), Rules::default());
        let demand = Demand::new("n", SMALL, &rules);
        assert_eq!(fill(&mut pool, &demand, 6), "babab-");
        assert!(pool.could_fit(&demand));
        pool.release("a", &demand);
        assert_eq!(fill(&mut pool, &demand, 2), "a-");
    }

    #[test]
    fn each_refusal_has_its_reason() {
        let (pool, rules) = (pool(&[("a", 300, "")]), Rules::default());
        let labelled = Rules { labels: [("disk".into(), "ssd".into())].into(), ..Rules::default() };
        let plain = Demand::new("n", SMALL, &rules);
        let large = |resources| Demand { resources, ..plain };
        for (demand, reason) in [
            (large(Resources { memory: 301, ..SMALL }), "300 of 300 MiB of memory are free, and the machine needs 301"),
            (large(Resources { cpus: 9, ..SMALL }), "8 of 8 processors are free, and the machine needs 9"),
            (large(Resources { disk: 51, ..SMALL }), "50 of 50 MiB of disk are free, and the machine needs 51"),
            (large(Resources { gpus: 2, ..SMALL }), "1 of 1 GPUs are free, and the machine needs 2"),
            (Demand { rules: &labelled, ..plain }, "it does not have the label disk=ssd"),
            (Demand { bridge: true, ..plain }, "it has no network bridge"),
            (Demand { platform: Some("old"), ..plain }, "it has new, and the machine needs old"),
        ] {
            assert_eq!((pool.choose(&demand), pool.could_fit(&demand)), (None, false));
            assert_eq!(pool.refusals(&demand).to_string(), format!("a: {reason}"));
        }
    }

    #[test]
    fn groups_stay_together_apart_or_spread_within_their_namespace() {
        let hosts = || pool(&[("a", 900, "east"), ("b", 850, "east"), ("c", 200, "west")]);
        let rules = Rules { spread: "g".into(), ..Rules::default() };
        assert_eq!(fill(&mut hosts(), &Demand::new("n", SMALL, &rules), 6), "acbcab");

        let (mut pool, rules) = (hosts(), Rules { anti_affinity: "g".into(), ..Rules::default() });
        assert_eq!(fill(&mut pool, &Demand::new("n", SMALL, &rules), 4), "abc-");
        assert_eq!(fill(&mut pool, &Demand::new("other", SMALL, &rules), 1), "a");

        let (mut pool, rules) = (hosts(), Rules { affinity: "g".into(), ..Rules::default() });
        let demand = Demand::new("n", SMALL, &rules);
        assert_eq!(fill(&mut pool, &demand, 9), "aaaaaaaa-");
        assert_eq!(fill(&mut pool, &Demand { from: Some("a"), ..demand }, 8), "bbbbbbbb");
    }
}
