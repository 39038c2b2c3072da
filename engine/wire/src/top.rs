//! The response of `GET /v1/top`: the busiest clients and the largest folders.

use serde::{Deserialize, Serialize};

/// Rates are averaged over this many seconds.
pub const RATE_SECONDS: u64 = 5;
/// The default of the `limit` parameter.
pub const DEFAULT_ROWS: usize = 20;
/// Its maximum.
pub const MAX_ROWS: usize = 100;

/// Response to `GET /v1/top`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Top {
    /// The `limit` busiest clients by each of requests, written bytes and watches, sorted in that
    /// order.
    pub clients: Vec<ClientLoad>,
    /// The prefix whose folders are listed.
    pub prefix: String,
    /// Number of keys with the prefix.
    pub keys: u64,
    /// Size of those keys and their current values.
    pub bytes: u64,
    /// The `limit` largest folders and keys directly inside the prefix, largest first.
    pub folders: Vec<FolderSize>,
    /// Members whose clients are not counted, because they did not respond or run 0.11.0.
    pub missing_nodes: Vec<u64>,
    /// Ranges whose keys are not counted, because no replica responded.
    pub missing_ranges: Vec<String>,
}

/// The load from one user, or from one address without a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClientLoad {
    /// User name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// IP address, for requests without a valid login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Requests per second, averaged over five seconds and rounded up.
    pub requests: u64,
    /// Bytes of keys and values that it puts per second.
    pub written_bytes: u64,
    /// Open watches on all nodes.
    pub watches: u64,
    /// The user's limit on watches per node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch_limit: Option<u64>,
}

impl ClientLoad {
    /// The user name or address.
    #[must_use]
    pub fn name(&self) -> &str {
        self.user
            .as_deref()
            .or(self.address.as_deref())
            .unwrap_or_default()
    }
}

/// The size of a folder or a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FolderSize {
    /// The folder's whole prefix, or the key.
    pub name: String,
    /// False for a single key.
    pub is_folder: bool,
    /// Number of keys at any depth.
    pub keys: u64,
    /// Size of the keys and their current values.
    pub bytes: u64,
    /// The byte limit on exactly this prefix, which applies in each range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub byte_limit: Option<u64>,
}
