//! Requests, and when they are repeated.

use std::time::{Duration, Instant};

use reqwest::{Method, RequestBuilder, Response};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Why a request or an execution has failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The server has refused the request.
    #[error("HTTP {status}: {problem}")]
    Refused {
        /// The status of the response.
        status: u16,
        /// Its body, with `code` and `title`.
        problem: Value,
        /// How long to wait before a retry.
        retry_after: Duration,
    },
    /// There was no complete response.
    #[error("no response: {0}")]
    Unreachable(String),
    /// A setting is wrong, or a value does not fit its type.
    #[error("{0}")]
    Invalid(String),
    /// The execution has ended without an output.
    #[error("{state}: {error}")]
    Ended {
        /// Its final state.
        state: String,
        /// Its error, with `code` and `message`.
        error: Value,
    },
}

impl Error {
    /// The error code, or an empty text.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { problem: it, .. } | Self::Ended { error: it, .. } => {
                it["code"].as_str().unwrap_or_default()
            }
            _ => "",
        }
    }

    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Refused { status: 429 | 502..=504, .. })
    }
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        let text = causes.map(ToString::to_string).collect::<Vec<_>>().join(": ");
        if error.is_builder() { Self::Invalid(text) } else { Self::Unreachable(text) }
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// Repeats for a minute, which is less than the time for which the cluster remembers idempotency keys.
pub(crate) struct Backoff(Instant, Duration);

impl Backoff {
    pub(crate) fn new() -> Self {
        Self(Instant::now(), PAUSE)
    }

    pub(crate) async fn after(&mut self, error: Error) -> Result<(), Error> {
        let mut pause = self.1.mul_f64(1.0 + rand::random::<f64>());
        if let Error::Refused { retry_after, .. } = error {
            pause = pause.max(retry_after);
        }
        if !error.is_transient() || self.0.elapsed().saturating_add(pause).as_secs() >= 60 {
            return Err(error);
        }
        self.1 = (2 * self.1).min(Duration::from_secs(1));
        tokio::time::sleep(pause).await;
        Ok(())
    }
}

pub(crate) async fn retry<T, F: Future<Output = Result<T, Error>>>(request: impl Fn() -> F) -> Result<T, Error> {
    let mut backoff = Backoff::new();
    loop {
        match request().await {
            Err(error) => backoff.after(error).await?,
            done => return done,
        }
    }
}

pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|it| !it.is_empty())
}

pub(crate) fn address() -> String {
    variable("NOVA_URL").unwrap_or_else(|| "http://127.0.0.1:7700".into())
}

#[derive(Clone)]
pub(crate) struct Http {
    pub base: String,
    token: Option<String>,
    client: reqwest::Client,
}

impl Http {
    pub(crate) fn new(url: &str, path: &str, token: Option<String>) -> Result<Self, Error> {
        // This fails if the program has chosen a provider, which is then used.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().timeout(Duration::from_secs(40)).build()?;
        Ok(Self { base: format!("{}{path}", url.trim_end_matches('/')), token, client })
    }

    /// A GET if the body is empty.
    pub(crate) fn request(&self, path: &str, body: &str) -> RequestBuilder {
        let request = self
            .client
            .request(if body.is_empty() { Method::GET } else { Method::POST }, format!("{}{path}", self.base));
        self.token.iter().fold(request, RequestBuilder::bearer_auth).body(body.to_owned())
    }

    pub(crate) async fn call(&self, path: &str, body: &str) -> Result<Value, Error> {
        retry(|| read(self.request(path, body))).await
    }
}

pub(crate) async fn open(request: RequestBuilder) -> Result<Response, Error> {
    let response = request.send().await?;
    if response.status().is_success() {
        return Ok(response);
    }
    let seconds = response.headers().get("retry-after").and_then(|it| it.to_str().ok()?.parse().ok());
    let (status, retry_after) = (response.status().as_u16(), Duration::from_secs(seconds.unwrap_or(0)));
    Err(Error::Refused { status, retry_after, problem: response.json().await.unwrap_or_default() })
}

pub(crate) async fn read<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, Error> {
    Ok(serde_json::from_slice(&open(request).await?.bytes().await?)?)
}
