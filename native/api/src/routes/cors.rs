//! CORS for the pages in `--console-urls`, and between nodes, so that the console and the poll app
//! keep working after the node that served them fails.

use crate::http::openapi::headers;
use crate::options::origin::Origin;
use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Method, Request, header};
use raftwerk_net::tls::Remote;
use raftwerk_wire::client::HEADER_CLUSTER;
use raftwerk_wire::routes::{Pages, Route};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

static ALLOWED_HEADERS: LazyLock<HeaderValue> = LazyLock::new(|| {
    let mut names = headers::of_requests();
    // The console marks its requests with this, so that a 401 opens no password dialog.
    names.insert("x-requested-with".to_string());
    // The origin check trusts this header, so no page may ever set it.
    names.remove("x-forwarded-host");
    list(names)
});

static EXPOSED_HEADERS: LazyLock<HeaderValue> = LazyLock::new(|| list(headers::of_responses()));

fn list(names: BTreeSet<String>) -> HeaderValue {
    HeaderValue::try_from(Vec::from_iter(names).join(", ")).expect("header names are ASCII")
}

/// Removes the `Origin` header if a member served the page, and such pages use the route. The
/// cross-origin check then accepts the request. Returns the removed value.
pub(crate) fn take_member_origin(
    node: &LocalNode,
    console_urls: &[Origin],
    route: Route,
    request: &mut Request<Body>,
) -> Option<HeaderValue> {
    let origin = Origin::parse(request.headers().get(header::ORIGIN)?.to_str().ok()?)?;
    let is_origin = |url: &String| Origin::parse(url).as_ref() == Some(&origin);
    let mut members = node.known_nodes().into_iter();
    let is_member = console_urls.contains(&origin) || members.any(|(_, url)| is_origin(&url));
    // The cluster may remove a dead node while its page is still open. That page knows the cluster ID,
    // unlike one from a later server at the same address. A preflight carries no such header.
    let cluster = request.headers().get(HEADER_CLUSTER);
    let may_be_console =
        request.method() == Method::OPTIONS || cluster.is_some_and(|id| *id == *node.cluster);
    let is_allowed = is_member || may_be_console && node.peers.former_urls().iter().any(is_origin);
    if !is_allowed || route.policy().pages == Pages::No {
        return None;
    }
    accept_origin(request, is_member)
}

/// Anything may serve pages at a former member's address, so they must not act with the certificate
/// or password that the browser adds to their requests. An open console has a token for its password.
fn accept_origin(request: &mut Request<Body>, is_member: bool) -> Option<HeaderValue> {
    let remote = request.extensions().get::<Arc<Remote>>();
    if !is_member && remote.is_some_and(|remote| remote.common_name.is_some()) {
        return None;
    }
    let headers = request.headers_mut();
    let is_password = |value: &HeaderValue| value.as_bytes().starts_with(b"Basic ");
    if !is_member && headers.get(header::AUTHORIZATION).is_some_and(is_password) {
        headers.remove(header::AUTHORIZATION);
    }
    headers.remove(header::ORIGIN)
}

/// Lets a page that was loaded from `origin` read the response.
pub fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        ALLOWED_HEADERS.clone(),
    );
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        EXPOSED_HEADERS.clone(),
    );
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "PUT, DELETE"),
        // A client certificate counts as credentials.
        (header::ACCESS_CONTROL_ALLOW_CREDENTIALS, "true"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_match_by_scheme_host_and_port() {
        for (member, page, matches) in [
            ("https://Node1:443", "https://node1", true),
            ("http://[::1]:7878/", "http://[::1]:7878", true),
            ("http://127.0.0.1:7878", "http://localhost:7878", true),
            ("http://node1.localhost:7901", "http://127.0.0.1:7901", true),
            ("http://127.0.0.1:7878", "http://127.0.0.1:8080", false),
            ("http://127.0.0.1:7878", "http://127.0.0.2:7878", false),
            ("http://localhost:7878", "http://notlocalhost:7878", false),
            ("https://node1:7878", "http://node1:7878", false),
        ] {
            let [member, page] = [member, page].map(|url| Origin::parse(url).unwrap());
            assert_eq!(member == page, matches, "{member:?} {page:?}");
        }
    }

    #[test]
    fn only_a_current_members_page_may_use_a_client_certificate() {
        for is_member in [true, false] {
            let remote = Remote {
                address: "127.0.0.1:1".parse().unwrap(),
                port: 2,
                common_name: Some("root".to_string()),
                is_node: false,
                may_use_node_routes: false,
            };
            let request = Request::builder().header(header::ORIGIN, "https://node3");
            let mut request = request
                .extension(Arc::new(remote))
                .body(Body::empty())
                .unwrap();
            assert_eq!(accept_origin(&mut request, is_member).is_some(), is_member);
        }
    }

    #[test]
    fn only_plain_web_urls_are_origins() {
        for url in
            "null * a:1 ftp://a http://* http://:1 http://a:99999 http://a@a http://a/b".split(' ')
        {
            assert_eq!(Origin::parse(url), None, "{url}");
        }
    }

    #[test]
    fn pages_can_use_the_documented_headers() {
        let mut headers = HeaderMap::new();
        allow(
            HeaderValue::from_static("http://localhost:5173"),
            &mut headers,
        );
        let lists = |list, name| {
            let names: &HeaderValue = &headers[list];
            names
                .to_str()
                .unwrap()
                .split(", ")
                .any(|listed| listed == name)
        };
        for name in "authorization if-match if-none-match last-event-id raftwerk-cluster raftwerk-range raftwerk-session".split(' ') {
            assert!(lists(header::ACCESS_CONTROL_ALLOW_HEADERS, name), "{name}");
        }
        for name in ["x-forwarded-host", "raftwerk-forwarded"] {
            assert!(!lists(header::ACCESS_CONTROL_ALLOW_HEADERS, name), "{name}");
        }
        for name in [
            "etag",
            "raftwerk-lease-token",
            "raftwerk-range",
            "retry-after",
        ] {
            assert!(lists(header::ACCESS_CONTROL_EXPOSE_HEADERS, name), "{name}");
        }
    }
}
