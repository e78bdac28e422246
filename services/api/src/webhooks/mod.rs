//! Requests of other systems that start executions or send signals.
//!
//! ```text
//! request ─▶ signature ─▶ `where` ─▶ `input` ─▶ submission, with the id of the delivery as idempotency key
//! ```

mod signature;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use nova_access::Identity;
use nova_expression::{EvalError, Expression, Lazy, Scope, Template, Value as Evaluated};
use nova_trigger_rules::{Kind, TriggerSpec, Webhook};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::access::Caller;
use crate::access::keys::now_ms;
use crate::handlers::signals;
use crate::handlers::submit::{SubmitBody, submit_one};
use crate::problem::Problem;
use crate::state::{App, Prefer, Shared};

/// Headers that expressions cannot read, because they contain credentials.
const HIDDEN: [header::HeaderName; 2] = [header::AUTHORIZATION, header::COOKIE];

/// A request to a webhook of the default namespace.
pub(crate) async fn receive(
    state: State<App>,
    Path(id): Path<String>,
    query: Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    take(&state, "default", &id, query.0, headers, body).await
}

/// A request to a webhook of another namespace.
pub(crate) async fn receive_in(
    state: State<App>,
    Path((namespace, id)): Path<(String, String)>,
    query: Query<Vec<(String, String)>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    take(&state, &namespace, &id, query.0, headers, body).await
}

fn find(app: &Shared, namespace: &str, id: &str) -> Option<(TriggerSpec, Webhook)> {
    let stored = app.workflows.trigger(namespace, id)?;
    let spec = TriggerSpec::parse_stored(&stored.id, &stored.workflow, &stored.spec).ok()?;
    let Kind::Webhook(webhook) = spec.kind.clone() else { return None };
    Some((spec, *webhook))
}

async fn take(
    app: &App,
    namespace: &str,
    id: &str,
    query: Vec<(String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let (spec, webhook) = find(app, namespace, id).ok_or_else(|| Problem::not_found("webhook"))?;
    let secret = match webhook.verify.secret.as_str() {
        "" => String::new(),
        name => secret(app, namespace, id, name).await?,
    };
    let now = now_ms();
    let checked = signature::check(&webhook.verify, &secret, &headers, &body, (now / 1_000) as i64);
    let delivery = checked.map_err(|why| {
        Problem::new(StatusCode::UNAUTHORIZED, "webhook.signature", "the request is not signed by its sender")
            .detail(why)
    })?;
    if spec.paused == Some(true) {
        return Err(Problem::unavailable("the webhook is paused").retry_after(60));
    }
    let content = content(&headers, &body);
    if content["type"] == "url_verification" && content["challenge"].is_string() {
        return Ok(Json(json!({ "challenge": content["challenge"] })).into_response());
    }
    let event = event(&headers, query, content, delivery.as_deref()).to_string();
    let evaluated = evaluate(&webhook, event.as_bytes(), now).map_err(|error| {
        let title = "the expressions of the webhook cannot be evaluated for this request";
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "webhook.expression", title).detail(error.to_string())
    })?;
    let Some((value, key)) = evaluated else {
        return Ok((StatusCode::ACCEPTED, Json(json!({ "ignored": true }))).into_response());
    };
    let caller = Caller(Arc::new(Identity { name: format!("trigger:{id}"), ..Identity::anyone() }));
    if let (Some((signal, _)), Some(key)) = (&webhook.signal, key) {
        let received = signals::by_key(app, namespace.to_owned(), signal.clone(), key, value, None, &caller).await?;
        return Ok((StatusCode::ACCEPTED, Json(json!({ "received": received }))).into_response());
    }
    let request = SubmitBody {
        workflow: spec.workflow,
        version: spec.version,
        input: Some(RawValue::from_string(value)?),
        labels: Default::default(),
        idempotency_key: delivery.map(|delivery| shortened(format!("webhook:{id}:{delivery}"))),
    };
    let longest = Duration::from_secs(app.config.max_wait_seconds);
    let prefer = Prefer { wait: webhook.answers.then_some(longest), respond_async: false };
    let done = submit_one(app, namespace, &caller, request, prefer, &headers).await?;
    Ok(match done.output {
        Some(output) if webhook.answers => {
            ([(header::CONTENT_TYPE, "application/json")], output.get().to_owned()).into_response()
        }
        _ => (StatusCode::ACCEPTED, Json(json!({ "id": done.id, "state": done.state }))).into_response(),
    })
}

/// An idempotency key of any length, within its limit.
fn shortened(key: String) -> String {
    if key.len() <= 256 { key } else { format!("webhook:{}", blake3::hash(key.as_bytes())) }
}

async fn secret(app: &Shared, namespace: &str, id: &str, name: &str) -> Result<String, Problem> {
    let why = match app.secrets.get(namespace, name).await {
        Ok(Some(secret)) => return Ok(secret),
        Ok(None) => "it does not exist".to_owned(),
        Err(error) => error.to_string(),
    };
    tracing::error!(
        namespace,
        webhook = id,
        secret = name,
        why,
        "requests to a webhook are refused, because its secret is missing"
    );
    Err(Problem::unavailable("the secret of the webhook cannot be read"))
}

/// The body as JSON: parsed, as the fields of a form, or as text.
fn content(headers: &HeaderMap, body: &[u8]) -> Value {
    if let Ok(json) = serde_json::from_slice(body) {
        return json;
    }
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    if kind.starts_with("application/x-www-form-urlencoded") {
        let fields = url::form_urlencoded::parse(body);
        return fields
            .map(|(name, value)| (name.into_owned(), value.into_owned().into()))
            .collect::<Map<_, _>>()
            .into();
    }
    String::from_utf8_lossy(body).into_owned().into()
}

/// What expressions read as `event`.
fn event(headers: &HeaderMap, query: Vec<(String, String)>, body: Value, delivery: Option<&str>) -> Value {
    let shown = headers.iter().filter(|(name, _)| !HIDDEN.contains(name));
    let headers = shown.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into()));
    let query = query.into_iter().map(|(name, value)| (name, value.into()));
    json!({ "body": body, "headers": headers.collect::<Map<_, _>>(), "query": query.collect::<Map<_, _>>(), "id": delivery })
}

/// The input or value, and the key of the signal. `None` if the condition is false.
fn evaluate(
    webhook: &Webhook,
    event: &[u8],
    now_ms: u64,
) -> Result<Option<(String, Option<String>)>, Box<dyn std::error::Error>> {
    let scope = Scope::new(now_ms, now_ms).with("event", Lazy::json(event));
    if let Some(filter) = &webhook.filter
        && !Expression::compile_condition(filter)?.test(&scope)?
    {
        return Ok(None);
    }
    let template = |value: &Value| -> Result<String, Box<dyn std::error::Error>> {
        let value = Evaluated::from_json(value.to_string().as_bytes())?;
        let template = Template::compile(value).map_err(|errors| errors[0].error.to_string())?;
        let json = template.evaluate_json(&scope).map_err(|error: EvalError| error.to_string())?;
        Ok(String::from_utf8(json)?)
    };
    let input = template(webhook.input.as_ref().unwrap_or(&json!("${ event.body }")))?;
    let key = match &webhook.signal {
        Some((_, key)) => {
            let key: Value = serde_json::from_str(&template(key)?)?;
            Some(key.as_str().map_or_else(|| key.to_string(), str::to_owned))
        }
        None => None,
    };
    Ok(Some((input, key)))
}
