//! Addresses of apis, as users type them.

use reqwest::Url;
use reqwest::header::HeaderValue;

use crate::error::Failed;

/// A valid address of an api.
#[derive(Clone, Debug)]
pub struct Address {
    /// The address without a trailing slash and without `/api/v1`.
    pub url: String,
    /// The address without user name and password, for messages.
    pub shown: String,
    /// Whether the address is on this machine.
    pub is_here: bool,
    /// Whether requests use TLS.
    pub is_secure: bool,
}

impl Address {
    /// Parses the value of `--url`. Adds a missing `http://` and removes `/api/v1`.
    pub fn parse(text: &str) -> Result<Self, Failed> {
        let wrong = |why: &str| {
            Failed::Usage(format!("'{text}' is not the address of an api: {why}. Example: http://127.0.0.1:7700"))
        };
        let typed = text.trim();
        if typed.is_empty() {
            return Err(wrong("--url or NOVA_URL is empty"));
        }
        let whole = if typed.contains("://") { typed.to_owned() } else { format!("http://{typed}") };
        let mut url = Url::parse(&whole).map_err(|error| wrong(&error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(wrong("it must begin with http:// or https://"));
        }
        if !url.has_host() {
            return Err(wrong("a host is missing"));
        }
        url.set_query(None);
        url.set_fragment(None);
        let path = url.path().trim_end_matches('/');
        // An address that was copied from a document or program often contains the path of a request.
        let path = path.find("/api/v1").map_or(path, |end| &path[..end]).to_owned();
        url.set_path(&path);
        let is_here = match url.host_str().unwrap_or_default().trim_matches(['[', ']']) {
            "localhost" => true,
            host if host.ends_with(".localhost") => true,
            host => host.parse::<std::net::IpAddr>().is_ok_and(|it| it.is_loopback() || it.is_unspecified()),
        };
        let plain = |url: &Url| url.as_str().trim_end_matches('/').to_owned();
        let full = plain(&url);
        // Both succeed, since the URL has a host.
        let _ = url.set_password(None);
        let _ = url.set_username("");
        Ok(Self { url: full, shown: plain(&url), is_here, is_secure: url.scheme() == "https" })
    }
}

/// Checks a namespace and returns it as the value of a header.
pub fn namespace(text: &str) -> Result<HeaderValue, Failed> {
    let fits = !text.is_empty() && text.len() <= 256 && text.bytes().all(|byte| byte.is_ascii_graphic());
    let value = HeaderValue::from_str(text).ok().filter(|_| fits);
    value.ok_or_else(|| Failed::Usage(format!("'{text}' is not a namespace: 1 to 256 ASCII characters without spaces")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> (String, bool) {
        let address = Address::parse(text).unwrap();
        (address.url, address.is_here)
    }

    #[test]
    fn an_address_is_taken_as_people_type_it() {
        let here = ("http://127.0.0.1:7700".to_owned(), true);
        for text in [
            "http://127.0.0.1:7700",
            "127.0.0.1:7700",
            " http://127.0.0.1:7700/ ",
            "http://127.0.0.1:7700/api/v1",
            "http://127.0.0.1:7700/api/v1/",
            "http://127.0.0.1:7700/api/v1/openapi.json",
            "127.0.0.1:7700/api/v1?x=1#top",
        ] {
            assert_eq!(read(text), here, "{text}");
        }
        assert_eq!(read("localhost:7700"), ("http://localhost:7700".into(), true));
        assert_eq!(read("[::1]:7700"), ("http://[::1]:7700".into(), true));
        assert_eq!(read("https://nova.example/shop/"), ("https://nova.example/shop".into(), false));
        assert_eq!(read("https://nova.example/shop/api/v1"), ("https://nova.example/shop".into(), false));
        assert_eq!(read("nova.example"), ("http://nova.example".into(), false));
        assert!(!read("http://localhost.example").1);
    }

    #[test]
    fn what_is_no_address_is_refused_with_an_example() {
        for text in ["", "  ", "ftp://a", "http://", "http://a b", "localhost:port", "unix:///run/nova"] {
            let why = Address::parse(text).expect_err(text).to_string();
            assert!(why.contains("http://127.0.0.1:7700"), "{text}: {why}");
        }
    }

    #[test]
    fn a_password_is_used_and_not_shown() {
        let address = Address::parse("https://ann:secret@nova.example").unwrap();
        assert!(address.url.contains("ann:secret@"));
        assert_eq!(address.shown, "https://nova.example");
    }
}
