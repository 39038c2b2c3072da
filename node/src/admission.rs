//! Cluster bootstrap, joining and peer admission.
//!
//! These state machines take the time and a peer's response. They return a decision, and what
//! has to be on disk before the driver acts on it. In lifecycle order:
//!
//! | file         | decides                                                                  |
//! |--------------|--------------------------------------------------------------------------|
//! | `joining`    | how a node without `--id` gets one, and whether a given id is free       |
//! | `bootstrap`  | how such nodes agree on one new cluster                                  |
//! | `used_ids`   | which ids must never be given out again                                  |
//! | `start`      | a new node's initial log, and which peers must confirm it before it votes |
//! | `handshake`  | whether two nodes may connect, and the reasons for a rejection           |
//! | `participation` | whether a node may have lost its data; `exclusion` has the messages   |
//! | `levels`     | what may be proposed while the members run different versions            |
//! | `peer_set`   | which peers a node connects to, and when a removed node disconnects      |
//!
//! `participation` and `peer_set` are parts of the [`Node`](crate::Node). `joining` and
//! `bootstrap` run before the node exists, because they find its ID. The driver stores the feature
//! levels and used IDs, and the node queries them.

mod bootstrap;
mod exclusion;
mod handshake;
pub mod joining;
mod levels;
mod participation;
mod peer_set;
mod start;
mod used_ids;

pub use bootstrap::{BootstrapPlan, UnassignedNode};
pub use exclusion::{Exclusion, REMOVED};
pub use handshake::{HandshakeError, check_handshake};
pub use levels::{FIRST_LEVEL, Levels, MIN_PEER_LEVEL, level_of};
pub use participation::{Admission, MAX_KNOWN_PEERS, PeerDiskIds};
pub(crate) use peer_set::PeerSet;
pub use start::{JoinRequest, StartState, initial_log, join_request};
pub use used_ids::UsedIds;
