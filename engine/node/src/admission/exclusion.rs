//! Why a node is excluded from its cluster, with instructions for the operator.

use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::fmt;

/// What to do with a node that was removed.
pub const REMOVED: &str = "this node was removed from the cluster; stop it. To reuse this host, \
                           start a new node with an id that was never used, an empty --data and \
                           --join";

/// How to point a node at its cluster. One without `--join` may have `--bootstrap`, and the two
/// flags exclude each other.
pub(super) fn join_advice(has_join: bool) -> &'static str {
    if has_join {
        "restart this node with --join and a working member's address"
    } else {
        "restart this node with --join and a working member's address, and without --bootstrap"
    }
}

/// Why a node does not participate in its cluster or serve requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// It was removed.
    Removed,
    /// It was removed, and will join again by itself.
    Rejoining,
    /// It has lost its data.
    EmptyDisk {
        /// The peers that know it with a different disk ID.
        reporters: Vec<NodeId>,
        /// The marker file that keeps it excluded.
        marker_file: String,
    },
    /// Its cluster was created with `--bootstrap` at the address of an older cluster's member.
    BootstrappedAgain {
        /// The marker file that keeps it excluded.
        marker_file: String,
    },
    /// Its data directory is new, and these initial members have not confirmed it yet.
    Waiting(Vec<NodeId>),
}

impl Exclusion {
    /// The kind of the error for a request to this node.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Exclusion::Removed | Exclusion::Rejoining => ErrorKind::Removed,
            Exclusion::EmptyDisk { .. } | Exclusion::BootstrappedAgain { .. } => {
                ErrorKind::EmptyDisk
            }
            Exclusion::Waiting(_) => ErrorKind::WaitingForMembers,
        }
    }
}

impl fmt::Display for Exclusion {
    /// What happened, and what to do.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = |ids: &[NodeId]| {
            let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
            let name = if ids.len() == 1 { "node" } else { "nodes" };
            format!("{name} {}", ids.join(", "))
        };
        match self {
            Exclusion::Removed => f.write_str(REMOVED),
            Exclusion::Rejoining => f.write_str(
                "this node was removed from the cluster, and will rejoin under a new id",
            ),
            Exclusion::EmptyDisk {
                reporters,
                marker_file,
            } => write!(
                f,
                "this node cannot rejoin the cluster: its data directory was empty when it \
                 started, but {} met it with other data. If --data was wrong, restart with \
                 the correct directory. If the data is lost, remove this node from the cluster, \
                 and start a new one with an id that was never used, an empty --data and --join. \
                 Only if that cluster is no longer needed: stop its nodes, delete {marker_file} \
                 and restart this node",
                nodes(reporters)
            ),
            Exclusion::BootstrappedAgain { marker_file } => write!(
                f,
                "this node has stopped serving: its cluster was created with --bootstrap, but an \
                 older cluster has or recently had a member at this address. If --data was wrong, \
                 restart with the correct directory. If the data is lost, stop this node, move its \
                 data directory aside, and start it with --join and the address of an older member \
                 instead of --bootstrap. If it was the only voter, first run `raftwerk recover` on \
                 a stopped learner. Writes since the bootstrap exist only in the new cluster; \
                 `raftwerk backup FILE --read stale --uncommitted` saves them. To keep the new \
                 cluster, delete {marker_file} and restart this node without --bootstrap and --join"
            ),
            Exclusion::Waiting(pending) => write!(
                f,
                "this node has not joined the cluster yet: its data directory is new, so every \
                 other initial member must confirm that it has never seen this node with \
                 different data. It waits for {}: start any members that are down; `raftwerk \
                 status` shows which are unreachable. If a member is permanently lost and the \
                 cluster is running, remove this node too, and start a new one with an id that \
                 was never used and --join",
                nodes(pending)
            ),
        }
    }
}
