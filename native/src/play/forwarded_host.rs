//! Handles requests from a local reverse proxy, such as `trunk serve`.
//!
//! The proxy sets `Host` to the supervisor's address and puts the browser's original host in
//! `X-Forwarded-Host`. The origin check must use the latter. Otherwise it would reject the proxy's
//! own UI and accept any foreign host name that resolves to the proxy. A cross-origin page cannot
//! set that header, because the supervisor rejects all preflight requests.

use axum::http::{HeaderMap, HeaderValue, header};
use raftwerk_net::guard::{from_browser, is_local};

/// Replaces `Host` with the host that the browser requested.
pub fn restore_host(headers: &mut HeaderMap) {
    let local = |name: &HeaderValue| name.to_str().is_ok_and(is_local);
    if !from_browser(headers) || !headers.get(header::HOST).is_some_and(local) {
        return;
    }
    // A page that is served through the proxy can add `X-Forwarded-Host` values of its own. So if
    // any value is not local, use that value, which the origin check then rejects.
    let names = || headers.get_all("x-forwarded-host").into_iter();
    let requested = names().find(|name| !local(name)).or(names().next());
    if let Some(requested) = requested.cloned() {
        headers.insert(header::HOST, requested);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Method;
    use raftwerk_net::guard::Guard;

    /// Whether the origin guard accepts a request with these `Host`, `X-Forwarded-Host` and
    /// `Origin` headers.
    fn passes(method: &Method, host: &str, forwarded: &[&str], origin: Option<&str>) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.parse().unwrap());
        for name in forwarded {
            headers.append("x-forwarded-host", name.parse().unwrap());
        }
        headers.extend(origin.map(|origin| (header::ORIGIN, origin.parse().unwrap())));
        restore_host(&mut headers);
        let guard = Guard::new([127, 0, 0, 1].into(), []);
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
        // A forwarded host does not excuse a foreign `Host` header.
        assert!(!passes(&Method::GET, foreign, &[proxy], Some(proxy_origin)));
        assert!(
            passes(&Method::PUT, loopback, &[foreign], None),
            "non-browser clients are allowed"
        );
    }
}
