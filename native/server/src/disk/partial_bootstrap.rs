//! `--bootstrap-members`: bootstraps a cluster while a minority of its initial members is absent.
//!
//! A new initial member normally waits for all the others, because an empty directory may also mean
//! that it has lost its data and forgotten a vote. The operator can waive that for the absent
//! members. The flag names each directory by its random disk ID, so a flag that is left in the
//! configuration waives nothing for a directory that is wiped later.

use raftwerk_disk::identity::Identity;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;

/// Why `--bootstrap-members` cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidMembers {
    #[error("--bootstrap-members lists node {0}, which is not an initial member")]
    NotInitial(NodeId),
    #[error("--bootstrap-members must list a majority of the {0} initial members")]
    NoMajority(usize),
}

/// Returns the peers that must connect before this new node may bootstrap the cluster.
///
/// Normally those are all other initial members. `--bootstrap-members` reduces them to the `listed`
/// majority, each given by its node ID and the random ID of its data directory (disk ID). Returns
/// `None` if the list does not have this node with its current disk ID. A node that was wiped has a
/// new disk ID, so an old list cannot make it bootstrap again.
pub fn required_peers(
    listed: &[(NodeId, String)],
    identity: &Identity,
) -> Result<Option<Vec<NodeId>>, InvalidMembers> {
    let initial = &identity.initial_members;
    let mut nodes: BTreeSet<NodeId> = listed.iter().map(|(node, _)| *node).collect();
    if let Some(node) = nodes.iter().find(|node| !initial.contains(node)) {
        return Err(InvalidMembers::NotInitial(*node));
    }
    // Any two majorities share a node, so different lists cannot bootstrap independently.
    if nodes.len() <= initial.len() / 2 {
        return Err(InvalidMembers::NoMajority(initial.len()));
    }
    if !listed.contains(&(identity.node, identity.disk.clone())) {
        return Ok(None);
    }
    nodes.remove(&identity.node);
    Ok(Some(Vec::from_iter(nodes)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::identity::FORMAT;

    /// The result for node 1 of three, whose disk ID is `a`.
    fn required(listed: &[(u64, &str)]) -> Result<Option<Vec<NodeId>>, InvalidMembers> {
        let identity = Identity {
            format: FORMAT,
            cluster: "c0".to_string(),
            node: NodeId(1),
            disk: "a".to_string(),
            initial_members: vec![NodeId(1), NodeId(2), NodeId(3)],
        };
        let listed = listed
            .iter()
            .map(|(node, disk)| (NodeId(*node), (*disk).to_string()));
        required_peers(&Vec::from_iter(listed), &identity)
    }

    #[test]
    fn listed_directory_waits_only_for_listed_peers() {
        assert_eq!(required(&[(1, "a"), (2, "b")]), Ok(Some(vec![NodeId(2)])));
    }

    #[test]
    fn list_is_ignored_by_a_wiped_or_unlisted_directory() {
        assert_eq!(required(&[(1, "old"), (2, "b")]), Ok(None));
        assert_eq!(required(&[(2, "a"), (3, "c")]), Ok(None));
    }

    #[test]
    fn list_must_be_a_majority_of_initial_members() {
        let no_majority = Err(InvalidMembers::NoMajority(3));
        assert_eq!(required(&[(1, "a")]), no_majority);
        assert_eq!(required(&[(1, "a"), (1, "b")]), no_majority);
        let outsider = required(&[(1, "a"), (4, "d")]);
        assert_eq!(outsider, Err(InvalidMembers::NotInitial(NodeId(4))));
    }
}
