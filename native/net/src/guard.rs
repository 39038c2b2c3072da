//! Protects a node and `raftwerk play` from cross-site requests.
//!
//! By default neither requires a password, so any web page could make a browser send requests to
//! them on loopback. Two attacks are blocked:
//!
//! - Cross-site request forgery. A request that changes state or opens a WebSocket must have an
//!   `Origin` that equals its `Host`. The scheme is ignored, because a proxy may add TLS.
//! - DNS rebinding. An attacker's domain can resolve to this server, which only the `Host` header
//!   reveals. So browsers may use only IP addresses, the cluster's names, and names that the
//!   operator allows. Other clients may use any name, unless the server listens on loopback.
//!
//! A request without `Host` is HTTP/1.0 or forwarded by a node, and so not from a browser.

mod forwarded_host;

use crate::problem::ApiError;
use crate::rejections::Limit;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, Method, header};
use raftwerk_wire::problem::ErrorKind;
use std::net::IpAddr;

/// Validates the `Host` and `Origin` headers of requests.
#[derive(Clone, Debug)]
pub struct Guard {
    /// The host names by which this server is known.
    names: Vec<String>,
    /// Whether the server listens on a loopback address.
    loopback: bool,
}

impl Guard {
    /// Creates a guard for a server that listens on this address and is known by these names.
    pub fn new(listen: IpAddr, names: impl IntoIterator<Item = String>) -> Guard {
        Guard {
            names: names.into_iter().collect(),
            loopback: listen.is_loopback(),
        }
    }

    /// Checks a request.
    ///
    /// # Errors
    /// The host name is not allowed, or the request is cross-origin.
    pub fn check(&self, method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
        let host = text(headers, &header::HOST);
        if let Some(host) = host
            && !self.allows_host(host, headers)
        {
            let message = format!(
                "the host name {host:?} is not allowed; use the server's IP address, or add the \
                 name to --allowed-hosts"
            );
            return Err(ApiError::new(ErrorKind::ForeignHost, message));
        }
        // Browsers keep a page from reading another origin's responses, so a cross-origin read is
        // harmless. That protection does not apply to writes or to WebSocket upgrades.
        let is_upgrade = headers.contains_key(header::UPGRADE);
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        if let Some(origin) = text(headers, &header::ORIGIN)
            && (is_upgrade || !is_read)
            && !same_origin(origin, host)
        {
            let message = format!(
                "cross-origin request from {origin:?} rejected; see the node's --console-urls"
            );
            return Err(ApiError::new(ErrorKind::ForeignOrigin, message));
        }
        Ok(())
    }

    /// Whether a request with these headers may use this host name.
    ///
    /// An unknown name may come from DNS rebinding, where a web page points its own name at this
    /// server. That needs a name and a browser. So a server that is reachable from the network also
    /// accepts any IP address, and any name from a client that is not a browser.
    fn allows_host(&self, host: &str, headers: &HeaderMap) -> bool {
        let is_allowed_remotely = || !self.loopback && (is_address(host) || !from_browser(headers));
        is_local(host) || self.is_known(host) || is_allowed_remotely()
    }

    fn is_known(&self, host: &str) -> bool {
        let mut names = self.names.iter();
        names.any(|name| name.eq_ignore_ascii_case(without_port(host)))
    }
}

/// Counts and logs an error of [`Guard::check`] that is final.
pub fn record_rejection(error: &ApiError, headers: &HeaderMap) {
    match error.kind() {
        ErrorKind::ForeignHost => Limit::Host.record_with(text(headers, &header::HOST)),
        _ => Limit::Origin.record_with(text(headers, &header::ORIGIN)),
    }
}

/// Counts and logs a read that has passed [`Guard::check`], if the browser will hide its response from
/// the page that sent it.
pub fn record_if_blocked(headers: &HeaderMap) {
    let origin = text(headers, &header::ORIGIN);
    if origin.is_some_and(|origin| !same_origin(origin, text(headers, &header::HOST))) {
        Limit::Origin.record_with(origin);
    }
}

/// Returns a header's value. One that is not valid text counts as empty, which matches nothing.
fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or(""))
}

/// Whether the `Origin` header names the same authority as the `Host` header.
#[must_use]
pub fn same_origin(origin: &str, host: Option<&str>) -> bool {
    let authority = origin
        .strip_prefix("http://")
        .or_else(|| origin.strip_prefix("https://"));
    matches!((authority, host), (Some(origin), Some(host)) if origin.eq_ignore_ascii_case(host))
}

/// Whether `host` is `localhost` or a loopback address, with an optional port.
#[must_use]
pub fn is_local(host: &str) -> bool {
    let name = without_port(host);
    let plain = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost")
        || plain.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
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

/// Whether a browser sent this request. After DNS rebinding, a browser's same-origin `GET` over
/// plain HTTP is recognizable only by `Accept-Language`, which scripts cannot remove.
#[must_use]
pub fn from_browser(headers: &HeaderMap) -> bool {
    let has = |name: HeaderName| headers.contains_key(name);
    let site = has(HeaderName::from_static("sec-fetch-site"));
    // Node.js sends `Accept-Language` too, but is not a browser. It is recognized by
    // `Sec-Fetch-Mode` without `Sec-Fetch-Site`. A script in a browser cannot fake that, because it
    // can set neither.
    let node_js = has(HeaderName::from_static("sec-fetch-mode")) && !site;
    has(header::ORIGIN) || site || (has(header::ACCEPT_LANGUAGE) && !node_js)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            let value = HeaderValue::from_str(value).unwrap();
            (HeaderName::from_static(name), value)
        };
        pairs.iter().map(pair).collect()
    }

    /// The default configuration of a node, and the only one of `raftwerk play`.
    fn on_loopback() -> Guard {
        Guard::new([127, 0, 0, 1].into(), [])
    }

    /// The error kind, if the request is rejected.
    fn rejection(guard: &Guard, method: &Method, headers: &HeaderMap) -> Option<String> {
        let error = guard.check(method, headers).err();
        error.map(|error| error.kind().name().to_string())
    }

    #[test]
    fn browsers_may_use_only_known_names() {
        let names = || ["n1".to_string(), "raft.example".to_string()];
        let on_network = Guard::new([0, 0, 0, 0].into(), names());
        let on_localhost = Guard::new([127, 0, 0, 1].into(), names());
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
        let other_clients = [HeaderMap::new(), node_js];
        let check = |guard: &Guard, host: &str, clients: &[HeaderMap], is_allowed: bool| {
            for headers in clients {
                let allows = guard.allows_host(host, headers);
                assert_eq!(allows, is_allowed, "{host:?} {headers:?}");
            }
        };
        let allows = |guard, host, clients| check(guard, host, clients, true);
        let rejects = |guard, host, clients| check(guard, host, clients, false);
        let browsers = &browsers[..];
        let other_clients = &other_clients[..];
        let everyone = [browsers, other_clients].concat();
        let everyone = &everyone[..];
        for known_name in ["localhost:80", "n1:7001", "RAFT.example"] {
            allows(&on_network, known_name, everyone);
            allows(&on_localhost, known_name, everyone);
        }
        for address in ["10.0.0.7:7001", "[fd00::7]:7001"] {
            allows(&on_network, address, everyone);
            rejects(&on_localhost, address, everyone);
        }
        for unknown_name in ["elsewhere.example:7001", "10.0.0.7.elsewhere.example", ""] {
            rejects(&on_network, unknown_name, browsers);
            allows(&on_network, unknown_name, other_clients);
            rejects(&on_localhost, unknown_name, everyone);
        }
    }

    #[test]
    fn loopback_server_allows_only_local_names() {
        for host in [
            "localhost",
            "LOCALHOST:80",
            "127.0.0.1:7878",
            "127.0.0.1",
            "[::1]:7",
        ] {
            let headers = headers(&[("host", host)]);
            assert_eq!(
                rejection(&on_loopback(), &Method::PUT, &headers),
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
            let rejection = rejection(&on_loopback(), &Method::GET, &headers(&[("host", host)]));
            assert_eq!(rejection.as_deref(), Some("foreign_host"), "{host}");
        }
        assert_eq!(
            rejection(&on_loopback(), &Method::GET, &HeaderMap::new()),
            None
        );
    }

    #[test]
    fn cross_origin_requests_may_only_read() {
        let host = ("host", "127.0.0.1:7878");
        let upgrade = ("upgrade", "websocket");
        for (origin, is_same_origin) in [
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
            let plain = headers(&[host, origin]);
            let websocket = headers(&[host, origin, upgrade]);
            assert_eq!(
                rejection(&on_loopback(), &Method::GET, &plain),
                None,
                "{origin:?}"
            );
            for (method, headers) in [(Method::POST, plain), (Method::GET, websocket)] {
                let rejection = rejection(&on_loopback(), &method, &headers);
                let expected = (!is_same_origin).then_some("foreign_origin");
                assert_eq!(rejection.as_deref(), expected, "{method} {headers:?}");
            }
        }
        let without_host = headers(&[("origin", "http://127.0.0.1")]);
        assert!(rejection(&on_loopback(), &Method::PUT, &without_host).is_some());
    }
}
