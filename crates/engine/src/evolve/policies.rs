//! Effects of [policies](crate::policies).

use std::sync::Arc;

use crate::ids::{ExecutionId, TimeMs};
use crate::policies::{PAUSE, is_policy};
use crate::state::{QueueKey, Queued, State};
use crate::work::{At, Work};

impl State {
    pub(super) fn on_setting_changed(&mut self, kind: &str) {
        self.catalogue.revision += 1;
        if is_policy(kind) {
            self.index_policies();
        }
        if kind == PAUSE && self.level >= nova_program::POLICIES_SINCE {
            self.work.retain(|work| !matches!(work, Work::Sweep(_)));
            self.want(Work::Sweep(ExecutionId(0)));
        }
    }

    pub(super) fn on_suspended_by_pause(&mut self, id: ExecutionId, by_pause: bool) {
        if let Some(execution) = self.execution_mut(id) {
            execution.extras.0.change(|extras| extras.suspension.iter_mut().for_each(|it| it.by_pause = by_pause));
        }
    }

    pub(super) fn on_held_back(&mut self, At { execution, scope, node }: At, key: QueueKey, since: TimeMs) {
        let Some(workflow) = self.open(execution).map(|it| Arc::clone(&it.workflow)) else { return };
        if let Some(class) = crate::find::class_of(workflow.program.node(node)) {
            self.queue.hold(class, &workflow, key, Queued { execution, scope, node, since });
        }
    }
}
