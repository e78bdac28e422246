//! Serves HTTP/1.1 and HTTP/2 on a port that untrusted clients can reach.
//!
//! The resources that a client can occupy are bounded: connections by the connection limiter ([`ConnectionLimiter`]), heads and
//! streams by the limits here, bodies by their time and by the total size of all of them.

mod body;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::Request;
use axum::http::Version;
use axum::response::Response;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use nova_host::tls::{Accepted, Acceptor};
use nova_host::{ConnectionLimiter, ConnectionTimeouts, LimitedConnection};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::{Service, ServiceExt};

pub use body::{Bodies, Reading, Unread};

/// Largest head of a request that is read, in bytes. Services have lower limits, and answer larger requests with an
/// error of their own.
pub const HEAD_BYTES: usize = 64 << 10;

/// Concurrent requests of one HTTP/2 connection.
const STREAMS: u32 = 128;
/// Bytes of one body that a connection buffers until they are read.
const STREAM_WINDOW: u32 = 256 << 10;
/// Bytes of all bodies that a connection buffers until they are read.
const CONNECTION_WINDOW: u32 = 1 << 20;
/// Streams that a client has opened and reset before they were processed. One more closes the connection.
const RESETS: usize = 20;
/// Streams that were reset because of errors of the client. One more closes the connection.
const ERRORS: usize = 128;
/// Bytes of responses that a stream buffers until the client reads them.
const SEND_BUFFER: usize = 256 << 10;

/// Pause after the system has refused a connection: usually there are no free file descriptors, and one is released
/// soon.
const PAUSE: Duration = Duration::from_millis(100);

/// The response to a new client when all connections have a request in progress. It is written at once or not at all:
/// to wait until the client reads it would occupy a file descriptor, of which there are too few.
const FULL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/problem+json\r\nretry-after: 1\r\n\
x-content-type-options: nosniff\r\nconnection: close\r\ncontent-length: 137\r\n\r\n\
{\"type\":\"https://novaflow.dev/errors#unavailable\",\"status\":503,\"code\":\"unavailable\",\"title\":\"the connection limit is reached, try again\"}";

/// Address of the client, among the extensions of each request.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub SocketAddr);

/// Limits for the resources that clients can occupy.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Concurrent connections.
    pub connections: usize,
    /// Bytes of all bodies that are being read or processed.
    pub body_bytes: usize,
    /// Time limits of a connection.
    pub timeouts: ConnectionTimeouts,
}

/// Serves until `stop`, and then finishes the requests in progress.
pub async fn serve<S>(listener: TcpListener, acceptor: Acceptor, service: S, limits: Limits, stop: CancellationToken)
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + Sync + 'static,
    S::Future: Send,
{
    let limiter = ConnectionLimiter::new(limits.connections, limits.timeouts);
    let bodies = Bodies::new(limits.body_bytes);
    let builder = builder();
    let connections = TaskTracker::new();
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                wait_after(&error).await;
                continue;
            }
        };
        // Responses are small. Without this option, they could wait 40 ms for more data.
        let _ = stream.set_nodelay(true);
        match limiter.admit(acceptor.accept(stream)).await {
            Ok(admitted) => {
                let serving =
                    connection(builder.clone(), admitted, peer, service.clone(), bodies.clone(), stop.clone());
                connections.spawn(serving);
            }
            Err(connection) => turn_away(connection).await,
        }
    }
    drop(listener);
    connections.close();
    connections.wait().await;
}

fn builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    // The connection limiter has the time limit for heads, and also sees connections that have sent nothing yet.
    builder.http1().timer(TokioTimer::new()).header_read_timeout(None).max_buf_size(HEAD_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(HEAD_BYTES as u32)
        .max_concurrent_streams(STREAMS)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_pending_accept_reset_streams(RESETS)
        .max_local_error_reset_streams(ERRORS)
        .max_send_buf_size(SEND_BUFFER);
    builder
}

async fn connection<S>(
    builder: Builder<TokioExecutor>,
    connection: LimitedConnection<Accepted>,
    peer: SocketAddr,
    service: S,
    bodies: Bodies,
    stop: CancellationToken,
) where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + Sync + 'static,
    S::Future: Send,
{
    let activity = connection.activity();
    let service = hyper::service::service_fn(move |request: hyper::Request<Incoming>| {
        let active = activity.begin_request(request.version() == Version::HTTP_2);
        let mut request = bodies.watch(request);
        request.extensions_mut().insert(Peer(peer));
        // An upgraded connection has to count as busy after its response.
        if request.headers().contains_key(axum::http::header::UPGRADE) {
            request.extensions_mut().insert(activity.clone());
        }
        let answering = service.clone().oneshot(request);
        async move {
            let answer = answering.await;
            drop(active);
            answer
        }
    });
    let mut serving = std::pin::pin!(builder.serve_connection_with_upgrades(TokioIo::new(connection), service));
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        // This service can do nothing about clients that disconnect or send invalid HTTP.
        tracing::trace!(%error, "a connection ended");
    }
}

async fn turn_away(connection: Accepted) {
    // With TLS, a response would need a handshake first.
    let Some(mut stream) = connection.into_plain() else { return };
    if stream.try_write(FULL).is_ok() {
        let _ = stream.shutdown().await;
    }
}

async fn wait_after(error: &io::Error) {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    if !matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset) {
        tracing::warn!(%error, "cannot accept connections");
        tokio::time::sleep(PAUSE).await;
    }
}
