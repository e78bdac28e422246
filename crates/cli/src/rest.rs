//! HTTP client for the api.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue, LOCATION};
use reqwest::{Client, ClientBuilder, Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;

use crate::address::{self, Address};
use crate::args::{DEFAULT_NAMESPACE, DEFAULT_URL, usual_namespace, usual_url};
use crate::credentials::{self, Credential};
use crate::error::{Failed, root};
use crate::exact;

/// Longest wait for an ordinary answer. Streams have no limit.
const PATIENCE: Duration = Duration::from_secs(30);
/// Longest wait for a cluster on this machine that may just be starting.
const STARTING: Duration = Duration::from_secs(5);
/// Time after which a message tells the user about this wait.
const SILENCE: Duration = Duration::from_secs(1);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// A client of one api.
pub struct Rest {
    client: Client,
    address: Address,
    namespace: HeaderValue,
    /// Whether the cluster may still be starting. This is false after the first answer.
    may_start: AtomicBool,
}

impl Rest {
    /// A client of the api at `url`.
    pub fn new(url: &str, namespace: &str) -> Result<Self, Failed> {
        Self::with(url, namespace, &credentials::of(&Self::shown(url)?)?)
    }

    /// A client that uses this credential.
    pub fn with(url: &str, namespace: &str, credential: &Credential) -> Result<Self, Failed> {
        let address = Address::parse(url)?;
        let namespace = address::namespace(namespace)?;
        let client = client(&address, credential)?;
        Ok(Self { client, address, namespace, may_start: AtomicBool::new(false) })
    }

    /// A client without a credential for the api in this process, whose certificate a client may not be able to verify yet.
    pub fn unverified(url: &str) -> Result<Self, Failed> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let builder = Client::builder().no_proxy().tls_danger_accept_invalid_certs(true);
        let client = builder.build().map_err(|error| Failed::unreachable(&error))?;
        let (address, namespace) = (Address::parse(url)?, address::namespace(DEFAULT_NAMESPACE)?);
        Ok(Self { client, address, namespace, may_start: AtomicBool::new(false) })
    }

    /// The address of an api, as messages and the stored credentials name it.
    pub fn shown(url: &str) -> Result<String, Failed> {
        Ok(Address::parse(url)?.shown)
    }

    /// The address of the api, for messages.
    pub fn displayed(&self) -> &str {
        &self.address.shown
    }

    /// Makes the first request wait for a cluster on this machine that is just starting.
    pub fn patient(mut self) -> Self {
        self.may_start = AtomicBool::new(self.address.is_here);
        self
    }

    /// A request to a path under `/api/v1`.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let url = format!("{}/api/v1{path}", self.address.url);
        self.client.request(method, url).header("nova-namespace", &self.namespace)
    }

    /// A client of the same api for another namespace.
    pub fn in_namespace(&self, namespace: &str) -> Result<Self, Failed> {
        let namespace =
            namespace.parse().map_err(|_| Failed::Usage(format!("'{namespace}' is not the name of a namespace")))?;
        Ok(Self { client: self.client.clone(), address: self.address.clone(), namespace, may_start: false.into() })
    }

    /// The namespace of the requests.
    pub fn namespace(&self) -> &str {
        self.namespace.to_str().unwrap_or_default()
    }

    /// The complete command line that runs this command with the same api and namespace.
    pub fn command(&self, command: &str) -> String {
        let mut typed = "nova".to_owned();
        if Address::parse(&usual_url()).is_ok_and(|usual| usual.shown != self.address.shown) {
            typed = format!("{typed} --url {}", self.address.shown);
        }
        if self.namespace() != usual_namespace() {
            typed = format!("{typed} -n {}", self.namespace());
        }
        format!("{typed} {command}")
    }

    /// Whether the api reports that it is ready.
    pub async fn is_ready(&self) -> bool {
        self.open(self.client.get(format!("{}/readyz", self.address.url)).timeout(PATIENCE)).await.is_ok()
    }

    /// The name of the NovaFlow service that answers at the address, if there is one.
    pub async fn service(&self) -> Option<String> {
        let request = self.client.get(format!("{}/version", self.address.url)).timeout(PATIENCE);
        let (_, version) = self.send(request).await.ok()?;
        version["service"].as_str().map(str::to_owned)
    }

    /// The metrics of the service, as text.
    pub async fn metrics(&self) -> Result<String, Failed> {
        let response = self.open(self.client.get(format!("{}/metrics", self.address.url)).timeout(PATIENCE)).await?;
        response.text().await.map_err(|error| Failed::unreachable(&error))
    }

    /// Sends a request, and returns the status and the JSON body.
    pub async fn send(&self, request: RequestBuilder) -> Result<(u16, Value), Failed> {
        let response = self.open(request.timeout(PATIENCE)).await?;
        let status = response.status();
        let bytes = response.bytes().await.map_err(|error| self.broken(&error))?;
        if bytes.is_empty() {
            return Ok((status.as_u16(), Value::Null));
        }
        let value = exact::read(&bytes);
        value.map(|value| (status.as_u16(), value)).map_err(|_| self.stranger(status))
    }

    /// Sends a `GET` request, and returns the JSON body.
    pub async fn get(&self, path: &str) -> Result<Value, Failed> {
        self.send(self.request(Method::GET, path)).await.map(|(_, body)| body)
    }

    /// Returns the body if it contains this list. Otherwise, the server is not an api of NovaFlow.
    pub fn with_list(&self, body: Value, list: &str) -> Result<Value, Failed> {
        if body[list].is_array() { Ok(body) } else { Err(self.stranger(StatusCode::OK)) }
    }

    /// Sends a request, and returns the response if it is successful.
    pub async fn open(&self, mut request: RequestBuilder) -> Result<Response, Failed> {
        let begun = Instant::now();
        let mut told = false;
        let answer = loop {
            let again = request.try_clone();
            let answer = request.send().await;
            // In both cases the request had no effect, so it can be sent again.
            let is_late = match &answer {
                Ok(response) => response.status() == StatusCode::SERVICE_UNAVAILABLE,
                Err(error) => error.is_connect(),
            };
            let waits = is_late && self.may_start.load(Ordering::Relaxed) && begun.elapsed() < STARTING;
            let Some(again) = again.filter(|_| waits) else { break answer };
            if !told && begun.elapsed() > SILENCE {
                told = true;
                let (shown, most) = (&self.address.shown, STARTING.as_secs());
                eprintln!("{shown} is not ready; waiting up to {most} s, in case `nova dev` is just starting");
            }
            tokio::time::sleep(PAUSE).await;
            request = again;
        };
        self.may_start.store(false, Ordering::Relaxed);
        let response = answer.map_err(|error| self.broken(&error))?;
        if response.status().is_success() { Ok(response) } else { Err(self.refused(response).await) }
    }

    /// Explains why there is no answer.
    fn broken(&self, error: &reqwest::Error) -> Failed {
        let (shown, why) = (&self.address.shown, root(error));
        if !error.is_connect() {
            return Failed::Unknown(if error.is_timeout() {
                format!("{shown} did not answer in time")
            } else {
                format!(
                    "{shown} does not answer as an api does ({why}); is it the address of a coordinator? \
                     The api of `nova dev` is at {DEFAULT_URL}"
                )
            });
        }
        Failed::Unreachable(if self.address.is_secure && why.contains("corrupt message") {
            format!("{shown} does not speak TLS; try --url {}", shown.replacen("https", "http", 1))
        } else if self.address.is_here {
            format!(
                "{shown} does not answer ({why}); is it running? `nova dev` starts a cluster here, \
                 or choose another one with --url or NOVA_URL"
            )
        } else {
            format!("{shown} does not answer ({why}); set the address of the api with --url or NOVA_URL")
        })
    }

    /// The error for a server that is not an api of NovaFlow.
    fn stranger(&self, status: StatusCode) -> Failed {
        let shown = &self.address.shown;
        Failed::Unreachable(format!(
            "{shown} answers {status}, but not as an api of NovaFlow does; set the address with --url or NOVA_URL"
        ))
    }

    /// Converts an unsuccessful response into an error.
    async fn refused(&self, response: Response) -> Failed {
        let status = response.status();
        if status.is_redirection() {
            let target = response.headers().get(LOCATION).and_then(|it| it.to_str().ok()).unwrap_or_default();
            // Redirects are not followed, because the `POST` of a submission could become a `GET`.
            return match Address::parse(target) {
                Ok(target) => {
                    Failed::Usage(format!("{} redirects to {}: use --url {1}", self.address.shown, target.shown))
                }
                Err(_) => self.stranger(status),
            };
        }
        let bytes = response.bytes().await.unwrap_or_default();
        let problem: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let (Some(mut text), Some(code)) = (problem_text(&problem), problem["code"].as_str()) else {
            return self.stranger(status);
        };
        if let Some(way) = self.way_out(code, &problem) {
            text = format!("{text}\n{way}");
        }
        if status == StatusCode::GATEWAY_TIMEOUT {
            Failed::Unknown(text)
        } else if status.is_server_error() {
            Failed::Unreachable(text)
        } else {
            Failed::Problem { code: code.to_owned(), text }
        }
    }

    /// Names the command that solves the problem, if there is one.
    fn way_out(&self, code: &str, problem: &Value) -> Option<String> {
        match code {
            "namespace.unknown" => {
                // The document may name another namespace than the command.
                let named = problem["detail"].as_str().filter(|it| !it.contains(char::is_whitespace));
                Some(format!("`nova admin namespace {}` creates it", named.unwrap_or(self.namespace())))
            }
            "auth.missing" | "auth.invalid" => Some(format!("`{}` stores an API key", self.command("login"))),
            "workflow.unknown" => Some(format!("`{}` shows what is stored", self.command("list workflows"))),
            _ => None,
        }
    }
}

/// Creates an HTTP client for this address. It also works on a machine without installed certificates.
fn client(address: &Address, credential: &Credential) -> Result<Client, Failed> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let failed = |error: reqwest::Error| Failed::unreachable(&error);
    let mut headers = HeaderMap::new();
    if !credential.token.is_empty() {
        let value = HeaderValue::from_str(&format!("Bearer {}", credential.token));
        let mut value = value.map_err(|_| Failed::Usage("the API key contains characters that no key has".into()))?;
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
    let builder = || -> ClientBuilder {
        let builder = Client::builder()
            .connect_timeout(Duration::from_secs(5))
            .redirect(reqwest::redirect::Policy::none())
            .default_headers(headers.clone());
        // A proxy cannot reach services on this machine.
        if address.is_here { builder.no_proxy() } else { builder }
    };
    if address.is_here && !address.is_secure {
        // Without TLS, no certificates are needed.
        return builder().tls_certs_only(std::iter::empty::<reqwest::Certificate>()).build().map_err(failed);
    }
    if let Some(path) = &credential.ca {
        let wrong = |why: String| Failed::Usage(format!("{}: {why}", path.display()));
        let pem = std::fs::read(path).map_err(|error| wrong(error.to_string()))?;
        let authorities = reqwest::Certificate::from_pem_bundle(&pem).map_err(|error| wrong(root(&error)))?;
        return builder().tls_certs_only(authorities).build().map_err(failed);
    }
    builder().build().or_else(|_| builder().tls_backend_preconfigured(bundled()).build()).map_err(failed)
}

/// TLS settings with the root certificates that are included in this program.
fn bundled() -> rustls::ClientConfig {
    let roots = rustls::RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    let mut config = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config
}

/// Encodes a name as one segment of a path.
pub fn segment(name: &str) -> Result<String, Failed> {
    // In a path, these names refer to the current and the parent folder, even if they are encoded.
    if matches!(name, "." | "..") {
        return Err(Failed::Usage(format!("'{name}' cannot be used as a name")));
    }
    Ok(utf8_percent_encode(name, NON_ALPHANUMERIC).to_string())
}

/// Formats a problem that an api returned.
pub fn problem_text(problem: &Value) -> Option<String> {
    let mut text = format!("{} ({})", problem["title"].as_str()?, problem["code"].as_str()?);
    if let Some(detail) = problem["detail"].as_str() {
        text = format!("{text}: {detail}");
    }
    if let Some(execution) = problem["execution"].as_str() {
        text = format!("{text}\n  execution {execution}");
    }
    for place in problem["problems"].as_array().into_iter().flatten() {
        text = format!("{text}\n  {}", place_text(place));
    }
    Some(text)
}

/// Formats one of the problems in a document or input, with its place.
pub fn place_text(place: &Value) -> String {
    let at = match (place["line"].as_u64(), place["column"].as_u64()) {
        (Some(line), Some(column)) => format!("{line}:{column}"),
        _ => place["path"].as_str().unwrap_or_default().to_owned(),
    };
    let code = place["code"].as_str().unwrap_or_default();
    let message = place["message"].as_str().unwrap_or_default();
    let help = place["help"].as_str().map(|help| format!(" ({help})")).unwrap_or_default();
    format!("{at}  {code}  {message}{help}")
}
