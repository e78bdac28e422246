//! Login with a browser: authorization code with PKCE.
//!
//! ```text
//! /auth/login ─▶ provider ─▶ /auth/callback ─▶ the page from which the login began
//!   state, nonce and verifier        │ the code becomes an ID token,
//!   in a cookie for ten minutes      ▼ which is the session cookie
//! ```
//!
//! The session ends with the ID token. No server stores it, so each API server accepts it.

use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest;
use serde::Deserialize;
use serde_json::Value;
use url::form_urlencoded::Serializer;

use super::super::invalid;
use super::Oidc;
use super::provider::read;
use crate::problem::Problem;
use crate::state::App;

/// Name of the cookie with the ID token.
pub(crate) const SESSION: &str = "nova-session";
/// Name of the cookie for a login in progress.
const LOGIN: &str = "nova-login";
/// Time for a login, in seconds.
const LOGIN_SECONDS: u64 = 600;
/// Largest cookie that browsers accept, in bytes, without its attributes.
const COOKIE_BYTES: usize = 4_000;

/// The value of a cookie.
pub(crate) fn cookie<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let all = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = all.flat_map(|all| all.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(of, _)| *of == name).map(|(_, value)| value)
}

pub(crate) fn set_cookie(name: &str, value: &str, path: &str, seconds: u64, is_secure: bool) -> HeaderValue {
    let secure = if is_secure { "; Secure" } else { "" };
    let text = format!("{name}={value}; Path={path}; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
    HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""))
}

fn redirect(to: &str, cookies: Vec<HeaderValue>) -> Response {
    let mut response = StatusCode::SEE_OTHER.into_response();
    let headers = response.headers_mut();
    headers.insert(header::LOCATION, HeaderValue::try_from(to).unwrap_or(HeaderValue::from_static("/")));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for cookie in cookies {
        headers.append(header::SET_COOKIE, cookie);
    }
    response
}

fn random() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 24]>())
}

/// Whether the browser stays at this API server.
fn is_local(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

pub(crate) fn oidc(app: &App) -> Result<&Oidc, Box<Problem>> {
    let configured = app.access.oidc.as_ref().filter(|oidc| !oidc.settings.client_id.is_empty());
    configured.ok_or_else(|| Problem::not_found("login with a browser: `oidc.client_id` is not set").into())
}

impl Oidc {
    fn callback(&self) -> String {
        format!("{}/auth/callback", self.settings.url.trim_end_matches('/'))
    }

    fn is_secure(&self) -> bool {
        self.settings.url.starts_with("https://")
    }

    fn form(&self, code: &str, verifier: &str, names_client: bool) -> String {
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &self.callback())
            .append_pair("code_verifier", verifier);
        if names_client {
            form.append_pair("client_id", &self.settings.client_id);
        }
        form.finish()
    }

    /// Exchanges the code for an ID token.
    async fn exchange(&self, code: &str, verifier: &str) -> Result<String, Problem> {
        #[derive(Deserialize)]
        struct Tokens {
            id_token: String,
        }
        let metadata = self.provider.metadata()?;
        let endpoint = metadata.token_endpoint.as_deref().unwrap_or_default();
        let secret = match &self.settings.client_secret_file {
            path if path.as_os_str().is_empty() => None,
            path => Some(tokio::fs::read_to_string(path).await.map_err(|error| {
                Problem::unavailable(format!("the file with the secret of the client cannot be read: {error}"))
            })?),
        };
        let mut request = self.provider.client().post(endpoint);
        if let Some(secret) = &secret {
            // Both parts are form-encoded first (RFC 6749, section 2.3.1).
            let encode = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encode(&self.settings.client_id), Some(encode(secret.trim_end())));
        }
        let form = self.form(code, verifier, secret.is_none());
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        let answer =
            request.send().await.map_err(|error| Problem::unavailable(format!("the identity provider: {error}")))?;
        let tokens: Tokens =
            read(answer).await.map_err(|why| invalid(&format!("the identity provider refuses the code: {why}")))?;
        Ok(tokens.id_token)
    }
}

#[derive(Deserialize)]
pub(crate) struct LoginQuery {
    /// The page to return to.
    to: Option<String>,
}

/// Sends the browser to the provider.
pub(crate) async fn login(State(app): State<App>, Query(query): Query<LoginQuery>) -> Result<Response, Problem> {
    let oidc = oidc(&app)?;
    let metadata = oidc.provider.metadata()?;
    let endpoint = metadata.authorization_endpoint.as_deref().unwrap_or_default();
    let to = query.to.filter(|to| is_local(to)).unwrap_or_else(|| "/".into());
    let (state, nonce, verifier) = (random(), random(), random() + &random());
    let challenge = URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, verifier.as_bytes()));
    let mut parameters = Serializer::new(String::new());
    parameters
        .append_pair("response_type", "code")
        .append_pair("client_id", &oidc.settings.client_id)
        .append_pair("redirect_uri", &oidc.callback())
        .append_pair("scope", "openid profile email")
        .append_pair("state", &state)
        .append_pair("nonce", &nonce)
        .append_pair("code_challenge", &challenge)
        .append_pair("code_challenge_method", "S256");
    let begins = if endpoint.contains('?') { '&' } else { '?' };
    let kept = format!("{state}.{nonce}.{verifier}.{}", URL_SAFE_NO_PAD.encode(to));
    let cookie = set_cookie(LOGIN, &kept, "/auth", LOGIN_SECONDS, oidc.is_secure());
    Ok(redirect(&format!("{endpoint}{begins}{}", parameters.finish()), vec![cookie]))
}

#[derive(Deserialize)]
pub(crate) struct CallbackQuery {
    code: Option<String>,
    state: Option<String>,
    error: Option<String>,
}

/// Takes the code that the provider has given to the browser.
pub(crate) async fn callback(
    State(app): State<App>,
    Query(query): Query<CallbackQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let oidc = oidc(&app)?;
    let kept = cookie(&headers, LOGIN).ok_or_else(|| invalid("this browser has begun no login, or too long ago"))?;
    let parts: Vec<&str> = kept.split('.').collect();
    let [state, nonce, verifier, to] = parts[..] else { return Err(invalid("the cookie of the login is damaged")) };
    if query.state.as_deref() != Some(state) {
        return Err(invalid("the login was begun by another page"));
    }
    let Some(code) = query.code else {
        let why = query.error.unwrap_or_else(|| "it gives no code".into());
        return Err(invalid(&format!("the identity provider refuses the login: {why}")));
    };
    let token = oidc.exchange(&code, verifier).await?;
    let claims = oidc.claims(&token).await?;
    if claims.get("nonce").and_then(Value::as_str) != Some(nonce) {
        return Err(invalid("the token belongs to another login"));
    }
    if token.len() > COOKIE_BYTES {
        return Err(invalid("the ID token is too large for a cookie: let the provider include fewer groups"));
    }
    let now = jiff::Timestamp::now().as_second();
    let seconds = claims.get("exp").and_then(Value::as_i64).unwrap_or(0).saturating_sub(now).max(0) as u64;
    let to = URL_SAFE_NO_PAD.decode(to).ok().and_then(|to| String::from_utf8(to).ok()).filter(|to| is_local(to));
    let session = set_cookie(SESSION, &token, "/", seconds, oidc.is_secure());
    let done = set_cookie(LOGIN, "", "/auth", 0, oidc.is_secure());
    Ok(redirect(to.as_deref().unwrap_or("/"), vec![session, done]))
}

/// Ends the session in this browser.
pub(crate) async fn logout(State(app): State<App>) -> Response {
    redirect("/", vec![set_cookie(SESSION, "", "/", 0, oidc(&app).is_ok_and(Oidc::is_secure))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_returns_only_to_its_own_server() {
        for local in ["/", "/executions?state=FAILED", "/a%20b"] {
            assert!(is_local(local), "{local}");
        }
        for other in
            ["", "executions", "//evil.example", "/\\evil.example", "https://evil.example", "/a b", "/\r\nx: y"]
        {
            assert!(!is_local(other), "{other}");
        }
    }

    #[test]
    fn cookies_are_found_by_their_whole_name() {
        let mut headers = HeaderMap::new();
        headers.append(header::COOKIE, HeaderValue::from_static("xnova-session=1; nova-session=a=b; other=2"));
        headers.append(header::COOKIE, HeaderValue::from_static("nova-login=3"));
        assert_eq!((cookie(&headers, SESSION), cookie(&headers, LOGIN)), (Some("a=b"), Some("3")));
        assert_eq!(cookie(&headers, "session"), None);
    }
}
