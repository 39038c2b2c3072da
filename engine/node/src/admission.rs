//! Cluster bootstrap, joining and peer admission.
//!
//! These state machines take the time and a peer's response. They return a decision, and what
//! has to be on disk before the driver acts on it. In lifecycle order:
//!
//! | file         | decides                                                                  |
//! |--------------|--------------------------------------------------------------------------|
//! | `plan`       | whether a process resumes, creates a cluster or looks for one            |
//! | `joining`    | how a node without `--id` gets one, and whether a given id is free       |
//! | `bootstrap`  | how such nodes agree on one new cluster                                  |
//! | `used_ids`   | which ids must never be given out again                                  |
//! | `start`      | a new node's initial log, and which peers must confirm it before it votes |
//! | `addition`   | how a node with an id becomes a member                                   |
//! | `address`    | where a node looks for its peers                                         |
//! | `introduction` | what a dialing node claims, and which former members it probes         |
//! | `handshake`  | whether two nodes may connect, and the reasons for a rejection           |
//! | `participation` | whether a node may have lost its data; `exclusion` has the messages   |
//! | `rivals`     | whether a node that meets another cluster stops or warns                 |
//! | `seniority`  | whether `--bootstrap` has created a cluster by accident                  |
//! | `locations`, `copies` | whether a directory has moved or was copied                     |
//! | `monitor`    | whether a running node was removed, or cannot find its cluster           |
//! | `levels`     | what may be proposed while the members run different versions            |
//! | `peer_set`   | which peers a node connects to, and when a removed node disconnects      |
//!
//! `participation` and `peer_set` are parts of the [`Node`](crate::Node). `joining` and
//! `bootstrap` run before the node exists, because they find its ID. The driver stores the feature
//! levels and used IDs, and the node queries them. It runs the others beside the node.

mod addition;
mod address;
mod bootstrap;
mod copies;
mod exclusion;
mod handshake;
mod introduction;
pub mod joining;
mod levels;
mod locations;
mod monitor;
mod participation;
mod peer_set;
mod plan;
mod rivals;
mod seniority;
mod start;
#[cfg(test)]
mod tests;
mod used_ids;

pub use addition::{AfterRejection, Applicant};
pub use address::{KnownAddresses, PeerAddress, candidate_addresses, is_same_address};
pub use bootstrap::{BootstrapPlan, UnassignedNode};
pub use copies::{DuplicateCheck, MoveCheck, MoveVerdict};
pub use exclusion::{Exclusion, REMOVED};
pub use handshake::{
    HandshakeError, OtherProcess, Rejection, WRONG_ADDRESS, check_handshake, check_process,
};
pub use introduction::{Dialer, Introduction};
pub use levels::{FIRST_LEVEL, Levels, MIN_PEER_LEVEL, level_of};
pub use locations::{FormerMember, Location, Locations, PROBE_INTERVAL, Predecessor};
pub use monitor::{CLUSTER_NOT_FOUND, JOIN_OTHER_CLUSTER, Monitor};
pub use participation::{Admission, MAX_KNOWN_PEERS, PeerDiskIds};
pub(crate) use peer_set::PeerSet;
pub use plan::{StartError, StartFlags, StartMode, StartPlan};
pub(crate) use rivals::Tenure;
pub use rivals::{Meeting, OTHER_CLUSTER, Rival, SPLIT_CLUSTER, Side, Verdicts};
pub use seniority::{Origin, dated_cluster_id};
pub use start::{JoinRequest, StartState, initial_log, join_request};
pub use used_ids::UsedIds;
