//! Self-healing with preemptible nodes: the other nodes keep a majority of every group.

use super::*;
use crate::client::MemberChange;

/// A cluster of healthy voters, led by node 1. The nodes from 4 upward are preemptible.
fn mixed_cluster(nodes: u64) -> RangesView {
    let mut view = cluster(nodes);
    view.leader = Some(1);
    (4..=nodes).for_each(|node| mark_preemptible(&mut view, node));
    view
}

fn mark_preemptible(view: &mut RangesView, node: u64) {
    let label = NodeLabel {
        preemptible: true,
        ..view.map.label(node)
    };
    let decision = Action::Label(label).with_reason(Reason::from("label".to_string()));
    view.map.apply(&decision.unwrap());
}

/// The nodes of the first range's replicas, in ascending order.
fn hosts(view: &RangesView) -> Vec<u64> {
    let nodes = view.nodes.iter().map(|node| node.id);
    nodes
        .filter(|node| view.map.ranges[0].replica_on(*node).is_some())
        .collect()
}

fn move_replica(from: u64, to: u64) -> RangeChange {
    let name = "r0".to_string();
    RangeChange::Move { name, from, to }
}

fn member(view: &mut RangesView, id: u64) -> &mut NodeState {
    view.nodes.iter_mut().find(|node| node.id == id).unwrap()
}

/// Applies promotions and demotions as under `--expect`, and returns the resulting voters.
fn settled_voters(view: &mut RangesView, expect: usize) -> Vec<u64> {
    for _ in 0..20 {
        match view.decide(Some(expect)).map(|decision| decision.action) {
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
fn dead_voter_is_demoted_only_after_a_preemptible_one() {
    let voters_after = |leader: u64, dead: &[u64]| {
        let mut view = mixed_cluster(5);
        view.leader = Some(leader);
        for id in dead {
            member(&mut view, *id).health = Health::Dead;
        }
        settled_voters(&mut view, 3)
    };
    assert_eq!(voters_after(1, &[2]), [1, 3, 4]);
    assert_eq!(voters_after(5, &[2]), [1, 3, 5]);
    assert_eq!(voters_after(1, &[2, 5]), [1, 3, 4]);
    assert_eq!(voters_after(1, &[4, 5]), [1, 2, 3]);
    assert_eq!(voters_after(4, &[2, 3]), [1, 2, 3, 4, 5]);
}

#[test]
fn zone_name_does_not_make_a_node_preemptible() {
    let mut view = cluster(5);
    view.leader = Some(1);
    for node in [4, 5] {
        view.map.labels.push(NodeLabel {
            node,
            zone: "optional".to_string(),
            ..NodeLabel::default()
        });
    }
    for id in [2, 3] {
        member(&mut view, id).health = Health::Dead;
    }
    assert_eq!(settled_voters(&mut view, 3), [1, 4, 5]);
}

#[test]
fn label_without_the_flag_keeps_its_released_form() {
    let json = r#"{"node":4,"zone":"a","draining":false,"leaving":false,"full":false}"#;
    let label: NodeLabel = serde_json::from_str(json).unwrap();
    assert!(!label.preemptible);
    assert_eq!(serde_json::to_string(&label).unwrap(), json);
}

#[test]
fn second_preemptible_learner_does_not_replace_a_dead_voter() {
    let mut view = mixed_cluster(5);
    member(&mut view, 2).health = Health::Dead;
    assert_eq!(settled_voters(&mut view, 3), [1, 3, 4]);
    member(&mut view, 3).health = Health::Dead;
    assert_eq!(settled_voters(&mut view, 3), [1, 3, 4]);

    // Node 2 is not preemptible, so it can replace node 3.
    member(&mut view, 2).health = Health::Steady;
    assert_eq!(settled_voters(&mut view, 3), [1, 2, 4]);
    member(&mut view, 3).health = Health::Steady;
    assert_eq!(settled_voters(&mut view, 3), [1, 2, 3, 4, 5]);
}

#[test]
fn surplus_preemptible_nodes_stay_learners() {
    let mut view = mixed_cluster(7);
    for id in 4..=7 {
        member(&mut view, id).voter = false;
    }
    assert_eq!(settled_voters(&mut view, 3), [1, 2, 3, 4, 5]);
}

/// Node 3 is down, and node 2 returns without its data as node 6. The leader cannot tell which of
/// the two old members is lost, yet nodes 1, 3 and 6 must have a quorum without nodes 4 and 5.
#[test]
fn wiped_node_is_replaced_while_another_is_down() {
    for expect in [3, 5] {
        for wiped_health in [Health::Silent, Health::Dead] {
            let mut view = mixed_cluster(5);
            member(&mut view, 3).health = Health::Dead;
            member(&mut view, 2).health = wiped_health;
            join(&mut view);
            member(&mut view, 6).voter = false;
            assert_eq!(settled_voters(&mut view, expect), [1, 2, 3, 4, 6]);
            member(&mut view, 2).health = Health::Dead;
            assert_eq!(settled_voters(&mut view, expect), [1, 2, 3, 4, 6]);

            // Once node 3 is back, the lost member is demoted at either size.
            member(&mut view, 3).health = Health::Steady;
            let mut shrunk = view.clone();
            assert_eq!(settled_voters(&mut view, expect), [1, 3, 4, 5, 6]);
            for id in [4, 5] {
                member(&mut shrunk, id).health = Health::Dead;
            }
            assert_eq!(settled_voters(&mut shrunk, 3), [1, 3, 6]);
        }
    }
}

/// Nodes 2 and 3 die in turn. Only the first one's replica may move to node 4 or 5.
#[test]
fn range_gets_at_most_one_preemptible_replica() {
    let mut view = mixed_cluster(5);
    add(&mut view, "a", "b");
    for id in [2, 3] {
        member(&mut view, id).health = Health::Dead;
        run_placement(&mut view);
    }
    assert_eq!(hosts(&view), [1, 3, 4]);
}

/// Nodes 4 and 5 are the least loaded, and the only ones outside the zone of the others.
#[test]
fn spreading_and_balancing_use_one_preemptible_node_per_range() {
    let mut view = cluster(3);
    for node in 1..=3 {
        view.map.labels.push(NodeLabel {
            node,
            zone: "a".to_string(),
            ..NodeLabel::default()
        });
    }
    for (from, to) in [("a", "b"), ("b", "c"), ("c", "d"), ("d", "e")] {
        add(&mut view, from, to);
    }
    for node in [4, 5] {
        join(&mut view);
        mark_preemptible(&mut view, node);
    }
    add(&mut view, "e", "f");
    run_placement(&mut view);
    for range in &view.map.ranges {
        let preemptible = range.replicas.iter().filter(|replica| replica.node > 3);
        assert_eq!(preemptible.count(), 1, "{range:?}");
    }
}

#[test]
fn manual_move_to_a_second_preemptible_node_is_rejected() {
    let mut view = mixed_cluster(5);
    add(&mut view, "a", "b");
    apply_request(&mut view, &move_replica(2, 4));
    run_placement(&mut view);
    assert_eq!(
        view.request(&move_replica(3, 5)),
        Err(RangeChangeError::NeedsPreemptible("r0".to_string()))
    );
    apply_request(&mut view, &move_replica(4, 5));
    run_placement(&mut view);
    assert_eq!(hosts(&view), [1, 3, 5]);
}

#[test]
fn pinned_range_moves_off_a_second_preemptible_node() {
    let mut view = cluster(5);
    add(&mut view, "a", "b");
    for (from, to) in [(2, 4), (3, 5)] {
        apply_request(&mut view, &move_replica(from, to));
        run_placement(&mut view);
    }
    assert_eq!(hosts(&view), [1, 4, 5]);
    for node in [4, 5] {
        mark_preemptible(&mut view, node);
    }
    run_placement(&mut view);
    assert_eq!(hosts(&view), [1, 2, 4]);
}
