//! The schema of events in the OpenAPI document.

use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use utoipa::openapi::{Ref, RefOr};
use utoipa::{PartialSchema, ToSchema};

#[rustfmt::skip]
const TYPES: [&str; 18] = [
    "accepted", "rejected", "scopeEntered", "nodeStarted", "workflowCalled", "attemptStarted", "attemptFailed", "cpuUsed",
    "nodeCompleted", "nodeFailed", "nodeSkipped", "nodeCancelled", "varSet", "cancelRequested", "suspended", "resumed", "ended",
    "unknown",
];

type Describe = fn() -> RefOr<Schema>;

const FIELDS: [(&[&str], Describe); 6] = [
    (&["type"], || ObjectBuilder::new().schema_type(Type::String).enum_values(Some(TYPES)).into()),
    (&["number", "version", "scope", "visit", "attempt", "worker", "cpuMs"], u64::schema),
    (&["at", "by", "workflow", "startedBy", "node", "execution", "retryAt", "var", "reason", "state"], String::schema),
    (&["degraded", "handled"], bool::schema),
    (&["input", "output", "value"], serde_json::Value::schema),
    (&["error"], || Ref::from_schema_name("ErrorBody").into()),
];

pub(super) fn describes<'a>(kind: &str, mut fields: impl Iterator<Item = &'a String>) -> bool {
    TYPES.contains(&kind) && fields.all(|field| FIELDS.iter().any(|(names, _)| names.contains(&&**field)))
}

pub(crate) struct EventBody;

impl ToSchema for EventBody {}

impl PartialSchema for EventBody {
    fn schema() -> RefOr<Schema> {
        let object = ObjectBuilder::new().description(Some("An event of an execution. Its fields depend on its type."));
        let fields = FIELDS.iter().flat_map(|(names, schema)| names.iter().map(|name| (*name, schema())));
        fields
            .fold(object, |object, (name, schema)| object.property(name, schema))
            .required("type")
            .required("number")
            .required("at")
            .into()
    }
}
