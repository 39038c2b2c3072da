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
//! `participation` and `peer_set` are parts of the [`Node`](crate::Node). The first two run before there is one, since
//! they find its ID. Levels and used IDs are records of the driver, which a node asks for.

mod founding;
mod greeting;
pub mod joining;
mod levels;
mod outside;
mod peer_set;
mod start;
mod takes_part;
mod used_ids;

pub use founding::{Newcomer, Plan};
pub use greeting::{Refusal, check_greeting};
pub use levels::{FIRST_LEVEL, Levels, MIN_PEER_LEVEL, level_of};
pub use outside::{Outside, REMOVED};
pub(crate) use peer_set::PeerSet;
pub use start::{Joining, Start, asks_to_join, first_log};
pub use takes_part::{Admission, Disks, MAX_MET};
pub use used_ids::UsedIds;
