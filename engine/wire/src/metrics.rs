//! The response of `GET /v1/figures`: the cluster statistics that the console shows alongside the
//! Raft state. Every list has a limit, so the response does not grow with the request rate or the
//! amount of data.

mod advice;

pub use advice::{LARGE_MIGRATION_BYTES, format_size, pluralize};

use serde::{Deserialize, Serialize};

/// The number of one-second samples that each node retains.
pub const HISTORY_SECONDS: u64 = 600;
/// The maximum number of leases, watch targets, users and outages in a response.
pub const MAX_LISTED: usize = 50;
/// The maximum number of keys listed per lease.
pub const LEASE_KEYS: usize = 8;
/// Leases, and the keys of a lease, are counted up to this number.
pub const MAX_COUNTED: usize = 10_000;

/// Response to `GET /v1/figures`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = Figures))]
pub struct ClusterMetrics {
    /// Collection time in Unix milliseconds.
    pub taken: u64,
    /// Cluster ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The caller's user name, if it is authenticated with the `root` role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Cluster-wide samples, one per second, oldest first. Seconds without data are omitted.
    pub seconds: Vec<MetricsSample>,
    /// Members, sorted by ID.
    pub nodes: Vec<NodeMetrics>,
    /// `main`, and then the ranges.
    pub ranges: Vec<RangeMetrics>,
    /// Active alarms: `NOSPACE` or `CORRUPT`.
    pub alarms: Vec<String>,
    /// The cluster's health problems, most severe first.
    #[serde(default)]
    pub problems: Vec<crate::client::health::HealthProblem>,
    /// The last 50 node and link faults of the last ten minutes, oldest first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outages: Option<Vec<Outage>>,
    /// How many more voters of `main` can fail without stopping writes. Absent without a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_voters: Option<u64>,
    /// Whether authentication is enabled.
    pub users_enabled: bool,
    /// Whether leases, watches and users are hidden because the caller lacks the `root` role.
    pub hidden: bool,
    /// Number of leases, capped at 10,000 per range.
    pub lease_count: u64,
    /// Up to 50 leases.
    pub leases: Vec<LeaseMetrics>,
    /// Watch targets (`key`, `prefix*` or `from .. to`) with their watcher counts, largest first.
    pub watched: Vec<(String, u64)>,
    /// Number of users.
    pub user_count: u64,
    /// Up to 50 users, each with comma-separated roles.
    pub users: Vec<(String, String)>,
}

/// A period in which a node had no working link to any peer, or in which one link was down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Outage {
    /// Node ID.
    pub node: u64,
    /// The other end of the link, if only that link was down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<u64>,
    /// Start time in Unix milliseconds.
    pub start: u64,
    /// End time in Unix milliseconds. Absent until the node or link recovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
}

/// A one-second cluster-wide sample. Durations are in microseconds, or 0 if nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = Second))]
pub struct MetricsSample {
    /// Start time in Unix seconds.
    pub at: u64,
    /// Completed key and lease requests.
    pub requests: u64,
    /// Requests that failed with a server error.
    pub failed: u64,
    /// Mean and maximum request latency.
    pub latency: (u64, u64),
    /// Mean and maximum WAL write and fsync latency.
    pub sync: (u64, u64),
    /// Median and 99th percentile of request latency.
    #[serde(default)]
    pub latency_percentiles: (u64, u64),
    /// Median and 99th percentile of WAL write and fsync latency.
    #[serde(default)]
    pub sync_percentiles: (u64, u64),
    /// Size of all keys and values including history, before replication.
    pub bytes: u64,
}

/// Statistics for one member. Sizes are in bytes, or 0 if unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = NodeFigures))]
pub struct NodeMetrics {
    /// Node ID.
    pub id: u64,
    /// Member name (`--name`), if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Peer URL.
    pub url: String,
    /// Raftwerk version, or empty if the node did not respond.
    pub version: String,
    /// Always false. Nodes of 0.11.0 require it.
    #[serde(default)]
    pub older: bool,
    /// Size of the data directory.
    pub disk_used: u64,
    /// Free disk space.
    pub disk_free: u64,
    /// Resident memory.
    pub memory: u64,
    /// Storage quota per range.
    pub quota: u64,
    /// Open watches.
    pub watches: u64,
    /// All health problems known to this node, most severe first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<crate::client::health::HealthProblem>,
    /// Current problem, or empty if the node is healthy.
    #[serde(rename = "trouble")]
    pub problem_summary: String,
    /// Suggested remedy.
    pub remedy: String,
}

/// One range, or `main`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = RangeFigures))]
pub struct RangeMetrics {
    /// Range name.
    pub name: String,
    /// Start key (inclusive) and end key (exclusive, empty if unbounded). Both are empty for
    /// `main`.
    pub interval: (String, String),
    /// Leader's node ID, or 0 if no leader has reported recently.
    pub leader: u64,
    /// Number of keys.
    pub keys: u64,
    /// Size of keys and values, including history.
    pub bytes: u64,
    /// Writes per second, averaged over three seconds.
    pub writes: u64,
    /// Reads per second, averaged over three seconds.
    pub reads: u64,
    /// Current problem, or empty if the range is healthy.
    #[serde(rename = "trouble")]
    pub problem_summary: String,
    /// Suggested remedy.
    pub remedy: String,
    /// Whether the range is unavailable.
    pub stopped: bool,
    /// Whether the only problem is a disproportionate share of writes.
    pub hot: bool,
}

/// One lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = LeaseFigures))]
pub struct LeaseMetrics {
    /// Decimal lease ID, prefixed with `RANGE:` if the cluster has ranges.
    pub name: String,
    /// Granted TTL.
    pub seconds: u64,
    /// Number of attached keys, capped at 10,000.
    pub count: u64,
    /// The first attached keys.
    pub keys: Vec<String>,
}
