//! Requests that come through a proxy on this machine, such as that of `trunk serve`.
//!
//! The proxy puts the supervisor's address into `Host`, and the one that the browser asked for into
//! `X-Forwarded-Host`. The guard must judge the latter: otherwise it would refuse the proxy's own page,
//! and answer under any foreign name that leads to the proxy. A page of another server cannot set that
//! header, since the supervisor grants no preflight request.

use axum::http::{HeaderMap, HeaderValue, header};
use raftwerk_net::guard::{from_browser, is_local};

/// Puts the name that the browser asked for back into `Host`.
pub fn restore_host(headers: &mut HeaderMap) {
    let local = |name: &HeaderValue| name.to_str().is_ok_and(is_local);
    if !from_browser(headers) || !headers.get(header::HOST).is_some_and(local) {
        return;
    }
    // A page can add names for its own server, so a foreign one counts wherever it stands.
    let names = || headers.get_all("x-forwarded-host").into_iter();
    let asked = names().find(|name| !local(name)).or(names().next());
    if let Some(asked) = asked.cloned() {
        headers.insert(header::HOST, asked);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Method;
    use raftwerk_net::guard::Guard;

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
    fn only_the_page_of_the_proxy_passes_it() {
        let (here, proxy, foreign) = ("127.0.0.1", "localhost:8080", "other.example:8080");
        let (own, other) = ("http://localhost:8080", "http://other.example:8080");
        assert!(passes(&Method::PUT, here, &[proxy], Some(own)));
        assert!(!passes(&Method::PUT, here, &[], Some(own)));
        assert!(!passes(&Method::PUT, here, &[proxy], Some(other)));
        assert!(!passes(&Method::GET, here, &[foreign], Some(other)));
        assert!(!passes(&Method::GET, here, &[proxy, foreign], Some(other)));
        assert!(!passes(&Method::GET, foreign, &[proxy], Some(own)));
        assert!(passes(&Method::PUT, here, &[foreign], None), "a program");
    }
}
