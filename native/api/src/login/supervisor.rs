//! Authenticates `raftwerk play` to its nodes. It starts them with a random key in the environment, and
//! presents that key in its requests.

use super::secrets::{self, random_secret};
use axum::http::{HeaderMap, HeaderValue};
use raftwerk_node::access::Secret;
use std::process::Command;
use std::sync::LazyLock;

/// The variable in which a node gets the key.
pub const VARIABLE: &str = "RAFTWERK_SUPERVISOR_KEY";
/// The header in which the supervisor shows it.
pub const HEADER: &str = "raftwerk-supervisor";

/// The secret of this process.
static OWN: LazyLock<Secret> = LazyLock::new(random_secret);

/// For the supervisor: gives a node the key.
pub fn introduce(node: &mut Command) {
    node.env(VARIABLE, secrets::sign(&OWN, HEADER));
}

/// For the supervisor: shows the key.
pub fn sign(headers: &mut HeaderMap) {
    let key = HeaderValue::try_from(secrets::sign(&OWN, HEADER));
    headers.insert(HEADER, key.expect("base64 is plain text"));
}

/// For a node: whether a request comes from its supervisor.
#[must_use]
pub fn is_from_supervisor(headers: &HeaderMap) -> bool {
    let Some(shown) = headers.get(HEADER).and_then(|key| key.to_str().ok()) else {
        return false;
    };
    // The time that it takes to compare signatures says nothing about the key.
    std::env::var(VARIABLE)
        .is_ok_and(|key| !key.is_empty() && secrets::sign(&OWN, &key) == secrets::sign(&OWN, shown))
}
