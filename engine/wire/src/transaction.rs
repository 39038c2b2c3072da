//! `POST /v1/txn`: a transaction and its result in JSON.
//!
//! Keys and values are text, or bytes in base64 beside it, as everywhere in the client API.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/txn`. Applied atomically at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Txn {
    /// Conditions to evaluate.
    #[serde(default, rename = "if", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false))]
    pub conditions: Vec<Condition>,
    /// Operations to run if all conditions hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false, no_recursion))]
    pub then: Vec<Step>,
    /// Operations to run otherwise.
    #[serde(default, rename = "else", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false, no_recursion))]
    pub otherwise: Vec<Step>,
}

/// Compares exactly one attribute of a key. For a missing key, numeric attributes are 0 and value
/// comparisons are false.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// The key.
    #[serde(default)]
    pub key: String,
    /// The key in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// Comparison operator. Defaults to `equal`.
    #[serde(default)]
    pub is: Relation,
    /// Value to compare with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Value to compare with, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Creation revision to compare with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_revision: Option<i64>,
    /// Modification revision to compare with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mod_revision: Option<i64>,
    /// Version (write count) to compare with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
}

/// Comparison operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// The same.
    #[default]
    Equal,
    /// Anything else.
    NotEqual,
    /// Greater.
    Greater,
    /// Less.
    Less,
}

/// A transaction operation. Each one sees the effects of earlier operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    /// Write a key.
    Put {
        /// The key.
        #[serde(default)]
        key: String,
        /// The key in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
        /// The value. Empty if omitted.
        #[serde(default)]
        value: String,
        /// The value in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value_base64: Option<String>,
        /// Lease to attach the key to.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lease: Option<i64>,
    },
    /// Delete a key.
    Delete {
        /// The key.
        #[serde(default)]
        key: String,
        /// The key in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
    },
    /// Delete all keys with a prefix.
    DeletePrefix {
        /// The prefix. Either this or `prefix_base64` is required; an empty one matches every key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prefix: Option<String>,
        /// The prefix in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prefix_base64: Option<String>,
    },
    /// Read a key.
    Get {
        /// The key.
        #[serde(default)]
        key: String,
        /// The key in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
    },
    /// Read the first keys with a prefix.
    List {
        /// The prefix. Matches every key if omitted.
        #[serde(default)]
        prefix: String,
        /// The prefix in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prefix_base64: Option<String>,
        /// Maximum number of keys, from 1 to 1,000. Defaults to 100.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        limit: Option<u64>,
    },
    /// A nested transaction. Its conditions see the state before the outermost transaction.
    Txn(Txn),
}

/// Response to `POST /v1/txn`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TxnResult {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// Store revision after the transaction.
    pub revision: u64,
    /// One result per executed operation.
    pub results: Vec<StepResult>,
}

/// Result of a transaction operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "did", rename_all = "snake_case")]
pub enum StepResult {
    /// Result of `put`.
    Put,
    /// Result of `delete` or `delete_prefix`.
    Delete {
        /// Number of deleted keys.
        deleted: u64,
    },
    /// Result of `get` or `list`.
    Read {
        /// The keys in order.
        items: Vec<Item>,
        /// Whether keys were omitted because of `limit` or the response size limit.
        more: bool,
    },
    /// Result of a nested transaction.
    Txn {
        /// Whether its conditions held.
        succeeded: bool,
        /// One result per executed operation.
        #[cfg_attr(feature = "openapi", schema(no_recursion))]
        results: Vec<StepResult>,
    },
}
