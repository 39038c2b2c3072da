//! Cluster membership according to the newest leader or, without a leader, the member with the
//! highest commitIndex.

mod change;
mod majorities;

pub use change::{
    MemberKind, add_node, available_changes, leader, member_kind, propose_configuration,
};
pub use majorities::{VoterSet, confirmed, pending_voter_sets, sides};
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};

/// The view of the running node whose configuration is most up to date.
#[must_use]
pub fn authoritative_view(view: &ClusterView) -> Option<&NodeView> {
    let is_running = |card: &&NodeCard| card.condition != NodeCondition::Crashed;
    let nodes = view.nodes.iter().filter(is_running);
    let nodes = nodes.filter_map(|card| card.view.as_ref());
    // A leader that is removing itself is no longer a member, but its configuration is current.
    let eligible = nodes.filter(|node| node.role == Role::Leader || lists_member(node, node.id));
    eligible.max_by_key(|node| match node.role {
        Role::Leader => (true, node.term, node.commit),
        _ => (false, node.commit, node.term),
    })
}

/// Whether `node`'s configuration lists `id` as a voter or learner.
#[must_use]
pub fn lists_member(node: &NodeView, id: u64) -> bool {
    let lists = [&node.voters, &node.outgoing, &node.learners];
    lists.iter().any(|list| list.contains(&id))
}

/// The displayed nodes that are not members. Empty while the configuration is unknown.
#[must_use]
pub fn non_members(view: &ClusterView) -> Vec<u64> {
    let Some(config) = authoritative_view(view).filter(|node| !node.voters.is_empty()) else {
        return Vec::new();
    };
    let ids = view.nodes.iter().map(|card| card.id);
    ids.filter(|id| !lists_member(config, *id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::running;

    /// A running node whose commitIndex equals its term.
    fn node(id: u64, role: Role, term: u64, voters: &[u64]) -> NodeCard {
        let view = NodeView {
            id,
            role,
            term,
            commit: term,
            voters: voters.to_vec(),
            ..NodeView::default()
        };
        running(view)
    }

    fn cluster(nodes: Vec<NodeCard>) -> ClusterView {
        ClusterView {
            nodes,
            ..ClusterView::default()
        }
    }

    #[test]
    fn newest_leader_decides_membership() {
        let mut view = cluster(vec![
            node(1, Role::Leader, 3, &[1, 2]),
            node(2, Role::Follower, 3, &[1, 2]),
            // S3 has not learned of its removal.
            node(3, Role::Candidate, 9, &[1, 2, 3]),
        ]);
        assert_eq!(non_members(&view), [3]);
        // After the leader crashes, the member with the highest commitIndex decides.
        view.nodes[0].condition = NodeCondition::Crashed;
        view.nodes[2] = node(3, Role::Follower, 2, &[1, 2, 3]);
        assert_eq!(non_members(&view), [3]);
    }

    #[test]
    fn unknown_configuration_excludes_no_node() {
        assert!(non_members(&cluster(vec![node(1, Role::Follower, 0, &[])])).is_empty());
        assert!(non_members(&ClusterView::default()).is_empty());
    }
}
