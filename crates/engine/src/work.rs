//! The steps of a cascade. They wait in the state until they are decided, one at a time.

use nova_program::NodeIx;

use crate::ids::{ExecutionId, ScopeId};

/// A node of a live scope instance of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct At {
    /// The execution.
    pub execution: ExecutionId,
    /// Scope instance.
    pub scope: ScopeId,
    /// Node.
    pub node: NodeIx,
}

/// A step of a cascade. Each step touches a bounded number of nodes, so that a cascade of any size can be spread over
/// several entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Work {
    /// Start the first nodes of a scope instance, from this position of its body.
    Enter(ExecutionId, ScopeId, u32),
    /// Start a node.
    Begin(At),
    /// Check whether a node starts, after one of its incoming edges was decided.
    Join(At),
    /// Continue after the end of a node: decide its outgoing edges, from this one on, or go to the next step of its
    /// list.
    Ended(At, u32),
    /// Check whether a scope instance ends.
    Settle(ExecutionId, ScopeId),
    /// Cancel the nodes that run in a scope instance, from this position of its body.
    Stop(ExecutionId, ScopeId, u32),
    /// Begin further items or the next round of a loop, or end it.
    Loop(At),
    /// Suspend an execution that another one has called, or resume it.
    Suspend(ExecutionId, bool),
    /// Suspend or resume an execution as the pauses demand.
    Pause(ExecutionId),
    /// Compare the open executions from this id on with the pauses.
    Sweep(ExecutionId),
}

impl Work {
    /// The execution that it concerns.
    #[must_use]
    pub fn execution(self) -> ExecutionId {
        match self {
            Self::Begin(At { execution, .. })
            | Self::Loop(At { execution, .. })
            | Self::Join(At { execution, .. })
            | Self::Ended(At { execution, .. }, _)
            | Self::Enter(execution, ..)
            | Self::Settle(execution, _)
            | Self::Suspend(execution, _)
            | Self::Pause(execution)
            | Self::Sweep(execution)
            | Self::Stop(execution, ..) => execution,
        }
    }
}
