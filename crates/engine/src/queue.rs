//! The ready queue: tasks that wait for a slot, and the order in which they get one.
//!
//! A free slot goes to the namespace that uses the fewest slots of the pool. If several namespaces use equally few, it
//! goes to the one whose last slot was assigned the longest ago. This is max-min fairness over the slots *in use*, not
//! over the requested ones, and round-robin if there are fewer slots than namespaces. A namespace with many tasks
//! therefore cannot keep the others waiting. Slots in use are divided by the weight of the namespace, which is 1 by default.
//!
//! Within a namespace, the highest priority goes first, then the execution that began first. Executions are finished
//! before more are begun, because an overload would otherwise begin all of them and finish none. This head start is
//! limited to [`limits::HEAD_START_MS`], so that an execution that never stops creating tasks cannot delay younger ones
//! for longer.

mod held;
mod report;

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use nova_program::NodeIx;

pub use self::report::Backlog;
use crate::derived::Derived;
use crate::ids::{ExecutionId, ScopeId, TimeMs};
use crate::limits;
use crate::quarantine::{AddedField, Lines};
use crate::sorted::Sorted;

/// What a task requires of a worker: pool and kind.
pub type Class = (Box<str>, Box<str>);

/// A class by reference, to look it up without a copy.
trait ClassRef {
    fn parts(&self) -> (&str, &str);
}

impl ClassRef for Class {
    fn parts(&self) -> (&str, &str) {
        (&self.0, &self.1)
    }
}

impl ClassRef for (&str, &str) {
    fn parts(&self) -> (&str, &str) {
        *self
    }
}

impl<'a> Borrow<dyn ClassRef + 'a> for Class {
    fn borrow(&self) -> &(dyn ClassRef + 'a) {
        self
    }
}

impl PartialEq for dyn ClassRef + '_ {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl Eq for dyn ClassRef + '_ {}

impl PartialOrd for dyn ClassRef + '_ {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for dyn ClassRef + '_ {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

/// Position in the queue within a class and a namespace. The lowest key goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueKey {
    /// 9 − priority, plus [`QUARANTINED`] times the quarantine level.
    pub rank: u8,
    /// Start of the execution, but at most [`limits::HEAD_START_MS`] before the task was queued.
    pub place: TimeMs,
    /// Order of arrival; unique.
    pub number: u64,
}

/// Ranks from this value on belong to quarantined tasks.
pub const QUARANTINED: u8 = 16;

/// A task that waits for a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Queued {
    /// Execution to which the node belongs.
    pub execution: ExecutionId,
    /// Scope instance.
    pub scope: ScopeId,
    /// Node.
    pub node: NodeIx,
    /// Time at which the task was queued.
    pub since: TimeMs,
}

/// Order in which namespaces get slots: by slots in use, then by the time of the last slot, then by name.
type Turn = (Load, u64, Arc<str>);

/// Slots in use divided by the weight, with 32 binary places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Load(u64);

// Builds without weights hash the number of slots.
impl Hash for Load {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u32((self.0 >> 32) as u32);
    }
}

/// Usage of a pool by a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
struct Share {
    /// Follows from the policies; 0 counts as 1.
    weight: Derived<u32>,
    /// Slots in use. Follows from the leases.
    used: u32,
    /// Sequence number of the last slot that the namespace got; 0 if it never got one.
    served: u64,
}

impl Share {
    fn turn(self, namespace: &Arc<str>) -> Turn {
        (Load((u64::from(self.used) << 32) / u64::from(self.weight.0.max(1))), self.served, Arc::clone(namespace))
    }
}

/// Shares by pool and namespace. They are never removed, because there are at most as many as pools times namespaces.
type Shares = BTreeMap<Arc<str>, BTreeMap<Arc<str>, Share>>;

/// The tasks that wait for a slot.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub struct Queue {
    classes: Classes,
    /// Quarantined tasks, which are assigned separately.
    pub(crate) quarantined: AddedField<Lines>,
    held: AddedField<held::Held>,
    shares: Shares,
    /// Sequence number of the last slot that was assigned.
    served: u64,
    len: u64,
}

/// Tasks by class. An entry without tasks stays if it is the only one, because the next task is mostly of the same class. It does
/// not count when queues are compared.
#[derive(Clone, Debug, Default)]
struct Classes(BTreeMap<Class, Waiting>);

impl Classes {
    fn get_or_add(&mut self, (pool, kind): (&str, &str)) -> &mut Waiting {
        let class: &dyn ClassRef = &(pool, kind);
        if !self.0.contains_key(class) {
            self.0.retain(|_, waiting| !waiting.lines.is_empty());
            self.0.insert((pool.into(), kind.into()), Waiting::default());
        }
        self.0.get_mut(class).expect("it was added")
    }

    fn used(&self) -> impl Iterator<Item = (&Class, &Waiting)> {
        self.0.iter().filter(|(_, waiting)| !waiting.lines.is_empty())
    }
}

impl PartialEq for Classes {
    fn eq(&self, other: &Self) -> bool {
        self.used().eq(other.used())
    }
}

impl Hash for Classes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.used().count());
        self.used().for_each(|entry| entry.hash(state));
    }
}

/// The next task to assign, and the worker that gets it.
pub(crate) struct Next<'a, W> {
    pub key: QueueKey,
    pub queued: &'a Queued,
    pub worker: W,
}

/// Tasks of one namespace and priority, in order.
type Line = Sorted<(TimeMs, u64), Queued>;

/// Tasks of one class.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
struct Waiting {
    /// Tasks by namespace and rank. Empty entries are removed.
    lines: BTreeMap<(Arc<str>, u8), Line>,
    /// The order of the namespaces. Empty while there is only one line.
    turns: BTreeSet<Turn>,
}

impl Waiting {
    /// The first task of a namespace.
    fn head(&self, namespace: &Arc<str>) -> Option<(QueueKey, &Queued)> {
        let (of, line) = self.lines.range((Arc::clone(namespace), 0)..).next()?;
        first(of, line).filter(|_| of.0 == *namespace)
    }

    /// The namespace that gets the next slot.
    fn first(&self) -> Option<&Arc<str>> {
        let alone = || self.lines.keys().next().map(|(namespace, _)| namespace);
        self.turns.first().map(|(_, _, namespace)| namespace).or_else(alone)
    }

    /// Rebuilds the order of all namespaces.
    fn order(&mut self, turn: impl Fn(&Arc<str>) -> Turn) {
        self.turns.clear();
        if self.lines.len() > 1 {
            self.turns = self.lines.keys().map(|(namespace, _)| turn(namespace)).collect();
        }
    }

    /// Updates the order after a line of `namespace` was added or removed.
    fn reorder(&mut self, namespace: &Arc<str>, turn: impl Fn(&Arc<str>) -> Turn) {
        if self.turns.is_empty() || self.lines.len() <= 1 {
            self.order(turn);
        } else if self.head(namespace).is_some() {
            self.turns.insert(turn(namespace));
        } else {
            self.turns.remove(&turn(namespace));
        }
    }
}

/// The first task of a line.
fn first<'a>(of: &(Arc<str>, u8), line: &'a Line) -> Option<(QueueKey, &'a Queued)> {
    let ((place, number), queued) = line.first_key_value()?;
    Some((QueueKey { rank: of.1, place: *place, number: *number }, queued))
}

fn share_in(shares: &Shares, pool: &str, namespace: &str) -> Share {
    shares.get(pool).and_then(|all| all.get(namespace)).copied().unwrap_or_default()
}

impl QueueKey {
    /// The key of a task with this priority and quarantine level that is queued now.
    pub(crate) fn new(priority: u8, quarantine: u8, started_at: TimeMs, now: TimeMs, number: u64) -> Self {
        let place = started_at.max(TimeMs(now.0.saturating_sub(limits::HEAD_START_MS)));
        Self { rank: 9 - priority.min(9) + quarantine * QUARANTINED, place, number }
    }

    /// The quarantine level; 0 if the task is not quarantined.
    #[must_use]
    pub fn quarantine(self) -> u8 {
        self.rank / QUARANTINED
    }
}

impl Queue {
    /// Number of tasks.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether no task waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds a task.
    pub fn insert(&mut self, (pool, kind): (&str, &str), namespace: &Arc<str>, key: QueueKey, queued: Queued) {
        let Self { classes, shares, len, quarantined, .. } = self;
        if key.quarantine() > 0 {
            let line = quarantined.0.entry((key.quarantine(), (pool.into(), kind.into()))).or_default();
            *len += u64::from(line.insert(key, (Arc::clone(namespace), queued)).is_none());
            return;
        }
        let waiting = classes.get_or_add((pool, kind));
        let lines = waiting.lines.len();
        let line = waiting.lines.entry((Arc::clone(namespace), key.rank)).or_default();
        *len += u64::from(line.insert((key.place, key.number), queued).is_none());
        if waiting.lines.len() > lines {
            waiting.reorder(namespace, |namespace| share_in(shares, pool, namespace).turn(namespace));
        }
    }

    /// Removes a task, if it is there.
    pub(crate) fn remove(&mut self, class: (&str, &str), namespace: &Arc<str>, key: QueueKey) {
        if self.has_held() && self.remove_held(key) {
            return;
        }
        let Self { classes, shares, len, quarantined, .. } = self;
        if key.quarantine() > 0 {
            let of = (key.quarantine(), (class.0.into(), class.1.into()));
            let Some(line) = quarantined.0.get_mut(&of) else { return };
            *len -= u64::from(line.remove(&key).is_some());
            if line.is_empty() {
                quarantined.0.remove(&of);
            }
            return;
        }
        let class: &dyn ClassRef = &class;
        let Some(waiting) = classes.0.get_mut(class) else { return };
        let of = (Arc::clone(namespace), key.rank);
        let Some(line) = waiting.lines.get_mut(&of) else { return };
        *len -= u64::from(line.remove(&(key.place, key.number)).is_some());
        if !line.is_empty() {
            return;
        }
        waiting.lines.remove(&of);
        if waiting.lines.is_empty() {
            if classes.0.len() > 1 {
                classes.0.remove(class);
            }
        } else {
            waiting.reorder(namespace, |namespace| share_in(shares, class.parts().0, namespace).turn(namespace));
        }
    }

    /// Slots of a pool that a namespace uses.
    #[must_use]
    pub fn used(&self, pool: &str, namespace: &str) -> u32 {
        share_in(&self.shares, pool, namespace).used
    }

    /// Records that a namespace got a slot of a pool.
    pub(crate) fn slot_begun(&mut self, pool: &Arc<str>, namespace: &Arc<str>) {
        self.served += 1;
        let served = self.served;
        self.change_share(pool, namespace, |share| Share { used: share.used + 1, served, ..share });
    }

    /// Records that a namespace released a slot of a pool.
    pub(crate) fn slot_ended(&mut self, pool: &Arc<str>, namespace: &Arc<str>) {
        self.change_share(pool, namespace, |share| Share { used: share.used.saturating_sub(1), ..share });
    }

    fn change_share(&mut self, pool: &Arc<str>, namespace: &Arc<str>, change: impl Fn(Share) -> Share) {
        if !self.shares.contains_key(pool) {
            self.shares.insert(Arc::clone(pool), BTreeMap::new());
        }
        let Some(all) = self.shares.get_mut(pool) else { return };
        let before = match all.get_mut(namespace) {
            Some(share) => std::mem::replace(share, change(*share)),
            None => {
                all.insert(Arc::clone(namespace), change(Share::default()));
                Share::default()
            }
        };
        let after = all.get(namespace).copied().unwrap_or_default();
        for ((of, _), waiting) in &mut self.classes.0 {
            if **of == **pool && !waiting.turns.is_empty() && waiting.turns.remove(&before.turn(namespace)) {
                waiting.turns.insert(after.turn(namespace));
            }
        }
    }

    /// Sequence numbers of the last slots by pool and namespace, and the highest of all. They do not follow from leases
    /// and tasks, so a snapshot must contain them.
    pub fn served(&self) -> (impl Iterator<Item = (&Arc<str>, &Arc<str>, u64)>, u64) {
        let all = self.shares.iter();
        let all = all.flat_map(|(pool, all)| all.iter().map(move |(name, share)| (pool, name, share.served)));
        (all, self.served)
    }

    /// An empty queue with the sequence numbers that [`Self::served`] returned.
    #[must_use]
    pub fn restored(all: impl Iterator<Item = (Arc<str>, Arc<str>, u64)>, served: u64) -> Self {
        let mut own = Self { served, ..Self::default() };
        for (pool, namespace, served) in all {
            own.shares.entry(pool).or_default().insert(namespace, Share { served, ..Share::default() });
        }
        own
    }

    /// Recounts the slots in use. `slots` contains the pool and the namespace of each of them.
    pub(crate) fn recount(&mut self, slots: impl Iterator<Item = (Arc<str>, Arc<str>)>) {
        let shares = &mut self.shares;
        shares.values_mut().flat_map(BTreeMap::values_mut).for_each(|share| share.used = 0);
        for (pool, namespace) in slots {
            shares.entry(pool).or_default().entry(namespace).or_default().used += 1;
        }
        self.reorder();
    }

    /// Replaces all weights. Each comes with its pool and namespace.
    pub(crate) fn set_weights<'a>(&mut self, weights: impl Iterator<Item = (&'a str, &'a str, u32)>) {
        self.shares.values_mut().flat_map(BTreeMap::values_mut).for_each(|share| share.weight.0 = 0);
        for (pool, namespace, weight) in weights {
            self.shares.entry(pool.into()).or_default().entry(namespace.into()).or_default().weight.0 = weight;
        }
        self.reorder();
    }

    fn reorder(&mut self) {
        for ((pool, _), waiting) in &mut self.classes.0 {
            waiting.order(|namespace| share_in(&self.shares, pool, namespace).turn(namespace));
        }
    }

    /// The next task among the classes for which `free` returns a value, together with that value.
    pub(crate) fn next<W>(&self, free: impl Fn(&Class) -> Option<W>) -> Option<Next<'_, W>> {
        if self.classes.0.len() == 1 {
            let (class, waiting) = self.classes.0.first_key_value()?;
            let worker = free(class)?;
            let (key, queued) = match waiting.turns.first() {
                Some((_, _, namespace)) => waiting.head(namespace)?,
                None => waiting.lines.first_key_value().and_then(|(of, line)| first(of, line))?,
            };
            return Some(Next { key, queued, worker });
        }
        let mut turn: Option<(Turn, &str)> = None;
        for (class, waiting) in &self.classes.0 {
            let Some(namespace) = waiting.first() else { continue };
            let own = share_in(&self.shares, &class.0, namespace).turn(namespace);
            if turn.as_ref().is_none_or(|(first, _)| own < *first) && free(class).is_some() {
                turn = Some((own, &class.0));
            }
        }
        // The namespace gets the slot for its most urgent task in the pool, of any kind.
        let ((_, _, namespace), pool) = &turn?;
        let mut next: Option<Next<'_, W>> = None;
        for (class, waiting) in self.classes.0.iter().filter(|(class, _)| *class.0 == **pool) {
            if let Some((key, queued)) = waiting.head(namespace)
                && next.as_ref().is_none_or(|next| key < next.key)
                && let Some(worker) = free(class)
            {
                next = Some(Next { key, queued, worker });
            }
        }
        next
    }

    /// All tasks, with class, namespace and key.
    pub fn iter(&self) -> impl Iterator<Item = (&Class, &Arc<str>, QueueKey, &Queued)> {
        let quarantined = self.quarantined.0.iter().flat_map(|((_, class), line)| {
            line.iter().map(move |(key, (namespace, queued))| (class, namespace, *key, queued))
        });
        let others = self.classes.0.iter().flat_map(|(class, waiting)| {
            waiting.lines.iter().flat_map(move |((namespace, rank), line)| {
                let key = |(place, number): &(TimeMs, u64)| QueueKey { rank: *rank, place: *place, number: *number };
                line.iter().map(move |(at, queued)| (class, namespace, key(at), queued))
            })
        });
        let held = self.held.0.iter().flat_map(|((class, namespace, _), line)| {
            line.iter().map(move |(key, queued)| (class, namespace, *key, queued))
        });
        others.chain(quarantined).chain(held)
    }

    /// Time at which the task was queued that has waited longest. Those that are held back do not count.
    #[must_use]
    pub fn oldest(&self) -> Option<TimeMs> {
        let quarantined = self.quarantined.0.values().flat_map(BTreeMap::values);
        let mut oldest: Option<TimeMs> = quarantined.map(|(_, queued)| queued.since).min();
        for line in self.classes.0.values().flat_map(|waiting| waiting.lines.values()) {
            for ((place, _), queued) in line.iter() {
                // No task was queued before its `place`.
                if oldest.is_some_and(|oldest| *place >= oldest) {
                    break;
                }
                oldest = Some(oldest.map_or(queued.since, |oldest| oldest.min(queued.since)));
            }
        }
        oldest
    }

    /// Estimated memory, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let lines = self.classes.0.values().flat_map(|waiting| waiting.lines.values());
        lines.map(Sorted::bytes).chain(self.held.0.values().map(Sorted::bytes)).sum()
    }
}
