//! The states of the outermost nodes in the recent runs of a workflow.

use std::collections::HashMap;

use axum::Json;
use axum::extract::{Path, State};
use nova_history::Filter;
use nova_program::BodyIx;
use serde::Serialize;
use utoipa::ToSchema;

use crate::problem::Problem;
use crate::state::{App, Namespace};
use crate::view::{Nodes, hex, moment};

const RUNS: u32 = 25;
const NODES: usize = 100;
/// Of a long execution, only so many events at its beginning and at its end are read.
const EVENTS: u32 = 500;

#[derive(Serialize, ToSchema)]
pub(crate) struct GridBody {
    /// The first 100 nodes of the newest version.
    nodes: Vec<String>,
    /// The newest 25 executions.
    runs: Vec<GridRun>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GridRun {
    id: String,
    state: String,
    started_at: String,
    /// One for each node. It is empty if the version has no such node, or the execution is too long to know it.
    states: Vec<String>,
}

/// The states of the outermost nodes in the recent executions.
#[utoipa::path(get, path = "/api/v1/workflows/{name}/grid", tag = "console", operation_id = "runGrid",
    params(("name" = String, Path)), responses((status = 200, body = GridBody), (status = 404, body = Problem)))]
pub(crate) async fn get(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<Json<GridBody>, Problem> {
    let newest = app.workflows.get(&namespace, &name, None).await?;
    let program = &newest.compiled.program;
    let ids = program.body(BodyIx::ROOT).nodes.clone().map(|node| program.nodes[node as usize].id.to_string());
    let mut grid = GridBody { nodes: ids.filter(|id| !id.starts_with('.')).take(NODES).collect(), runs: Vec::new() };
    for row in app.history.list(&Filter { namespace, workflow: Some(name), limit: RUNS, ..Filter::default() }).await? {
        let version = app.workflows.of_execution(&row.namespace, &row.workflow, row.version).await?;
        let (mut nodes, mut page) =
            (Nodes::new(&version.compiled.program), app.history.events(&row.id, 0, EVENTS).await?);
        if page.more {
            page.rows.extend(app.history.events(&row.id, row.events.saturating_sub(EVENTS.into()), EVENTS).await?.rows);
        }
        nodes.enter(0, 0, 0, 0);
        page.rows.iter().for_each(|entry| nodes.add(entry));
        let known = nodes.finish().0.into_iter().filter(|it| it.scope == 0 && (!page.more || it.ended_at.is_some()));
        let mut known: HashMap<_, _> = known.map(|it| (it.path, it.state.replace("QUEUED", "WAITING"))).collect();
        let states = grid.nodes.iter().map(|id| known.remove(id).unwrap_or_default()).collect();
        grid.runs.push(GridRun { id: hex(&row.id), state: row.state, started_at: moment(row.started_at_ms), states });
    }
    Ok(Json(grid))
}
