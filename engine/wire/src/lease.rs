//! `/v1/leases`: bodies in JSON.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewLease {
    /// Time to live (TTL).
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_000_000_000_i64))]
    pub seconds: u64,
    /// Lease ID. Generated if omitted.
    #[cfg_attr(feature = "openapi", schema(minimum = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i64>,
}

/// Response to `POST /v1/leases` and `POST /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseTime {
    /// Lease ID.
    pub lease: i64,
    /// Remaining TTL.
    pub seconds: u64,
}

/// Response to `GET /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseList {
    /// Up to 1,000 leases, sorted by ID.
    pub leases: Vec<LeaseTime>,
    /// Whether more leases follow. Pass the last ID as `?after=`.
    pub more: bool,
}

/// Response to `GET /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseDetails {
    /// Lease ID.
    pub lease: i64,
    /// Remaining TTL, rounded down.
    pub seconds: u64,
    /// Granted TTL.
    pub granted_seconds: u64,
    /// Attached keys, limited to 1,000 keys and 4 MiB.
    pub items: Vec<Item>,
    /// Whether more keys are attached.
    pub more: bool,
    /// Other ranges that share the lease. Each lists its own keys, and may name further ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_with: Vec<String>,
}

/// Why a text is not a lease ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaseIdError {
    /// It is this ID in etcdctl's notation.
    #[error("lease IDs are decimal; if this one is hexadecimal, as in etcdctl, use {0}")]
    Hexadecimal(i64),
    /// It is not a number.
    #[error("the lease ID must be a decimal number")]
    Invalid,
}

/// Parses a decimal lease ID.
///
/// # Errors
/// The text is not decimal, or it is zero-padded to 16 digits and names another lease in etcdctl.
pub fn parse_id(text: &str) -> Result<i64, LeaseIdError> {
    let is_padded = text.len() == 16 && text.starts_with('0');
    let hexadecimal = i64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16).ok();
    match text.parse() {
        Ok(id) if !is_padded || hexadecimal == Some(id) => Ok(id),
        _ => Err(hexadecimal.map_or(LeaseIdError::Invalid, LeaseIdError::Hexadecimal)),
    }
}
