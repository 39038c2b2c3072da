//! The partitioned store: which keys belong to which Raft group, and which nodes hold its replicas.
//!
//! Every node is a member of group 0, [`MAIN`], which has the map and all keys outside the ranges.
//! An old map can be wrong in three ways. It may lack a range: then `main` refuses the request (`keys`).
//! It may have old bounds: then the store that has given the keys away refuses it (`hand_over`). Or it may
//! name groups or replicas that are gone: their numbers are never used again, so nobody answers for them.
//!
//! The leader of `main` changes the map (`placement`, `scaling`), and the leader of each range follows
//! it (`steps`). These are only the rules; `raftwerk_node::placement` applies them.

mod copies;
mod decision;
mod gathering;
mod hand_over;
mod health;
mod keys;
mod placement;
mod recovery;
mod requests;
mod scaling;
mod steps;
#[cfg(test)]
mod tests;

pub use copies::CopySearch;
pub use decision::{Action, Decision};
pub use gathering::{Donor, Gathering, without};
pub use hand_over::{HandOver, Phase, Progress};
pub use health::{Health, HealthTracker};
pub use keys::{DNS_PREFIX, range_keys};
pub use requests::check_name;
pub use steps::{LeaderReport, Step};

use serde::{Deserialize, Serialize};

/// The name of group 0.
pub const MAIN: &str = "main";
/// The most ranges of a server's cluster.
pub const MAX_RANGES: usize = 64;
/// The most ranges that it can have had in all, with those that are gone.
pub const MAX_GROUPS: usize = 4_096;
/// Replicas of a range, if there are enough nodes.
pub const REPLICAS: usize = 3;
/// Names the range of a request or an answer.
pub const HEADER_RANGE: &str = "raftwerk-range";

/// The ranges and their places.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangeMap {
    /// Counts the changes of the map.
    pub generation: u64,
    /// In the order of their keys.
    pub ranges: Vec<KeyRange>,
    /// Nodes that have a zone or a full disk, or are being emptied.
    pub labels: Vec<NodeLabel>,
    /// The last changes with their reasons, a sentence each. The last one made this generation.
    pub decisions: Vec<String>,
    /// The keys that one group is handing to another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hand_over: Option<Box<HandOver>>,
    /// How many hand-overs have begun.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub hand_overs: u64,
    /// From the first hand-over on: the highest number that a group has had.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub last_group: u32,
}

/// An interval of keys with a Raft group and a store of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyRange {
    /// Its group, from 1.
    pub group: u32,
    /// Its name.
    pub name: String,
    /// Its first key.
    pub from: String,
    /// The first key after it; empty if there is none.
    pub to: String,
    /// The highest end that it had before a split. Its store refuses the keys from `to` up to there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_to: Option<String>,
    /// The last hand-over that gave it keys and has ended; 0: there was none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub received: u64,
    /// In the order of their ids.
    pub replicas: Vec<Replica>,
    /// The replicas with ids above `lost` and up to this one were its first voters.
    pub founders: u64,
    /// The replicas with ids up to this one belong to the time before its last recovery.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// How often it has been recovered.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub recoveries: u64,
    /// The highest id that a replica has had.
    pub last_replica: u64,
    /// The replica that should lead; 0: any.
    pub preferred: u64,
    /// An operator has chosen that replica, so the lead is not moved just to spread the load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader_pinned: bool,
    /// The generation at which the move in progress was decided; 0: there is none.
    pub moving: u64,
    /// An operator has moved it, so it is not moved just to spread the load.
    pub pinned: bool,
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// One member of a range's group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Replica {
    /// Its id in the group. A replica that returned under its old id would have forgotten its votes.
    pub id: u64,
    /// The node that holds it.
    pub node: u64,
    /// The move in progress adds it.
    pub arriving: bool,
    /// The move in progress removes it.
    pub leaving: bool,
}

/// What placement has to know about a node beside its health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeLabel {
    /// The node.
    pub node: u64,
    /// Nodes of one zone may fail together; empty if it has none.
    pub zone: String,
    /// An operator wants it to hold no replicas.
    pub draining: bool,
    /// It is stopping, and wants to be emptied and removed.
    pub leaving: bool,
    /// Its disk is full, so it would refuse writes as a leader. It never counts as steady.
    pub full: bool,
}

/// A member of `main`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeState {
    /// The node.
    pub id: u64,
    /// It votes in `main`.
    pub voter: bool,
    /// Whether it answers.
    pub health: Health,
}

/// The cluster as one node sees it: the answer of `GET /v1/ranges`, and the input of placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangesView {
    /// The map.
    pub map: RangeMap,
    /// The leader of `main`.
    pub leader: Option<u64>,
    /// The members of `main`, in the order of their ids.
    pub nodes: Vec<NodeState>,
    /// The ranges whose leader was heard lately, in the order of their groups.
    pub reports: Vec<LeaderReport>,
}

/// Body of `POST /v1/ranges`. Asking twice does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum RangeChange {
    /// Makes a range. If keys exist there, `main` begins to hand them over.
    Add {
        /// Up to 32 lower-case letters, digits and hyphens.
        name: String,
        /// Its first key.
        from: String,
        /// The first key after it; empty if there is none.
        to: String,
    },
    /// Begins to move a replica.
    Move {
        /// The range.
        name: String,
        /// The node that has it.
        from: u64,
        /// The node that gets it.
        to: u64,
    },
    /// Begins to move all replicas off a node.
    Drain {
        /// The node.
        node: u64,
    },
    /// Lets a drained node hold replicas again.
    Undrain {
        /// The node.
        node: u64,
    },
    /// Begins to hand the upper part of a range to a new one.
    Split {
        /// The range, or `main`.
        name: String,
        /// The first key of the new range; without one, the key in the middle by size.
        at: Option<String>,
        /// Only for `main`: the first key after the new range; without one, that of the next range.
        to: Option<String>,
        /// The name of the new range.
        new: String,
    },
    /// Begins to hand all keys of a range to its neighbour.
    Merge {
        /// The range that goes.
        name: String,
        /// The range that stays.
        into: String,
    },
    /// Begins to hand all keys of a range back to `main`.
    Remove {
        /// The range.
        name: String,
    },
    /// Begins to undo the hand-over in progress, unless it has changed the map.
    Abort {},
}

impl RangeMap {
    /// The range with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&KeyRange> {
        self.ranges.iter().find(|range| range.name == name)
    }

    /// All groups but `main`: the ranges, and the spare one of a hand-over.
    pub fn groups(&self) -> impl Iterator<Item = &KeyRange> {
        let spare = self.hand_over.as_ref().and_then(|it| it.spare.as_ref());
        self.ranges.iter().chain(spare)
    }

    /// The range with this group.
    #[must_use]
    pub fn group(&self, group: u32) -> Option<&KeyRange> {
        self.groups().find(|range| range.group == group)
    }

    /// The ranges with a replica on this node.
    pub fn held_by(&self, node: u64) -> impl Iterator<Item = &KeyRange> {
        self.groups().filter(move |range| range.on(node).is_some())
    }

    /// The label of a node, which may be blank.
    #[must_use]
    pub fn label(&self, node: u64) -> NodeLabel {
        let found = self.labels.iter().find(|label| label.node == node);
        NodeLabel {
            node,
            ..found.cloned().unwrap_or_default()
        }
    }

    /// Whether this map may replace another: it was decided by that one.
    #[must_use]
    pub fn follows(&self, other: &RangeMap) -> bool {
        self.generation == other.generation + 1
    }

    /// Whether the map has no use in this cluster so far.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.generation == 0
    }
}

impl KeyRange {
    /// Its replica on a node.
    #[must_use]
    pub fn on(&self, node: u64) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    /// Its replica on a node, if that serves the node's clients. One that is arriving or leaving may lag
    /// for long.
    #[must_use]
    pub fn serving_on(&self, node: u64) -> Option<&Replica> {
        self.on(node).filter(|own| !own.arriving && !own.leaving)
    }

    /// The node of a replica.
    #[must_use]
    pub fn node_of(&self, id: u64) -> Option<u64> {
        Some(self.replicas.iter().find(|replica| replica.id == id)?.node)
    }

    /// Whether a replica may be destroyed. That the map lacks it is not enough: the map may be old.
    #[must_use]
    pub fn has_retired(&self, id: u64) -> bool {
        id <= self.last_replica && self.node_of(id).is_none()
    }
}

impl NodeLabel {
    /// Whether the node may hold replicas.
    #[must_use]
    pub fn serves(&self) -> bool {
        !self.draining && !self.leaving
    }
}

impl RangesView {
    /// The report of a range's leader.
    #[must_use]
    pub fn report(&self, group: u32) -> Option<&LeaderReport> {
        let at = self
            .reports
            .binary_search_by_key(&group, |report| report.group);
        at.ok().map(|at| &self.reports[at])
    }

    /// The health of a node. One that is not a member is dead.
    #[must_use]
    pub fn health(&self, node: u64) -> Health {
        self.position(node)
            .map_or(Health::Dead, |at| self.nodes[at].health)
    }

    fn position(&self, node: u64) -> Option<usize> {
        self.nodes
            .binary_search_by_key(&node, |state| state.id)
            .ok()
    }

    /// Whether most of these nodes answer.
    fn has_majority(&self, nodes: &[u64]) -> bool {
        let alive = nodes.iter().filter(|node| self.health(**node).is_alive());
        alive.count() > nodes.len() / 2
    }
}
