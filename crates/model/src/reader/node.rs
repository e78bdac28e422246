//! Reads a node.

mod approval;
mod argument;
mod leave;
mod loops;
mod messages;

pub(super) use approval::connect;

use nova_program::{BodyForm, Join, Rest};

use super::fields::Fields;
use super::value::{TimeoutForm, short};
use super::{Defaults, Position, Reader, starts};
use crate::limits;
use crate::problem::codes;
use crate::report::did_you_mean;
use crate::syntax::{Body, Case, EdgeLine, Handlers, Node, What, Word};
use crate::tree::{Kind, Spot, Tree};
use crate::words;

/// Additional time of the limit of a single request, so that the timeout of the node expires first and is the one that
/// is reported.
const BEHIND_MS: u64 = 5_000;

impl Reader<'_> {
    pub(super) fn node<'t>(&mut self, tree: &'t Tree, position: Position, defaults: &Defaults<'t>) -> Option<Node<'t>> {
        let later = self.report.later();
        let mut fields = self.fields(tree, "a node")?;
        let id = match fields.take("id") {
            Some(tree) => self.id(tree, "id"),
            None => {
                self.missing(tree.at, "'id' of a node is missing");
                None
            }
        };
        // Without a valid id, the rest is still read to report its problems.
        let id = id.unwrap_or(Word { text: "", at: tree.at });
        let kind = self.kind(&mut fields, &id);
        let defaults_of = |kind: &str| defaults.iter().find(|(name, _)| *name == kind).map(|(_, fields)| *fields);
        let given = kind.and_then(defaults_of).unwrap_or_default();
        let get = |fields: &mut Fields<'t>, name: &str| {
            let own = fields.take(name);
            own.or_else(|| given.iter().find(|(key, _)| key.name == name).map(|(_, tree)| tree))
        };
        let mut node = Node::new(id, What::Broken);
        // Those of an approval are shown to the people who decide, and may have expressions.
        for name in ["name", "description"].into_iter().filter(|_| kind != Some("approval")) {
            if let Some(tree) = fields.take(name) {
                self.word(tree, name);
            }
        }
        if let Some(tree) = get(&mut fields, "labels") {
            self.labels(tree, "labels");
        }
        self.links(&mut fields, &mut node, position);
        node.when = fields.take("when");
        node.fallback = get(&mut fields, "fallback");
        let Some(kind) = kind else { return Some(node) };
        let timeout = get(&mut fields, "timeout");
        let retry = get(&mut fields, "retry");
        let with = get(&mut fields, "with");
        let pool = get(&mut fields, "pool");
        if let Some(tree) = fields.take("set") {
            node.set = self.entries(tree, "set");
        }
        // The output of a scope belongs to its body, and that of `end` to the execution.
        if !matches!(kind, "group" | "race" | "repeat" | "foreach" | "end") {
            node.output = get(&mut fields, "output");
        }
        // With an engine, a worker does the work.
        let works = kind == "task" || words::KINDS.contains(&kind) || fields.has("engine");
        self.some(&mut node, kind, works, [("with", with), ("retry", retry), ("pool", pool)]);
        if let Some(tree) = timeout {
            let form = if works { TimeoutForm::Work } else { TimeoutForm::Total };
            node.timeouts = self.timeouts(tree, form);
            node.timeout_at = Some(tree.at);
        }
        if matches!(kind, "break" | "continue" | "end" | "raise") {
            self.never_completes(kind, &node, timeout);
        }
        if kind != "foreach"
            && let Some(join) = fields.peek("join").filter(|join| join.as_text() == Some("each"))
        {
            self.misplaced(join.at, "'join: each' is for a foreach, which then runs once for each path");
        }
        let handlers = self.handlers(&mut fields, defaults);
        node.limits = self.limits(&mut fields);
        // Only groups have handlers and limits, so any other node with them gets a group around it.
        let needs_group = !handlers.is_empty() || !node.limits.is_empty();
        let wraps = kind != "group" && needs_group && self.admit(tree.at, 1);
        self.nesting += usize::from(wraps);
        if let Some(what) = self.what(kind, &mut fields, &node, pool, defaults, tree.at) {
            node.what = what;
        }
        self.nesting -= usize::from(wraps);
        let is_http = matches!(&node.what, What::Work { kind, .. } if kind == "http");
        let is_repeated = node.retry.as_ref().is_some_and(|retry| retry.most_attempts() > 1);
        if is_http && !is_repeated && node.timeouts.attempt_ms.is_none() {
            // A single request may take as long as the node. Without this limit, the limit of the worker would apply.
            node.timeouts.attempt_ms = node.timeouts.total_ms.map(|total| total + BEHIND_MS);
        }
        self.unused(&fields, kind);
        node.partial = self.report.later() > later;
        match &mut node.what {
            What::Broken => {}
            What::Group(body) => body.handlers = handlers,
            _ if wraps => return Some(wrapped(node, handlers)),
            _ => {}
        }
        Some(node)
    }

    /// Reads the fields that only some types of node have.
    fn some<'t>(&mut self, node: &mut Node<'t>, kind: &str, works: bool, fields: [(&str, Option<&'t Tree>); 3]) {
        for (name, tree) in fields {
            let Some(tree) = tree else { continue };
            let needs_engine = kind == "transform" && !works && name != "with";
            if needs_engine || !words::fields_of(kind).contains(&name) {
                let message = match name {
                    "with" => format!("nodes of type '{kind}' have no argument 'with'"),
                    "retry" => format!("'retry' has no meaning for nodes of type '{kind}'"),
                    _ => format!("'{name}' is for nodes that a worker runs"),
                };
                self.misplaced(tree.at, message);
                continue;
            }
            match name {
                "with" => node.with = Some(tree),
                "retry" => node.retry = self.retry(tree),
                _ => {}
            }
        }
    }

    fn kind<'t>(&mut self, fields: &mut Fields<'t>, id: &Word<'_>) -> Option<&'t str> {
        let Some(tree) = fields.take("type") else {
            if fields.has("do") || fields.has("nodes") {
                return Some("group");
            }
            self.missing(fields.at, format!("'type' of node '{}' is missing", id.text));
            return None;
        };
        let word = self.word(tree, "type")?;
        if words::TYPES.contains(&word.text) || (self.low_code && word.text == words::ADAPTER) {
            return Some(word.text);
        }
        self.unknown_type(word.text, word.at);
        None
    }

    /// Reads `needs`, `join` and `next`.
    fn links<'t>(&mut self, fields: &mut Fields<'t>, node: &mut Node<'t>, position: Position) {
        let (needs, join, next) = (fields.take("needs"), fields.take("join"), fields.take("next"));
        match position {
            Position::List => {
                for (name, tree) in [("needs", needs), ("join", join)] {
                    if let Some(tree) = tree {
                        self.misplaced(
                            tree.at,
                            format!("'{name}' belongs in a graph ('nodes'); a list always runs in order"),
                        );
                    }
                }
                node.next = next.and_then(|tree| self.word(tree, "next"));
            }
            Position::Graph => {
                if let Some(tree) = next {
                    self.misplaced(tree.at, "'next' belongs in a list ('do'); a graph uses 'needs'");
                }
                node.needs = needs.map(|tree| self.needs(tree)).unwrap_or_default();
                node.join_when = join.and_then(|tree| tree.get("when"));
                node.join = join.and_then(|tree| Some((self.join(tree)?, tree.at)));
            }
        }
    }

    fn needs<'t>(&mut self, tree: &'t Tree) -> Vec<EdgeLine<'t>> {
        let mut needs = Vec::new();
        for item in self.list(tree, "needs") {
            let Some(word) = self.word(item, "a need") else { continue };
            let (source, port) = match word.text.split_once('.') {
                Some((source, port)) => (source, Some(Word { text: port, at: word.at })),
                None => (word.text, None),
            };
            needs.push(EdgeLine { source: Word { text: source, at: word.at }, port, target: None });
        }
        needs
    }

    fn join(&mut self, tree: &Tree) -> Option<Join> {
        if !matches!(tree.kind, Kind::Map(_)) {
            return Some(match self.one_of(tree, "join", &["all", "every", "any", "each"], &[])? {
                "every" => Join::Every,
                // A loop with `each` begins with the first path.
                "any" | "each" => Join::Any,
                _ => Join::All,
            });
        }
        if tree.get("when").is_some() {
            let mut fields = self.fields(tree, "join")?;
            let (count, _) = (fields.take("count"), fields.take("when"));
            self.finish(&fields, "join", &["count", "when"], &[]);
            if let Some(count) = count {
                self.misplaced(count.at, "'join' has 'count' or 'when', not both");
            }
            return Some(Join::When);
        }
        Some(Join::Count(self.count(tree, "join", limits::PATHS as u64)? as u16))
    }

    /// Reads what an early end does with the rest.
    fn rest(&mut self, tree: &Tree, known: &[&'static str]) -> Option<Rest> {
        Some(match self.one_of(tree, "rest", known, &[])? {
            "wait" => Rest::Wait,
            "leave" => Rest::Leave,
            _ => Rest::Cancel,
        })
    }

    /// Reads `{ count: n }`.
    fn count(&mut self, tree: &Tree, what: &str, most: u64) -> Option<u64> {
        let mut fields = self.fields(tree, what)?;
        let count = fields.take("count");
        self.finish(&fields, what, &["count"], &["when"]);
        let Some(count) = count else {
            if fields.left().next().is_none() {
                self.missing(tree.at, format!("'count' of {what} is missing"));
            }
            return None;
        };
        self.whole(count, &format!("{what}.count"), 1, most)
    }

    fn what<'t>(
        &mut self,
        kind: &'t str,
        fields: &mut Fields<'t>,
        node: &Node<'t>,
        pool: Option<&'t Tree>,
        defaults: &Defaults<'t>,
        at: Spot,
    ) -> Option<What<'t>> {
        Some(match kind {
            _ if words::KINDS.contains(&kind) => {
                self.argument(kind, node.with, at);
                What::Work { kind: kind.to_owned(), pool: self.pool(pool) }
            }
            "task" => {
                let pool = self.pool(pool);
                match fields.take("kind") {
                    Some(tree) => {
                        let kind = self.name(tree, "kind of task", codes::UNKNOWN_KIND)?;
                        self.argument(kind.text, node.with, at);
                        What::Work { kind: kind.text.to_owned(), pool }
                    }
                    None => {
                        self.missing(at, "'kind' of a task is missing");
                        return None;
                    }
                }
            }
            // Without `set`, the step does nothing, but can be used to jump.
            "set" => What::Set,
            "merge" => What::Merge,
            "transform" if let Some(engine) = fields.take("engine") => {
                let kind = self.one_of(engine, "engine", &["jq"], &["jsonata"])?;
                self.argument(kind, node.with, at);
                What::Work { kind: kind.to_owned(), pool: self.pool(pool) }
            }
            "transform" => {
                if node.with.is_none() {
                    self.missing(at, "'with' of a transform is missing; it is the output of the node");
                }
                What::Transform
            }
            words::ADAPTER => What::Adapter,
            "if" => {
                let vars = fields.take("vars");
                let mut then = fields.take("then").and_then(|tree| self.steps(tree, defaults));
                let mut otherwise = fields.take("else").and_then(|tree| self.steps(tree, defaults));
                self.share_vars(vars, then.iter_mut().chain(otherwise.iter_mut()));
                let Some(test) = fields.take("test") else {
                    self.missing(at, "'test' of an if is missing");
                    return None;
                };
                What::If { test, then, otherwise }
            }
            "switch" => self.switch(fields, defaults, at)?,
            "wait" => self.wait(fields, at)?,
            "race" => self.race(fields, defaults, at)?,
            "repeat" => self.repeat(fields, defaults, at)?,
            "foreach" => self.foreach(fields, defaults, at)?,
            "break" => What::Break(self.loop_id(fields)?),
            "continue" => What::Continue(self.loop_id(fields)?),
            "end" => self.end(fields)?,
            "stop" => self.stop(fields, at)?,
            "raise" => self.raise(fields)?,
            "workflow" => self.call(fields, at)?,
            "receive" => self.receive(fields, at)?,
            "send" => self.send(fields, at)?,
            "approval" => self.approval(fields, at)?,
            _ => {
                let (finish, rest) = (fields.take("finish"), fields.take("rest"));
                let mut body = self.body(fields, defaults, &format!("node '{}'", node.id.text))?;
                if let (BodyForm::List, Some(finish)) = (body.form, finish) {
                    self.misplaced(finish.at, "'finish' belongs beside 'nodes'; a list ends with its last step");
                } else if let Some(finish) = finish {
                    body.finish = self.count(finish, "finish", body.nodes.len() as u64).unwrap_or(0) as u32;
                }
                if let (Some(rest), None) = (rest, finish) {
                    self.misplaced(rest.at, "'rest' of a group belongs beside 'finish'");
                } else if let Some(rest) = rest {
                    // In a graph, `join: { count: n }` lets the rest continue.
                    body.rest = self.rest(rest, &["cancel", "wait"]).unwrap_or_default();
                }
                What::Group(starts::evaluated(body))
            }
        })
    }

    fn pool(&mut self, tree: Option<&Tree>) -> String {
        let pool = tree.and_then(|tree| self.name(tree, "pool", codes::BAD_ID));
        pool.map_or_else(|| "default".to_owned(), |pool| pool.text.to_owned())
    }

    fn switch<'t>(&mut self, fields: &mut Fields<'t>, defaults: &Defaults<'t>, at: Spot) -> Option<What<'t>> {
        let mode = fields.take("mode").and_then(|tree| self.one_of(tree, "mode", &["first", "all"], &[]));
        let default = fields.take("default").and_then(|tree| self.id(tree, "name of a case"));
        let vars = fields.take("vars");
        let mut otherwise = fields.take("else").and_then(|tree| self.steps(tree, defaults));
        let Some(tree) = fields.take("cases") else {
            self.missing(at, "'cases' of a switch are missing");
            return None;
        };
        let items = self.list(tree, "cases");
        if items.is_empty() {
            self.missing(tree.at, "a switch needs at least one case");
            return None;
        }
        if items.len() >= limits::CASES {
            let message = format!("a switch has {} cases, at most {} are allowed", items.len(), limits::CASES - 1);
            self.report.error(codes::LIMIT, tree.at, message);
            return None;
        }
        let mut cases: Vec<Case<'t>> = Vec::new();
        for item in items {
            if let Some(case) = self.case(item, defaults) {
                let name = case.name.text;
                let first = cases.iter().map(|case| &case.name).chain(&default).find(|other| other.text == name);
                if let Some(first) = first {
                    let message = format!("the case '{name}' is defined twice, first in line {}", first.at.line);
                    self.report.error(codes::DUPLICATE_ID, case.name.at, message);
                }
                cases.push(case);
            }
        }
        let bodies = cases.iter_mut().filter_map(|case| case.body.as_mut()).chain(otherwise.as_mut());
        self.share_vars(vars, bodies);
        // Without the invalid cases, the numbers of the other cases would be wrong.
        if cases.len() < items.len() {
            return None;
        }
        let default = default.map_or("default", |word| word.text);
        Some(What::Switch { all: mode == Some("all"), cases, default, otherwise })
    }

    fn case<'t>(&mut self, tree: &'t Tree, defaults: &Defaults<'t>) -> Option<Case<'t>> {
        let mut fields = self.fields(tree, "a case")?;
        let name = match fields.take("name") {
            Some(tree) => self.id(tree, "name of a case"),
            None => {
                self.missing(tree.at, "'name' of a case is missing");
                None
            }
        };
        let when = fields.take("when");
        if when.is_none() {
            self.missing(tree.at, "'when' of a case is missing");
        }
        let next = fields.take("next").and_then(|tree| self.word(tree, "next"));
        let has_body = fields.has("do") || fields.has("nodes");
        let body = if has_body { self.body(&mut fields, defaults, "a case").map(starts::evaluated) } else { None };
        self.finish(
            &fields,
            "a case",
            &["name", "when", "do", "nodes", "edges", "vars", "output", "parallel", "maxSteps", "next"],
            &[],
        );
        Some(Case { name: name?, when: when?, body, next })
    }

    /// Adds the variables of an `if` or `switch` to each of its bodies, because only the bodies are scopes.
    fn share_vars<'b, 't: 'b>(&mut self, tree: Option<&'t Tree>, bodies: impl Iterator<Item = &'b mut Body<'t>>) {
        let Some(tree) = tree else { return };
        let vars = self.vars(tree);
        let mut shared = false;
        for body in bodies {
            let own = std::mem::replace(body, Body::list(Vec::new()));
            let vars = own.vars.into_iter().chain(vars.iter().cloned()).collect();
            *body = starts::evaluated(Body { vars, ..own });
            shared = true;
        }
        if !shared {
            self.misplaced(tree.at, "'vars' needs a body ('then', 'else', 'do' or 'nodes')");
        }
    }

    fn wait<'t>(&mut self, fields: &mut Fields<'t>, at: Spot) -> Option<What<'t>> {
        let (span, moment, zone) = (fields.take("for"), fields.take("at"), fields.take("zone"));
        if let Some(until) = fields.take("until") {
            if let Some(other) = span.or(moment).or(zone) {
                self.misplaced(other.at, "a wait has 'for', 'at' or 'until', and only one of them");
                return None;
            }
            return Some(What::WaitUntil(until));
        }
        match (span, moment) {
            (Some(span), None) => {
                if let Some(zone) = zone {
                    self.misplaced(zone.at, "'zone' belongs to 'at'");
                }
                if !span.as_text().is_some_and(|text| text.contains("${")) {
                    self.duration(span, "for", true, limits::TIMEOUT_MS)?;
                }
                Some(What::WaitFor(span))
            }
            (None, Some(moment)) => {
                if matches!(moment.kind, Kind::Map(_)) {
                    let message = "'at' with a cron expression is not yet supported here";
                    self.report.error(codes::NEEDS_FEATURE, moment.at, message);
                    return None;
                }
                self.moment(moment, zone)?;
                Some(What::WaitAt { at: moment, zone })
            }
            (Some(_), Some(moment)) => {
                self.misplaced(moment.at, "a wait has 'for' or 'at', not both");
                None
            }
            (None, None) => {
                self.missing(at, "a wait needs 'for', 'at' or 'until'");
                None
            }
        }
    }

    /// Checks a time without expressions.
    fn moment(&mut self, at: &Tree, zone: Option<&Tree>) -> Option<()> {
        let text = self.word(at, "at")?;
        let zone = match zone {
            Some(tree) => Some(self.word(tree, "zone")?),
            None => None,
        };
        if text.text.contains("${") || zone.as_ref().is_some_and(|zone| zone.text.contains("${")) {
            return Some(());
        }
        if let Err(message) = nova_expression::moment_to_ms(text.text, zone.map(|zone| zone.text)) {
            self.report.error(codes::WRONG_TYPE, at.at, message);
            return None;
        }
        Some(())
    }

    fn unused(&mut self, fields: &Fields<'_>, kind: &str) {
        let own = words::fields_of(kind);
        let mut known: Vec<&str> = words::NODE.iter().chain(own).copied().collect();
        known.sort_unstable();
        // If a known field is left, the reader has stopped at another problem of the node.
        for key in fields.left().filter(|key| !known.contains(&key.name.as_str())) {
            let name = key.name.as_str();
            if words::NODE_LATER.contains(&name) || words::is_later(kind, name) {
                let message = format!("'{name}' of a node is not yet supported here");
                self.report.error(codes::NEEDS_FEATURE, key.at, message);
            } else if kind == "vm" && (name == "migrate" || name.starts_with("maxDowntime")) {
                self.misplaced(key.at, "'migrate' and 'maxDowntimeMs' belong in 'with'".to_owned());
            } else if words::NODE_SOME.contains(&name) {
                self.misplaced(key.at, format!("nodes of type '{kind}' have no '{name}'"));
            } else {
                let help = did_you_mean(name, known.iter().copied().chain(words::NODE_LATER));
                let message = format!("unknown field '{}'", short(name));
                self.report.error_with(codes::UNKNOWN_FIELD, key.at, message, help);
            }
        }
    }
}

/// Puts a group with the handlers around a node. Both have the same id. What decides whether the node starts, and what
/// follows it, belongs to the group.
fn wrapped<'t>(mut node: Node<'t>, handlers: Handlers<'t>) -> Node<'t> {
    let mut group = Node::new(node.id.clone(), What::Broken);
    group.needs = std::mem::take(&mut node.needs);
    group.join = node.join.take();
    group.join_when = node.join_when.take();
    group.next = node.next.take();
    group.when = node.when.take();
    group.set = std::mem::take(&mut node.set);
    group.fallback = node.fallback.take();
    group.limits = std::mem::take(&mut node.limits);
    if !group.limits.is_empty() {
        // The time also limits how long the node waits before it begins.
        group.timeouts.total_ms = node.timeouts.total_ms;
        group.timeout_at = node.timeout_at;
    }
    group.partial = node.partial;
    group.what = What::Group(Body { handlers, wraps: true, ..Body::list(vec![node]) });
    group
}

#[cfg(test)]
mod tests {
    use crate::{Format, compile, parse};

    #[test]
    fn one_request_may_take_as_long_as_its_node() {
        let attempt_ms = |fields: &str| {
            let node = format!("{{ id: a, type: http, with: {{ url: \"https://x.test\" }}, {fields} }}");
            let source = format!(
                "apiVersion: nova/v1\nkind: Workflow\nmetadata: {{ name: x }}\nspec: {{ timeout: 1h, do: [ {node} ] }}"
            );
            let document = parse(source.as_bytes(), "x", Format::Yaml).expect("YAML");
            compile(&document).expect("a workflow").program.nodes[0].timeouts.attempt_ms
        };
        assert_eq!(attempt_ms("timeout: 2m"), Some(120_000 + super::BEHIND_MS));
        assert_eq!(attempt_ms("timeout: { attempt: 45s, total: 2m }"), Some(45_000));
        // Repeated requests share the time of their node. The limit of the worker leaves time for the next attempt.
        assert_eq!(attempt_ms("timeout: 2m, retry: 3"), None);
        assert_eq!(attempt_ms("timeout: 2m, retry: 1"), attempt_ms("timeout: 2m"));
        assert_eq!(attempt_ms(""), None);
    }
}
