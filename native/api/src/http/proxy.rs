//! Proxies a watch or a backup to a node that hosts a replica of its range.

use super::call::HttpCall;
use super::response::HttpResult;
use super::watch::HEADER_REOPENED;
use crate::limits::FORWARD_TIMEOUT;
use crate::problems;
use crate::service::group::{GroupHandle, check_proxied_size};
use crate::service::groups::{HEADER_ROUTED, set_routed_range};
use axum::http::{HeaderMap, header};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::watch::HEADER_LAST_EVENT;
use tokio::time::timeout;

/// Largest error response that is read from a replica.
const PROBLEM_BYTES: usize = 256 << 10;

/// Proxies a `GET` with a streaming response.
pub async fn proxy_get(group: &GroupHandle, call: &HttpCall) -> HttpResult {
    let node = group.replica_host(call.forwarded())?;
    check_proxied_size(&call.target, &proxy_headers(group, call))?;
    group.node.check_admitted(/* forwarded */ false)?;
    let response = timeout(FORWARD_TIMEOUT, get_at(group, node, call))
        .await
        .map_err(|_elapsed| group.with_advice(problems::no_leader()))?;
    response.unwrap_or_else(|| Err(group.unreachable()))
}

/// Sends `call` to `node` as a `GET`. Returns `None` if that node is unreachable, stopping or
/// diverged.
async fn get_at(group: &GroupHandle, node: NodeId, call: &HttpCall) -> Option<HttpResult> {
    let (url, request) = group.proxy_request(node, &call.target, proxy_headers(group, call))?;
    let channel = group.node.channel_to(node);
    let response = channel.get(&url, request).await.ok()?;
    if response.status().is_success() {
        return Some(Ok(response));
    }
    let body = axum::body::to_bytes(response.into_body(), PROBLEM_BYTES).await;
    let error = ApiError::from_problem(serde_json::from_slice(&body.ok()?).ok()?);
    (!matches!(error.kind(), ErrorKind::Stopping | ErrorKind::Diverged)).then_some(Err(error))
}

fn proxy_headers(group: &GroupHandle, call: &HttpCall) -> HeaderMap {
    let token = group.proxy_token(&call.caller);
    let mut headers = HeaderMap::from_iter(token.map(|token| (header::AUTHORIZATION, token)));
    for name in [
        HEADER_LAST_EVENT,
        HEADER_RANGE,
        HEADER_ROUTED,
        HEADER_REOPENED,
        "accept",
    ] {
        if let Some(value) = call.headers.get(name) {
            headers.insert(name, value.clone());
        }
    }
    // If the client named no range, tell the receiver which one this node has chosen.
    if let Some(range) = &group.range
        && !call.names_range()
    {
        set_routed_range(&mut headers, &range.name);
    }
    // In a request that a node has routed, `HEADER_ROUTED` carries the generation (version) of
    // the sender's range map. A receiver with an older map then updates its own.
    if let Some(generation) = headers.get_mut(HEADER_ROUTED) {
        *generation = group.node.settings().ranges.generation.into();
    }
    headers
}
