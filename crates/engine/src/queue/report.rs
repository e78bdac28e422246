//! What people and autoscalers want to know about the queue. No answer reads all of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Class, Queue, QueueKey, Queued};
use crate::ids::TimeMs;
use crate::policies::Policies;

/// Number of tasks at the front of each line among which the oldest one is searched.
const FRONT: usize = 1_000;

/// The waiting tasks of a class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Number of all tasks.
    pub tasks: u64,
    /// Those that a limit holds back, so that more workers would not help.
    pub limited: u64,
    /// When the oldest of the others was queued.
    pub oldest: Option<TimeMs>,
}

impl Backlog {
    fn add<'a>(&mut self, tasks: usize, is_limited: bool, line: impl Iterator<Item = &'a Queued>) {
        self.tasks += tasks as u64;
        if is_limited {
            self.limited += tasks as u64;
        } else {
            self.oldest = line.take(FRONT).map(|it| it.since).chain(self.oldest).min();
        }
    }
}

impl Queue {
    /// The waiting tasks by class.
    #[must_use]
    pub fn backlogs(&self, policies: &Policies) -> BTreeMap<&Class, Backlog> {
        let mut all: BTreeMap<&Class, Backlog> = BTreeMap::new();
        for (class, waiting) in self.classes.used() {
            for ((namespace, _), line) in &waiting.lines {
                let is_limited = policies.limit_reached(namespace, "", &class.0).is_some();
                all.entry(class).or_default().add(line.len(), is_limited, line.values());
            }
        }
        for ((_, class), line) in &self.quarantined.0 {
            all.entry(class).or_default().add(line.len(), false, line.values().map(|(_, queued)| queued));
        }
        for ((class, namespace, workflow), line) in &self.held.0 {
            let is_limited = policies.limit_reached(namespace, workflow, &class.0).is_some();
            all.entry(class).or_default().add(line.len(), is_limited, line.values());
        }
        all
    }

    /// Number of tasks of a namespace that get a slot of a pool before this task of a workflow.
    #[must_use]
    pub fn ahead(&self, pool: &str, namespace: &Arc<str>, workflow: &str, key: QueueKey) -> u64 {
        let ranks = (Arc::clone(namespace), 0)..=(Arc::clone(namespace), key.rank);
        let classes = self.classes.used().filter(|(class, _)| *class.0 == *pool);
        let lines = classes.flat_map(|(_, waiting)| waiting.lines.range(ranks.clone()));
        let lines = lines.map(|((_, rank), line)| match *rank < key.rank {
            true => line.len(),
            false => line.count_below(&(key.place, key.number)),
        });
        let held = self.held.0.iter().filter(|(of, _)| (&*of.0.0, &of.1, &*of.2) == (pool, namespace, workflow));
        lines.chain(held.map(|(_, line)| line.count_below(&key))).sum::<usize>() as u64
    }
}
