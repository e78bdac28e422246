//! Runs a workflow without a cluster, with mocked tasks and skipped time, and checks what comes of it.
//!
//! Owns: the format of tests, and an engine with simulated workers.
//! Must not know: files and networks. API servers run the tests of their users.

mod difference;
mod file;
mod requests;
mod simulation;

use std::time::Instant;

use nova_model::Compiled;
use nova_program::NodeKind;

use file::Expected;
pub use file::{Test, TestFile};
pub use simulation::Ended;

/// The end of the execution, and all that differs from what is expected.
/// With a deadline, its memory is limited too.
#[must_use]
pub fn judge(compiled: &Compiled, test: &Test, deadline: Option<Instant>) -> (Option<Ended>, Vec<String>) {
    if let Err(wrong) = compiled.check_input(test.input.to_string().as_bytes()) {
        return (None, wrong.into_iter().map(|it| format!("input{}: {}", it.pointer, it.message)).collect());
    }
    match simulation::run(compiled, test, deadline) {
        Ok(ended) => {
            let problems = differences(&test.expect, &ended);
            (Some(ended), problems)
        }
        Err(why) => (None, vec![why]),
    }
}

/// Ids that no node of the workflow has, and mocks of nodes that no worker runs.
#[must_use]
pub fn unknown(compiled: &Compiled, test: &Test) -> Vec<String> {
    let ids: Vec<&str> = compiled.program.nodes.iter().map(|node| &*node.id).collect();
    let Expected { path, nodes, attempts, .. } = &test.expect;
    let named = test.mocks.keys().map(|id| ("mocks", id));
    let named = named.chain(path.iter().flatten().map(|id| ("expect.path", id)));
    let named = named.chain(nodes.keys().map(|id| ("expect.nodes", id)));
    let named = named.chain(attempts.keys().map(|id| ("expect.attempts", id)));
    let missing = named.filter(|(_, id)| !ids.contains(&id.as_str()));
    let missing = missing.map(|(field, id)| {
        let like = |near: &str| strsim::jaro(&near.to_lowercase(), &id.to_lowercase());
        let near = ids.iter().max_by(|a, b| like(a).total_cmp(&like(b))).filter(|near| like(near) > 0.7);
        let hint = near.map(|near| format!(", did you mean '{near}'?")).unwrap_or_default();
        format!("{field}: there is no node '{id}'{hint}")
    });
    let tasks: Vec<&str> = compiled
        .program
        .nodes
        .iter()
        .filter(|node| node.is_work() || matches!(node.kind, NodeKind::Call(_)))
        .map(|node| &*node.id)
        .collect();
    let others = compiled.program.nodes.iter().filter(|node| !tasks.contains(&&*node.id));
    let no_tasks = others.filter(|node| test.mocks.contains_key(&*node.id));
    let no_tasks = no_tasks.map(|node| format!("mocks: the node '{}' is not a task, so it runs as it is", node.id));
    missing.chain(no_tasks).collect()
}

fn differences(expected: &Expected, ended: &Ended) -> Vec<String> {
    let mut problems = Vec::new();
    let mut compare = |what: &str, wanted: &str, found: &str| {
        if wanted != found {
            problems.push(format!("{what}: expected {wanted}, found {found}"));
        }
    };
    let error = ended.error.as_ref().map_or("none", |(code, _)| code);
    let state = expected.state.as_deref().unwrap_or(if expected.error.is_some() { "FAILED" } else { "COMPLETED" });
    compare("state", state, ended.state);
    if let Some(wanted) = &expected.error {
        compare("error", wanted, error);
    }
    if let Some(path) = &expected.path {
        compare("path", &path.join(", "), &ended.path.join(", "));
    }
    for (id, wanted) in &expected.nodes {
        compare(&format!("nodes.{id}"), wanted, ended.nodes.get(id).copied().unwrap_or("not reached"));
    }
    for (id, wanted) in &expected.attempts {
        let found = ended.attempts.get(id).copied().unwrap_or(0);
        compare(&format!("attempts.{id}"), &wanted.to_string(), &found.to_string());
    }
    if let Some(output) = &expected.output {
        difference::find("output", output, &ended.output, &mut problems);
    }
    // Whoever expected something else wants to know why it failed.
    if let (false, Some((code, message))) = (problems.is_empty(), &ended.error) {
        let message = if message.is_empty() { String::new() } else { format!(": {message}") };
        problems.push(format!("the execution failed with {code}{message}"));
    }
    problems
}

#[cfg(test)]
mod tests;
