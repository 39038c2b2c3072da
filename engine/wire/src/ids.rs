//! The IDs of nodes, Raft groups and replicas, and the conversions between them.
//!
//! A node hosts at most one replica of each group. Its replica of `main` has the node's own number.
//! A range numbers its replicas independently, so only the range map can translate those:
//!
//! | group   | node to replica          | replica to node             |
//! |---------|--------------------------|-----------------------------|
//! | `main`  | [`NodeId::main_replica`] | [`NodeId::of_main_replica`] |
//! | a range | [`KeyRange::replica_on`] | [`KeyRange::node_of`]       |
//!
//! ```
//! # use raftwerk_wire::ranges::{KeyRange, RangesView};
//! fn is_preferred_leader_alive(view: &RangesView, range: &KeyRange) -> Option<bool> {
//!     Some(view.health(range.node_of(range.preferred)?).is_alive())
//! }
//! ```
//!
//! A mix-up would pass every test without ranges, so the compiler rejects it:
//!
//! ```compile_fail,E0308
//! # use raftwerk_wire::ranges::{KeyRange, RangesView};
//! fn is_preferred_leader_alive(view: &RangesView, range: &KeyRange) -> Option<bool> {
//!     Some(view.health(range.preferred).is_alive())
//! }
//! ```
//!
//! All three are stored, sent and hashed as plain numbers.
//!
//! [`KeyRange::replica_on`]: crate::ranges::KeyRange::replica_on
//! [`KeyRange::node_of`]: crate::ranges::KeyRange::node_of

use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a replica within its group. The core knows only one group, so its nodes are replicas.
/// It displays as `S1`.
pub use raftwerk_core::NodeId as ReplicaId;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($number:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $number);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        // Messages print lists of IDs with `{:?}`.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl std::str::FromStr for $name {
            type Err = std::num::ParseIntError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map($name)
            }
        }
    };
}

id! {
    /// Identifies a server process and its data directory. IDs start at 1.
    NodeId(u64)
}
id! {
    /// Identifies a Raft group: `main` or a range.
    GroupId(u32)
}

impl NodeId {
    /// This node's replica of `main`.
    #[must_use]
    pub const fn main_replica(self) -> ReplicaId {
        ReplicaId(self.0)
    }

    /// The node that hosts this replica of `main`.
    #[must_use]
    pub const fn of_main_replica(replica: ReplicaId) -> NodeId {
        NodeId(replica.0)
    }

    /// This node's position in a list of consecutive nodes that starts with node 1.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize - 1
    }
}

impl GroupId {
    /// This group's position in a list of consecutive groups that starts with `main`.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// etcd's tools show member IDs in hexadecimal.
impl fmt::LowerHex for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::LowerHex::fmt(&self.0, f)
    }
}
