//! CORS between nodes, so that a page keeps working after the node that served it fails. The page
//! must send a token, because the browser does not send a saved password across origins.

use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, header};

/// Removes the `Origin` header if it names a cluster node and the route is one that the `/poll`
/// demo app uses. The cross-origin check then accepts the request. Returns the removed value.
pub(crate) fn take_member_origin(
    node: &LocalNode,
    request: &mut Request<Body>,
) -> Option<HeaderValue> {
    let origin = request.headers().get(header::ORIGIN)?;
    let is_node = node.known_nodes().iter().any(|(_, url)| origin == url);
    if !is_node || !crate::console::poll::API.contains(&request.uri().path()) {
        return None;
    }
    request.headers_mut().remove(header::ORIGIN)
}

/// Lets a page that was loaded from `origin`, another node, read the response.
pub fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    let names = "authorization, raftwerk-range, raftwerk-session, raftwerk-sequence";
    let names = HeaderValue::from_static(names);
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names);
    let exposed = HeaderValue::from_static("raftwerk-cluster, raftwerk-node");
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(600));
}

/// Extends a page's content security policy, so that the console may request `/livez` from the
/// other nodes. If this node dies, the console then switches to a node that responds.
///
/// With authentication, the policy stays as it is: the console never switches nodes then, and their
/// addresses must not be revealed.
pub fn allow_member_probes(node: &LocalNode, headers: &mut HeaderMap) {
    let Some(policy) = headers.get_mut(header::CONTENT_SECURITY_POLICY) else {
        return;
    };
    if node.settings().access.enabled {
        return;
    }
    let nodes = node.known_nodes();
    let others = nodes.iter().filter(|(id, _)| *id != node.id);
    let urls = others.map(|(_, url)| url.as_str());
    if let Ok(text) = policy.to_str()
        && let Ok(extended) = HeaderValue::try_from(with_probes(text, urls))
    {
        *policy = extended;
    }
}

/// Adds each node's `/livez` to the `connect-src` of a content security policy.
fn with_probes<'a>(policy: &str, urls: impl Iterator<Item = &'a str>) -> String {
    const SAME_ORIGIN: &str = "connect-src 'self'";
    // Other characters could add a wildcard or a directive. A policy cannot name an IPv6 address.
    let is_plain = |url: &&str| {
        let authority = url.strip_prefix("http://").or(url.strip_prefix("https://"));
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-:".contains(&byte);
        authority.is_some_and(|authority| authority.bytes().all(is_allowed))
    };
    let mut directive = SAME_ORIGIN.to_string();
    for url in urls.map(|url| url.trim_end_matches('/')).filter(is_plain) {
        directive.extend([" ", url, "/livez"]);
    }
    policy.replacen(SAME_ORIGIN, &directive, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_gains_only_the_liveness_routes() {
        let urls = [
            "https://node2:7001",
            "http://*",
            "http://a; script-src *",
            "http://[::1]:7001",
        ];
        assert_eq!(
            with_probes("connect-src 'self'; base-uri 'none'", urls.into_iter()),
            "connect-src 'self' https://node2:7001/livez; base-uri 'none'"
        );
    }
}
