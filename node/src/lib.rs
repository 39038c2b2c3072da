//! The logic of one server, as a deterministic state machine without I/O.
//!
//! A [`Node`] hosts one [`Replica`] per Raft group. It routes, batches and retries requests, and manages
//! leases, locks, watches, cluster admission and range placement. The server and the simulator both
//! drive it. It is also compiled into the web UI.
//!
//! | file        | content                                                            |
//! |-------------|--------------------------------------------------------------------|
//! | `request`   | what callers ask for, and what they get back                       |
//! | `host`      | what a replica needs to know from its driver, and its options      |
//! | `node`      | the machine: its groups, its calls, and the tasks of placement     |
//! | `replica`   | one member of one group: writes, reads, admin requests, snapshots  |
//! | `placement` | which replicas a node has, and where they move                     |
//! | `waiting`   | the callers that wait, by ticket                                   |
//! | `forward`   | where a request is tried, and when it is tried again               |
//! | `batching` | writes that wait in order to share a round                         |
//! | `apply_budget`      | how much the store does before Raft goes on                        |
//! | `leases`    | when leases end                                                    |
//! | `retention` | when the leader compacts the history                               |
//! | `locks`     | what a call of a lock or an election reads, writes and watches     |
//! | `schedule`  | when a member takes a snapshot that is due                         |
//! | `members`   | what a requested change makes of the members                       |
//! | `watches`   | which watches a change concerns, and the store that each one reads |
//! | `settings`  | what a cluster agrees on beside its keys, and which entries apply  |
//! | `alarms`    | which writes the quota and the alarms forbid                       |
//! | `access`    | users and roles, and what a caller may do                          |
//! | `admission` | which nodes form a cluster, and which may take part in it          |
//! | `backup`    | the rounds that find one moment for a backup of all groups         |
//! | `comparison` | which replicas of a group have different stores                   |
//! | `unapplied` | the entries that a backup without a leader may have to include     |

#[cfg(not(feature = "sabotage"))]
pub mod access;
#[cfg(not(feature = "sabotage"))]
pub mod admission;
pub mod alarms;
#[cfg(not(feature = "sabotage"))]
pub mod apply_budget;
#[cfg(not(feature = "sabotage"))]
pub mod backup;
mod batching;
pub mod comparison;
#[cfg(not(feature = "sabotage"))]
pub mod forward;
mod host;
#[cfg(not(feature = "sabotage"))]
mod leases;
#[cfg(not(feature = "sabotage"))]
pub mod locks;
pub mod members;
#[cfg(not(feature = "sabotage"))]
pub mod node;
#[cfg(not(feature = "sabotage"))]
pub mod placement;
#[cfg(not(feature = "sabotage"))]
mod replica;
mod request;
mod retention;
mod schedule;
pub mod settings;
#[cfg(not(feature = "sabotage"))]
pub mod unapplied;
mod waiting;
#[cfg(not(feature = "sabotage"))]
pub mod watches;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "sabotage")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));

pub use host::{Accepted, Host, Options};
pub use node::Node;
pub use replica::{Halt, Input, MemoryUsage, Replica};
pub use request::{
    AdminEnd, AdminOutcome, AdminRequest, AppliedWrite, ReadError, ReadPermit, Reply, Request,
    Subject, WriteOutcome,
};
pub use retention::{CompactionCause, Retention};
pub use waiting::RequestState;
