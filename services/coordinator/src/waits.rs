//! The facts about what the nodes of an execution wait for.

use nova_engine::State;
use nova_engine::ids::ExecutionId;
use nova_engine::limiters::{LimiterKind, LimiterName};
use nova_engine::output::NodeState;
use nova_engine::policies::PAUSE;
use nova_engine::state::{Limited, NodeRecord, Progress, TimerId, WorkflowVersion};
use nova_engine::work::At;
use nova_program::{NodeIx, NodeKind};
use nova_wire::v1;
use nova_wire::v1::wait::Kind;

/// Number of nodes whose place in a line is counted. Entries of the log wait meanwhile.
const COUNTED: usize = 10;

pub(crate) fn of(state: &State, id: ExecutionId) -> Option<v1::Waits> {
    let execution = state.execution(id)?.execution;
    let now = crate::clock::wall_ms().max(state.now.0);
    let stopped = execution.suspension().map(|it| it.since.0);
    let left = |(due, _): TimerId| due.0.saturating_sub(stopped.unwrap_or(now));
    let (mut reader, mut nodes) = (Reader { state, workflow: &execution.workflow, counted: 0 }, Vec::new());
    for (scope, live) in &execution.scopes {
        let records = execution.workflow.program.body(live.body).nodes.clone().zip(&live.nodes);
        for (node, record) in records.filter(|(_, it)| it.held || !(it.ended() || it.state == NodeState::Pending)) {
            let found = match record.held {
                true => wait(Kind::Parallel, "", live.live, 0),
                false => {
                    reader.node(At { execution: id, scope: *scope, node: NodeIx(node) }, record).unwrap_or_default()
                }
            };
            let (due_in_ms, timeout_in_ms) = (record.timer.map(left), record.total.map(left));
            nodes.push(v1::Wait { scope: scope.0, node, due_in_ms, timeout_in_ms, ..found });
        }
    }
    let pause = state.policies().pause_of(&execution).and_then(|(namespace, name)| {
        let name = (PAUSE.into(), namespace.into(), name.into());
        Some(nova_wire::setting_to_wire(&name, state.catalogue.settings.0.get(&name)?))
    });
    Some(v1::Waits { nodes, suspended_ms: stopped.map(|since| now.saturating_sub(since)), pause })
}

fn wait(kind: Kind, name: &str, count: u32, total: u32) -> v1::Wait {
    v1::Wait { kind: kind.into(), name: name.into(), count: count.into(), total: total.into(), ..v1::Wait::default() }
}

struct Reader<'a> {
    state: &'a State,
    workflow: &'a WorkflowVersion,
    counted: usize,
}

impl Reader<'_> {
    fn may_count(&mut self) -> bool {
        self.counted += 1;
        self.counted <= COUNTED
    }

    fn node(&mut self, at: At, record: &NodeRecord) -> Option<v1::Wait> {
        let WorkflowVersion { namespace, name, program, .. } = self.workflow;
        if let (Some(key), NodeKind::Work { pool, .. }) = (record.queued, &program.node(at.node).kind) {
            let limit = self.state.policies().limit_reached(namespace, name, pool);
            let found = limit.map(|(of, limit)| wait(Kind::SlotLimit, of, limit.used, limit.most));
            let ahead = self.may_count().then(|| self.state.queue.ahead(pool, namespace, name, key));
            return Some(v1::Wait { ahead, ..found.unwrap_or_default() });
        }
        Some(match &record.progress {
            Progress::None | Progress::Cases(_) => return None,
            Progress::Repeat(rounds) => wait(Kind::Rounds, "", rounds.done, 0),
            Progress::Foreach(items) => {
                let kind = if record.progress.has_arrivals() { Kind::Arrivals } else { Kind::Items };
                wait(kind, "", items.succeeded + items.failed, items.total)
            }
            Progress::Call(called) => wait(Kind::Call, &called.execution?.to_string(), 0, 0),
            Progress::Receive(listening) => wait(Kind::Signal, listening.key.as_deref().unwrap_or_default(), 0, 0),
            Progress::Watch { .. } => wait(Kind::Condition, "", 0, 0),
            Progress::Limited(limited) if record.children == 0 => self.limited(at, limited, record.timer)?,
            Progress::Limited(_) => return None,
        })
    }

    fn limited(&mut self, at: At, limited: &Limited, timer: Option<TimerId>) -> Option<v1::Wait> {
        let (state, workflow) = (self.state, self.workflow);
        let limiter = |kind: LimiterKind| {
            let mut limits = workflow.program.node(at.node).limits.iter().zip(&limited.keys);
            let (_, key) = limits.find(|(limit, _)| kind == LimiterKind::from(*limit))?;
            let name = LimiterName { namespace: workflow.namespace.as_ref().into(), kind, key: key.clone() };
            Some((key, state.limiters.0.get(&name)?))
        };
        if limited.waits {
            let (key, limiter) = limiter(LimiterKind::Concurrency)?;
            let ahead = self.may_count().then(|| limiter.waiting.iter().take_while(|it| **it != at).count() as u64);
            return Some(v1::Wait { ahead, ..wait(Kind::Permit, key, limiter.held, limiter.waiting.len() as u32) });
        }
        let (due, _) = timer?;
        match limiter(LimiterKind::Circuit).filter(|(_, it)| it.open_until >= due) {
            Some((key, circuit)) => Some(wait(Kind::Circuit, key, circuit.failures.len() as u32, 0)),
            None => limiter(LimiterKind::Rate).map(|(key, _)| wait(Kind::Rate, key, 0, 0)),
        }
    }
}
