//! `GET /v1/watch` on the supervisor's port. The stream ends when its node is frozen or ends; the
//! client resumes, and gets a running node.

use super::forward::{Forwarder, forward_long};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use raftwerk_net::open_files::Shares;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_NODE;
use raftwerk_wire::problem::ErrorKind;
use std::sync::LazyLock;
use tokio::sync::Semaphore;

/// Fewer watches than at a node, 512 at most: here each takes two sockets.
static WATCHES: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(Shares::now().clients / 4));

/// Passes on the watch of a running node.
pub async fn watch(State(to): State<Forwarder>, request: Request) -> Response {
    let Ok(permit) = WATCHES.try_acquire() else {
        let why = "too many watches are open on this port; close one or connect directly to a node";
        return ApiError::new(ErrorKind::Overloaded, why).into_response();
    };
    let response = forward_long(State(to.clone()), request).await;
    let node = response.headers().get(HEADER_NODE);
    let node = node.and_then(|node| node.to_str().ok()?.parse().ok());
    let Some(node) = node.filter(|_| response.status().is_success()) else {
        return response;
    };
    let down = async move {
        to.is_down(node).await;
        drop(permit);
    };
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(down)))
}
