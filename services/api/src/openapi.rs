//! The OpenAPI document, generated from the code.

use axum::http::Method;
use utoipa::openapi::content::Content;
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn, PathItem};
use utoipa::openapi::response::Response;
use utoipa::openapi::schema::Type;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ObjectBuilder, Ref, RefOr, Required};
use utoipa::{Modify, OpenApi};

use crate::access::{Needs, Table};
use crate::approvals;
use crate::handlers::{
    bulk, cluster, executions, file, keys, kinds, language, log, namespaces, pauses, payload, rerun, secrets, signals,
    submit, suspend, watch, workflows,
};
use crate::machines::{handlers as machines, hosts};
use crate::pools::handlers as pools;
use crate::routes;
use crate::usage::{self, quotas};
use crate::{console, drafts, explain};

#[derive(OpenApi)]
#[openapi(
    modifiers(&Everywhere),
    info(
        title = "NovaFlow",
        description = "Durable, event-streamed execution of workflows.",
        license(name = "Apache-2.0")
    ),
    components(schemas(console::socket::ClientMessage, console::socket::ServerMessage)),
    paths(
        workflows::validate,
        workflows::apply,
        workflows::get,
        workflows::list,
        workflows::versions::source,
        workflows::versions::list,
        workflows::versions::diff,
        workflows::grid::get,
        workflows::nodes::add,
        workflows::nodes::replace,
        workflows::nodes::remove,
        language::test,
        language::evaluate,
        language::schema,
        drafts::list,
        drafts::create,
        drafts::discard,
        drafts::publish,
        console::socket::open,
        cluster::control::pause,
        cluster::control::resume,
        cluster::control::fire,
        kinds::get,
        workflows::delete,
        submit::submit,
        submit::batch,
        executions::get,
        executions::list,
        executions::events,
        executions::result,
        executions::cancel,
        executions::erase,
        suspend::suspend,
        suspend::resume,
        rerun::rerun,
        bulk::bulk,
        payload::get,
        file::get,
        log::get,
        signals::send,
        machines::create,
        machines::list,
        machines::get,
        machines::placement,
        machines::console,
        machines::start,
        machines::stop,
        machines::suspend,
        machines::delete,
        machines::migrate,
        machines::cancel_migration,
        machines::snapshot,
        machines::delete_snapshot,
        machines::restore,
        machines::clone,
        machines::resize,
        hosts::list,
        hosts::drain,
        hosts::set,
        hosts::delete,
        approvals::list,
        approvals::get,
        approvals::answer,
        watch::watch,
        cluster::workers,
        cluster::drain,
        cluster::put_trigger,
        cluster::triggers,
        cluster::trigger,
        cluster::delete_trigger,
        pools::list,
        pools::scale,
        pools::unscale,
        pools::weight,
        pools::limit,
        pauses::pause_pool,
        pauses::resume_pool,
        pauses::pause_namespace,
        pauses::resume_namespace,
        pauses::pause_workflow,
        pauses::resume_workflow,
        pauses::list,
        explain::explain,
        usage::get,
        quotas::list,
        quotas::set,
        namespaces::list,
        namespaces::put,
        namespaces::delete,
        keys::identity,
        keys::list,
        keys::create,
        keys::revoke,
        secrets::set,
        secrets::list,
        secrets::delete,
        secrets::rotate
    )
)]
struct Document;

/// Name of the security scheme.
const BEARER: &str = "bearer";

/// Error responses that every route can return.
const ANYWHERE: [(&str, &str); 10] = [
    ("401", "the credential is missing or not valid"),
    ("400", "the request is not understood"),
    ("403", "the credential does not allow this, or a web page of another site sent the request"),
    ("405", "the path does not support this method"),
    ("408", "the body came too slowly"),
    ("413", "the body is too large"),
    ("415", "the body is compressed, or of a type that is not understood"),
    ("421", "the request is for another host"),
    ("431", "the headers are too large"),
    ("503", "nothing was changed; try again"),
];

fn namespace() -> Parameter {
    let schema = ObjectBuilder::new().schema_type(Type::String).min_length(Some(1)).max_length(Some(256));
    let pattern = schema.pattern(Some("^[!-~]+$")).default(Some("default".into()));
    let name = ParameterBuilder::new().name("Nova-Namespace").parameter_in(ParameterIn::Header);
    name.description(Some("the tenant")).required(Required::False).schema(Some(pattern)).build()
}

/// Adds what all routes have in common: their error responses, the media type of problems, and the header that names
/// the namespace.
struct Everywhere;

impl Modify for Everywhere {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        let table = Table::new(routes::permissions());
        for (path, item) in &mut document.paths.paths {
            let PathItem { get, post, put, delete, .. } = item;
            for (operation, method) in
                [(get, Method::GET), (post, Method::POST), (put, Method::PUT), (delete, Method::DELETE)]
            {
                if let Some(operation) = operation {
                    let needs = table.needs(path, &method).unwrap_or(Needs::Nothing);
                    complete(operation, method != Method::GET, needs);
                }
            }
        }
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some("an API key")).build();
        document.components.get_or_insert_default().add_security_scheme(BEARER, SecurityScheme::Http(bearer));
    }
}

fn complete(operation: &mut Operation, changes: bool, needs: Needs) {
    let unknown = changes.then_some(("504", "the request may or may not have taken effect"));
    for (status, what) in ANYWHERE.into_iter().chain(unknown) {
        let problem = || RefOr::T(Response::new(what));
        operation.responses.responses.entry(status.into()).or_insert_with(problem);
    }
    for (status, response) in &mut operation.responses.responses {
        if let RefOr::T(response) = response
            && status.starts_with(['4', '5'])
        {
            let content = Content::new(Some(Ref::from_schema_name("Problem")));
            response.content = [("application/problem+json".to_owned(), RefOr::T(content))].into_iter().collect();
        }
    }
    if matches!(needs, Needs::InNamespace(_)) {
        operation.parameters.get_or_insert_default().push(RefOr::T(namespace()));
    }
    if let Needs::InNamespace(permission) | Needs::InCluster(permission) = needs {
        operation.extensions.get_or_insert_default().insert("x-permission".into(), permission.name().into());
    }
    if needs != Needs::Nothing {
        let none: [&str; 0] = [];
        // The empty requirement means that the API server may accept requests without credentials.
        let either = vec![SecurityRequirement::default(), SecurityRequirement::new(BEARER, none)];
        operation.security = Some(either);
    }
    // These operations accept an empty body. It stands for the default values, for a batch without lines, or for an
    // empty document, which validate reports as an error.
    const MAY_BE_EMPTY: [&str; 8] =
        ["fireTrigger", "drain", "cancel", "suspend", "resume", "rerun", "batch", "validate"];
    if let Some(RefOr::T(body)) = &mut operation.request_body
        && operation.operation_id.as_deref().is_some_and(|id| MAY_BE_EMPTY.contains(&id) || id.starts_with("pause"))
    {
        body.required = Some(Required::False);
    }
}

/// The document as JSON.
///
/// # Errors
/// When the document cannot be serialized.
pub fn openapi_json() -> Result<String, serde_json::Error> {
    Document::openapi().to_pretty_json()
}
