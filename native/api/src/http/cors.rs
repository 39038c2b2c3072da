//! CORS between nodes, so that a page keeps working after the node that served it fails. The page
//! must send a token, because the browser does not send a saved password across origins.

use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_wire::client::HEADER_CLUSTER;

/// Removes the `Origin` header if it names a cluster node, so that the cross-origin check accepts
/// the request. Returns the removed value.
pub(crate) fn take_sibling_origin(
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

/// Lets the web UI read the response.
pub fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    let names = "authorization, raftwerk-range, raftwerk-session, raftwerk-sequence";
    let names = HeaderValue::from_static(names);
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names);
    let exposed = HeaderValue::from_static(HEADER_CLUSTER);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(600));
}
