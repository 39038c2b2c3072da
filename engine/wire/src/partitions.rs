//! Finds network partitions, and each one's share of the voters.
//!
//! A partition is a connected component of the links that are open in *both* directions, because
//! Raft needs both the request and the response.

use crate::view::PartitionView;

/// The partitions, largest first, or an empty list if all nodes are connected.
///
/// `cuts` lists the cut directions as (from, to). Only `running` voters count toward a quorum.
#[must_use]
pub fn find_partitions(
    nodes: &[u64],
    cuts: &[(u64, u64)],
    voters: &[u64],
    running: &[u64],
) -> Vec<PartitionView> {
    let is_connected = |a: u64, b: u64| !cuts.contains(&(a, b)) && !cuts.contains(&(b, a));
    let mut unvisited: Vec<u64> = nodes.to_vec();
    let mut partitions: Vec<PartitionView> = Vec::new();
    while let Some(first) = unvisited.first().copied() {
        // Breadth-first search from `first`.
        let mut members = vec![first];
        unvisited.remove(0);
        let mut next = 0;
        while next < members.len() {
            let node = members[next];
            let (reachable, unreachable): (Vec<u64>, Vec<u64>) = unvisited
                .iter()
                .partition(|other| is_connected(node, **other));
            members.extend(reachable);
            unvisited = unreachable;
            next += 1;
        }
        members.sort_unstable();
        let running_voters = members
            .iter()
            .filter(|node| voters.contains(node) && running.contains(node))
            .count();
        // Keep the partitions sorted: larger ones first, and those of equal size by their lowest
        // node ID.
        let is_before = |other: &PartitionView| {
            other.nodes.len() > members.len()
                || (other.nodes.len() == members.len() && other.nodes < members)
        };
        let position = partitions.partition_point(is_before);
        partitions.insert(
            position,
            PartitionView {
                voters: running_voters,
                of: voters.len(),
                quorum: running_voters > voters.len() / 2,
                nodes: members,
            },
        );
    }
    if partitions.len() < 2 {
        return Vec::new();
    }
    partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [u64; 5] = [1, 2, 3, 4, 5];

    /// The partitions of a cluster in which all nodes are running voters.
    fn partitions_with(cuts: &[(u64, u64)]) -> Vec<PartitionView> {
        find_partitions(&ALL, cuts, &ALL, &ALL)
    }

    /// The cuts that separate two sets of nodes in both directions.
    fn split(left: &[u64], right: &[u64]) -> Vec<(u64, u64)> {
        left.iter()
            .flat_map(|a| right.iter().flat_map(|b| [(*a, *b), (*b, *a)]))
            .collect()
    }

    #[test]
    fn connected_network_has_no_partitions() {
        assert!(partitions_with(&[]).is_empty());
        assert!(
            partitions_with(&[(1, 2)]).is_empty(),
            "1 and 2 still meet through 3"
        );
    }

    #[test]
    fn a_partition_counts_running_voters() {
        let cuts = split(&[1, 2], &[3, 4, 5]);
        // Node 5 is down, so neither side has three running voters.
        let running = [1, 2, 3, 4];
        let voters = ALL;
        let partitions = find_partitions(&ALL, &cuts, &voters, &running);
        assert_eq!(partitions.len(), 2);
        assert_eq!(partitions[0].nodes, [3, 4, 5]);
        assert_eq!(
            (partitions[0].voters, partitions[0].of, partitions[0].quorum),
            (2, 5, false)
        );
        assert_eq!((partitions[1].voters, partitions[1].quorum), (2, false));
    }

    #[test]
    fn one_way_isolation_separates() {
        // Node 5 can still send, but receives nothing.
        let cuts: Vec<(u64, u64)> = [1, 2, 3, 4].map(|from| (from, 5)).to_vec();
        let partitions = partitions_with(&cuts);
        assert_eq!(partitions[0].nodes, [1, 2, 3, 4]);
        assert!(partitions[0].quorum);
        assert_eq!(partitions[1].nodes, [5]);
    }
}
