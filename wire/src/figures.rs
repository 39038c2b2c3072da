//! `GET /v1/figures`: what a console shows of a cluster beside the state of Raft. Every list has a
//! limit, so the answer does not grow with the rate of requests or with the data.

mod advice;

pub use advice::{LARGE_MOVE, size};

use serde::{Deserialize, Serialize};

/// How many seconds the nodes keep.
pub const SECONDS: u64 = 600;
/// Most leases, watched keys and users in an answer.
pub const LISTED: usize = 50;
/// Most keys of one lease in an answer.
pub const LEASE_KEYS: usize = 8;
/// Leases, and the keys of a lease, are counted up to this number.
pub const COUNTED: usize = 10_000;

/// Answer of `GET /v1/figures`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Figures {
    /// When this was taken, in milliseconds since 1970.
    pub taken: u64,
    /// The whole cluster second by second, oldest first. A second that no node recorded is left out.
    pub seconds: Vec<Second>,
    /// The members, in the order of their ids.
    pub nodes: Vec<NodeFigures>,
    /// `main`, and then the ranges.
    pub ranges: Vec<RangeFigures>,
    /// The raised alarms: `NOSPACE` or `CORRUPT`.
    pub alarms: Vec<String>,
    /// Whether requests need a user.
    pub users_enabled: bool,
    /// Whether the lists below are empty because the caller lacks the role `root`.
    pub hidden: bool,
    /// How many leases there are; each range counts up to 10,000.
    pub lease_count: u64,
    /// The first leases.
    pub leases: Vec<LeaseFigures>,
    /// What is watched, as `key`, `prefix*` or `from .. to`, with the number of its watchers.
    pub watched: Vec<(String, u64)>,
    /// How many users there are.
    pub user_count: u64,
    /// The first users, each with its roles, separated by commas.
    pub users: Vec<(String, String)>,
}

/// One second of the whole cluster. Times are microseconds, and 0 if nothing was timed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Second {
    /// When it began, in seconds since 1970.
    pub at: u64,
    /// Requests about keys and leases that were answered.
    pub requests: u64,
    /// Those that failed through the fault of the cluster.
    pub failed: u64,
    /// Mean and longest time from a request to its answer.
    pub latency: (u64, u64),
    /// Mean and longest time to write and sync a batch of the log.
    pub sync: (u64, u64),
    /// Size of one copy of all keys and values, with their past versions.
    pub bytes: u64,
}

/// One member. Sizes are bytes, and 0 if they are not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeFigures {
    /// Its id.
    pub id: u64,
    /// Where it is reached.
    pub url: String,
    /// Version of its program; empty if it has not answered.
    pub version: String,
    /// Its version keeps no figures.
    pub older: bool,
    /// What its data directory takes.
    pub disk_used: u64,
    /// What is free on that disk.
    pub disk_free: u64,
    /// Resident memory of its process.
    pub memory: u64,
    /// The limit for the store of each range.
    pub quota: u64,
    /// Open watches.
    pub watches: u64,
    /// What is wrong with it; empty if nothing is.
    pub trouble: String,
    /// What to do about that.
    pub remedy: String,
}

/// One range, or `main`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangeFigures {
    /// Its name.
    pub name: String,
    /// Its first key, and the first key after it, which is empty if there is none. `main` has neither.
    pub interval: (String, String),
    /// The node that leads it; 0 if none was heard lately.
    pub leader: u64,
    /// How many keys it has.
    pub keys: u64,
    /// Size of its keys and values, with their past versions.
    pub bytes: u64,
    /// Writes a second, as the mean of the last three seconds.
    pub writes: u64,
    /// Reads a second, in the same way.
    pub reads: u64,
    /// What an operator should know about it; empty if nothing.
    pub trouble: String,
    /// What to do about that.
    pub remedy: String,
    /// The trouble is that it serves no client.
    pub stopped: bool,
    /// The trouble is only that it takes more than its share of the writes.
    pub hot: bool,
}

/// One lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseFigures {
    /// Its id in decimal digits; with ranges, behind the name of its range and a colon.
    pub name: String,
    /// How long it lasts after it was kept alive.
    pub seconds: u64,
    /// How many keys it has, counted up to 10,000.
    pub count: u64,
    /// The first of them.
    pub keys: Vec<String>,
}
