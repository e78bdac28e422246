//! Browser sessions with an API key. The key is in a cookie that scripts cannot read, so revoking it ends the session.

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use serde_json::{Value, json};

use super::oidc::login::{SESSION, oidc, set_cookie};
use super::{credential, missing};
use crate::problem::Problem;
use crate::state::App;

const SECONDS: u64 = 12 * 60 * 60;

/// The ways to log in.
pub(crate) async fn ways(State(app): State<App>) -> Json<Value> {
    Json(json!({ "provider": oidc(&app).is_ok() }))
}

/// The route has already checked the credential.
pub(crate) async fn begin(headers: HeaderMap) -> Result<impl IntoResponse, Problem> {
    let token = credential(&headers)?.ok_or_else(missing)?;
    let is_secure = headers.get(header::ORIGIN).is_some_and(|it| it.as_bytes().starts_with(b"https:"));
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, set_cookie(SESSION, token, "/", SECONDS, is_secure))]))
}
