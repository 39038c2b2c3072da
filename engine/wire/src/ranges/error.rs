//! The errors of range names and range changes. Operators see these messages.

use super::{MAX_GROUPS, MAX_RANGES};
use crate::ids::NodeId;
use raftwerk_kv::MAX_SHORT_KEY_BYTES;

/// The limit on range and zone names.
pub(super) const MAX_NAME_BYTES: usize = 32;

/// A range or zone name breaks the naming rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a name must be 1 to {MAX_NAME_BYTES} lower-case letters, digits and hyphens")]
pub struct InvalidName;

/// Why a change to the range map is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each message documents its variant")]
pub enum RangeChangeError {
    // Adding a range.
    #[error(transparent)]
    InvalidName(#[from] InvalidName),
    #[error("the name {0} is taken; choose another")]
    NameTaken(String),
    #[error("the limit of {MAX_RANGES} ranges is reached")]
    TooManyRanges,
    #[error(
        "the cluster has reached its lifetime limit of {MAX_GROUPS} ranges; restore a backup to a \
         new cluster"
    )]
    GroupIdsExhausted,
    #[error("FROM must come before TO, and each must be at most {MAX_SHORT_KEY_BYTES} bytes")]
    InvalidBounds,
    #[error("it overlaps range {name}, {from}..{to}; choose other bounds")]
    Overlap {
        name: String,
        from: String,
        to: String,
    },
    #[error("every node is unresponsive or drained")]
    NoUsableNode,

    // Moving replicas and draining nodes.
    #[error("there is no range of that name")]
    NoRangeToMove,
    #[error("range {0} is moving; try again when the move completes")]
    MoveInProgress(String),
    #[error("node {from} must have a replica of {name}, and node {to} must not")]
    InvalidMove {
        name: String,
        from: NodeId,
        to: NodeId,
    },
    #[error("node {0} is unresponsive, drained, still joining, or not a member")]
    UnusableNode(NodeId),
    #[error("too few replicas would be reachable after the move")]
    TooFewReplicas,
    #[error(
        "the quorum of range {0} would depend on preemptible nodes; choose a node that runs \
         without --preemptible"
    )]
    NeedsPreemptible(String),
    #[error("there is no member {0}")]
    NoSuchMember(NodeId),
    #[error("too few other nodes could hold its replicas; add a node first")]
    TooFewNodes,

    // Key migrations.
    #[error("there is no range {0}")]
    NoSuchRange(String),
    #[error("specify the split key")]
    MissingSplitKey,
    #[error("an end key is allowed only when splitting main")]
    UnexpectedEndKey,
    #[error("the split key must be inside {from}..{to} and after its start key")]
    SplitKeyOutOfBounds { from: String, to: String },
    #[error("main cannot be removed; merge a range into it instead")]
    CannotRemoveMain,
    #[error("{name} must be adjacent to {into}")]
    NotAdjacent { name: String, into: String },
    #[error("the range map has already changed, so the migration can no longer be aborted")]
    TooLateToAbort,
    #[error("the keys {from}..{to} are migrating; try again when the migration completes")]
    MigrationInProgress { from: String, to: String },

    // Recovering a range.
    #[error(
        "range {name} may have the only copy of the keys migrating to {target}. First start the \
         nodes of {target}, or run `raftwerk range recover {target}`"
    )]
    OnlyCopy { name: String, target: String },
}
