//! Secrets that the cluster stores.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use nova_client::Repeat;
use nova_client::secrets::{KIND, StoredSecret, place};
use nova_expression::is_secret_name;
use nova_wire::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::Caller;
use crate::access::keys::now_ms;
use crate::problem::Problem;
use crate::state::{App, Namespace, PATIENCE, Shared};
use crate::view::moment;

/// Maximum size of a secret, in bytes. With its encryption, it must fit into a setting.
const MAX_BYTES: usize = 32 << 10;

/// A new value of a secret.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSecretBody {
    /// Name: 1 to 63 lowercase letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// Value: 1 to 32,768 bytes.
    pub value: String,
}

/// A secret without its value, which nobody can read.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretBody {
    /// Name.
    pub name: String,
    /// When it was set, RFC 3339.
    pub updated_at: String,
    /// Who set it.
    pub updated_by: String,
    /// Id of the encryption key.
    pub key: String,
}

/// Secrets of a namespace.
#[derive(Debug, Serialize, ToSchema)]
pub struct SecretList {
    /// Secrets, sorted by name.
    pub secrets: Vec<SecretBody>,
}

/// How many secrets were encrypted again.
#[derive(Debug, Serialize, ToSchema)]
pub struct RotatedBody {
    /// Id of the key that encrypts all secrets now.
    pub key: String,
    /// Number of secrets that had another key.
    pub changed: usize,
}

fn body(name: String, secret: StoredSecret) -> SecretBody {
    SecretBody { name, updated_at: moment(secret.updated_at_ms), updated_by: secret.updated_by, key: secret.sealed.key }
}

fn no_keys() -> Problem {
    Problem::new(StatusCode::CONFLICT, "secret.no_keys", "this API server has no encryption keys")
        .detail("set `encryption` in its configuration")
}

/// Encrypts and stores a secret.
async fn store(app: &Shared, namespace: &str, name: &str, value: &[u8], by: String) -> Result<StoredSecret, Problem> {
    let ring = app.secrets.ring().ok_or_else(no_keys)?;
    let sealed = ring.seal(&place(namespace, name), value, rand::random());
    let secret = StoredSecret { sealed, updated_at_ms: now_ms(), updated_by: by };
    let value = serde_json::to_vec(&secret)?.into();
    let setting = v1::Setting { kind: KIND.into(), namespace: namespace.into(), name: name.into(), value };
    let put = v1::PutSetting { setting: Some(setting), only_new: false, replaces: None };
    let asking = app.coordinators.call(PATIENCE, Repeat::Harmless, |mut member| {
        let put = put.clone();
        async move { member.put_setting(put).await }
    });
    match asking.await?.result {
        Some(v1::put_response::Result::Refused(refusal)) => Err(Problem::refused(&refusal)),
        _ => Ok(secret),
    }
}

/// Set a secret of the namespace. Tasks use the new value from their next attempt on.
#[utoipa::path(post, path = "/api/v1/secrets", tag = "secrets", operation_id = "setSecret", request_body = NewSecretBody,
    responses((status = 201, body = SecretBody), (status = 404, body = Problem), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn set(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    caller: Caller,
    request: Bytes,
) -> Result<(StatusCode, Json<SecretBody>), Problem> {
    let NewSecretBody { name, value } = super::body::read(&request)?;
    let wrong = |what: String| {
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", "a value is out of its limits").detail(what)
    };
    if !is_secret_name(&name) {
        return Err(wrong(
            "name: 1 to 63 lowercase letters, digits, '-', '_' and '.', which begin and end with a letter or digit"
                .into(),
        ));
    }
    if !(1..=MAX_BYTES).contains(&value.len()) {
        return Err(wrong(format!("value: 1 to {MAX_BYTES} bytes")));
    }
    let secret = store(&app, &namespace, &name, value.as_bytes(), caller.name()).await?;
    app.secrets.refresh().await?;
    Ok((StatusCode::CREATED, Json(body(name, secret))))
}

/// Names of the secrets of the namespace.
#[utoipa::path(get, path = "/api/v1/secrets", tag = "secrets", operation_id = "secrets",
    responses((status = 200, body = SecretList)))]
pub(crate) async fn list(State(app): State<App>, Namespace(namespace): Namespace) -> Result<Json<SecretList>, Problem> {
    app.secrets.refresh().await?;
    let own = app.secrets.all().into_iter().filter(|((of, _), _)| *of == namespace);
    Ok(Json(SecretList { secrets: own.map(|((_, name), secret)| body(name, secret)).collect() }))
}

/// Delete a secret.
#[utoipa::path(delete, path = "/api/v1/secrets/{name}", tag = "secrets", operation_id = "deleteSecret",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem)))]
pub(crate) async fn delete(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    let delete = v1::DeleteSetting { kind: KIND.into(), namespace, name, replaces: None };
    let asking = app.coordinators.call(PATIENCE, Repeat::Never, |mut member| {
        let delete = delete.clone();
        async move { member.delete_setting(delete).await }
    });
    if let Some(v1::put_response::Result::Refused(refusal)) = asking.await?.result {
        return Err(Problem::refused(&refusal));
    }
    app.secrets.refresh().await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Encrypt all secrets of all namespaces with the first encryption key, after a new key was added.
#[utoipa::path(post, path = "/api/v1/secrets/rotate", tag = "secrets", operation_id = "rotateSecrets",
    responses((status = 200, body = RotatedBody), (status = 409, body = Problem)))]
pub(crate) async fn rotate(State(app): State<App>) -> Result<Json<RotatedBody>, Problem> {
    let ring = app.secrets.ring().ok_or_else(no_keys)?;
    app.secrets.refresh().await?;
    let mut changed = 0;
    for ((namespace, name), secret) in app.secrets.all() {
        if secret.sealed.key == ring.current() {
            continue;
        }
        let value = ring.open(&place(&namespace, &name), &secret.sealed).map_err(|error| {
            let title = "a secret cannot be decrypted";
            Problem::new(StatusCode::CONFLICT, "secret.no_keys", title)
                .detail(format!("{name} in {namespace}: {error}"))
        })?;
        store(&app, &namespace, &name, &value, secret.updated_by).await?;
        changed += 1;
    }
    app.secrets.refresh().await?;
    Ok(Json(RotatedBody { key: ring.current().into(), changed }))
}
