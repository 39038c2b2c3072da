//! Keeps pages of other servers away from a node, and from the supervisor of `raftwerk play`.
//!
//! By default neither asks for a password, and a page can make a browser send any request. So any
//! page that someone opens on this machine could use a server on loopback. Two ways are blocked:
//!
//! - A request that changes something, or opens a stream, must come from a page of this very server:
//!   `Origin` equals `Host`. It may have come through a proxy that adds encryption.
//! - The owner of a domain can point it to this server. A browser then takes a page of that domain
//!   for a page of this server (DNS rebinding), and only the name in the request reveals it. So
//!   browsers are answered only under names that belong to the cluster or that the operator allows.
//!   An address cannot be pointed elsewhere. Other programs go where their user sends them: they may
//!   use any name, unless the server listens on loopback, where no other name makes sense.
//!
//! A request without `Host` (HTTP/1.0, and what nodes forward to each other) is not from a browser.

use crate::problem::ApiError;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, Method, header};
use raftwerk_wire::problem::ErrorKind;
use std::net::IpAddr;

/// See the module.
#[derive(Clone, Debug)]
pub struct Guard {
    names: Vec<String>,
    loopback: bool,
}

impl Guard {
    /// The guard of a server that listens on this address, and is known by these names.
    pub fn new(listen: IpAddr, names: impl IntoIterator<Item = String>) -> Guard {
        Guard {
            names: names.into_iter().collect(),
            loopback: listen.is_loopback(),
        }
    }

    /// Checks a request.
    ///
    /// # Errors
    /// It may come from a page that must not send it.
    pub fn check(&self, method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
        let host = text(headers, &header::HOST);
        if let Some(host) = host
            && !self.answers_to(host, headers)
        {
            let why = format!(
                "the host name {host:?} is not allowed; use the server's IP address, or add the \
                 name to --allowed-hosts"
            );
            return Err(ApiError::new(ErrorKind::ForeignHost, why));
        }
        let stream = headers.contains_key(header::UPGRADE);
        let reads = matches!(*method, Method::GET | Method::HEAD);
        if let Some(origin) = text(headers, &header::ORIGIN)
            && (stream || !reads)
            && !same_origin(origin, host)
        {
            let why = format!(
                "cross-origin request from {origin:?} rejected; use this server's \
                               web UI"
            );
            return Err(ApiError::new(ErrorKind::ForeignOrigin, why));
        }
        Ok(())
    }

    /// Whether a request with these headers may use this name.
    fn answers_to(&self, host: &str, headers: &HeaderMap) -> bool {
        let beyond = || !self.loopback && (is_address(host) || !from_browser(headers));
        is_local(host) || self.is_known(host) || beyond()
    }

    fn is_known(&self, host: &str) -> bool {
        let mut names = self.names.iter();
        names.any(|name| name.eq_ignore_ascii_case(without_port(host)))
    }
}

/// A header as text. One that is not text counts as empty, which matches nothing.
fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or(""))
}

/// Whether a page of this origin was fetched from the host that is asked.
#[must_use]
pub fn same_origin(origin: &str, host: Option<&str>) -> bool {
    let authority = origin
        .strip_prefix("http://")
        .or_else(|| origin.strip_prefix("https://"));
    matches!((authority, host), (Some(a), Some(b)) if a.eq_ignore_ascii_case(b))
}

/// Whether every machine calls itself by this name, which may have a port.
#[must_use]
pub fn is_local(host: &str) -> bool {
    let name = without_port(host);
    let plain = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost")
        || plain.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) => name,
        _ => host,
    }
}

fn is_address(host: &str) -> bool {
    let authority = host.parse::<Authority>();
    authority.is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.parse::<IpAddr>().is_ok()
    })
}

/// Whether a browser sent this. Under a foreign name, the only mark of a browser's plain read is
/// its language, which no script can remove.
#[must_use]
pub fn from_browser(headers: &HeaderMap) -> bool {
    let has = |name: HeaderName| headers.contains_key(name);
    let site = has(HeaderName::from_static("sec-fetch-site"));
    // Node.js sends a language and this mode, but no site. Scripts in browsers can set neither.
    let node_js = has(HeaderName::from_static("sec-fetch-mode")) && !site;
    has(header::ORIGIN) || site || (has(header::ACCEPT_LANGUAGE) && !node_js)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            let value = HeaderValue::from_str(value).expect("text");
            (HeaderName::from_static(name), value)
        };
        pairs.iter().map(pair).collect()
    }

    /// As a node listens by default, and the supervisor always.
    fn on_loopback() -> Guard {
        Guard::new([127, 0, 0, 1].into(), [])
    }

    /// The kind of the refusal, if there is one.
    fn refused(guard: &Guard, method: &Method, headers: &HeaderMap) -> Option<String> {
        let refusal = guard.check(method, headers).err();
        refusal.map(|error| error.kind().name().to_string())
    }

    #[test]
    fn browsers_are_answered_under_names_of_the_cluster_only() {
        let names = || ["n1".to_string(), "raft.example".to_string()];
        let wide = Guard::new([0, 0, 0, 0].into(), names());
        let narrow = Guard::new([127, 0, 0, 1].into(), names());
        let browsers = [
            headers(&[("accept-language", "en")]),
            headers(&[("origin", "http://evil.example")]),
            headers(&[
                ("sec-fetch-site", "none"),
                ("sec-fetch-mode", "navigate"),
                ("accept-language", "en"),
            ]),
        ];
        let node_js = headers(&[("sec-fetch-mode", "cors"), ("accept-language", "*")]);
        let programs = [HeaderMap::new(), node_js];
        for (host, browser, program, on_loopback) in [
            ("localhost:80", true, true, true),
            ("n1:7001", true, true, true),
            ("RAFT.example", true, true, true),
            ("10.0.0.7:7001", true, true, false),
            ("[fd00::7]:7001", true, true, false),
            ("elsewhere.example:7001", false, true, false),
            ("10.0.0.7.elsewhere.example", false, true, false),
            ("", false, true, false),
        ] {
            for (sent, wanted) in [(&browsers[..], browser), (&programs[..], program)] {
                for headers in sent {
                    assert_eq!(
                        wide.answers_to(host, headers),
                        wanted,
                        "{host:?} {headers:?}"
                    );
                    assert_eq!(narrow.answers_to(host, headers), on_loopback, "{host:?}");
                }
            }
        }
    }

    #[test]
    fn on_loopback_only_names_of_every_machine_are_answered() {
        for host in [
            "localhost",
            "LOCALHOST:80",
            "127.0.0.1:7878",
            "127.0.0.1",
            "[::1]:7",
        ] {
            let headers = headers(&[("host", host)]);
            assert_eq!(
                refused(&on_loopback(), &Method::PUT, &headers),
                None,
                "{host}"
            );
        }
        for host in [
            "",
            "evil.example:7878",
            "127.0.0.1.evil.example:80",
            "10.0.0.1",
            "localhost.evil",
        ] {
            let refused = refused(&on_loopback(), &Method::GET, &headers(&[("host", host)]));
            assert_eq!(refused.as_deref(), Some("foreign_host"), "{host}");
        }
        assert_eq!(
            refused(&on_loopback(), &Method::GET, &HeaderMap::new()),
            None
        );
    }

    #[test]
    fn pages_of_other_servers_may_only_read() {
        let host = ("host", "127.0.0.1:7878");
        let stream = ("upgrade", "websocket");
        for (origin, own) in [
            ("http://127.0.0.1:7878", true),
            ("https://127.0.0.1:7878", true),
            ("http://127.0.0.1:80", false),
            ("http://127.0.0.1", false),
            ("http://evil.example", false),
            ("file://", false),
            ("null", false),
            ("", false),
        ] {
            let origin = ("origin", origin);
            let (plain, streams) = (headers(&[host, origin]), headers(&[host, origin, stream]));
            assert_eq!(
                refused(&on_loopback(), &Method::GET, &plain),
                None,
                "{origin:?}"
            );
            for (method, headers) in [(Method::POST, plain), (Method::GET, streams)] {
                let refused = refused(&on_loopback(), &method, &headers);
                let wanted = (!own).then_some("foreign_origin");
                assert_eq!(refused.as_deref(), wanted, "{method} {headers:?}");
            }
        }
        let nameless = headers(&[("origin", "http://127.0.0.1")]);
        assert!(refused(&on_loopback(), &Method::PUT, &nameless).is_some());
    }
}
