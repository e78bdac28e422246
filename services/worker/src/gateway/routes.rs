//! The HTTP side of the gateway.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, FromRequest, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{any, get, post};
use axum::{Json, Router};
use bytes::Bytes;
use nova_payloads::StoreError;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::messages::Refusal;
use super::{Gateway, checkpoints};

const MAX_BODY_BYTES: usize = 16 << 20;
const JSON: [(header::HeaderName, &str); 1] = [(header::CONTENT_TYPE, "application/json")];

type Own = State<Arc<Gateway>>;

pub(super) fn of(gateway: Arc<Gateway>) -> Router {
    let unknown = async || {
        Refusal(StatusCode::NOT_FOUND, "gateway.version", "this gateway has the routes of version 1 only".into())
    };
    Router::new()
        .route("/gateway/v1/sessions", post(open))
        .route("/gateway/v1/sessions/{id}/poll", post(poll))
        .route("/gateway/v1/sessions/{id}/reports", post(report))
        .route("/gateway/v1/sessions/{id}/checkpoints/{task}", get(restore).post(checkpoint))
        .route("/gateway/{*other}", any(unknown))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(gateway)
}

/// The body of a request that is allowed.
struct Admitted(Bytes);

fn too_large(limit: usize) -> Refusal {
    Refusal(StatusCode::PAYLOAD_TOO_LARGE, "limit.body", format!("the body can have at most {} MiB", limit >> 20))
}

impl FromRequest<Arc<Gateway>> for Admitted {
    type Rejection = Refusal;

    async fn from_request(request: Request, gateway: &Arc<Gateway>) -> Result<Self, Refusal> {
        let token = request.headers().get(header::AUTHORIZATION).and_then(|it| it.as_bytes().strip_prefix(b"Bearer "));
        if request.headers().contains_key(header::ORIGIN) {
            return Err(Refusal(StatusCode::FORBIDDEN, "origin.foreign", "web pages cannot be workers".into()));
        } else if gateway.token.is_some() && gateway.token != token.map(blake3::hash) {
            return Err(Refusal(
                StatusCode::UNAUTHORIZED,
                "auth.invalid",
                "the token of the gateway is missing or wrong; SDKs read NOVA_GATEWAY_TOKEN".into(),
            ));
        }
        Bytes::from_request(request, gateway).await.map(Self).map_err(|error| match error.status() {
            StatusCode::PAYLOAD_TOO_LARGE => too_large(MAX_BODY_BYTES),
            _ => Refusal::unavailable(error),
        })
    }
}

impl Admitted {
    fn read<T: DeserializeOwned>(&self) -> Result<T, Refusal> {
        serde_json::from_slice(&self.0).map_err(|error| Refusal::invalid(format!("{:.500}", error.to_string())))
    }
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        if matches!(error, StoreError::NoFiles) {
            Self::invalid("checkpoints need the setting object_store")
        } else {
            Self::unavailable(error)
        }
    }
}

async fn open(State(gateway): Own, body: Admitted) -> Result<Json<Value>, Refusal> {
    let (session, program) = gateway.open(body.read()?).await?;
    Ok(Json(json!({ "session": session, "worker": program.name })))
}

async fn poll(State(gateway): Own, Path(id): Path<String>, body: Admitted) -> Result<impl IntoResponse, Refusal> {
    Ok((JSON, gateway.program(&id)?.poll(body.read()?).await?))
}

async fn report(State(gateway): Own, Path(id): Path<String>, body: Admitted) -> Result<Json<Value>, Refusal> {
    Ok(Json(json!({ "stale": gateway.program(&id)?.take(body.read()?) })))
}

async fn checkpoint(
    State(gateway): Own,
    Path((id, task)): Path<(String, String)>,
    body: Admitted,
) -> Result<impl IntoResponse, Refusal> {
    if body.0.len() > checkpoints::MAX_BYTES {
        return Err(too_large(checkpoints::MAX_BYTES));
    }
    body.read::<IgnoredAny>()?;
    checkpoints::store(&gateway.worker.payloads, &gateway.program(&id)?.task(&task)?, body.0).await?;
    Ok((JSON, "{}"))
}

async fn restore(
    State(gateway): Own,
    Path((id, task)): Path<(String, String)>,
    _: Admitted,
) -> Result<impl IntoResponse, Refusal> {
    let found = checkpoints::load(&gateway.worker.payloads, &gateway.program(&id)?.task(&task)?).await?;
    Ok((JSON, found.unwrap_or(Bytes::from_static(b"null"))))
}
