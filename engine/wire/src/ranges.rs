//! Sharding: which keys belong to which Raft group, and which nodes host its replicas.
//!
//! Every node is a member of group 0, [`MAIN`], which stores the range map and all keys outside the
//! ranges. A stale map is safe in all three ways that it can be wrong. If it lacks a range, `main`
//! rejects the request (`keys`). If it has old bounds, the store that gave the keys away rejects it
//! (`migration`). If it lists removed groups or replicas, nobody responds, because IDs are never
//! reused.
//!
//! The leader of `main` changes the map (`placement`, `scaling`), and each range's leader follows
//! it (`steps`). This module has only the rules, which `raftwerk_node::placement` applies.

mod completeness;
mod copies;
mod decision;
mod error;
mod health;
mod keys;
mod migration;
mod placement;
mod plan;
mod recovery;
mod requests;
mod scaling;
mod span;
mod steps;
#[cfg(test)]
mod tests;
mod warnings;
mod zones;

pub use completeness::subtract;
pub use copies::CopySearch;
pub use decision::{Action, Decision};
pub use error::{InvalidName, RangeChangeError};
pub use health::{Health, HealthTracker};
pub use keys::{DNS_PREFIX, range_keys};
pub use migration::{KeyMigration, MigrationEvent, MigrationPhase};
pub use plan::{Migration, MigrationSize, RangePlan};
pub use requests::check_name;
pub use steps::{LeaderReport, ReconfigureStep};

use crate::ids::{GroupId, NodeId, ReplicaId};
use crate::reason::Reason;
use serde::{Deserialize, Serialize};

/// The name of the default Raft group, which stores every key that no range (shard) covers.
pub const MAIN: &str = "main";
/// The group ID of [`MAIN`]. The IDs of ranges start at 1.
pub const MAIN_GROUP: GroupId = GroupId(0);
/// The maximum number of ranges.
pub const MAX_RANGES: usize = 64;
/// The maximum number of ranges over a cluster's lifetime, including removed ones.
pub const MAX_GROUPS: usize = 4_096;
/// Replicas of a range, if there are enough nodes.
pub const REPLICAS: usize = 3;
/// The header that names the range of a request or response.
pub const HEADER_RANGE: &str = "raftwerk-range";

/// All ranges and their replica placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangeMap {
    /// Incremented on every change to the map.
    pub generation: u64,
    /// Ranges in key order.
    pub ranges: Vec<KeyRange>,
    /// Nodes that have a zone, have a full disk, are preemptible or permanent, or are being drained.
    pub labels: Vec<NodeLabel>,
    /// Recent changes with their reasons, oldest first.
    pub decisions: Vec<String>,
    /// The last entries of `decisions` as message keys and values, for the web UI. The format is not stable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub reasons: Vec<Reason>,
    /// The key migration in progress, if any.
    #[serde(rename = "hand_over", default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Box<KeyMigration>>,
    /// Number of key migrations started.
    #[serde(rename = "hand_overs", default, skip_serializing_if = "is_zero")]
    pub migration_count: u64,
    /// Highest group ID ever used. Set from the first key migration onward.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "openapi", schema(value_type = u32))]
    pub last_group: GroupId,
    /// The number of voters before a `--bootstrap` cluster shrank by itself. Absent once it has grown back.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub shrunk_from: usize,
    /// Whether the cluster was created with `--bootstrap`, so that every leader manages the voters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub self_healing: bool,
}

/// A shard: a key interval with its own Raft group and store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyRange {
    /// Raft group ID, starting at 1.
    #[cfg_attr(feature = "openapi", schema(value_type = u32))]
    pub group: GroupId,
    /// Range name.
    pub name: String,
    /// Start key (inclusive).
    pub from: String,
    /// End key (exclusive), or empty if unbounded.
    pub to: String,
    /// Highest end key before any split. The store rejects keys between `to` and this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_to: Option<String>,
    /// Start and end key of the interval that this range was split from. The range rejects keys that are
    /// in this interval but outside its bounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub span: Option<[String; 2]>,
    /// ID of the last completed migration into this range, or 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub received: u64,
    /// Replicas, sorted by ID.
    pub replicas: Vec<Replica>,
    /// The initial voters have replica IDs from `lost` + 1 to this value.
    // `lost` is the JSON name of `last_lost_replica`.
    #[serde(rename = "founders")]
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_initial_replica: ReplicaId,
    /// Highest replica ID used before the last recovery.
    // A recovery replaces a group that has lost its majority with a new, empty group.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[serde(rename = "lost")]
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_lost_replica: ReplicaId,
    /// Number of recoveries.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub recoveries: u64,
    /// Highest replica ID ever used.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_replica: ReplicaId,
    /// Preferred leader's replica ID, or 0 for no preference.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub preferred: ReplicaId,
    /// Whether an operator chose the leader, which exempts it from load balancing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader_pinned: bool,
    /// Generation in which the current replica move started, or 0.
    pub moving: u64,
    /// Whether an operator placed the replicas, which exempts them from load balancing.
    pub pinned: bool,
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// One member of a range's group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Replica {
    /// Replica ID within the group. Never reused, because a recreated replica has forgotten its
    /// votes.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub id: ReplicaId,
    /// ID of the hosting node.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub node: NodeId,
    /// Whether the current move is adding this replica.
    pub arriving: bool,
    /// Whether the current move is removing this replica.
    pub leaving: bool,
}

/// Node attributes that affect replica placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeLabel {
    /// Node ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub node: NodeId,
    /// Failure domain, or empty if unset.
    pub zone: String,
    /// Whether an operator is draining the node.
    pub draining: bool,
    /// Whether the node is shutting down and leaving the cluster.
    pub leaving: bool,
    /// Whether the node's disk is full. Such a node is never considered steady.
    // `Health::Steady` is for a node that has been reachable for a while.
    pub full: bool,
    /// Whether the node may be taken away without notice. Such nodes are kept a minority of each range's
    /// replicas and, with `--expect`, of the voters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preemptible: bool,
    /// Whether the node has confirmed that it is not preemptible. Set only in a cluster that has
    /// had a preemptible node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub permanent: bool,
    /// Whether the node last ran with `--keep-size`. A `--bootstrap` cluster with such a member
    /// keeps its unreachable members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_size: bool,
}

/// A member of `main`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeState {
    /// Node ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub id: NodeId,
    /// Whether the node is a voter in `main`.
    pub voter: bool,
    /// Node liveness.
    pub health: Health,
}

/// Response to `GET /v1/ranges`: one node's view of the cluster, also used for replica placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RangesView {
    /// The range map.
    pub map: RangeMap,
    /// The leader of `main`.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub leader: Option<NodeId>,
    /// Members of `main`, sorted by ID.
    pub nodes: Vec<NodeState>,
    /// Recent reports from range leaders, sorted by group ID.
    pub reports: Vec<LeaderReport>,
}

/// Body of `POST /v1/ranges`. Changes are safe to retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum RangeChange {
    /// Create a range. Existing keys in the interval migrate from `main`.
    Add {
        /// Up to 32 lower-case letters, digits and hyphens.
        name: String,
        /// Start key (inclusive).
        from: String,
        /// End key (exclusive), or empty if unbounded.
        to: String,
    },
    /// Move a replica.
    Move {
        /// Range name.
        name: String,
        /// Source node ID.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        from: NodeId,
        /// Destination node ID.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        to: NodeId,
    },
    /// Move all replicas off a node.
    Drain {
        /// Node ID.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        node: NodeId,
    },
    /// Allow a drained node to host replicas again.
    Undrain {
        /// Node ID.
        #[cfg_attr(feature = "openapi", schema(value_type = u64))]
        node: NodeId,
    },
    /// Migrate the upper part of a range to a new range.
    Split {
        /// The range, or `main`.
        name: String,
        /// Start key of the new range. Defaults to the midpoint by size.
        at: Option<String>,
        /// End key (exclusive) when splitting `main`. Defaults to the start of the next range.
        to: Option<String>,
        /// The name of the new range.
        new: String,
    },
    /// Merge a range into an adjacent range.
    Merge {
        /// Range to merge and remove.
        name: String,
        /// Range that receives the keys.
        into: String,
    },
    /// Remove a range, migrating its keys back to `main`.
    Remove {
        /// Range name.
        name: String,
    },
    /// Abort the current key migration, unless the range map has already switched.
    Abort {},
}

impl RangeMap {
    /// The range with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&KeyRange> {
        self.ranges.iter().find(|range| range.name == name)
    }

    /// All Raft groups except the default group, `main`. Besides the ranges (shards), a key
    /// migration may have one group that owns no keys: the new range of a split before it takes
    /// over its keys, or the old range of a merge after it has given them up.
    pub fn groups(&self) -> impl Iterator<Item = &KeyRange> {
        let unrouted = self
            .migration
            .as_ref()
            .and_then(|migration| migration.unrouted_range.as_ref());
        self.ranges.iter().chain(unrouted)
    }

    /// The range with this group.
    #[must_use]
    pub fn group(&self, group: GroupId) -> Option<&KeyRange> {
        self.groups().find(|range| range.group == group)
    }

    /// The ranges with a replica on this node.
    pub fn groups_on(&self, node: NodeId) -> impl Iterator<Item = &KeyRange> {
        self.groups()
            .filter(move |range| range.replica_on(node).is_some())
    }

    /// A node's placement attributes, such as its zone, or the defaults if the map has none.
    #[must_use]
    pub fn label(&self, node: NodeId) -> NodeLabel {
        let found = self.labels.iter().find(|label| label.node == node);
        NodeLabel {
            node,
            ..found.cloned().unwrap_or_default()
        }
    }

    /// The label that a node sets for itself, given whether it runs with `--preemptible`.
    #[must_use]
    pub fn own_label(&self, node: NodeId, preemptible: bool) -> NodeLabel {
        NodeLabel {
            preemptible,
            permanent: !preemptible && self.uses_preemptible_nodes(),
            ..self.label(node)
        }
    }

    /// Whether any member's `--keep-size` keeps this node while it is unreachable.
    #[must_use]
    pub fn keeps(&self, node: NodeId) -> bool {
        let label = self.label(node);
        !label.preemptible && !label.leaving && self.labels.iter().any(|label| label.keeps_size)
    }

    /// Whether a node has yet to report if it is preemptible. A new node is reachable before it has
    /// caught up with `main` and can set its label. Until then, it gets no vote and no replica.
    fn awaits_label(&self, node: NodeId) -> bool {
        let label = self.label(node);
        self.uses_preemptible_nodes() && !label.preemptible && !label.permanent
    }

    /// Whether the cluster has had a preemptible node. Nodes label themselves `permanent` only in
    /// such a cluster, so those labels prove it even after the last preemptible node has gone.
    fn uses_preemptible_nodes(&self) -> bool {
        self.labels
            .iter()
            .any(|label| label.preemptible || label.permanent)
    }

    /// Whether this map is the direct successor of `other`. Each change increments the generation.
    #[must_use]
    pub fn follows(&self, other: &RangeMap) -> bool {
        self.generation == other.generation + 1
    }

    /// Whether the cluster has never had ranges or labels.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.generation == 0
    }
}

impl KeyRange {
    /// The range's replica on a node.
    #[must_use]
    pub fn replica_on(&self, node: NodeId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    /// The node of a replica.
    #[must_use]
    pub fn node_of(&self, id: ReplicaId) -> Option<NodeId> {
        Some(self.replicas.iter().find(|replica| replica.id == id)?.node)
    }

    /// Whether one of the range's replicas is being added, removed or moved to another node.
    fn is_moving(&self) -> bool {
        // `moving` is the map generation in which the move started, or 0 without a move.
        self.moving > 0
    }

    /// The range's replica on a node, if it may serve clients. One that is being added or removed
    /// may lag far behind.
    #[must_use]
    pub fn serving_on(&self, node: NodeId) -> Option<&Replica> {
        self.replica_on(node)
            .filter(|replica| !replica.arriving && !replica.leaving)
    }

    /// Whether the replica with this ID was removed and may be destroyed. An ID above
    /// `last_replica`, the highest one used so far, belongs to a replica newer than this map.
    #[must_use]
    pub fn has_retired(&self, id: ReplicaId) -> bool {
        id <= self.last_replica && self.node_of(id).is_none()
    }
}

impl NodeLabel {
    /// Whether the node may hold replicas.
    #[must_use]
    pub fn accepts_replicas(&self) -> bool {
        !self.draining && !self.leaving
    }
}

impl RangesView {
    /// The report of a range's leader.
    #[must_use]
    pub fn report(&self, group: GroupId) -> Option<&LeaderReport> {
        let at = self
            .reports
            .binary_search_by_key(&group, |report| report.group);
        at.ok().map(|at| &self.reports[at])
    }

    /// Whether a leader of this range has reported recently.
    fn has_leader(&self, range: &KeyRange) -> bool {
        self.report(range.group).is_some()
    }

    /// The health of a node. A node that is not a member counts as dead.
    #[must_use]
    pub fn health(&self, node: NodeId) -> Health {
        self.index_of_node(node)
            .map_or(Health::Dead, |at| self.nodes[at].health)
    }

    /// A node's index in `nodes`, or `None` if it is not a member.
    fn index_of_node(&self, node: NodeId) -> Option<usize> {
        self.nodes
            .binary_search_by_key(&node, |state| state.id)
            .ok()
    }

    /// Whether a majority of these nodes is alive.
    fn has_live_majority(&self, nodes: &[NodeId]) -> bool {
        let alive = nodes.iter().filter(|node| self.health(**node).is_alive());
        alive.count() > nodes.len() / 2
    }
}
