//! Who belongs to the cluster, as its newest leader says; while nobody leads, as the member says that
//! knows of most committed entries.

mod change;
mod majorities;

pub use change::{Part, add_node, leader, offers, part, request};
pub use majorities::{Half, confirmed, halves, sides};
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};

/// The membership that counts, in the words of the node that knows best.
#[must_use]
pub fn in_force(view: &ClusterView) -> Option<&NodeView> {
    let runs = |card: &&NodeCard| card.condition != NodeCondition::Crashed;
    let nodes = view.nodes.iter().filter(runs);
    let nodes = nodes.filter_map(|card| card.view.as_ref());
    // One that leads the cluster until it has left it is not a member, but knows.
    let knows = nodes.filter(|node| node.role == Role::Leader || is_in(node, node.id));
    knows.max_by_key(|node| match node.role {
        Role::Leader => (true, node.term, node.commit),
        _ => (false, node.commit, node.term),
    })
}

/// Whether a node says that this one is a member.
fn is_in(node: &NodeView, id: u64) -> bool {
    let lists = [&node.voters, &node.outgoing, &node.learners];
    lists.iter().any(|list| list.contains(&id))
}

/// The nodes in the picture that are not members, or not yet. None, as long as nothing is known.
#[must_use]
pub fn outside(view: &ClusterView) -> Vec<u64> {
    let Some(known) = in_force(view).filter(|node| !node.voters.is_empty()) else {
        return Vec::new();
    };
    let ids = view.nodes.iter().map(|card| card.id);
    ids.filter(|id| !is_in(known, *id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::entry::tests::running;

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

    fn of(nodes: Vec<NodeCard>) -> ClusterView {
        ClusterView {
            nodes,
            ..ClusterView::default()
        }
    }

    #[test]
    fn the_newest_leader_decides_who_is_a_member() {
        let mut view = of(vec![
            node(1, Role::Leader, 3, &[1, 2]),
            node(2, Role::Follower, 3, &[1, 2]),
            // It was removed and does not know.
            node(3, Role::Candidate, 9, &[1, 2, 3]),
        ]);
        assert_eq!(outside(&view), [3]);
        // The leader dies: the member with the newest log still knows.
        view.nodes[0].condition = NodeCondition::Crashed;
        view.nodes[2] = node(3, Role::Follower, 2, &[1, 2, 3]);
        assert_eq!(outside(&view), [3]);
    }

    #[test]
    fn nobody_is_outside_of_what_is_not_known() {
        assert!(outside(&of(vec![node(1, Role::Follower, 0, &[])])).is_empty());
        assert!(outside(&ClusterView::default()).is_empty());
    }
}
