//! `/v1/leases`: bodies in JSON.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// Body of `POST /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewLease {
    /// How long it lasts after it was granted or kept alive.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_000_000_000_i64))]
    pub seconds: u64,
    /// Its id. Without it, the store chooses one.
    #[cfg_attr(feature = "openapi", schema(minimum = 1))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i64>,
}

/// Answer of `POST /v1/leases` and `POST /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseTime {
    /// Its id.
    pub lease: i64,
    /// How long it lasts from now on.
    pub seconds: u64,
}

/// Answer of `GET /v1/leases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseList {
    /// Up to 1000 leases, in the order of their ids.
    pub leases: Vec<LeaseTime>,
    /// More follow: ask for them with `?after=` and the last id.
    pub more: bool,
}

/// Answer of `GET /v1/leases/{id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseDetails {
    /// Its id.
    pub lease: i64,
    /// How long it lasts from now on, rounded down.
    pub seconds: u64,
    /// How long it lasts after it was kept alive.
    pub granted_seconds: u64,
    /// Its first keys, with the limits of a list: 1000 keys and 4 MiB.
    pub items: Vec<Item>,
    /// It has more keys.
    pub more: bool,
}
