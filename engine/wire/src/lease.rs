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
}
