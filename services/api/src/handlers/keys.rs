//! API keys, and the identity of the caller.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use jiff::Timestamp;
use nova_access::{ApiKey, Grant, Permission, Token};
use nova_client::Repeat;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::keys::{KIND, now_ms};
use crate::access::{Caller, forbidden};
use crate::problem::Problem;
use crate::state::{App, PATIENCE};
use crate::view::moment;

/// Longest name of a key, in characters.
const LONGEST_NAME: usize = 64;
/// Maximum number of grants of a key.
const GRANTS: usize = 64;

/// Who sends the request, and what they may do.
#[derive(Debug, Serialize, ToSchema)]
pub struct IdentityBody {
    /// `key:<name>` or `user:<name>`. Empty if the API server does not authenticate requests.
    pub name: String,
    /// Groups that the identity provider reports.
    pub groups: Vec<String>,
    /// Roles or permissions, each with its namespace, such as `operator@shop`.
    pub grants: Vec<String>,
}

/// A new API key.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewKeyBody {
    /// Name, for people: 1 to 64 letters, digits, `.`, `_` and `-`.
    pub name: String,
    /// What the key allows: `viewer`, `operator`, `editor` or `admin`, or permissions separated by commas. `@<namespace>`
    /// limits it to a namespace.
    pub grants: Vec<String>,
    /// When the key expires, RFC 3339. Default: never.
    pub expires_at: Option<String>,
}

/// An API key.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyBody {
    /// Id, which is also a part of the token.
    pub id: String,
    /// Name.
    pub name: String,
    /// What the key allows.
    pub grants: Vec<String>,
    /// When it was created, RFC 3339.
    pub created_at: String,
    /// Who created it.
    pub created_by: String,
    /// When it expires, if ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    /// The token. Only the response to its creation has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// API keys.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeyList {
    /// Keys, sorted by name.
    pub keys: Vec<KeyBody>,
}

/// A new key, with the setting in which the coordinators store it.
///
/// # Errors
/// Names the value that is out of its limits.
pub fn new_key(
    name: String,
    grants: Vec<Grant>,
    created_by: String,
    expires_at_ms: Option<u64>,
) -> Result<(Token, v1::Setting), String> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if !(1..=LONGEST_NAME).contains(&name.len()) || !name.chars().all(is_part) {
        return Err(format!("name: 1 to {LONGEST_NAME} letters, digits, '.', '_' and '-'"));
    }
    if !(1..=GRANTS).contains(&grants.len()) {
        return Err(format!("grants: 1 to {GRANTS}"));
    }
    let now = now_ms();
    if expires_at_ms.is_some_and(|at| at <= now) {
        return Err("expiresAt: is in the past".into());
    }
    let token = Token::from_random(rand::random());
    let key = ApiKey { expires_at_ms, ..ApiKey::new(&token, name, grants, created_by, now) };
    let value = serde_json::to_vec(&key).map_err(|error| error.to_string())?.into();
    let setting = v1::Setting { kind: KIND.into(), name: token.id().into(), value, ..Default::default() };
    Ok((token, setting))
}

fn body(id: String, key: &ApiKey, token: Option<&Token>) -> KeyBody {
    KeyBody {
        id,
        name: key.name.clone(),
        grants: key.grants.iter().map(ToString::to_string).collect(),
        created_at: moment(key.created_at_ms),
        created_by: key.created_by.clone(),
        expires_at: key.expires_at_ms.map(moment),
        token: token.map(|token| token.reveal().to_owned()),
    }
}

/// Who sends the request, and what they may do.
#[utoipa::path(get, path = "/api/v1/identity", tag = "access", operation_id = "identity",
    responses((status = 200, body = IdentityBody)))]
pub(crate) async fn identity(Caller(identity): Caller) -> Json<IdentityBody> {
    let grants = identity.grants.iter().map(ToString::to_string).collect();
    Json(IdentityBody { name: identity.name.clone(), groups: identity.groups.clone(), grants })
}

/// API keys whose grants the caller could give.
#[utoipa::path(get, path = "/api/v1/keys", tag = "access", operation_id = "keys",
    responses((status = 200, body = KeyList)))]
pub(crate) async fn list(State(app): State<App>, Caller(identity): Caller) -> Result<Json<KeyList>, Problem> {
    app.access.keys.refresh().await?;
    let sees = |key: &ApiKey| key.grants.iter().all(|grant| identity.may(Permission::KeysRead, &grant.namespace));
    let keys = app.access.keys.all().into_iter().filter(|(_, key)| sees(key));
    Ok(Json(KeyList { keys: keys.map(|(id, key)| body(id, &key, None)).collect() }))
}

/// Create an API key. Its token is shown only in this response.
#[utoipa::path(post, path = "/api/v1/keys", tag = "access", operation_id = "createKey", request_body = NewKeyBody,
    responses((status = 201, body = KeyBody), (status = 422, body = Problem)))]
pub(crate) async fn create(
    State(app): State<App>,
    caller: Caller,
    request: Bytes,
) -> Result<(StatusCode, Json<KeyBody>), Problem> {
    let request: NewKeyBody = super::body::read(&request)?;
    let wrong = |what: String| {
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", "a value is out of its limits").detail(what)
    };
    let grants = request.grants.iter().map(|text| text.parse::<Grant>()).collect::<Result<Vec<_>, _>>();
    let grants = grants.map_err(|error| wrong(format!("grants: {error}")))?;
    if let Some(grant) = grants.iter().find(|grant| !caller.0.may_pass_on(grant)) {
        return Err(forbidden(&caller.0, Permission::KeysWrite, &grant.namespace).detail(format!(
            "a key cannot get '{grant}' from a caller who lacks one of its permissions or keys.write"
        )));
    }
    let expires = request.expires_at.map(|text| text.parse::<Timestamp>()).transpose();
    let expires = expires.map_err(|error| wrong(format!("expiresAt: {error}")))?;
    let expires_at_ms = expires.map(|at| u64::try_from(at.as_millisecond()).unwrap_or(0));
    let (token, key) = new_key(request.name, grants, caller.name(), expires_at_ms).map_err(wrong)?;
    let put = v1::PutSetting { setting: Some(key.clone()), only_new: true, replaces: None };
    let asking = app.coordinators.call(PATIENCE, Repeat::Never, |mut member| {
        let put = put.clone();
        async move { member.put_setting(put).await }
    });
    if let Some(v1::put_response::Result::Refused(refusal)) = asking.await?.result {
        return Err(Problem::refused(&refusal));
    }
    app.access.keys.refresh().await?;
    let key = serde_json::from_slice(&key.value)?;
    Ok((StatusCode::CREATED, Json(body(token.id().into(), &key, Some(&token)))))
}

/// Revoke an API key. All API servers refuse it within ten seconds, usually at once.
#[utoipa::path(delete, path = "/api/v1/keys/{id}", tag = "access", operation_id = "revokeKey",
    params(("id" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn revoke(
    State(app): State<App>,
    Caller(identity): Caller,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    app.access.keys.refresh().await?;
    let found = app.access.keys.all().into_iter().find(|(of, _)| *of == id);
    let sees = |key: &ApiKey| key.grants.iter().all(|grant| identity.may(Permission::KeysRead, &grant.namespace));
    let (_, key) = found.filter(|(_, key)| sees(key)).ok_or_else(|| Problem::not_found("API key"))?;
    if let Some(grant) = key.grants.iter().find(|grant| !identity.may(Permission::KeysWrite, &grant.namespace)) {
        return Err(forbidden(&identity, Permission::KeysWrite, &grant.namespace));
    }
    let delete = v1::DeleteSetting { kind: KIND.into(), namespace: String::new(), name: id, replaces: None };
    let asking = app.coordinators.call(PATIENCE, Repeat::Never, |mut member| {
        let delete = delete.clone();
        async move { member.delete_setting(delete).await }
    });
    if let Some(v1::put_response::Result::Refused(refusal)) = asking.await?.result {
        return Err(Problem::refused(&refusal));
    }
    app.access.keys.refresh().await?;
    Ok(StatusCode::NO_CONTENT)
}
