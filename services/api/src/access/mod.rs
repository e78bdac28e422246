//! Who sends a request, and whether they may: credentials, identities, permissions of routes.
//!
//! [`nova_access`] decides what an identity may do. This module finds the identity of a request.

pub(crate) mod keys;
pub(crate) mod oidc;
mod path;
pub(crate) mod rates;
pub(crate) mod session;
mod table;

use std::sync::Arc;

use axum::extract::{FromRequestParts, MatchedPath};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use nova_access::{ANY_NAMESPACE, Identity, Permission, Token};

pub(crate) use keys::Keys;
use oidc::Oidc;
pub use oidc::OidcSettings;
use oidc::login::{SESSION, cookie};
pub(crate) use path::{Base, enter_namespace};
pub use table::{Needs, Route};
pub(crate) use table::{Routes, Table};

use crate::problem::Problem;
use crate::state::Namespace;

/// Who sent the request. Without authentication, this is [`Identity::anyone`].
#[derive(Clone, Debug)]
pub(crate) struct Caller(pub Arc<Identity>);

impl Caller {
    /// The name for commands and events; empty if it is not known.
    pub(crate) fn name(&self) -> String {
        self.0.name.clone()
    }

    /// For a namespace that the body names, which the check of the route has not seen.
    pub(crate) fn needs(&self, permission: Permission, namespace: &str) -> Result<(), Box<Problem>> {
        if self.0.may(permission, namespace) { Ok(()) } else { Err(forbidden(&self.0, permission, namespace).into()) }
    }

    /// What started an execution, if this request did.
    pub(crate) fn started_by(&self) -> String {
        if self.0.name.is_empty() { "api".into() } else { self.0.name.clone() }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        let known = parts.extensions.get::<Self>().cloned();
        Ok(known.unwrap_or_else(|| Self(Arc::new(Identity::anyone()))))
    }
}

/// Admits requests according to their credentials.
pub(crate) struct Access {
    /// Whether requests without credentials are refused.
    pub required: bool,
    pub table: Table,
    pub keys: Keys,
    pub oidc: Option<Oidc>,
}

impl Access {
    /// Returns who sent the request if they may use the route. `None` means that nobody is asked for credentials.
    pub(crate) async fn admit(
        &self,
        method: &Method,
        headers: &HeaderMap,
        route: Option<&MatchedPath>,
    ) -> Result<Option<Caller>, Refused> {
        // Without a route, the response is 404 or 405.
        let Some(needs) = route.and_then(|route| self.table.needs(route.as_str(), method)) else {
            return Ok(None);
        };
        if needs == Needs::Nothing {
            return Ok(None);
        }
        let credential = match credential(headers)? {
            Some(token) => Some(token),
            None => self.session(method, headers)?,
        };
        let identity = match credential {
            Some(credential) => self.identify(credential).await?,
            None if self.required => return Err(missing().into()),
            None => return Ok(None),
        };
        let (permission, namespace) = match needs {
            Needs::Nothing | Needs::Identity => return Ok(Some(Caller(identity))),
            Needs::InCluster(permission) => (permission, ANY_NAMESPACE.to_owned()),
            Needs::InNamespace(permission) => (permission, Namespace::of(headers)?.0),
        };
        if identity.may(permission, &namespace) {
            return Ok(Some(Caller(identity)));
        }
        let problem = forbidden(&identity, permission, &namespace).into();
        Err(Refused { who: identity.name.clone(), problem })
    }

    async fn identify(&self, credential: &str) -> Result<Arc<Identity>, Problem> {
        match (Token::parse(credential), &self.oidc) {
            (Some(token), _) => Ok(self.keys.identity(&token).await?),
            (None, Some(oidc)) => oidc.identity(credential).await,
            (None, None) => Err(invalid("it is not an API key")),
        }
    }

    /// The token of a browser session.
    fn session<'h>(&self, method: &Method, headers: &'h HeaderMap) -> Result<Option<&'h str>, Box<Problem>> {
        // All ports of a host share their cookies, so a server without authentication may get those of another one.
        let Some(token) = cookie(headers, SESSION).filter(|_| self.required || self.oidc.is_some()) else {
            return Ok(None);
        };
        // Browsers name the page that changes something, and foreign ones were already refused. Without a name, the request
        // could come from any page.
        let is_named = headers.contains_key(header::ORIGIN) || headers.contains_key("sec-fetch-site");
        if method.is_safe() || is_named {
            Ok(Some(token))
        } else {
            Err(invalid("the browser does not name its page").into())
        }
    }
}

/// A request that is not allowed.
pub(crate) struct Refused {
    /// Who sent it; empty if that is not known.
    pub who: String,
    pub problem: Box<Problem>,
}

impl<P: Into<Box<Problem>>> From<P> for Refused {
    fn from(problem: P) -> Self {
        Self { who: String::new(), problem: problem.into() }
    }
}

/// The value of `Authorization: Bearer`.
fn credential(headers: &HeaderMap) -> Result<Option<&str>, Box<Problem>> {
    let Some(value) = headers.get(header::AUTHORIZATION) else { return Ok(None) };
    let bearer = value.to_str().ok().and_then(|text| text.split_once(' '));
    match bearer {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Some(token.trim())),
        _ => Err(invalid("the header Authorization must be 'Bearer <token>'").into()),
    }
}

fn missing() -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "auth.missing", "the request needs a credential")
        .detail("send the header 'Authorization: Bearer <API key>'")
}

pub(crate) fn invalid(why: &str) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "auth.invalid", "the credential is not valid").detail(why)
}

pub(crate) fn forbidden(identity: &Identity, permission: Permission, namespace: &str) -> Problem {
    let place =
        if namespace == ANY_NAMESPACE { "for the whole cluster".into() } else { format!("in namespace {namespace}") };
    let who = if identity.name.is_empty() { "this credential" } else { &identity.name };
    Problem::new(StatusCode::FORBIDDEN, "auth.forbidden", "the credential does not allow this")
        .detail(format!("{who} lacks the permission {} {place}", permission.name()))
}
