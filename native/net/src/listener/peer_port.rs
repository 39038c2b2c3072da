//! What a plaintext peer port serves while clients need a certificate.
//!
//! No client can present one there, so the port has no client API. Nodes use a part of that API
//! among themselves, and mark those requests. The marks keep ordinary clients out, but prove
//! nothing: only peer TLS prevents impersonation.

use crate::problem::ApiError;
use axum::http::{HeaderMap, HeaderValue, header};
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{Policy, Ports};

/// The `Via` header of a relayed request. 0.10.0 rejects an unknown `Raftwerk-` header.
const RELAYED: &str = "1.1 raftwerk";

/// The extension of a request that has arrived at such a port.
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
