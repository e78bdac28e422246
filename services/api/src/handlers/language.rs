//! What editors need of the language: its schema, expressions, and test runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use axum::Json;
use axum::body::Bytes;
use nova_expression::{Lazy, Scope, Template};
use nova_model::Format;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use super::body;
use crate::access::keys::now_ms;
use crate::problem::Problem;
use crate::state::Namespace;

const TEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Editors must not take the processors from submissions.
static TURNS: Semaphore = Semaphore::const_new(2);

async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let turn = TURNS.acquire().await;
    let done = nova_host::blocking::run(move || (work(), turn).0).await;
    done.map_err(|error| Problem::unavailable(error.to_string()))
}

/// The JSON Schema of workflows.
#[utoipa::path(get, path = "/api/v1/schemas/workflow", tag = "console", operation_id = "workflowSchema", responses((status = 200, body = Object)))]
pub(crate) async fn schema() -> Result<Json<Value>, Problem> {
    compute(nova_model::schema).await.map(Json)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EvaluateBody {
    /// Any value whose texts may contain `${ }`.
    #[schema(value_type = Value)]
    template: Box<RawValue>,
    /// What the expressions can read, such as `input` and `nodes`.
    #[schema(value_type = Object)]
    values: BTreeMap<String, Box<RawValue>>,
}

/// Either a value or an error.
#[derive(Serialize, ToSchema)]
pub(crate) struct EvaluatedBody {
    #[schema(value_type = Option<Value>)]
    value: Option<Box<RawValue>>,
    error: Option<String>,
}

fn evaluated(EvaluateBody { template, values }: &EvaluateBody) -> Result<Box<RawValue>, Box<dyn std::error::Error>> {
    let template = nova_expression::Value::from_json(template.get().as_bytes())?;
    let template = Template::compile(template).map_err(|errors| errors[0].error.to_string())?;
    if template.secrets() > 0 {
        return Err("only workers read secrets".into());
    }
    let scope = values
        .iter()
        .fold(Scope::new(now_ms(), 0), |scope, (name, it)| scope.with(name, Lazy::json(it.get().as_bytes())));
    Ok(serde_json::from_slice(&template.evaluate_json(&scope)?)?)
}

/// Evaluate expressions with the given values.
#[utoipa::path(post, path = "/api/v1/expressions/evaluate", tag = "console", request_body = EvaluateBody,
    responses((status = 200, body = EvaluatedBody), (status = 422, body = Problem)))]
pub(crate) async fn evaluate(_: Namespace, request: Bytes) -> Result<Json<EvaluatedBody>, Problem> {
    let request: EvaluateBody = body::read(&request)?;
    if request.values.len() > 32 {
        return Err(Problem::invalid("values: at most 32 names"));
    }
    let result = compute(move || evaluated(&request).map_err(|error| error.to_string())).await?;
    Ok(Json(EvaluatedBody { error: result.as_ref().err().cloned(), value: result.ok() }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TestBody {
    /// The text of a workflow.
    source: String,
    /// One test as in the files of `nova test`. It needs no name.
    #[schema(value_type = Object)]
    test: serde_json::Map<String, Value>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct TestResult {
    /// Empty if the execution has not ended.
    state: &'static str,
    output: Value,
    /// The last state of each node that has ended, by id.
    nodes: BTreeMap<String, &'static str>,
    /// Empty if the test has passed.
    problems: Vec<String>,
}

/// Run a workflow with mocked tasks and skipped time, for at most three seconds. Nothing is stored.
#[utoipa::path(post, path = "/api/v1/workflow-tests", tag = "console", operation_id = "testWorkflow", request_body = TestBody,
    responses((status = 200, body = TestResult), (status = 422, body = Problem)))]
pub(crate) async fn test(_: Namespace, request: Bytes) -> Result<Json<TestResult>, Problem> {
    let TestBody { source, mut test } = body::read(&request)?;
    test.entry("name").or_insert("".into());
    let test = serde_json::from_value(test.into())?;
    let testing = compute(move || {
        let compiled =
            nova_model::compile(&nova_model::parse(source.as_bytes(), nova_model::NO_FILE, Format::Detect)?)?;
        let (ended, mut problems) = nova_workflow_tests::judge(&compiled, &test, Some(Instant::now() + TEST_TIMEOUT));
        problems.extend(nova_workflow_tests::unknown(&compiled, &test));
        let nova_workflow_tests::Ended { state, output, nodes, .. } = ended.unwrap_or_default();
        Ok(TestResult { state, output, nodes, problems })
    });
    testing.await?.map(Json).map_err(|problems| Problem::invalid_document(&problems))
}
