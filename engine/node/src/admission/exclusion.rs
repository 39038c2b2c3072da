//! Why a node is excluded from its cluster, with instructions for the operator.

use super::{Rival, StartFlags};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::fmt;

/// What to do with a node that was removed.
pub const REMOVED: &str = "this node was removed from the cluster; stop it. To reuse this host, \
                           start a new node with an empty --data and --join, and without \
                           this node's --id. Keep any `tls` subdirectory";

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
    },
    /// It has stopped in favor of another cluster.
    Yielded {
        /// That cluster.
        rival: Rival,
        /// The flags with which the node runs.
        flags: StartFlags,
        /// The marker file that keeps it excluded.
        marker_file: String,
    },
    /// The same, but the other cluster is unknown. Releases up to 0.7.0 did not record it.
    YieldedEarlier {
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
            Exclusion::EmptyDisk { .. }
            | Exclusion::Yielded { .. }
            | Exclusion::YieldedEarlier { .. } => ErrorKind::EmptyDisk,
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
            Exclusion::EmptyDisk { reporters } => write!(
                f,
                "this node cannot rejoin the cluster: its data directory was empty when it \
                 started, but {} met it with other data. If --data was wrong, restart with \
                 the correct directory. If the data is lost, remove this node from the cluster, \
                 and start a new one with an empty --data and --join, and without this --id. \
                 Keep any `tls` subdirectory",
                nodes(reporters)
            ),
            Exclusion::Yielded {
                rival,
                flags,
                marker_file,
            } => {
                let Rival { cluster, url, .. } = rival;
                let cause = if rival.is_successor {
                    "`raftwerk recover` has replaced its cluster with"
                } else {
                    "--bootstrap created its cluster in place of a member of"
                };
                write!(
                    f,
                    "this node has stopped serving: {cause} cluster {cluster}, which runs at {url}. \
                     Its data stays in --data, and is not merged. To join that cluster, \
                     stop this node, {}",
                    flags.replacement_advice(url)
                )?;
                // Beside its successor, an old member would serve outdated data to the same clients.
                if rival.is_successor {
                    return Ok(());
                }
                if !rival.has_leader {
                    f.write_str(
                        ". If that cluster has permanently lost its quorum, it needs `raftwerk \
                         recover` first",
                    )?;
                }
                write!(
                    f,
                    ". If you meant to create a separate cluster, keep its store instead: delete \
                     {marker_file} and restart this node, and do the same on its peers"
                )
            }
            Exclusion::YieldedEarlier { marker_file } => write!(
                f,
                "this node has stopped serving in favor of another cluster, which it has not \
                 recorded. Delete {marker_file} and restart the node. If the conflict remains, it \
                 stops again and names that cluster"
            ),
            Exclusion::Waiting(pending) => write!(
                f,
                "this node has not joined the cluster yet: its data directory is new, so every \
                 other initial member must confirm that it has never seen this node with \
                 different data. It waits for {}: start any members that are down; `raftwerk \
                 status` shows which are unreachable. If a member is permanently lost and the \
                 cluster is running, remove this node too, and start a new one with an empty \
                 --data and --join, and without this --id. Keep any `tls` subdirectory",
                nodes(pending)
            ),
        }
    }
}
