//! `POST /v1/txn`: a transaction and its result in JSON.
//!
//! Keys and values are text, or bytes in base64 beside it, as everywhere in the client API.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/txn`. Everything happens at one revision, or nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Txn {
    /// What must hold.
    #[serde(default, rename = "if", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false))]
    pub conditions: Vec<Condition>,
    /// What is done if all conditions hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false, no_recursion))]
    pub then: Vec<Step>,
    /// What is done otherwise.
    #[serde(default, rename = "else", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(required = false, no_recursion))]
    pub otherwise: Vec<Step>,
}

/// A condition compares one part of a key. A missing key has 0 everywhere, and no value.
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
    /// How the part relates to what stands here.
    #[serde(default)]
    pub is: Relation,
    /// Its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Its value in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision that created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_revision: Option<i64>,
    /// The revision that last changed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mod_revision: Option<i64>,
    /// Changes since it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
}

/// How a part of a key relates to what it is compared with.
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

/// One thing to do. Each sees what the ones before it have changed.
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
        /// The value.
        #[serde(default)]
        value: String,
        /// The value in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value_base64: Option<String>,
        /// The lease that removes the key when it ends.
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
        /// The prefix.
        #[serde(default)]
        prefix: String,
        /// The prefix in base64, if it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prefix_base64: Option<String>,
        /// The most keys to return, from 1 to 1000; 100 if it is not given.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        limit: Option<u64>,
    },
    /// Another transaction. Its conditions see the state before everything.
    Txn(Txn),
}

/// Answer of `POST /v1/txn`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TxnResult {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// Revision of the store after it.
    pub revision: u64,
    /// One result for each step that was done.
    pub results: Vec<StepResult>,
}

/// What a step did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "did", rename_all = "snake_case")]
pub enum StepResult {
    /// It wrote a key.
    Put,
    /// It deleted keys.
    Delete {
        /// How many.
        deleted: u64,
    },
    /// It read keys.
    Read {
        /// The keys in order.
        items: Vec<Item>,
        /// There are more, which the limit or the length of the answer has left out.
        more: bool,
    },
    /// It was a transaction.
    Txn {
        /// Whether its conditions held.
        succeeded: bool,
        /// One result for each step in it.
        #[cfg_attr(feature = "openapi", schema(no_recursion))]
        results: Vec<StepResult>,
    },
}
