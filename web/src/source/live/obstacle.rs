//! Finds out why the event stream does not open. Browsers hide the response to a failed WebSocket
//! handshake, so this takes an ordinary request.

use super::http;
use super::requests::{Reply, Request, problem};
use crate::base::text::t;
use crate::source::host::Host;
use raftwerk_wire::problem::ErrorKind;
use std::time::Duration;
use yew::platform::time::sleep;

/// Time for the next attempt, which may succeed because it offers the token.
const RETRY_WAIT: Duration = Duration::from_secs(2);

/// A message that names the obstacle.
pub async fn diagnose() -> String {
    // A POST passes the same origin and permission checks as the handshake, and then has no effect.
    let post = |path: &str| Request {
        method: "POST",
        path: path.to_string(),
        body: None,
    };
    let mut result = http::send(&post("v1/observe")).await;
    // Trunk itself rejects a POST to a WebSocket route, so try another read-only route.
    if matches!(&result, Ok(reply) if reply.status == 405 && problem(reply).kind.is_empty()) {
        result = http::send(&post("v1/figures")).await;
    }
    let is_allowed = matches!(&result, Ok(reply) if reply.status == 405);
    if is_allowed {
        sleep(RETRY_WAIT).await;
    }
    match result {
        Ok(reply) => describe(&reply, Host::current()),
        Err(_) => t!("live.reconnecting").to_string(),
    }
}

fn describe(reply: &Reply, host: Host) -> String {
    let problem = problem(reply);
    let status = reply.status;
    match problem.error_kind() {
        ErrorKind::WrongMethod => t!("connection.no_websocket").to_string(),
        // `raftwerk play` has one kind for a foreign origin and a foreign host.
        ErrorKind::ForeignOrigin | ErrorKind::Forbidden => {
            t!("connection.host_changed").to_string()
        }
        _ if !problem.kind.is_empty() => t!("connection.rejected", reason = problem.detail),
        _ if matches!(status, 500 | 502..=504) => t!("connection.no_backend", status),
        _ if host == Host::Cluster || matches!(status, 401 | 403) => {
            t!("connection.not_forwarded", status)
        }
        _ => t!("live.no_cluster").to_string(),
    }
}
