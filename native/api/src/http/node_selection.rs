//! `?node=N`: lets a client, such as the web UI, choose which node serves its request.
//!
//! A single-key request or a backup is proxied to that node like a client request. Others are
//! rejected, because they would be buffered and may be unbounded. `observe` relays its own stream.

use super::query::QueryParams;
use super::response::HttpResult;
use super::reverse_proxy::ProxyRequest;
use crate::limits::{CONNECT_TIMEOUT, REQUEST_TIMEOUT};
use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::http::Request;
use raftwerk_kv::MAX_VALUE_BYTES;
use raftwerk_net::listener::mark_relayed;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{NodeParameter, Route};

/// The ID and URL of the node that `?node=` selects, unless it is this node.
///
/// # Errors
/// The node does not exist, or this kind of request cannot be proxied.
pub fn target(
    node: &LocalNode,
    route: Route,
    request: &Request<Body>,
) -> Result<Option<(NodeId, String)>, ApiError> {
    let query = request.uri().query();
    let Some(query) = query.filter(|query| query.contains("node")) else {
        return Ok(None);
    };
    // A request that another node has proxied still carries the client's `?node=`, which must not
    // redirect it again.
    let is_forwarded = request.headers().contains_key(HEADER_FORWARDED);
    if is_forwarded || route.policy().node == NodeParameter::Skip {
        return Ok(None);
    }
    let chosen = QueryParams::read(query)?.number("node")?;
    let Some(chosen) = chosen.filter(|chosen| *chosen != node.id.0) else {
        return Ok(None);
    };
    let Some(url) = node.url(NodeId(chosen)) else {
        let message = format!("there is no node {chosen}. Nothing was done");
        return Err(ApiError::new(ErrorKind::NoSuchNode, message));
    };
    if route.policy().node == NodeParameter::Check {
        let me = node.id;
        let message = format!(
            "this is node {me}, not node {chosen}. Nothing was done; send the \
                           request to {url}"
        );
        return Err(ApiError::new(ErrorKind::WrongNode, message));
    }
    Ok(Some((NodeId(chosen), url)))
}

/// Proxies a request to the node at `url`, without retries.
pub async fn proxy(
    node: &LocalNode,
    (id, url): (NodeId, String),
    mut request: Request<Body>,
) -> HttpResult {
    mark_relayed(request.headers_mut());
    let proven = node.peers.prove_request(id, request.headers_mut());
    proven.map_err(|err| {
        let message = format!("{err}. Nothing was done; try again shortly or use another node");
        ApiError::new(ErrorKind::Unreachable, message)
    })?;
    let request = ProxyRequest::read(request, MAX_VALUE_BYTES).await?;
    let sent = request.send(&node.peers.client, &url, REQUEST_TIMEOUT + CONNECT_TIMEOUT);
    sent.await.map_err(|error| request.error(error))
}
