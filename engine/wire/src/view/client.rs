//! Simulated clients and their operations.

use serde::{Deserialize, Serialize};

/// A client shown in the UI.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientView {
    /// Its number, from 1.
    pub id: u64,
    /// The leader it knows, if any.
    #[serde(default)]
    pub leader: Option<u64>,
    /// The operation in progress, if any.
    pub current: Option<OperationView>,
    /// Finished operations, newest last, at most 20.
    pub done: Vec<OperationView>,
}

/// One operation of a client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OperationView {
    /// The request, such as `put x=1` or `get x`.
    pub text: String,
    /// The label of its log entry, such as `x=1`, or the key of a read.
    #[serde(default)]
    pub label: String,
    /// The node that it was sent to.
    pub node: u64,
    /// Read mode, for reads.
    pub mode: Option<String>,
    /// When it started.
    pub started: u64,
    /// When it ended.
    pub ended: Option<u64>,
    /// The result as text, or `None` while in progress.
    pub answer: Option<String>,
    /// The `key=value` that a simulated read returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
    /// `ok`, `failed` (certainly not done) or `unknown` (may have been done).
    pub outcome: Option<String>,
}
