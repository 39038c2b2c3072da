//! Authenticates `raftwerk play` to its nodes. It starts them with a random key in the environment, and
//! presents that key in its requests.

use super::secrets::{self, random_secret};
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_node::access::Secret;
use std::process::Command;
use std::sync::LazyLock;

/// The environment variable that passes the key to a node.
pub const VARIABLE: &str = "RAFTWERK_SUPERVISOR_KEY";
/// The request header that carries the key.
pub const HEADER: &str = "raftwerk-supervisor";

/// This process's secret.
static PROCESS_SECRET: LazyLock<Secret> = LazyLock::new(random_secret);

/// Passes the supervisor's key to a node that it is about to start. The supervisor is `raftwerk
/// play`, which runs a local cluster. Its key is an HMAC of a fixed text under this process's
/// secret.
pub fn pass_key(node: &mut Command) {
    node.env(VARIABLE, secrets::sign(&PROCESS_SECRET, HEADER));
}

/// Adds the key to a request from the supervisor.
pub fn sign(headers: &mut HeaderMap) {
    let key = HeaderValue::try_from(secrets::sign(&PROCESS_SECRET, HEADER));
    headers.insert(HEADER, key.expect("base64 is a valid header value"));
}

/// Whether a request comes from this node's supervisor.
#[must_use]
pub fn is_from_supervisor(headers: &HeaderMap) -> bool {
    let Some(presented) = headers.get(HEADER).and_then(|key| key.to_str().ok()) else {
        return false;
    };
    // Compare HMACs instead of the keys, so that timing reveals nothing about the key.
    std::env::var(VARIABLE).is_ok_and(|key| {
        !key.is_empty()
            && secrets::sign(&PROCESS_SECRET, &key) == secrets::sign(&PROCESS_SECRET, presented)
    })
}
