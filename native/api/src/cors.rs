//! Lets a page that one node has served use the API of the others, so that it outlives that node.
//! It has to bring a token: a password that the browser remembers is not sent along.

use super::local_node::LocalNode;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_wire::client::HEADER_CLUSTER;

/// Takes the origin out of a request that such a page has sent, so that the guard lets it pass.
pub(super) fn take_sibling_origin(
    node: &LocalNode,
    request: &mut Request<Body>,
) -> Option<HeaderValue> {
    let origin = request.headers().get(header::ORIGIN)?;
    let is_node = node.known_nodes().iter().any(|(_, url)| origin == url);
    if !is_node || !crate::poll::API.contains(&request.uri().path()) {
        return None;
    }
    request.headers_mut().remove(header::ORIGIN)
}

/// Lets the web UI read the response.
pub fn allow(origin: HeaderValue, answer: &mut HeaderMap) {
    let names = "authorization, raftwerk-range, raftwerk-session, raftwerk-sequence";
    let names = HeaderValue::from_static(names);
    answer.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    answer.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names);
    let shown = HeaderValue::from_static(HEADER_CLUSTER);
    answer.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, shown);
    answer.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(600));
}
