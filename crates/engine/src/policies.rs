//! Pauses, weights, limits and quotas: the settings that the engine itself reads.
//!
//! They are stored like all other settings. [`Policies`] is an index of them, which is built anew after each change.

use std::collections::BTreeMap;

use crate::ids::{ScopeId, TimeMs};
use crate::output::NodeState;
use crate::state::{Execution, Scope, State, WorkflowVersion};

/// Kind of a pause. Its name is a workflow or [`ALL`], or a pool if it has no namespace. The value is not read.
pub const PAUSE: &str = "pause";
/// Kind of the weight of a namespace in the pool that is its name. The value is a decimal number.
pub const WEIGHT: &str = "pool-weight";
/// Kind of a limit of slots, whose name is `<workflow or ALL>/<pool>`. The value is a decimal number.
pub const LIMIT: &str = "pool-limit";
/// Kind of a quota that is used up. Its name is a workflow or [`ALL`], and its value the time at which it ends.
pub const QUOTA_REACHED: &str = "quota-reached";
/// Stands for all workflows of a namespace.
pub const ALL: &str = "*";

/// Whether the engine reads settings of this kind.
#[must_use]
pub fn is_policy(kind: &str) -> bool {
    [PAUSE, WEIGHT, LIMIT, QUOTA_REACHED].contains(&kind)
}

type Named<T> = BTreeMap<Box<str>, T>;

/// A limit of the slots of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotLimit {
    /// Maximum number of slots.
    pub most: u32,
    /// Slots in use. They are more than the maximum if that was lowered.
    pub used: u32,
}

/// All policies, by namespace and workflow.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policies {
    pauses: Named<Named<()>>,
    quotas: Named<Named<TimeMs>>,
    /// The last key is the pool.
    limits: Named<Named<Named<SlotLimit>>>,
}

/// The entries for a workflow and for its whole namespace.
fn both<'a, T>(all: &'a Named<Named<T>>, namespace: &str, workflow: &str) -> impl Iterator<Item = (&'a str, &'a T)> {
    let own = all.get(namespace);
    [workflow, ALL].into_iter().filter_map(move |name| own?.get_key_value(name)).map(|(name, it)| (&**name, it))
}

impl Policies {
    pub(crate) fn has_pauses(&self) -> bool {
        !self.pauses.is_empty()
    }

    pub(crate) fn has_limits(&self) -> bool {
        !self.limits.is_empty()
    }

    pub(crate) fn pauses_pool(&self, pool: &str) -> bool {
        self.pauses.get("").is_some_and(|pools| pools.contains_key(pool))
    }

    pub(crate) fn pauses_workflow(&self, workflow: &WorkflowVersion) -> bool {
        both(&self.pauses, &workflow.namespace, &workflow.name).next().is_some()
    }

    /// Namespace and name of the pause that concerns an execution. None concerns a cancelled one, so that it can end.
    #[must_use]
    pub fn pause_of<'a>(&'a self, execution: &'a Execution) -> Option<(&'a str, &'a str)> {
        if !self.has_pauses() || execution.scopes.get(&ScopeId(0)).is_none_or(Scope::is_cancelled) {
            return None;
        }
        let WorkflowVersion { namespace, name, program, .. } = &*execution.workflow;
        if let Some((name, ())) = both(&self.pauses, namespace, name).next() {
            return Some((namespace, name));
        }
        let pools = self.pauses.get("")?;
        let nodes = execution.scopes.values().flat_map(|it| program.body(it.body).nodes.clone().zip(&it.nodes));
        // A suspension turns queued tasks into retrying ones.
        let tasks = nodes.filter(|(_, record)| matches!(record.state, NodeState::Queued | NodeState::Retrying));
        let mut classes = tasks.filter_map(|(node, _)| crate::find::class_of(&program.nodes[node as usize]));
        classes.find(|(pool, _)| pools.contains_key(*pool)).map(|(pool, _)| ("", pool))
    }

    /// The time until which a quota refuses submissions of a workflow.
    #[inline]
    pub(crate) fn quota_reached(&self, workflow: &WorkflowVersion, now: TimeMs) -> Option<TimeMs> {
        if self.quotas.is_empty() {
            return None;
        }
        both(&self.quotas, &workflow.namespace, &workflow.name).map(|(_, until)| *until).max().filter(|it| *it > now)
    }

    /// The limit that keeps a workflow from getting another slot of a pool, with the workflow or [`ALL`] that has it.
    #[must_use]
    pub fn limit_reached(&self, namespace: &str, workflow: &str, pool: &str) -> Option<(&str, SlotLimit)> {
        let mut limits =
            both(&self.limits, namespace, workflow).filter_map(|(of, pools)| Some((of, *pools.get(pool)?)));
        limits.find(|(_, limit)| limit.used >= limit.most)
    }

    /// Counts slots that a workflow takes or releases.
    pub(crate) fn count(&mut self, workflow: &WorkflowVersion, pool: &str, slots: i32) {
        let Some(own) = self.limits.get_mut(&*workflow.namespace) else { return };
        for name in [&*workflow.name, ALL] {
            if let Some(limit) = own.get_mut(name).and_then(|pools| pools.get_mut(pool)) {
                limit.used = limit.used.saturating_add_signed(slots);
            }
        }
    }
}

fn number<T: std::str::FromStr>(value: &[u8]) -> Option<T> {
    std::str::from_utf8(value).ok()?.parse().ok()
}

impl State {
    /// The policies in effect.
    #[must_use]
    pub fn policies(&self) -> &Policies {
        &self.policies.0
    }

    /// Builds the index from the settings and leases. Settings that cannot be read have no effect.
    pub(crate) fn index_policies(&mut self) {
        if self.level < nova_program::POLICIES_SINCE {
            return;
        }
        let settings = &self.catalogue.settings.0;
        let of = |kind: &'static str| {
            let all = settings.range((kind.into(), Box::default(), Box::default())..);
            all.take_while(move |(key, _)| *key.0 == *kind)
                .map(|((_, namespace, name), value)| (namespace, name, value))
        };
        let mut all = Policies::default();
        for (namespace, name, _) in of(PAUSE) {
            all.pauses.entry(namespace.clone()).or_default().insert(name.clone(), ());
        }
        for (namespace, name, value) in of(QUOTA_REACHED) {
            all.quotas.entry(namespace.clone()).or_default().insert(name.clone(), TimeMs(number(value).unwrap_or(0)));
        }
        for (namespace, name, value) in of(LIMIT) {
            let Some(((workflow, pool), most)) = name.split_once('/').zip(number(value)) else { continue };
            let pools = all.limits.entry(namespace.clone()).or_default().entry(workflow.into()).or_default();
            pools.insert(pool.into(), SlotLimit { most, used: 0 });
        }
        for worker in &self.workers.all {
            for execution in worker.leases.values().filter_map(|lease| self.open(lease.execution)) {
                all.count(&execution.workflow, &worker.pool, 1);
            }
        }
        self.policies.0 = all;
        let weights = of(WEIGHT).filter_map(|(namespace, pool, value)| Some((&**pool, &**namespace, number(value)?)));
        self.queue.set_weights(weights);
    }
}
