//! Says why an execution or a node does not run.

mod sentences;

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Query, State};
use nova_client::Repeat;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use self::sentences::Facts;
use crate::access::keys::now_ms;
use crate::handlers::executions::{Known, find};
use crate::problem::Problem;
use crate::state::{App, Id, Namespace, PATIENCE};
use crate::view::{self, Paths};

/// Maximum number of nodes in a response.
const MOST: usize = 100;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExplainQuery {
    /// Id or path of a node. The default is all nodes that have begun and not ended.
    node: Option<String>,
}

/// What an execution or a node does.
#[derive(Serialize, ToSchema)]
pub(crate) struct Finding {
    /// Path of the node; empty for the execution.
    node: String,
    /// Stable code, such as `slot`, `limit`, `pause`, `timer` or `signal`.
    reason: &'static str,
    /// The rest of a sentence that begins with the execution or node.
    text: String,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Explanation {
    /// The first one is about the execution.
    findings: Vec<Finding>,
    /// Number of nodes beyond the first 100.
    omitted: usize,
}

fn only(reason: &'static str, text: String) -> Explanation {
    Explanation { findings: vec![Finding { node: String::new(), reason, text }], omitted: 0 }
}

/// Why an execution or one of its nodes does not run.
#[utoipa::path(get, path = "/api/v1/executions/{id}/explain", tag = "executions", params(("id" = String, Path), ExplainQuery),
    responses((status = 200, body = Explanation), (status = 404, body = Problem)))]
pub(crate) async fn explain(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Id(id): Id,
    Query(ExplainQuery { node: wanted }): Query<ExplainQuery>,
) -> Result<Json<Explanation>, Problem> {
    if let Known::Ended(row) = find(&app, &namespace, id).await? {
        let error = view::row(&row, 0).error.map(|it| format!(": {} {}", it.code, it.message)).unwrap_or_default();
        return Ok(Json(only("ended", format!("has ended as {}{error}", row.state.to_lowercase()))));
    }
    let asking = app.coordinators.call(PATIENCE, Repeat::Read, |mut member| async move {
        let execution = nova_wire::execution_bytes(id);
        member.get_execution(v1::GetExecutionRequest { execution, without_nodes: false, with_waits: true }).await
    });
    let (answer, workers) = tokio::try_join!(asking, app.coordinators.workers())?;
    let Some(execution) = answer.execution else { return Ok(Json(only("ended", "has just ended".into()))) };
    let waits = answer.waits.ok_or_else(|| Problem::unavailable("the coordinators have to be upgraded first"))?;
    let version = app.workflows.of_execution(&namespace, &execution.workflow, execution.version).await?;
    let program = &version.compiled.program;
    let facts = Facts { execution: &execution, program, workers: &workers, pools: &app.pools, now: now_ms() };
    let (reason, text) = facts.execution(&waits);
    let (mut all, mut paths) = (only(reason, text), Paths::default());
    let waits: BTreeMap<_, _> = waits.nodes.iter().map(|it| ((it.scope, it.node), it)).collect();
    for scope in &execution.scopes {
        paths.enter(scope.scope, scope.body, scope.parent, scope.index);
        for node in &scope.nodes {
            let (wait, path) = (waits.get(&(scope.scope, node.node)), || paths.of(program, scope.scope, node.node));
            let is_named = |name: &String| *name == *program.nodes[node.node as usize].id || *name == path();
            if !wanted.as_ref().map_or(wait.is_some(), is_named) {
                continue;
            } else if all.findings.len() > MOST {
                all.omitted += 1;
                continue;
            }
            let ((reason, text), node) = (facts.node(scope, node, wait.copied()), path());
            // A node with limits or handlers is inside a group of the same name.
            all.findings.retain(|it| it.node != node || it.reason != "body");
            all.findings.push(Finding { node, reason, text });
        }
    }
    if let Some(node) = wanted.filter(|_| all.findings.len() == 1) {
        if !program.nodes.iter().any(|it| node.rsplit('/').next() == Some(&it.id)) {
            return Err(Problem::not_found(&format!("node {node}")));
        }
        all.findings.push(Finding { node, reason: "order", text: "is in a body that does not run now".into() });
    }
    Ok(Json(all))
}
