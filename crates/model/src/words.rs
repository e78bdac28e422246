//! The words of the language: those that are supported, and those that are reserved for later versions.

/// Node types.
#[rustfmt::skip]
pub(crate) const TYPES: [&str; 27] = [
    "group", "if", "switch", "set", "merge", "transform", "wait", "http", "process", "email", "llm", "sql", "kafka", "vm", "task", "foreach", "repeat", "race",
    "break", "continue", "end", "raise", "workflow", "receive", "send", "approval", "stop",
];

/// Node types that are also kinds of task.
pub(crate) const KINDS: [&str; 7] = ["email", "http", "kafka", "llm", "process", "sql", "vm"];

/// Returns the fields with which a node runs a built-in kind of task, in the shortest form.
#[must_use]
pub fn node_of_kind(kind: &str) -> serde_json::Value {
    match kind {
        "jq" => serde_json::json!({ "id": kind, "type": "transform", "engine": kind }),
        _ if KINDS.contains(&kind) => serde_json::json!({ "id": kind, "type": kind }),
        _ => serde_json::json!({ "id": kind, "type": "task", "kind": kind }),
    }
}

/// Node types that are not supported yet.
#[rustfmt::skip]
pub(crate) const TYPES_LATER: [&str; 2] = [
    "wasm", "container",
];

/// Fields that every node may have.
#[rustfmt::skip]
pub(crate) const NODE: [&str; 19] = [
    "id", "type", "name", "description", "labels", "needs", "join", "next", "when", "output", "set", "timeout",
    "fallback", "catch", "finally", "compensate", "concurrency", "rate", "circuit",
];

/// Fields that only some types of node have.
#[rustfmt::skip]
pub(crate) const NODE_SOME: [&str; 53] = [
    "with", "retry", "pool", "kind", "engine", "test", "then", "else", "mode", "cases", "default", "for", "at",
    "zone", "do", "nodes", "edges", "vars", "parallel", "slots", "finish", "maxSteps", "items", "batch", "maxFailures",
    "minSuccess", "collect", "while", "until", "times", "delay", "max", "of", "as", "code", "message", "detail",
    "workflow", "version", "signal", "key", "to", "keep", "from", "count", "broadcast", "rest",
    "users", "groups", "approvers", "notBy", "form", "escalate",
];

/// Fields of nodes that are not supported yet.
#[rustfmt::skip]
pub(crate) const NODE_LATER: [&str; 11] = [
    "cache", "budget", "slots", "priority", "background", "topic", "where", "allow", "undo",
    "link", "remind",
];

/// Whether a field is not supported yet for this type of node, although other types have it.
pub(crate) fn is_later(kind: &str, field: &str) -> bool {
    matches!((kind, field), ("repeat", "collect"))
}

/// Fields of the spec.
#[rustfmt::skip]
pub(crate) const SPEC: [&str; 17] = [
    "input", "vars", "do", "nodes", "edges", "output", "parallel", "timeout", "priority", "defaults", "requires",
    "maxSteps", "catch", "finally", "concurrency", "rate", "history",
];

/// Fields of the spec that are not supported yet.
#[rustfmt::skip]
pub(crate) const SPEC_LATER: [&str; 10] = [
    "triggers", "undo", "cleanupTimeout", "compensate", "retry", "fallback", "finish", "rest", "budget",
    "circuit",
];

/// Fields that a type of node has in addition to [`NODE`].
#[rustfmt::skip]
pub(crate) fn fields_of(kind: &str) -> &'static [&'static str] {
    match kind {
        "email" | "http" | "kafka" | "llm" | "process" | "sql" | "vm" => &["with", "retry", "pool"],
        "task" => &["kind", "with", "retry", "pool"],
        "transform" => &["with", "engine", "retry", "pool"],
        "if" => &["test", "then", "else", "vars", "retry"],
        "switch" => &["mode", "cases", "default", "else", "vars", "retry"],
        "wait" => &["for", "at", "zone", "until"],
        "group" => &["do", "nodes", "edges", "vars", "parallel", "retry", "finish", "rest", "maxSteps"],
        "race" => &["nodes", "edges", "vars", "parallel", "retry"],
        "repeat" => &[
            "while", "until", "times", "max", "delay", "do", "nodes", "edges", "vars", "parallel", "retry", "maxSteps",
            "rest",
        ],
        "foreach" => &[
            "items", "from", "batch", "parallel", "maxFailures", "minSuccess", "finish", "collect", "do", "nodes", "edges",
            "vars", "retry", "maxSteps", "rest",
        ],
        "break" | "continue" => &["of"],
        "end" => &["as"],
        "stop" => &["of", "as"],
        "raise" => &["code", "message", "detail"],
        "workflow" => &["workflow", "version", "with", "mode", "retry"],
        "receive" => &["signal", "key", "count"],
        "approval" => &["users", "groups", "approvers", "notBy", "form", "escalate"],
        "send" => &["signal", "with", "to", "key", "keep", "broadcast", "retry"],
        ADAPTER => &["with"],
        _ => &[],
    }
}

/// Internal node type for the `DATA_ADAPTER` of a low-code document. It is not part of the language.
pub(crate) const ADAPTER: &str = "data-adapter";

/// Ports that every node has.
pub(crate) const PORTS: [&str; 4] = ["ok", "error", "timeout", "ended"];

/// Names that ids and cases must not have: ports, values, and the reserved words of CEL. `loop` is allowed, because the
/// patterns of the language use it as an id.
#[rustfmt::skip]
pub(crate) const NOT_IDS: [&str; 28] = [
    "ok", "error", "timeout", "ended", "true", "false", "default", "approved", "rejected", "end", "as", "break", "const",
    "continue", "else", "for", "function", "if", "import", "in", "let", "package", "namespace", "null", "return", "var",
    "void", "while",
];

/// Names that expressions can use.
pub(crate) const ROOTS: [&str; 6] = ["input", "nodes", "vars", "output", "error", "execution"];

/// Names that expressions can use inside a loop or `finally`, each with the place where it exists.
pub(crate) const ROOTS_INSIDE: [(&str, &str); 5] = [
    ("item", "a 'foreach'"),
    ("index", "a 'foreach'"),
    ("round", "a 'repeat'"),
    ("last", "a 'repeat'"),
    ("outcome", "'finally'"),
];

/// Names that the condition of `finish` can use: numbers of items.
pub(crate) const ROOTS_OF_FINISH: [&str; 4] = ["done", "ok", "failed", "total"];

/// Names in expressions that are not supported yet.
pub(crate) const ROOTS_LATER: [&str; 3] = ["event", "cursor", "trigger"];

/// Fields of a node that expressions can read.
pub(crate) const VIEW: [&str; 6] = ["output", "state", "error", "attempts", "startedAt", "endedAt"];

/// Fields that expressions can read of a loop around them.
pub(crate) const VIEW_OF_LOOPS: [&str; 3] = ["item", "index", "round"];

/// Fields of a node that expressions cannot read yet.
pub(crate) const VIEW_LATER: [&str; 1] = ["errors"];

/// First segments of the error codes of the engine, which `raise` must not use.
#[rustfmt::skip]
pub(crate) const ENGINE_CODES: [&str; 17] = [
    "timeout", "worker", "expression", "input", "output", "limit", "foreach", "circuit", "concurrency", "approval",
    "workflow", "undo", "secret", "payload", "engine", "execution", "signal",
];

/// Fields of `execution` that expressions can read.
pub(crate) const EXECUTION: [&str; 6] = ["id", "workflow", "version", "namespace", "startedAt", "startedBy"];

/// Fields of `execution` that expressions cannot read yet.
pub(crate) const EXECUTION_LATER: [&str; 3] = ["labels", "parent", "depth"];
