//! Tasks that a limit of slots holds back.
//!
//! A task moves here when it would get a slot that its namespace or workflow may not have. So a new limit costs nothing at
//! once, however long the queue is, and the tasks behind it are not blocked. It keeps its place in the order.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Class, Next, Queue, QueueKey, Queued, share_in};
use crate::policies::Policies;
use crate::sorted::Sorted;
use crate::state::WorkflowVersion;

/// Tasks by class, namespace and workflow. Empty entries are removed.
pub(super) type Held = BTreeMap<(Class, Arc<str>, Arc<str>), Sorted<QueueKey, Queued>>;

impl Queue {
    pub(crate) fn has_held(&self) -> bool {
        !self.held.0.is_empty()
    }

    /// Whether a task is held back.
    #[must_use]
    pub fn is_held(&self, key: QueueKey) -> bool {
        self.held.0.values().any(|line| line.contains_key(&key))
    }

    /// Holds a task back.
    pub fn hold(&mut self, class: (&str, &str), workflow: &WorkflowVersion, key: QueueKey, queued: Queued) {
        self.remove(class, &workflow.namespace, key);
        let of = ((class.0.into(), class.1.into()), Arc::clone(&workflow.namespace), Arc::clone(&workflow.name));
        self.held.0.entry(of).or_default().insert(key, queued);
        self.len += 1;
    }

    /// Returns whether the task was held back.
    pub(super) fn remove_held(&mut self, key: QueueKey) -> bool {
        let was_held = self.held.0.values_mut().any(|line| line.remove(&key).is_some());
        if was_held {
            self.held.0.retain(|_, line| !line.is_empty());
            self.len -= 1;
        }
        was_held
    }

    /// The first of `other`, which has a pool and a namespace, and of the tasks that no limit holds back any more.
    pub(crate) fn next_released<'a, W>(
        &'a self,
        policies: &Policies,
        other: Option<(&'a str, &'a Arc<str>, Next<'a, W>)>,
        free: impl Fn(&Class) -> Option<W>,
    ) -> Option<Next<'a, W>> {
        let released = self.held.0.iter().filter_map(|((class, namespace, workflow), line)| {
            let is_released = policies.limit_reached(namespace, workflow, &class.0).is_none();
            let (key, queued) = line.first_key_value().filter(|_| is_released)?;
            Some((&*class.0, namespace, Next { key: *key, queued, worker: free(class)? }))
        });
        let turn = |pool, namespace: &Arc<str>| share_in(&self.shares, pool, namespace).turn(namespace);
        let first = released.chain(other).min_by_key(|(pool, namespace, next)| (turn(*pool, namespace), next.key));
        first.map(|(.., next)| next)
    }
}
