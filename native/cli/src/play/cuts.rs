//! Tracks which network links should be cut, and which cuts each node has applied.
//!
//! A node loses its cuts when it exits and cannot receive any while it is frozen. The supervisor
//! therefore keeps the desired state and reconciles each node with it (see `chaos`).

use std::collections::{BTreeMap, BTreeSet};

/// A directed link: `(sender, receiver)`.
pub type Direction = (u64, u64);

/// Whether a directed link carries messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// The sender drops its messages.
    Cut,
    /// The sender delivers its messages.
    Open,
}

/// The desired cuts, and the cuts that each node has applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cuts {
    requested: BTreeSet<Direction>,
    /// For each node, the peers that it has stopped sending to.
    applied: BTreeMap<u64, BTreeSet<u64>>,
}

/// The link changes that a node has yet to apply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkChanges {
    /// Stop sending to these.
    pub cut: Vec<u64>,
    /// Send to these again.
    pub restore: Vec<u64>,
}

impl Cuts {
    /// Requests a cut. Returns false if the link was already cut.
    pub fn cut(&mut self, link: Direction) -> bool {
        self.requested.insert(link)
    }

    /// Withdraws a cut. Returns false if the link was not cut.
    pub fn restore(&mut self, link: Direction) -> bool {
        self.requested.remove(&link)
    }

    /// Replaces the set of requested cuts.
    pub fn replace(&mut self, requested: BTreeSet<Direction>) {
        self.requested = requested;
    }

    /// The difference between the requested cuts and those that `node` has applied.
    #[must_use]
    pub fn pending_changes(&self, node: u64) -> LinkChanges {
        let none = BTreeSet::new();
        let applied = self.applied.get(&node).unwrap_or(&none);
        let requested: BTreeSet<u64> = self
            .requested
            .range((node, 0)..=(node, u64::MAX))
            .map(|&(_, receiver)| receiver)
            .collect();
        LinkChanges {
            cut: requested.difference(applied).copied().collect(),
            restore: applied.difference(&requested).copied().collect(),
        }
    }

    /// Records that `from` has cut or restored its link to `to`.
    pub fn mark_applied(&mut self, from: u64, to: u64, state: LinkState) {
        let applied = self.applied.entry(from).or_default();
        if state == LinkState::Cut {
            applied.insert(to);
        } else {
            applied.remove(&to);
        }
    }

    /// Records that `node` restarted and lost its cuts.
    pub fn mark_restarted(&mut self, node: u64) {
        self.applied.remove(&node);
    }
}

/// The links to cut to isolate the groups from each other. Unlisted nodes form one more group.
pub fn partition(
    nodes: &[u64],
    groups: &[Vec<u64>],
) -> Result<BTreeSet<Direction>, PartitionError> {
    // Listed groups are numbered from 1, and unlisted nodes get 0.
    let mut group_of = BTreeMap::new();
    for (number, group) in groups.iter().enumerate() {
        for &node in group {
            if !nodes.contains(&node) {
                return Err(PartitionError::NoSuchNode(node));
            }
            if group_of.insert(node, number + 1).is_some() {
                return Err(PartitionError::Duplicate(node));
            }
        }
    }
    let group = |node: u64| group_of.get(&node).copied().unwrap_or(0);
    let links = nodes
        .iter()
        .flat_map(|&from| nodes.iter().map(move |&to| (from, to)));
    Ok(links
        .filter(|&(from, to)| group(from) != group(to))
        .collect())
}

/// Why a partition cannot be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionError {
    /// There is no such node.
    NoSuchNode(u64),
    /// A node is in two groups.
    Duplicate(u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_cuts_both_directions_between_groups() {
        let cuts = partition(&[1, 2, 3, 4, 5], &[vec![1, 2]]).unwrap();
        // Two directions between each of the two listed nodes and each of the three others.
        assert_eq!(cuts.len(), 2 * 2 * 3);
        assert!(cuts.contains(&(1, 3)) && cuts.contains(&(3, 1)));
        assert!(!cuts.contains(&(1, 2)) && !cuts.contains(&(4, 5)));
        let three = partition(&[1, 2, 3, 4, 5], &[vec![1, 2], vec![3]]).unwrap();
        assert!(three.contains(&(3, 4)) && three.contains(&(1, 3)) && !three.contains(&(4, 5)));
        assert!(partition(&[1, 2], &[]).unwrap().is_empty());
    }

    #[test]
    fn partition_rejects_unknown_and_duplicate_nodes() {
        let nodes = [1, 2, 3];
        let unknown = partition(&nodes, &[vec![4]]);
        assert_eq!(unknown, Err(PartitionError::NoSuchNode(4)));
        let twice = partition(&nodes, &[vec![1], vec![2, 1]]);
        assert_eq!(twice, Err(PartitionError::Duplicate(1)));
    }

    #[test]
    fn pending_changes_track_what_a_node_has_applied() {
        let mut cuts = Cuts::default();
        // Isolate node 1, which then cuts its links to nodes 2 and 3 one after the other.
        cuts.replace(partition(&[1, 2, 3], &[vec![1]]).unwrap());
        assert_eq!(cuts.pending_changes(1).cut, [2, 3]);
        cuts.mark_applied(1, 2, LinkState::Cut);
        assert_eq!(cuts.pending_changes(1).cut, [3]);
        cuts.mark_applied(1, 3, LinkState::Cut);
        // The user withdraws the cut from node 1 to node 2.
        cuts.restore((1, 2));
        assert_eq!(
            cuts.pending_changes(1),
            LinkChanges {
                cut: vec![],
                restore: vec![2]
            }
        );
        // Node 1 restores its link to node 2.
        cuts.mark_applied(1, 2, LinkState::Open);
        assert_eq!(cuts.pending_changes(1), LinkChanges::default());
        // A restarted node has lost its cuts, so the remaining one is pending again.
        cuts.mark_restarted(1);
        assert_eq!(cuts.pending_changes(1).cut, [3]);
        assert_eq!(cuts.pending_changes(2).cut, [1]);
        cuts.replace(BTreeSet::new());
        assert_eq!(cuts.pending_changes(2), LinkChanges::default());
    }
}
