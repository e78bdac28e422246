//! The compiled form of a workflow version.
//!
//! Owns: the flat form of a graph – nodes, bodies, edges, joins, policies, read sets – that the engine runs without
//! reading any expression, and that the scheduler combines with the expressions of the document.
//! Must not know: the text of the language, expressions, payloads, time, storage, transport.
//!
//! The nodes of one body are adjacent, in the order of the document, so that a live scope keeps its node states in one
//! array. Body 0 is the root. All references are indices, so that the engine looks up nothing by name while it applies
//! entries.

mod evaluation;
mod node;
mod policy;

pub use evaluation::{NodeState, Subject};
pub use node::{
    Body, BodyForm, BodyIx, Call, Case, Clause, Collect, Edge, EndAs, Foreach, Gather, Join, Jump, Leave, Node, NodeIx,
    NodeKind, Port, Reads, Receive, Repeat, Rest, ScopeOutput, Send, SendTo, Share, Stop, VarIx, VarRole, Variable,
    WaitTime, With,
};
pub use policy::{Backoff, Conflict, Jitter, Limit, Retry, Timeouts, code_matches};

/// Name of the signals that answer an `approval`. Documents and clients cannot use it.
pub const APPROVAL: &str = ".approval";

/// The compiled form of one workflow version.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub struct Program {
    /// All nodes; those of one body are contiguous and in document order.
    pub nodes: Vec<Node>,
    /// All bodies; index 0 is the root.
    pub bodies: Vec<Body>,
    /// All edges, grouped by source (see [`Node::edges`]).
    pub edges: Vec<Edge>,
    /// All declared variables, grouped by the body that declares them (see [`Body::vars`]).
    pub variables: Vec<Variable>,
    /// Timeouts of the whole execution; only `total_ms` is used.
    pub timeouts: Timeouts,
    /// 0 (last) to 9 (first); the default is 5.
    pub priority: u8,
    /// Names of the features that a cluster must have to run this version (see [`level_of`]).
    pub requires: Vec<Box<str>>,
}

/// The feature level from which on a cluster runs loops, `break`, `continue`, `end`, `race`, jumps back, `catch`,
/// `finally`, `compensate`, calls of other workflows, and signals.
pub const SCOPES_SINCE: u32 = 4;

/// The feature level from which on the state has settings that services share, and events name who requested them.
pub const SETTINGS_SINCE: u32 = 5;

/// The feature level from which on the engine follows pauses, weights, limits and quotas, and reports CPU time.
pub const POLICIES_SINCE: u32 = 6;

/// The highest feature level that this build knows.
pub const HIGHEST_LEVEL: u32 = 6;

/// Features by name, with the feature level of the cluster from which on it has them.
const FEATURES: [(&str, u32); 10] = [
    ("approvals", SETTINGS_SINCE),
    ("scopes", SCOPES_SINCE),
    ("calls", SCOPES_SINCE),
    ("signals", SCOPES_SINCE),
    ("undo", SCOPES_SINCE),
    ("stop", SCOPES_SINCE),
    ("limits", SCOPES_SINCE),
    ("rest", SCOPES_SINCE),
    ("join-when", SCOPES_SINCE),
    ("files", SCOPES_SINCE),
];

/// The feature level that a cluster needs for a feature; `None` if this build does not know it.
#[must_use]
pub fn level_of(feature: &str) -> Option<u32> {
    FEATURES.iter().find(|(name, _)| *name == feature).map(|(_, level)| *level)
}

impl Program {
    /// The feature level that a cluster needs to run this version; `None` if this build does not know one of its
    /// features.
    #[must_use]
    pub fn level(&self) -> Option<u32> {
        self.requires.iter().try_fold(1, |level, feature| Some(level.max(level_of(feature)?)))
    }

    /// The node at `ix`. Indices come from the same program, so they are always in range.
    #[must_use]
    pub fn node(&self, ix: NodeIx) -> &Node {
        &self.nodes[ix.0 as usize]
    }

    /// The body at `ix`.
    #[must_use]
    pub fn body(&self, ix: BodyIx) -> &Body {
        &self.bodies[ix.0 as usize]
    }

    /// Whether a node is the group that the compiler puts around a node with `catch` or `finally`. Both have the same
    /// id, and people see them as one node.
    #[must_use]
    pub fn is_own_group(&self, ix: NodeIx) -> bool {
        let node = self.node(ix);
        let NodeKind::Scope(body) = node.kind else { return false };
        let first = self.body(body).nodes.start;
        self.nodes.get(first as usize).is_some_and(|first| first.id == node.id)
    }

    /// Whether people see a node as one of the document. The others are in a group of their own, or stand for the output
    /// of a `catch` clause.
    #[must_use]
    pub fn is_in_document(&self, ix: NodeIx) -> bool {
        self.own_group_of(ix).is_none() && !self.node(ix).id.starts_with('.')
    }

    /// The group that the compiler has put around a node because of its `catch` or `finally`.
    #[must_use]
    pub fn own_group_of(&self, ix: NodeIx) -> Option<NodeIx> {
        let body = self.body(self.node(ix).body);
        body.owner.filter(|owner| body.handles.is_none() && self.is_own_group(*owner))
    }

    /// The edges that leave `ix`, in document order.
    #[must_use]
    pub fn edges_of(&self, ix: NodeIx) -> &[Edge] {
        let range = self.node(ix).edges.clone();
        &self.edges[range.start as usize..range.end as usize]
    }
}
