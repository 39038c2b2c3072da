//! Which nodes form a cluster, and which may take part in it.
//!
//! These machines are told the time and what another node has said. They return a verdict, and what
//! has to be on disk before the driver acts on it. In the order of a node's life:
//!
//! | file         | decides                                                                  |
//! |--------------|--------------------------------------------------------------------------|
//! | `joining`    | how a node without `--id` gets one, and whether a given id is free       |
//! | `founding`   | how such nodes agree on one new cluster                                  |
//! | `used_ids`   | which ids must never be given out again                                  |
//! | `start`      | what a new log begins with, and whom a node has to ask before it votes   |
//! | `greeting`   | whether two nodes may talk, and the reasons for a refusal                |
//! | `takes_part` | whether a node may have lost its data; `outside` says so in words        |
//! | `levels`     | what may be proposed while the members run different versions            |
//! | `peer_set`   | which nodes a node stays in touch with, and when a removed one leaves    |
//!
//! `takes_part` and `peer_set` are parts of the [`Node`](crate::Node). The first two run before there is one, since
//! they find its id. Levels and used ids are records of the driver, which a node asks for.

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
