//! Handles requests from a local reverse proxy, such as `trunk serve`.
//!
//! The proxy sets `Host` to the server's address and puts the browser's original host in
//! `X-Forwarded-Host`. The origin check must use the latter. Otherwise it would reject the proxy's
//! own UI and accept any foreign host name that resolves to the proxy. A cross-origin page cannot
//! set that header, because no preflight response allows it.

use super::{Guard, from_browser, is_local, same_origin, text};
use axum::http::{HeaderMap, HeaderValue, header};

const FORWARDED_HOST: &str = "x-forwarded-host";

impl Guard {
    /// Replaces a loopback `Host` with the host that the browser requested. Call it before
    /// [`Guard::check`].
    pub fn restore_host(&self, headers: &mut HeaderMap) {
        if !headers.contains_key(FORWARDED_HOST) {
            return;
        }
        if let Some(requested) = self.requested_host(headers).cloned() {
            headers.insert(header::HOST, requested);
        }
        // The request may be proxied to another node, which need not know this name.
        headers.remove(FORWARDED_HOST);
    }

    fn requested_host<'a>(&self, headers: &'a HeaderMap) -> Option<&'a HeaderValue> {
        let host = text(headers, &header::HOST);
        let is_preserved =
            text(headers, &header::ORIGIN).is_some_and(|origin| same_origin(origin, host));
        if is_preserved || !from_browser(headers) || !host.is_some_and(is_local) {
            return None;
        }
        // A page that is served through the proxy can add values of its own. So if any value is not
        // allowed, use that value, which the check then rejects.
        let is_allowed = |name: &HeaderValue| {
            name.to_str()
                .is_ok_and(|name| self.allows_host(name, headers))
        };
        let names = || headers.get_all(FORWARDED_HOST).into_iter();
        names().find(|name| !is_allowed(name)).or(names().next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Method;

    /// Whether the origin guard accepts a request with these `Host`, `X-Forwarded-Host` and
    /// `Origin` headers.
    fn passes(method: &Method, host: &str, forwarded: &[&str], origin: Option<&str>) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.parse().unwrap());
        for name in forwarded {
            headers.append("x-forwarded-host", name.parse().unwrap());
        }
        headers.extend(origin.map(|origin| (header::ORIGIN, origin.parse().unwrap())));
        let guard = Guard::new([127, 0, 0, 1].into(), ["known".to_string()]);
        guard.restore_host(&mut headers);
        guard.check(method, &headers).is_ok()
    }

    #[test]
    fn only_the_proxy_origin_is_allowed() {
        // `passes` takes the method, and the `Host`, `X-Forwarded-Host` and `Origin` headers.
        let loopback = "127.0.0.1";
        let proxy = "localhost:8080";
        let foreign = "other.example:8080";
        let proxy_origin = "http://localhost:8080";
        let foreign_origin = "http://other.example:8080";
        // The proxy's origin is accepted only if the proxy reports its host.
        assert!(passes(&Method::PUT, loopback, &[proxy], Some(proxy_origin)));
        assert!(!passes(&Method::PUT, loopback, &[], Some(proxy_origin)));
        // A foreign origin is rejected, whichever hosts are forwarded.
        assert!(!passes(
            &Method::PUT,
            loopback,
            &[proxy],
            Some(foreign_origin)
        ));
        assert!(!passes(
            &Method::GET,
            loopback,
            &[foreign],
            Some(foreign_origin)
        ));
        assert!(!passes(
            &Method::GET,
            loopback,
            &[proxy, foreign],
            Some(foreign_origin)
        ));
        assert!(!passes(
            &Method::GET,
            loopback,
            &["known", foreign],
            Some(foreign_origin)
        ));
        // A proxy may preserve `Host`, and also report it without its port.
        assert!(passes(
            &Method::PUT,
            proxy,
            &["localhost"],
            Some(proxy_origin)
        ));
        // A forwarded host does not excuse a foreign `Host` header.
        assert!(!passes(&Method::GET, foreign, &[proxy], Some(proxy_origin)));
        assert!(
            passes(&Method::PUT, loopback, &[foreign], None),
            "non-browser clients are allowed"
        );
    }
}
