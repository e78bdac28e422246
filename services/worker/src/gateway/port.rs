//! The port of a gateway, and its settings.

use std::net::SocketAddr;
use std::path::PathBuf;

use nova_host::ConnectionTimeouts;
use nova_service_kit::{Acceptor, Certificates, encryption, http};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::session::{RunError, Worker};

/// The port at which programs take tasks of their own kinds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatewaySettings {
    /// `host:port`. If it is empty, there is no gateway.
    pub listen: String,
    /// File with the token that programs must send, at least 16 characters. Only a loopback address can do without.
    pub token_file: PathBuf,
    /// Certificate with its chain, PEM. If it is empty, the gateway uses HTTP.
    pub certificate: PathBuf,
    /// Private key of the certificate, PEM.
    pub key: PathBuf,
}

impl GatewaySettings {
    pub(crate) fn is_exposed(&self) -> bool {
        let is_local =
            self.listen.is_empty() || self.listen.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback());
        !is_local && self.token_file.as_os_str().is_empty()
    }

    /// Hashes are compared in constant time.
    pub(super) fn token(&self) -> Result<Option<blake3::Hash>, RunError> {
        if self.token_file.as_os_str().is_empty() {
            return Ok(None);
        }
        let text = std::fs::read_to_string(&self.token_file)
            .map_err(|source| RunError::Data { path: self.token_file.clone(), source })?;
        match text.trim_start_matches('\u{feff}').trim() {
            token if token.len() >= 16 => Ok(Some(blake3::hash(token.as_bytes()))),
            _ => Err(RunError::Gateway("the token must have at least 16 characters".into())),
        }
    }
}

/// Opens the port, if there is one. It outlasts `stop`, because programs report while they drain.
pub(crate) async fn listen(worker: &Worker, stop: &CancellationToken) -> Result<DropGuard, RunError> {
    let (GatewaySettings { listen, certificate, key, .. }, close) = (&worker.config.gateway, CancellationToken::new());
    if !listen.is_empty() {
        let (routes, mut acceptor) = (worker.gateway(stop)?, Acceptor::default());
        if !certificate.as_os_str().is_empty() {
            let certificates =
                Certificates::open(certificate, key, None).map_err(|error| RunError::Gateway(error.to_string()))?;
            encryption::watch(certificates.clone(), "gateway", close.clone());
            acceptor = Acceptor::new(certificates, false);
        }
        encryption::report("gateway", listen, certificate.as_os_str().is_empty());
        let listener = TcpListener::bind(listen)
            .await
            .map_err(|error| RunError::Gateway(format!("cannot listen on {listen}: {error}")))?;
        let limits = http::Limits { connections: 4_096, body_bytes: 256 << 20, timeouts: ConnectionTimeouts::DEFAULT };
        tokio::spawn(http::serve(listener, acceptor, routes, limits, close.clone()));
    }
    Ok(close.drop_guard())
}
