//! Self-healing with nodes in the zone `optional`: the other nodes keep a majority of every group.

use super::*;
use crate::client::MemberChange;

/// A cluster of healthy voters, led by node 1. The nodes from 4 upward are in `zone`.
fn cluster_with_zone(nodes: u64, zone: &str) -> RangesView {
    let mut view = cluster(nodes);
    view.leader = Some(1);
    for node in 4..=nodes {
        view.map.labels.push(NodeLabel {
            node,
            zone: zone.to_string(),
            ..NodeLabel::default()
        });
    }
    view
}

fn member(view: &mut RangesView, id: u64) -> &mut NodeState {
    view.nodes.iter_mut().find(|node| node.id == id).unwrap()
}

/// Applies promotions and demotions as under `--expect 3`, and returns the resulting voters.
fn settled_voters(view: &mut RangesView) -> Vec<u64> {
    for _ in 0..20 {
        match view.decide(Some(3)).map(|decision| decision.action) {
            Some(Action::Members(MemberChange::Promote { id })) => member(view, id).voter = true,
            Some(Action::Members(MemberChange::Demote { id })) => member(view, id).voter = false,
            _ => {
                let voters = view.nodes.iter().filter(|node| node.voter);
                return voters.map(|node| node.id).collect();
            }
        }
    }
    panic!("the voters do not converge: {:?}", view.nodes);
}

#[test]
fn dead_voter_is_demoted_only_after_an_optional_one() {
    let voters_after = |zone: &str, leader: u64, dead: &[u64]| {
        let mut view = cluster_with_zone(5, zone);
        view.leader = Some(leader);
        for id in dead {
            member(&mut view, *id).health = Health::Dead;
        }
        settled_voters(&mut view)
    };
    assert_eq!(voters_after("optional", 1, &[2]), [1, 3, 4]);
    assert_eq!(voters_after("optional", 5, &[2]), [1, 3, 5]);
    assert_eq!(voters_after("optional", 1, &[2, 5]), [1, 3, 4]);
    assert_eq!(voters_after("optional", 1, &[4, 5]), [1, 2, 3]);
    assert_eq!(voters_after("optional", 4, &[2, 3]), [1, 2, 3, 4, 5]);
    // Any other zone may take over the majority.
    assert_eq!(voters_after("d", 1, &[2, 3]), [1, 4, 5]);
}

#[test]
fn second_optional_learner_does_not_replace_a_dead_voter() {
    let mut view = cluster_with_zone(5, "optional");
    member(&mut view, 2).health = Health::Dead;
    assert_eq!(settled_voters(&mut view), [1, 3, 4]);
    member(&mut view, 3).health = Health::Dead;
    assert_eq!(settled_voters(&mut view), [1, 3, 4]);

    // Node 2 is not optional, so it can replace node 3.
    member(&mut view, 2).health = Health::Steady;
    assert_eq!(settled_voters(&mut view), [1, 2, 4]);
    member(&mut view, 3).health = Health::Steady;
    assert_eq!(settled_voters(&mut view), [1, 2, 3, 4, 5]);
}

#[test]
fn surplus_optional_nodes_stay_learners() {
    let mut view = cluster_with_zone(7, "optional");
    for id in 4..=7 {
        member(&mut view, id).voter = false;
    }
    assert_eq!(settled_voters(&mut view), [1, 2, 3, 4, 5]);
}

/// Nodes 2 and 3 die in turn. Only the first one's replica may move to node 4 or 5.
#[test]
fn range_gets_at_most_one_optional_replica() {
    for (zone, expected) in [("optional", 1), ("d", 2)] {
        let mut view = cluster_with_zone(5, zone);
        add(&mut view, "a", "b");
        for id in [2, 3] {
            member(&mut view, id).health = Health::Dead;
            run_placement(&mut view);
        }
        let in_zone = view.map.groups_on(4).count() + view.map.groups_on(5).count();
        assert_eq!(in_zone, expected, "zone {zone}");
    }
}
