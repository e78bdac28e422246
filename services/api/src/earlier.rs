//! The results that a new run of an execution keeps from an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use nova_program::{BodyForm, BodyIx, NodeIx, NodeKind, Program};
use nova_wire::v1;
use serde_json::Value;

/// What became of the nodes of the outermost scope.
#[derive(Default)]
pub(crate) struct Earlier {
    /// Output and chosen cases of the nodes that completed.
    completed: BTreeMap<NodeIx, (v1::Payload, u64)>,
    skipped: BTreeSet<NodeIx>,
    /// Variables of the execution that were written, in order, each with the node that did it.
    sets: Vec<(Option<NodeIx>, u32, v1::Payload)>,
    /// Whether the execution completed. Otherwise, everything that can be undone was undone.
    is_completed: bool,
    /// Nodes that are new or different in another version.
    changed: BTreeSet<NodeIx>,
}

impl Earlier {
    /// Takes the next event of the execution.
    pub(crate) fn take(&mut self, program: &Program, event: v1::ExecutionEvent) {
        use v1::execution_event::Kind;
        match event.kind {
            Some(Kind::VarSet(set)) if set.scope == 0 => {
                self.sets.push((None, set.var, set.value.unwrap_or_default()));
            }
            Some(Kind::NodeCompleted(it)) => {
                let place = it.node.unwrap_or_default();
                // The variables that a node sets are written right before it completes.
                let by = outermost(program, NodeIx(place.node));
                self.sets.iter_mut().filter(|(node, ..)| node.is_none()).for_each(|(node, ..)| *node = by);
                if place.scope == 0 {
                    self.completed.insert(NodeIx(place.node), (it.output.unwrap_or_default(), it.cases));
                }
            }
            Some(Kind::NodeSkipped(place)) if place.scope == 0 => drop(self.skipped.insert(NodeIx(place.node))),
            Some(Kind::NodeFailed(it)) if it.node.is_some_and(|place| place.scope == 0) => {
                self.completed.remove(&NodeIx(it.node.unwrap_or_default().node));
            }
            Some(Kind::Ended(v1::Outcome { kind: Some(v1::outcome::Kind::Completed(_)) })) => self.is_completed = true,
            _ => {}
        }
    }

    /// Makes these the results of another version, as far as its nodes are the same. Each comes with its document.
    pub(crate) fn carry_over(
        &mut self,
        (old, old_document): (&Program, &Value),
        (new, new_document): (&Program, &Value),
    ) {
        let (before, now) = (definitions(old, old_document), definitions(new, new_document));
        let mut moved = BTreeMap::new();
        for (id, (node, definition)) in now {
            match before.get(id).filter(|(_, known)| *known == definition) {
                Some((earlier, _)) => _ = moved.insert(*earlier, node),
                None => _ = self.changed.insert(node),
            }
        }
        let node = |earlier: NodeIx| moved.get(&earlier).copied();
        let var = |earlier: u32| {
            new.body(BodyIx::ROOT)
                .vars
                .clone()
                .find(|var| new.variables[*var as usize].name == old.variables[earlier as usize].name)
        };
        self.completed =
            std::mem::take(&mut self.completed).into_iter().filter_map(|(at, it)| Some((node(at)?, it))).collect();
        self.skipped = self.skipped.iter().copied().filter_map(node).collect();
        self.sets = self.sets.drain(..).filter_map(|(by, at, value)| Some((node(by?), var(at)?, value))).collect();
    }

    /// The results to keep. With `from`, that node and all that follow run again; otherwise those that did not complete,
    /// and all that follow them. What was undone always runs again.
    pub(crate) fn kept(self, program: &Program, from: Option<NodeIx>) -> v1::submit::Earlier {
        let root = program.body(BodyIx::ROOT);
        let runs_again = |node: &NodeIx| {
            let is_undone = !self.is_completed && self.completed.contains_key(node) && can_be_undone(program, *node);
            let leaves = matches!(program.node(*node).kind, NodeKind::Leave(_)) && self.completed.contains_key(node);
            let has_ended = self.completed.contains_key(node) || self.skipped.contains(node);
            self.changed.contains(node) || is_undone || leaves || from.map_or(!has_ended, |from| *node == from)
        };
        let again = following(program, root.nodes.clone().map(NodeIx).filter(runs_again).collect());
        let is_kept = |node: &NodeIx| !again.contains(node);
        let sets = self.sets.into_iter().filter(|(node, ..)| node.is_some_and(|node| is_kept(&node)));
        let vars: BTreeMap<u32, v1::Payload> = sets.map(|(_, var, value)| (var, value)).collect();
        let name = |var: u32| program.variables.get(var as usize).map(|var| var.name.to_string()).unwrap_or_default();
        // The steps that a list has jumped over are skipped.
        let steps = root.nodes.clone().map(NodeIx).filter(|node| is_kept(node) && root.form == BodyForm::List);
        let skipped: BTreeSet<_> = steps.chain(self.skipped).filter(is_kept).collect();
        let skipped = skipped.into_iter().filter(|node| !self.completed.contains_key(node)).map(|node| (node, None, 0));
        let completed = self.completed.iter().filter(|(node, _)| is_kept(node));
        let completed = completed.map(|(node, (output, cases))| (*node, Some(output.clone()), *cases));
        v1::submit::Earlier {
            nodes: completed
                .chain(skipped)
                .map(|(node, output, cases)| v1::submit::earlier::Node {
                    id: program.node(node).id.to_string(),
                    output,
                    cases,
                })
                .collect(),
            vars: vars
                .into_iter()
                .map(|(var, value)| v1::submit::earlier::Var { name: name(var), value: Some(value) })
                .collect(),
        }
    }
}

/// The outermost nodes by id, each with what its result depends on: the initial variables, its own text, and its edges.
fn definitions<'a>(program: &'a Program, document: &'a Value) -> BTreeMap<&'a str, (NodeIx, Vec<&'a Value>)> {
    let (spec, own) = (&document["spec"], program.body(BodyIx::ROOT).nodes.clone().map(NodeIx));
    let mut all: BTreeMap<_, _> = own.map(|node| (&*program.node(node).id, (node, vec![&spec["vars"]]))).collect();
    for (list, field) in [("do", "id"), ("nodes", "id"), ("edges", "target")] {
        for part in spec[list].as_array().into_iter().flatten() {
            all.entry(part[field].as_str().unwrap_or_default()).and_modify(|(_, parts)| parts.push(part));
        }
    }
    all
}

/// The node of the outermost scope that is or contains a node.
fn outermost(program: &Program, mut node: NodeIx) -> Option<NodeIx> {
    loop {
        let body = program.nodes.get(node.0 as usize)?.body;
        if body == BodyIx::ROOT {
            return Some(node);
        }
        node = program.body(body).owner?;
    }
}

/// Whether a node or anything in it has steps that undo it.
fn can_be_undone(program: &Program, node: NodeIx) -> bool {
    let undoes = program.bodies.iter().filter(|body| body.undo.is_some());
    undoes.filter_map(|body| outermost(program, body.owner?)).any(|owner| owner == node)
}

/// These nodes and all that run after them.
fn following(program: &Program, first: Vec<NodeIx>) -> BTreeSet<NodeIx> {
    let root = program.body(BodyIx::ROOT);
    if root.form == BodyForm::List {
        let first = first.iter().min().map_or(root.nodes.end, |node| node.0);
        return (first..root.nodes.end).map(NodeIx).collect();
    }
    let (mut all, mut waiting) = (BTreeSet::new(), first);
    while let Some(node) = waiting.pop() {
        if all.insert(node) {
            waiting.extend(program.edges_of(node).iter().map(|edge| edge.target));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(spec: &str) -> Program {
        let source = format!(
            "apiVersion: nova/v1\nkind: Workflow\nmetadata: {{ name: x }}\nspec:\n  timeout: 1m\n  vars: {{ v: 0 }}\n{spec}"
        );
        let document = nova_model::parse(source.as_bytes(), "x", nova_model::Format::Yaml).expect("YAML");
        nova_model::compile(&document).expect("a workflow").program
    }

    fn json(text: &'static str) -> Option<v1::Payload> {
        Some(v1::Payload { kind: Some(v1::payload::Kind::Inline(text.into())) })
    }

    fn kept(program: &Program, completed: &[&str], from: Option<&str>) -> (Vec<String>, usize) {
        let mut earlier = Earlier::default();
        let find = |id: &str| program.nodes.iter().position(|node| &*node.id == id).expect("a node") as u32;
        for id in completed {
            let set = v1::execution_event::VarSet { scope: 0, var: 0, value: json("1") };
            let node = Some(v1::NodeRef { scope: 0, node: find(id), visit: 1 });
            let done = v1::execution_event::NodeCompleted { node, output: json("2"), ..Default::default() };
            for kind in [v1::execution_event::Kind::VarSet(set), v1::execution_event::Kind::NodeCompleted(done)] {
                earlier.take(program, v1::ExecutionEvent { kind: Some(kind), ..Default::default() });
            }
        }
        let kept = earlier.kept(program, from.map(|id| NodeIx(find(id))));
        let completed = kept.nodes.into_iter().filter(|node| node.output.is_some());
        (completed.map(|node| node.id).collect(), kept.vars.len())
    }

    #[test]
    fn a_list_runs_again_from_the_first_step_that_did_not_complete() {
        let it = program("  do: [ { id: a, type: set }, { id: b, type: set }, { id: c, type: set } ]");
        assert_eq!(kept(&it, &["a", "b"], None), (vec!["a".into(), "b".into()], 1));
        assert_eq!(kept(&it, &["a", "b", "c"], Some("b")), (vec!["a".into()], 1));
        assert_eq!(kept(&it, &["a", "b", "c"], Some("a")), (vec![], 0));
    }

    #[test]
    fn a_graph_runs_again_what_follows() {
        let it = program(
            "  nodes: [ { id: a, type: set }, { id: b, type: set }, { id: c, type: set, needs: [a] }, { id: d, type: set, needs: [b.ended] } ]",
        );
        assert_eq!(kept(&it, &["a", "c", "d"], None).0, ["a", "c"]);
        assert_eq!(kept(&it, &["a", "b", "c", "d"], Some("a")).0, ["b", "d"]);
    }

    #[test]
    fn what_was_undone_runs_again() {
        let it = program("  do: [ { id: a, type: set, compensate: [ { id: b, type: set } ] }, { id: c, type: set } ]");
        assert_eq!(kept(&it, &["a"], None).0, [""; 0]);
    }

    #[test]
    fn skipped_steps_stay_skipped_and_ends_are_not_kept() {
        let it = program("  do: [ { id: a, type: set }, { id: b, type: end, when: input.x }, { id: c, type: set } ]");
        assert_eq!(kept(&it, &["a", "b"], None).0, ["a"]);
        let it = program(
            "  do: [ { id: a, type: set }, { id: g, do: [ { id: b, type: set, compensate: [ { id: u, type: set } ] } ] }, { id: c, type: set } ]",
        );
        assert_eq!(kept(&it, &["a", "g"], Some("c")).0, ["a"]);
    }
}
