//! The quorums that the latest membership change needs, and the quorum on each side of a partition.

use super::authoritative_view;
use crate::base::text::t;
use raftwerk_wire::view::{ClusterView, NodeCondition, PartitionView};
use std::fmt;

/// A voter set whose majority must persist the membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterSet {
    /// `old` or `new` in a joint configuration, and `voters` otherwise.
    pub name: &'static str,
    /// The voters.
    pub nodes: Vec<u64>,
    /// The voters that have persisted the change.
    pub confirmed: Vec<u64>,
}

impl VoterSet {
    /// Whether a majority has persisted the change.
    #[must_use]
    pub fn is_reached(&self) -> bool {
        self.confirmed.len() > self.nodes.len() / 2
    }
}

impl fmt::Display for VoterSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.name {
            "old" => t!("members.old"),
            "new" => t!("members.new"),
            _ => t!("members.voters"),
        };
        let yes = self.confirmed.len();
        let all = self.nodes.len();
        f.write_str(&t!("members.confirmed", name, yes, all))
    }
}

/// The quorums of the pending membership change, as its leader sees them. Empty once it is
/// committed.
#[must_use]
pub fn pending_voter_sets(view: &ClusterView) -> Vec<VoterSet> {
    let leader = authoritative_view(view);
    let Some((leader, acknowledged)) =
        leader.and_then(|node| Some((node, node.confirmed.as_ref()?)))
    else {
        return Vec::new();
    };
    let voter_set = |name, nodes: &Vec<u64>| VoterSet {
        name,
        nodes: nodes.clone(),
        confirmed: nodes
            .iter()
            .copied()
            .filter(|id| acknowledged.contains(id))
            .collect(),
    };
    if leader.outgoing.is_empty() {
        return vec![voter_set("voters", &leader.voters)];
    }
    vec![
        voter_set("old", &leader.outgoing),
        voter_set("new", &leader.voters),
    ]
}

/// The nodes that have persisted the change, sorted and deduplicated.
#[must_use]
pub fn confirmed(voter_sets: &[VoterSet]) -> Vec<u64> {
    let mut all: Vec<u64> = voter_sets
        .iter()
        .flat_map(|voter_set| voter_set.confirmed.clone())
        .collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// The sides of a partition. Each side's quorum is judged by the configuration in its own most
/// up-to-date log, because a change that reached only the other side has no effect on it.
#[must_use]
pub fn sides(view: &ClusterView) -> Vec<PartitionView> {
    let mut groups = view.groups.clone();
    for group in &mut groups {
        let running = view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up && group.nodes.contains(&card.id));
        let nodes = running.clone().filter_map(|card| card.view.as_ref());
        let configured = nodes.filter(|node| !node.voters.is_empty());
        let Some(newest) = configured.max_by_key(|node| (node.log.last_term, node.log.last)) else {
            continue;
        };
        let running_count = |ids: &[u64]| {
            running
                .clone()
                .filter(|card| ids.contains(&card.id))
                .count()
        };
        let has_majority = |ids: &[u64]| ids.is_empty() || running_count(ids) > ids.len() / 2;
        // During joint consensus, `outgoing` holds the old voters.
        let quorum = has_majority(&newest.voters) && has_majority(&newest.outgoing);
        group.voters = running_count(&newest.voters);
        group.of = newest.voters.len();
        group.quorum = quorum;
    }
    groups
}
