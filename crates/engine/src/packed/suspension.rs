//! Suspensions, with the steps that wait for their end.

use nova_program::NodeIx;

use super::read::{BadPack, Reader};
use super::write::Writer;
use crate::ids::{ExecutionId, ScopeId};
use crate::state::Suspension;
use crate::work::{At, Work};

impl Writer<'_> {
    pub(super) fn suspension(&mut self, suspension: &Suspension) {
        let Suspension { since, work, by_pause: _ } = suspension;
        self.time(*since);
        self.number(work.len() as u64);
        for work in work {
            let (kind, scope, number) = match *work {
                Work::Enter(_, scope, from) => (0, scope, from),
                Work::Begin(at) => (1, at.scope, at.node.0),
                Work::Join(at) => (2, at.scope, at.node.0),
                Work::Ended(at, edge) => {
                    // This kind alone has two numbers.
                    self.number(u64::from(edge) << 3 | 3);
                    self.number(u64::from(at.scope.0));
                    self.number(u64::from(at.node.0));
                    continue;
                }
                Work::Settle(_, scope) => (4, scope, 0),
                Work::Stop(_, scope, from) => (5, scope, from),
                Work::Loop(at) => (6, at.scope, at.node.0),
                Work::Suspend(_, resume) => (7, ScopeId(0), u32::from(resume)),
                Work::Pause(_) | Work::Sweep(_) => unreachable!("these steps never wait"),
            };
            self.number(kind);
            self.number(u64::from(scope.0));
            self.number(u64::from(number));
        }
    }
}

impl Reader<'_> {
    pub(super) fn suspension(&mut self, execution: ExecutionId, by_pause: bool) -> Result<Suspension, BadPack> {
        let since = self.time()?;
        let work = self.list(|from| {
            let kind = from.number()?;
            let (scope, number) = (ScopeId(from.small()?), from.small()?);
            let at = At { execution, scope, node: NodeIx(number) };
            Ok(match (kind & 7, kind >> 3) {
                (3, edge) => Work::Ended(at, u32::try_from(edge).map_err(|_| super::read::RANGE)?),
                (_, 1..) => return Err(super::read::RANGE),
                (0, _) => Work::Enter(execution, scope, number),
                (1, _) => Work::Begin(at),
                (2, _) => Work::Join(at),
                (4, _) => Work::Settle(execution, scope),
                (5, _) => Work::Stop(execution, scope, number),
                (6, _) => Work::Loop(at),
                _ => Work::Suspend(execution, number != 0),
            })
        })?;
        Ok(Suspension { since, work, by_pause })
    }
}
