//! What a plaintext peer port serves.
//!
//! Nodes use a part of the client API among themselves, and mark those requests. A mark counts only
//! with a proof, which each request carries because a proxy may pool connections. The listener rejects
//! or removes any other mark, so a handler can rely on those that it sees.
//!
//! While clients need a certificate, the port has no client API, because nobody can present one there.

use crate::problem::ApiError;
use axum::http::{HeaderMap, HeaderValue, header};
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{Policy, Ports};

/// The `Via` header of a relayed request.
const RELAYED: &str = "1.1 raftwerk";

/// The error for a request that only a node may send.
#[must_use]
pub fn not_a_node() -> ApiError {
    let message = "only nodes may send this request, on the --listen port and with a peer \
                   certificate or the node key. Nothing was done";
    ApiError::new(ErrorKind::NodesOnly, message)
}

/// The extension of a request that has arrived at a port without a client API.
#[derive(Clone, Copy)]
pub struct NodesOnly;

impl NodesOnly {
    /// The error for a client's request.
    #[must_use]
    pub fn rejection() -> ApiError {
        let message = "this port serves only nodes, probes and metrics, because it has no TLS and \
                       clients need a certificate. Nothing was done; use the node's https:// address";
        ApiError::new(ErrorKind::NodesOnly, message)
    }

    pub(super) fn admits(policy: &Policy, headers: &HeaderMap) -> bool {
        policy.ports != Ports::Client
            || headers.contains_key(HEADER_FORWARDED)
            || is_relayed(headers)
    }
}

/// Marks a request that is sent to a member's peer URL for a client that was admitted elsewhere.
/// Unlike a forwarded request, it is served like the client's own.
pub fn mark_relayed(headers: &mut HeaderMap) {
    headers.insert(header::VIA, HeaderValue::from_static(RELAYED));
}

/// Whether a request has the mark of [`mark_relayed`].
#[must_use]
pub fn is_relayed(headers: &HeaderMap) -> bool {
    headers.get(header::VIA).is_some_and(|via| via == RELAYED)
}
