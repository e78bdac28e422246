//! All routes of the API, each with the permission that it needs.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use nova_access::Permission;

use crate::access::oidc::login;
use crate::access::{Needs, Route, Routes, session};
use crate::approvals;
use crate::handlers::{
    bulk, cluster, executions, file, keys, kinds, language, log, namespaces, pauses, payload, rerun, secrets, signals,
    submit, suspend, watch, workflows,
};
use crate::machines::{handlers as machines, hosts};
use crate::openapi;
use crate::pools::handlers as pools;
use crate::problem::Problem;
use crate::usage::{self, quotas};
use crate::webhooks;
use crate::{console, drafts, explain};

pub(crate) fn api() -> Routes {
    use Needs::{Identity, InCluster, InNamespace, Nothing};
    use Permission as May;
    Routes::under("/api/v1")
        .post("/workflows", InNamespace(May::WorkflowsWrite), workflows::apply)
        .get("/workflows", InNamespace(May::WorkflowsRead), workflows::list)
        .post("/workflows/validate", Identity, workflows::validate)
        .get("/workflows/{name}", InNamespace(May::WorkflowsRead), workflows::get)
        .delete("/workflows/{name}", InNamespace(May::WorkflowsWrite), workflows::delete)
        .post("/executions", InNamespace(May::ExecutionsStart), submit::submit)
        .get("/executions", InNamespace(May::ExecutionsRead), executions::list)
        .post("/executions/batch", InNamespace(May::ExecutionsStart), submit::batch)
        .post("/executions/bulk", InNamespace(May::ExecutionsControl), bulk::bulk)
        .get("/executions/{id}", InNamespace(May::ExecutionsRead), executions::get)
        .delete("/executions/{id}", InNamespace(May::ExecutionsErase), executions::erase)
        .post("/executions/{id}/cancel", InNamespace(May::ExecutionsControl), executions::cancel)
        .get("/executions/{id}/events", InNamespace(May::ExecutionsRead), executions::events)
        .get("/executions/{id}/payloads/{hash}", InNamespace(May::ExecutionsRead), payload::get)
        .get("/executions/{id}/files/{name}", InNamespace(May::ExecutionsRead), file::get)
        .get("/executions/{id}/logs", InNamespace(May::ExecutionsRead), log::get)
        .post("/executions/{id}/rerun", InNamespace(May::ExecutionsControl), rerun::rerun)
        .get("/executions/{id}/result", InNamespace(May::ExecutionsRead), executions::result)
        .post("/executions/{id}/resume", InNamespace(May::ExecutionsControl), suspend::resume)
        .post("/executions/{id}/suspend", InNamespace(May::ExecutionsControl), suspend::suspend)
        .get("/executions/{id}/watch", InNamespace(May::ExecutionsRead), watch::watch)
        // The nodes say who may answer.
        .get("/approvals", InNamespace(May::ExecutionsRead), approvals::list)
        .get("/approvals/{id}", InNamespace(May::ExecutionsRead), approvals::get)
        .post("/approvals/{id}", InNamespace(May::ExecutionsRead), approvals::answer)
        .post("/signals", InNamespace(May::ExecutionsControl), signals::send)
        .post("/machines", InNamespace(May::MachinesWrite), machines::create)
        .get("/machines", InNamespace(May::MachinesRead), machines::list)
        .get("/machines/{name}", InNamespace(May::MachinesRead), machines::get)
        .get("/machines/{name}/placement", InNamespace(May::MachinesRead), machines::placement)
        .get("/machines/{name}/console", InNamespace(May::MachinesRead), machines::console)
        .post("/machines/{name}/start", InNamespace(May::MachinesControl), machines::start)
        .post("/machines/{name}/stop", InNamespace(May::MachinesControl), machines::stop)
        .post("/machines/{name}/suspend", InNamespace(May::MachinesControl), machines::suspend)
        .delete("/machines/{name}", InNamespace(May::MachinesWrite), machines::delete)
        .post("/machines/{name}/migrate", InNamespace(May::MachinesControl), machines::migrate)
        .delete("/machines/{name}/migrate", InNamespace(May::MachinesControl), machines::cancel_migration)
        .post("/machines/{name}/snapshots", InNamespace(May::MachinesControl), machines::snapshot)
        .delete("/machines/{name}/snapshots/{id}", InNamespace(May::MachinesWrite), machines::delete_snapshot)
        .post("/machines/{name}/restore", InNamespace(May::MachinesWrite), machines::restore)
        .post("/machines/{name}/clone", InNamespace(May::MachinesWrite), machines::clone)
        .post("/machines/{name}/resize", InNamespace(May::MachinesWrite), machines::resize)
        .get("/machine-hosts", InCluster(May::WorkersRead), hosts::list)
        .post("/machine-hosts/{name}", InCluster(May::WorkersDrain), hosts::set)
        .delete("/machine-hosts/{name}", InCluster(May::WorkersDrain), hosts::delete)
        .get("/machine-hosts/{name}/drain", InCluster(May::WorkersDrain), hosts::drain)
        .post("/triggers", InNamespace(May::TriggersWrite), cluster::put_trigger)
        .get("/triggers", InNamespace(May::TriggersRead), cluster::triggers)
        .get("/triggers/{id}", InNamespace(May::TriggersRead), cluster::trigger)
        .delete("/triggers/{id}", InNamespace(May::TriggersWrite), cluster::delete_trigger)
        .get("/workflows/{name}/source", InNamespace(May::WorkflowsRead), workflows::versions::source)
        .get("/workflows/{name}/versions", InNamespace(May::WorkflowsRead), workflows::versions::list)
        .get("/workflows/{name}/diff", InNamespace(May::WorkflowsRead), workflows::versions::diff)
        .get("/workflows/{name}/grid", InNamespace(May::ExecutionsRead), workflows::grid::get)
        .post("/workflows/{name}/nodes", InNamespace(May::WorkflowsWrite), workflows::nodes::add)
        .put("/workflows/{name}/nodes/{id}", InNamespace(May::WorkflowsWrite), workflows::nodes::replace)
        .delete("/workflows/{name}/nodes/{id}", InNamespace(May::WorkflowsWrite), workflows::nodes::remove)
        .post("/workflow-tests", InNamespace(May::WorkflowsWrite), language::test)
        .post("/expressions/evaluate", InNamespace(May::ExecutionsRead), language::evaluate)
        .get("/schemas/workflow", Identity, language::schema)
        .get("/drafts", InNamespace(May::WorkflowsRead), drafts::list)
        .post("/drafts", InNamespace(May::WorkflowsWrite), drafts::create)
        .delete("/drafts/{name}", InNamespace(May::WorkflowsWrite), drafts::discard)
        .post("/drafts/{name}/publish", InNamespace(May::WorkflowsWrite), drafts::publish)
        .get("/socket", InNamespace(May::ExecutionsRead), console::socket::open)
        .post("/triggers/{id}/pause", InNamespace(May::ExecutionsControl), cluster::control::pause)
        .delete("/triggers/{id}/pause", InNamespace(May::ExecutionsControl), cluster::control::resume)
        .post("/triggers/{id}/fire", InNamespace(May::ExecutionsStart), cluster::control::fire)
        .get("/kinds", Identity, kinds::get)
        .get("/workers", InCluster(May::WorkersRead), cluster::workers)
        .post("/workers/{name}/drain", InCluster(May::WorkersDrain), cluster::drain)
        .get("/pools", InCluster(May::WorkersRead), pools::list)
        .post("/pools/{name}/size", InCluster(May::PoolsWrite), pools::scale)
        .delete("/pools/{name}/size", InCluster(May::PoolsWrite), pools::unscale)
        .post("/pools/{name}/weight", InCluster(May::PoolsWrite), pools::weight)
        .post("/pools/{name}/limit", InCluster(May::PoolsWrite), pools::limit)
        .post("/pools/{name}/pause", InCluster(May::PoolsWrite), pauses::pause_pool)
        .delete("/pools/{name}/pause", InCluster(May::PoolsWrite), pauses::resume_pool)
        .post("/pause", InNamespace(May::ExecutionsControl), pauses::pause_namespace)
        .delete("/pause", InNamespace(May::ExecutionsControl), pauses::resume_namespace)
        .post("/workflows/{name}/pause", InNamespace(May::ExecutionsControl), pauses::pause_workflow)
        .delete("/workflows/{name}/pause", InNamespace(May::ExecutionsControl), pauses::resume_workflow)
        .get("/pauses", InNamespace(May::ExecutionsRead), pauses::list)
        .get("/executions/{id}/explain", InNamespace(May::ExecutionsRead), explain::explain)
        .get("/usage", InNamespace(May::ExecutionsRead), usage::get)
        .get("/quotas", InNamespace(May::ExecutionsRead), quotas::list)
        .post("/quotas", InCluster(May::NamespacesWrite), quotas::set)
        .get("/namespaces", Identity, namespaces::list)
        .post("/namespaces", InCluster(May::NamespacesWrite), namespaces::put)
        .delete("/namespaces/{name}", InCluster(May::NamespacesWrite), namespaces::delete)
        .get("/identity", Identity, keys::identity)
        // The handlers compare the grants of the keys with those of the caller.
        .get("/keys", Identity, keys::list)
        .post("/keys", Identity, keys::create)
        .delete("/keys/{id}", Identity, keys::revoke)
        .post("/secrets", InNamespace(May::SecretsWrite), secrets::set)
        .get("/secrets", InNamespace(May::SecretsRead), secrets::list)
        .post("/secrets/rotate", InCluster(May::SecretsWrite), secrets::rotate)
        .delete("/secrets/{name}", InNamespace(May::SecretsWrite), secrets::delete)
        .get("/openapi.json", Nothing, document)
}

/// Requests of other systems, which prove themselves with a signature.
pub(crate) fn webhooks() -> Routes {
    Routes::under("/webhooks").post("/{id}", Needs::Nothing, webhooks::receive).post(
        "/{namespace}/{id}",
        Needs::Nothing,
        webhooks::receive_in,
    )
}

/// The way of a browser to a session.
pub(crate) fn login() -> Routes {
    Routes::under("/auth")
        .get("/login", Needs::Nothing, login::login)
        .get("/callback", Needs::Nothing, login::callback)
        .get("/session", Needs::Nothing, session::ways)
        .post("/session", Needs::Identity, session::begin)
        .post("/logout", Needs::Nothing, login::logout)
}

/// The files of the console, which contain no data.
pub(crate) fn console() -> Routes {
    let pages =
        Routes::under("").get("/", Needs::Nothing, console::page).get("/ui/{*page}", Needs::Nothing, console::page);
    pages.get("/assets/{name}", Needs::Nothing, console::asset)
}

/// The routes that all services have.
pub(crate) const OBSERVE: [(&str, Needs); 4] = [
    ("/metrics", Needs::InCluster(Permission::MetricsRead)),
    ("/healthz", Needs::Nothing),
    ("/readyz", Needs::Nothing),
    ("/version", Needs::Nothing),
];

/// What each route needs.
#[must_use]
pub fn permissions() -> Vec<Route> {
    let observed = Routes::under("").with(axum::Router::new(), &OBSERVE);
    [observed, console(), login(), webhooks(), api()].into_iter().flat_map(|routes| routes.into_parts().1).collect()
}

async fn document() -> Response {
    match openapi::openapi_json() {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Err(error) => Problem::unavailable(error.to_string()).into_response(),
    }
}
