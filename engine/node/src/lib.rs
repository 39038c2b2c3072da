//! The logic of one server, as a deterministic state machine without I/O.
//!
//! A [`Node`] hosts one [`Replica`] per Raft group. It routes, batches and retries requests, and manages
//! leases, locks, watches, cluster admission and range placement. The server and the simulator both
//! drive it. It is also compiled into the web UI.
//!
//! | file        | content                                                            |
//! |-------------|--------------------------------------------------------------------|
//! | `request`   | requests and replies                                               |
//! | `host`      | what a replica needs to know from its driver, and its options      |
//! | `node`      | the node: its groups, calls and placement tasks                    |
//! | `replica`   | one member of one group: writes, reads, admin requests, snapshots  |
//! | `placement` | which replicas a node has, and where they move                     |
//! | `waiting`   | the callers whose requests the core has yet to complete            |
//! | `forward`   | request routing and retries                                        |
//! | `batching`  | batching of writes into replication rounds                         |
//! | `apply_budget` | the limit on store work per loop iteration                      |
//! | `leases`    | lease expiry                                                       |
//! | `retention` | when the leader compacts the history                               |
//! | `locks`     | etcd's lock and election recipes                                   |
//! | `snapshot_schedule` | when a member takes a snapshot that is due                 |
//! | `members`   | membership changes and their safety checks                         |
//! | `watches`   | which watches a change concerns, and the store that each one reads |
//! | `settings`  | the replicated cluster settings: users, alarms and the range map   |
//! | `alarms`    | which writes the quota, the alarms and the byte limits forbid      |
//! | `access`    | users and roles, and what a caller may do                          |
//! | `access_batch` | how concurrent access changes share one log entry               |
//! | `freshness` | how a permission check avoids outdated users and leases            |
//! | `admission` | which nodes form a cluster, and which may take part in it          |
//! | `used_ids`  | which node IDs must never be given out again                       |
//! | `backup`    | consistent backups across groups                                   |
//! | `comparison` | which replicas of a group have different stores                   |
//! | `eviction`  | which entries a full table drops                                   |
//! | `unapplied` | entries that may be committed, for a backup taken without a leader |

pub mod access;
pub mod access_batch;
#[cfg(not(feature = "mutants"))]
pub mod admission;
pub mod alarms;
#[cfg(not(feature = "mutants"))]
pub mod apply_budget;
#[cfg(not(feature = "mutants"))]
pub mod backup;
mod batching;
pub mod comparison;
pub mod eviction;
#[cfg(not(feature = "mutants"))]
pub mod forward;
#[cfg(not(feature = "mutants"))]
pub mod freshness;
mod host;
#[cfg(test)]
mod layers;
#[cfg(not(feature = "mutants"))]
mod leases;
#[cfg(not(feature = "mutants"))]
pub mod locks;
pub mod members;
#[cfg(not(feature = "mutants"))]
pub mod node;
#[cfg(not(feature = "mutants"))]
pub mod placement;
#[cfg(not(feature = "mutants"))]
mod replica;
mod request;
mod retention;
pub mod settings;
mod snapshot_schedule;
#[cfg(not(feature = "mutants"))]
pub mod unapplied;
mod used_ids;
mod waiting;
#[cfg(not(feature = "mutants"))]
pub mod watches;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "mutants")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));

pub use host::{Accepted, Host, ReplicaOptions};
pub use node::Node;
pub use replica::{Halt, MemoryUsage, Replica, ReplicaInput};
pub use request::{
    AdminOutcome, AdminRequest, AdminResult, AppliedWrite, ReadError, ReadPermit, ReadSubject,
    ReplicaRequest, Reply, WriteOutcome,
};
pub use retention::{CompactionCause, Retention};
pub use waiting::RequestState;
