//! Protection against web pages of other sites, which can make a browser on this machine or in this network send
//! requests without the knowledge of its user.
//!
//! For a request that changes something, a browser sends the site of the page in `Origin`; other programs send no such
//! header. The check of `Origin` does not help if the host name of the page itself was made to resolve to this machine
//! (*DNS rebinding*). In this case, the name in `Host` shows it.

use std::net::{IpAddr, SocketAddr};

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};

use crate::problem::Problem;

/// Media types that a form on any page can send without a preflight request.
const FORMS: [&[u8]; 3] = [b"text/plain", b"application/x-www-form-urlencoded", b"multipart/form-data"];

/// Knows the host names of this API server.
pub(super) struct Guard {
    /// In lower case, without ports. `*` allows any name.
    names: Vec<Box<[u8]>>,
    /// Whether the server only accepts connections from this machine, and so only the names of this machine.
    is_local: bool,
}

impl Guard {
    /// `listen` is the configured address, `address` is the one that it resolved to, and `more` has additional host
    /// names.
    pub(super) fn new(listen: &str, address: SocketAddr, more: &[String]) -> Self {
        let names = more.iter().map(String::as_bytes).chain([name(listen.as_bytes())]);
        let names = names.map(|name| name.to_ascii_lowercase().into_boxed_slice()).collect();
        Self { names, is_local: address.ip().is_loopback() }
    }

    /// Returns a problem if the request must be refused.
    pub(super) fn refuses(&self, request: &Request) -> Option<Problem> {
        let headers = request.headers();
        let host = headers.get(header::HOST).map(|host| host.as_bytes());
        let host = host.or_else(|| request.uri().authority().map(|it| it.as_str().as_bytes())).map(name);
        if let Some(host) = host.filter(|host| self.is_local && !is_here(host) && !self.is_named(host)) {
            let problem =
                Problem::new(StatusCode::MISDIRECTED_REQUEST, "host.unknown", "the request is for another host");
            let host = String::from_utf8_lossy(host);
            return Some(
                problem.detail(format!("'{host}' is not a name of this machine; the setting `hosts` adds names")),
            );
        }
        // Any page can open a WebSocket, and read from it.
        if request.method().is_safe() && !headers.contains_key(header::UPGRADE) {
            return None;
        }
        let (origin, site) = (headers.get(header::ORIGIN), headers.get("sec-fetch-site"));
        let from_here = match (origin, site) {
            (None, None) => return None,
            (Some(origin), _) => self.is_own(origin.as_bytes(), host),
            (None, Some(site)) => site.as_bytes() != b"cross-site",
        };
        if !from_here {
            let problem = Problem::new(StatusCode::FORBIDDEN, "origin.foreign", "sent by a web page of another site");
            let origin = origin.map_or_else(Default::default, |origin| String::from_utf8_lossy(origin.as_bytes()));
            return Some(problem.detail(format!("Origin '{origin}'; the setting `hosts` adds names")));
        }
        is_form(headers).then(|| {
            let problem =
                Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "media_type", "the media type is not understood");
            problem.detail("web pages send Content-Type: application/json, application/yaml or application/x-ndjson")
        })
    }

    /// Whether the page belongs to this API server. Origins without HTTP or HTTPS are not web pages but, for example,
    /// browser extensions, and are allowed.
    fn is_own(&self, origin: &[u8], host: Option<&[u8]>) -> bool {
        let authority = [&b"http://"[..], b"https://"].into_iter().find_map(|scheme| origin.strip_prefix(scheme));
        let Some(page) = authority.map(name) else { return origin != b"null" };
        host.is_some_and(|host| host.eq_ignore_ascii_case(page)) || is_loopback(page) || self.is_named(page)
    }

    fn is_named(&self, host: &[u8]) -> bool {
        self.names.iter().any(|name| &name[..] == b"*" || name.eq_ignore_ascii_case(host))
    }
}

fn is_form(headers: &HeaderMap) -> bool {
    let Some(kind) = headers.get(header::CONTENT_TYPE) else { return false };
    let kind = kind.as_bytes().split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    FORMS.iter().any(|form| kind.eq_ignore_ascii_case(form))
}

/// The host of `host:port`. For `[::1]:7700`, the part in the brackets.
fn name(authority: &[u8]) -> &[u8] {
    if let Some(rest) = authority.strip_prefix(b"[") {
        return rest.split(|byte| *byte == b']').next().unwrap_or_default();
    }
    authority.split(|byte| *byte == b':').next().unwrap_or_default()
}

fn address(name: &[u8]) -> Option<IpAddr> {
    std::str::from_utf8(name).ok()?.parse().ok()
}

/// Whether the last label of the name is `last`. Callers use labels that no public name ends in.
fn ends_in(name: &[u8], last: &[u8]) -> bool {
    name.rsplit(|byte| *byte == b'.').next().is_some_and(|part| part.eq_ignore_ascii_case(last))
}

fn is_loopback(name: &[u8]) -> bool {
    ends_in(name, b"localhost") || address(name).is_some_and(|it| it.is_loopback())
}

/// Whether an attacker cannot make this name resolve to this machine, because it is an IP address or a name that does
/// not exist in the public DNS.
fn is_here(name: &[u8]) -> bool {
    name == b"127.0.0.1"
        || !name.contains(&b'.')
        || [&b"localhost"[..], b"local", b"internal", b"test"].iter().any(|last| ends_in(name, last))
        || address(name).is_some()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::extract::Request;

    use super::Guard;

    const LOCAL: &str = "127.0.0.1:7700";
    const NETWORK: &str = "0.0.0.0:7700";

    /// The status of the refusal, or 0 if the request is accepted.
    fn status(listen: &str, more: &[&str], method: &str, headers: &[(&str, &str)]) -> u16 {
        let more: Vec<String> = more.iter().map(|&name| name.to_owned()).collect();
        let guard = Guard::new(listen, listen.parse().unwrap(), &more);
        let mut request = Request::builder().method(method).uri("/api/v1/executions");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        guard.refuses(&request.body(Body::empty()).unwrap()).map_or(0, |problem| problem.status)
    }

    #[test]
    fn programs_ask_as_they_like() {
        for host in [
            "127.0.0.1:7700",
            "localhost:7700",
            "LOCALHOST",
            "[::1]:7700",
            "api.localhost",
            "192.168.0.7",
            "api",
            "host.docker.internal:7700",
        ] {
            for kind in ["application/json", "application/x-www-form-urlencoded", "text/plain"] {
                assert_eq!(status(LOCAL, &[], "POST", &[("host", host), ("content-type", kind)]), 0, "{host} {kind}");
            }
        }
        assert_eq!(status(LOCAL, &[], "POST", &[]), 0);
        assert_eq!(status(NETWORK, &[], "POST", &[("host", "nova.example.com")]), 0);
    }

    #[test]
    fn a_name_that_was_made_to_lead_here_is_refused() {
        for method in ["GET", "POST"] {
            assert_eq!(status(LOCAL, &[], method, &[("host", "evil.example:7700")]), 421);
            assert_eq!(status(LOCAL, &["Nova.example"], method, &[("host", "nova.example")]), 0);
            assert_eq!(status(LOCAL, &["*"], method, &[("host", "any.example")]), 0);
        }
        assert_eq!(status(LOCAL, &[], "GET", &[("host", "127.0.0.1.evil.example")]), 421);
    }

    #[test]
    fn pages_of_other_sites_change_nothing() {
        let json = ("content-type", "application/json");
        let ask = |listen, host, origin| status(listen, &[], "POST", &[("host", host), ("origin", origin), json]);
        for origin in [
            "http://evil.example",
            "https://evil.example:7700",
            "null",
            "http://localhost.evil.example",
            "http://203.0.113.9",
        ] {
            assert_eq!(ask(LOCAL, "localhost:7700", origin), 403, "{origin}");
            assert_eq!(ask(NETWORK, "nova.example", origin), 403, "{origin}");
        }
        for origin in ["http://localhost:3000", "http://127.0.0.1:7700", "http://[::1]", "chrome-extension://abc"] {
            assert_eq!(ask(LOCAL, "localhost:7700", origin), 0, "{origin}");
        }
        assert_eq!(ask(NETWORK, "nova.example:7700", "https://nova.example"), 0);
        let site = |site| status(LOCAL, &[], "POST", &[("host", "localhost"), ("sec-fetch-site", site)]);
        assert_eq!([site("cross-site"), site("same-origin"), site("none")], [403, 0, 0]);
        // Read requests are allowed, because the browser does not show the response to a page of another site.
        assert_eq!(status(LOCAL, &[], "GET", &[("host", "localhost"), ("origin", "http://evil.example")]), 0);
    }

    #[test]
    fn a_page_says_that_it_sends_json() {
        for (kind, expected) in
            [("text/plain;charset=UTF-8", 415), ("Application/X-www-form-urlencoded", 415), ("application/json", 0)]
        {
            let headers = [("host", "localhost"), ("origin", "http://localhost"), ("content-type", kind)];
            assert_eq!(status(LOCAL, &[], "POST", &headers), expected, "{kind}");
        }
    }
}
