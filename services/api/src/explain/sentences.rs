//! One sentence for each kind of waiting.

use nova_client::pools::{load, pool_key};
use nova_engine::policies::ALL;
use nova_program::{APPROVAL, NodeIx, NodeKind, Program};
use nova_wire::v1::wait::Kind;
use nova_wire::v1::{self, ExecutionState, NodeState};

use crate::handlers::pauses::Pause;
use crate::pools::Pools;
use crate::view::waiting::obstacle;

/// A stable code, and a sentence without its subject.
type Sentence = (&'static str, String);

pub(super) struct Facts<'a> {
    pub execution: &'a v1::ExecutionView,
    pub program: &'a Program,
    pub workers: &'a v1::ListWorkersResponse,
    pub pools: &'a Pools,
    pub now: u64,
}

fn long(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1_000, "s")];
    let (unit, name) = units.into_iter().find(|(unit, _)| ms >= 2 * unit).unwrap_or((1, "ms"));
    format!("{} {name}", (ms + unit / 2) / unit)
}

fn clause(before: &str, text: &str, after: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{before}{text}{after}") }
}

impl Facts<'_> {
    pub(super) fn execution(&self, waits: &v1::Waits) -> Sentence {
        let stood = format!("has been suspended for {}, with its timers frozen", long(waits.suspended_ms.unwrap_or(0)));
        if let Some(Pause { kind, name, reason, by, .. }) =
            waits.pause.as_ref().and_then(|it| serde_json::from_slice(&it.value).ok())
        {
            let (by, reason) = (clause(" by ", &by, ""), clause(" (", &reason, ")"));
            return ("pause", format!("{stood}: the {kind} '{name}' was paused{by}{reason}"));
        }
        match self.execution.state() {
            ExecutionState::Suspended => ("suspension", format!("{stood}, until it or its caller is resumed")),
            ExecutionState::Cancelling => ("cancel", "is cancelled, and ends when its nodes have stopped".into()),
            _ => (
                "running",
                format!("has been running for {}", long(self.now.saturating_sub(self.execution.started_at_ms))),
            ),
        }
    }

    pub(super) fn node(&self, scope: &v1::ScopeView, node: &v1::NodeView, wait: Option<&v1::Wait>) -> Sentence {
        let Some(wait) = wait else { return self.idle(scope, node) };
        let worker = self.workers.workers.iter().find(|it| Some(it.worker) == node.worker).map_or("", |it| &it.name);
        let waited = long(self.now.saturating_sub(node.started_at_ms.unwrap_or(self.now)));
        let (reason, text) = match node.state() {
            NodeState::Running => {
                ("running", format!("began {waited} ago, and runs attempt {} on the worker '{worker}'", node.attempts))
            }
            NodeState::Cancelling => {
                ("cancel", format!("waits until the worker '{worker}' has stopped attempt {}", node.attempts))
            }
            NodeState::Evaluating | NodeState::Retrying if self.execution.state() == ExecutionState::Suspended => {
                ("suspension", "waits until the execution continues".into())
            }
            NodeState::Evaluating => {
                ("scheduler", format!("began {waited} ago, and waits for a scheduler to evaluate its expressions"))
            }
            NodeState::Retrying => {
                ("retry", format!("starts attempt {} in {}", node.attempts + 1, long(wait.due_in_ms())))
            }
            _ => self.waiting(node, wait, &waited),
        };
        let own = wait.due_in_ms.filter(|_| matches!(node.state(), NodeState::Queued | NodeState::Running));
        let timeout = own.into_iter().chain(wait.timeout_in_ms).min().map(long).unwrap_or_default();
        (reason, text + &clause("; it times out in ", &timeout, ""))
    }

    fn waiting(&self, node: &v1::NodeView, wait: &v1::Wait, waited: &str) -> Sentence {
        let v1::Wait { name, count, total, .. } = wait;
        let due = long(wait.due_in_ms());
        let place = wait.ahead.map(|ahead| format!(", it is number {} in line", ahead + 1)).unwrap_or_default();
        let (reason, what) = match (wait.kind(), &self.program.node(NodeIx(node.node)).kind) {
            (Kind::Parallel, _) => {
                return ("parallel", format!("waits for its turn: 'parallel' allows {count} at a time"));
            }
            (Kind::SlotLimit, NodeKind::Work { pool, .. }) => {
                let of = if name == ALL { "namespace" } else { "workflow" };
                (
                    "limit",
                    format!("a slot: the {of} has a limit of {total} in the pool '{pool}' and uses {count}{place}"),
                )
            }
            (_, NodeKind::Work { pool, kind, .. }) => self.slot(pool, kind, node.losses, &place),
            (Kind::Permit, _) => {
                ("concurrency", format!("a permit of the key '{name}': {count} in use, {total} waiting{place}"))
            }
            (Kind::Rate, _) => ("rate", format!("the rate limit '{name}': its turn is in {due}")),
            (Kind::Circuit, _) => {
                ("circuit", format!("the circuit '{name}', which is open for another {due} (failures: {count})"))
            }
            (_, NodeKind::Receive(it)) if *it.signal == *APPROVAL => ("approval", "the decision of a person".into()),
            (_, NodeKind::Receive(it)) => {
                ("signal", format!("the signal '{}'{}", it.signal, clause(" with the key '", name, "'")))
            }
            (Kind::Call, _) => ("call", format!("the called execution {name}")),
            (Kind::Condition, _) => ("condition", "its condition to become true".into()),
            (Kind::Items, _) => ("loop", format!("its items: {count} of {total} have ended")),
            (Kind::Arrivals, _) => ("loop", format!("further items: {count} of {total} so far have ended")),
            (Kind::Rounds, _) if wait.due_in_ms.is_some() => {
                return ("timer", format!("begins round {} in {due}", count + 1));
            }
            (Kind::Rounds, _) => return ("loop", format!("began {waited} ago, and is in round {}", count + 1)),
            (_, NodeKind::Wait(_)) => ("timer", format!("its timer, which is due in {due}")),
            _ => ("body", "the nodes in it".into()),
        };
        (reason, format!("has waited {waited} for {what}"))
    }

    fn slot(&self, pool: &str, kind: &str, losses: u32, place: &str) -> Sentence {
        let load = load(self.workers, pool);
        let wanted = self.pools.sizes.get(&pool_key(pool)).filter(|it| it.size > load.workers);
        let coming =
            wanted.map(|it| format!("; {} of {} wanted workers are there", load.workers, it.size)).unwrap_or_default();
        if let Some(why) = obstacle(pool, kind, losses, &self.workers.workers) {
            return ("worker", format!("a worker: {why}{place}{coming}"));
        }
        let own = self.workers.shares.iter().find(|it| it.pool == pool && it.namespace == self.execution.namespace);
        let (own, oldest) = (own.map_or(0, |it| it.slots), long(load.oldest_ms));
        let used = format!("{} of {} are in use ({own} by this namespace)", load.busy, load.slots);
        ("slot", format!("a slot of the pool '{pool}': {used}{place}, and the oldest task is {oldest} old{coming}"))
    }

    /// A node that has not begun, or has ended.
    fn idle(&self, scope: &v1::ScopeView, node: &v1::NodeView) -> Sentence {
        if let Some(end) = node.ended_at_ms {
            let state = node.state().as_str_name().trim_start_matches("NODE_STATE_").to_lowercase();
            return ("ended", format!("ended as {state} {} ago", long(self.now.saturating_sub(end))));
        }
        let open = scope.nodes.iter().filter(|it| it.ended_at_ms.is_none());
        let leads_here =
            |it: &&v1::NodeView| self.program.edges_of(NodeIx(it.node)).iter().any(|edge| edge.target.0 == node.node);
        let mut before: Vec<_> = open.clone().filter(leads_here).collect();
        if before.is_empty() {
            before.extend(open.filter(|it| it.state() != NodeState::Pending));
        }
        let names: Vec<_> = before.iter().take(5).map(|it| &*self.program.node(NodeIx(it.node)).id).collect();
        let more = if before.len() > 5 { format!("' and {} more", before.len() - 5) } else { "'".into() };
        ("order", format!("has not begun{}", clause(": it comes after '", &names.join("', '"), &more)))
    }
}
