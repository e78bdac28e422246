//! The files of the console. A debug build reads them from the checkout, so that they can change without compiling.

pub(crate) mod socket;

use std::io::Read;

use axum::body::Bytes;
use axum::extract::Path;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};

use crate::problem::Problem;

/// Names and compressed contents.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// The editor sets styles of its own. Nothing may be loaded from other sites, so styles cannot leak data either.
const POLICY: &str = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; object-src 'none'; \
    base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

async fn file(name: &str, request: &HeaderMap) -> Option<Response> {
    let stored = Some(format!("{name}.gz")).filter(|name| !name.contains(['/', '\\']))?;
    let content: Bytes = if cfg!(debug_assertions) {
        tokio::fs::read(format!("{}/../../console/dist/site/{stored}", env!("CARGO_MANIFEST_DIR"))).await.ok()?.into()
    } else {
        FILES.iter().find(|(name, _)| *name == stored)?.1.into()
    };
    // The names of scripts and styles contain a hash of their content.
    let (media, caching) = match name.rsplit('.').next()? {
        "js" => ("text/javascript", "max-age=31536000, immutable"),
        "css" => ("text/css", "max-age=31536000, immutable"),
        "html" => ("text/html; charset=utf-8", "no-cache"),
        "svg" => ("image/svg+xml", "max-age=3600"),
        "webmanifest" => ("application/manifest+json", "no-cache"),
        _ => ("text/plain; charset=utf-8", "no-cache"),
    };
    let headers = [
        (header::CONTENT_TYPE, media),
        (header::CACHE_CONTROL, caching),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::VARY, "accept-encoding"),
    ];
    if request.get(header::ACCEPT_ENCODING).and_then(|it| it.to_str().ok()).is_some_and(|it| it.contains("gzip")) {
        return Some((headers, [(header::CONTENT_ENCODING, "gzip")], content).into_response());
    }
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(&*content).read_to_end(&mut plain).ok()?;
    Some((headers, plain).into_response())
}

pub(crate) async fn page(headers: HeaderMap) -> Response {
    let missing =
        "This build of NovaFlow has no console. Run `make console`, and build it again. The API is at /api/v1.\n";
    file("index.html", &headers).await.unwrap_or_else(|| missing.into_response())
}

pub(crate) async fn asset(Path(name): Path<String>, headers: HeaderMap) -> Result<Response, Problem> {
    file(&name, &headers).await.ok_or_else(|| Problem::not_found("no such file"))
}
