//! Self-healing with preemptible nodes: the other nodes keep a majority of every group.

mod outages;

use super::*;
use crate::client::MemberChange;
use crate::ids::NodeId;

/// A cluster of healthy voters, led by node 1. The nodes from 4 upward are preemptible.
fn mixed_cluster(nodes: u64) -> RangesView {
    let mut view = cluster(nodes);
    view.leader = Some(NodeId(1));
    (4..=nodes).for_each(|node| mark_preemptible(&mut view, node));
    view
}

/// Makes a node preemptible. Every node then sets its label again, which marks all nodes that are
/// not preemptible as `permanent`. A node with neither mark would get no new vote or replica.
pub(super) fn mark_preemptible(view: &mut RangesView, node: u64) {
    set_label(view, node, true);
    for other in view.nodes.clone() {
        let preemptible = view.map.label(other.id).preemptible;
        set_label(view, other.id.0, preemptible);
    }
}

/// Lets a node set its own label.
fn set_label(view: &mut RangesView, node: u64, preemptible: bool) {
    let label = view.map.own_label(NodeId(node), preemptible);
    if label == view.map.label(NodeId(node)) {
        return;
    }
    let decision = Action::Label(label).with_reason(Reason::from("label".to_string()));
    view.map.apply(&decision.unwrap());
}

/// The nodes of the first range's replicas, in ascending order.
fn hosts(view: &RangesView) -> Vec<u64> {
    let nodes = view.nodes.iter().map(|node| node.id);
    nodes
        .filter(|node| view.map.ranges[0].replica_on(*node).is_some())
        .map(|id| id.0)
        .collect()
}

fn move_replica(from: u64, to: u64) -> RangeChange {
    let name = "r0".to_string();
    RangeChange::Move {
        name,
        from: NodeId(from),
        to: NodeId(to),
    }
}

/// The minimum cluster size (`--expect`) in most tests.
const MIN_NODES: usize = 3;

/// Applies automatic promotions and demotions until there are none. Returns the resulting voters.
pub(super) fn settled_voters(view: &mut RangesView, min_nodes: usize) -> Vec<u64> {
    for _ in 0..20 {
        match view.decide(Some(min_nodes)).map(|decision| decision.action) {
            Some(Action::Members(MemberChange::Promote { id })) => member(view, id.0).voter = true,
            Some(Action::Members(MemberChange::Demote { id })) => member(view, id.0).voter = false,
            Some(Action::TransferLeadership(id)) => view.leader = Some(id),
            _ => {
                let voters = view.nodes.iter().filter(|node| node.voter);
                return voters.map(|node| node.id.0).collect();
            }
        }
    }
    panic!("the voters do not converge: {:?}", view.nodes);
}

/// The cluster starts with five voters. Nodes 4 and 5 are preemptible, which means that they may be
/// taken away without notice, so at most one of three voters may be such a node.
#[test]
fn dead_voter_is_demoted_only_after_a_preemptible_one() {
    let voters_with_leader_and_dead = |leader: u64, dead: &[u64]| {
        let mut view = mixed_cluster(5);
        view.leader = Some(NodeId(leader));
        for id in dead {
            member(&mut view, *id).health = Health::Dead;
        }
        settled_voters(&mut view, MIN_NODES)
    };
    // Node 2 is dead. One preemptible node is demoted with it, but never the leader (node 1 or 5).
    assert_eq!(voters_with_leader_and_dead(1, &[2]), [1, 3, 4]);
    assert_eq!(voters_with_leader_and_dead(5, &[2]), [1, 3, 5]);
    // Dead preemptible nodes are demoted first.
    assert_eq!(voters_with_leader_and_dead(1, &[2, 5]), [1, 3, 4]);
    assert_eq!(voters_with_leader_and_dead(1, &[4, 5]), [1, 2, 3]);
    // With two permanent nodes dead, no demotion is safe.
    assert_eq!(voters_with_leader_and_dead(4, &[2, 3]), [1, 2, 3, 4, 5]);
}

#[test]
fn zone_name_does_not_make_a_node_preemptible() {
    let mut view = cluster(5);
    view.leader = Some(NodeId(1));
    for node in [4, 5] {
        view.map.labels.push(NodeLabel {
            node: NodeId(node),
            zone: "optional".to_string(),
            ..NodeLabel::default()
        });
    }
    for id in [2, 3] {
        member(&mut view, id).health = Health::Dead;
    }
    // Nodes 4 and 5 count as permanent whatever their zone is called, so both stay voters.
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 4, 5]);
}

#[test]
fn json_of_a_permanent_node_label_is_unchanged() {
    let json = r#"{"node":4,"zone":"a","draining":false,"leaving":false,"full":false}"#;
    let label: NodeLabel = serde_json::from_str(json).unwrap();
    assert!(!label.preemptible);
    assert_eq!(serde_json::to_string(&label).unwrap(), json);
}

/// Nodes 4 and 5 are preemptible (may be taken away without notice), so they must stay a minority
/// of the voters.
#[test]
fn second_preemptible_learner_does_not_replace_a_dead_voter() {
    let mut view = mixed_cluster(5);
    member(&mut view, 2).health = Health::Dead;
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 3, 4]);

    // Node 3 dies too. Node 5 must not replace it, because node 4 is already a voter.
    member(&mut view, 3).health = Health::Dead;
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 3, 4]);

    // Node 2 is not preemptible, so it can replace node 3.
    member(&mut view, 2).health = Health::Steady;
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 2, 4]);
    member(&mut view, 3).health = Health::Steady;
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 2, 3, 4, 5]);
}

/// Three permanent nodes outnumber at most two of the preemptible nodes 4 to 7.
#[test]
fn surplus_preemptible_nodes_stay_learners() {
    let mut view = mixed_cluster(7);
    for id in 4..=7 {
        member(&mut view, id).voter = false;
    }
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 2, 3, 4, 5]);
}

/// Nodes 1 to 5 are voters, and nodes 4 and 5 are preemptible. Node 3 is down, and the machine of
/// node 2 is wiped and rejoins as node 6. The leader cannot tell whether node 2 or node 3 is gone
/// for good, so both stay voters. Node 6 replaces a preemptible voter instead, so that nodes 1, 3
/// and 6 will have a quorum without nodes 4 and 5.
#[test]
fn wiped_node_is_replaced_while_another_is_down() {
    for min_nodes in [3, 5] {
        for wiped_health in [Health::Silent, Health::Dead] {
            let mut view = mixed_cluster(5);
            member(&mut view, 3).health = Health::Dead;
            member(&mut view, 2).health = wiped_health;
            add_voter(&mut view);
            member(&mut view, 6).voter = false;
            set_label(&mut view, 6, false);
            assert_eq!(settled_voters(&mut view, min_nodes), [1, 2, 3, 4, 6]);
            member(&mut view, 2).health = Health::Dead;
            assert_eq!(settled_voters(&mut view, min_nodes), [1, 2, 3, 4, 6]);

            // Once node 3 is back, the wiped node 2 is demoted.
            member(&mut view, 3).health = Health::Steady;
            let mut preempted = view.clone();
            assert_eq!(settled_voters(&mut view, min_nodes), [1, 3, 4, 5, 6]);
            // It is also demoted if the preemptible nodes 4 and 5 are taken away at that moment.
            for id in [4, 5] {
                member(&mut preempted, id).health = Health::Dead;
            }
            assert_eq!(settled_voters(&mut preempted, MIN_NODES), [1, 3, 6]);
        }
    }
}

/// Nodes 2 and 3 die in turn. Node 2's replica moves to the preemptible node 4. Node 3's replica
/// stays, because the only free node, 5, is preemptible too.
#[test]
fn range_gets_at_most_one_preemptible_replica() {
    let mut view = mixed_cluster(5);
    add_range(&mut view, "a", "b");
    for id in [2, 3] {
        member(&mut view, id).health = Health::Dead;
        run_placement(&mut view);
    }
    assert_eq!(hosts(&view), [1, 3, 4]);
}

/// The preemptible nodes 4 and 5 are the best targets, because they join empty and are outside zone
/// "a". Still, each range gets a replica on only one of them.
#[test]
fn spreading_and_balancing_use_one_preemptible_node_per_range() {
    let mut view = cluster(3);
    for node in 1..=3 {
        view.map.labels.push(NodeLabel {
            node: NodeId(node),
            zone: "a".to_string(),
            ..NodeLabel::default()
        });
    }
    for (from, to) in [("a", "b"), ("b", "c"), ("c", "d"), ("d", "e")] {
        add_range(&mut view, from, to);
    }
    for node in [4, 5] {
        add_voter(&mut view);
        mark_preemptible(&mut view, node);
    }
    add_range(&mut view, "e", "f");
    run_placement(&mut view);
    for range in &view.map.ranges {
        let preemptible = range
            .replicas
            .iter()
            .filter(|replica| replica.node > NodeId(3));
        assert_eq!(preemptible.count(), 1, "{range:?}");
    }
}

/// The range starts on nodes 1 to 3, and node 2's replica moves to the preemptible node 4. The
/// preemptible node 5 may then take over the replica of node 4, but not that of node 3.
#[test]
fn manual_move_to_a_second_preemptible_node_is_rejected() {
    let mut view = mixed_cluster(5);
    add_range(&mut view, "a", "b");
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
    add_range(&mut view, "a", "b");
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

/// Nodes 2 and 3 die in turn, and node 4 replaces node 2. Node 5 then joins, and is reachable for a
/// while before it sets its label. It replaces node 3 only if it turns out to be permanent.
#[test]
fn new_node_replaces_nobody_before_it_sets_its_label() {
    for (preemptible, expected) in [(true, [1, 3, 4]), (false, [1, 4, 5])] {
        let mut view = mixed_cluster(4);
        add_range(&mut view, "a", "b");
        for id in [2, 3] {
            member(&mut view, id).health = Health::Dead;
            settled_voters(&mut view, MIN_NODES);
            run_placement(&mut view);
        }
        add_voter(&mut view);
        member(&mut view, 5).voter = false;
        run_placement(&mut view);
        assert_eq!(hosts(&view), [1, 3, 4]);
        assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 3, 4]);

        set_label(&mut view, 5, preemptible);
        run_placement(&mut view);
        assert_eq!(hosts(&view), expected);
    }
}

#[test]
fn labels_stay_empty_without_preemptible_nodes() {
    let mut view = cluster(3);
    set_label(&mut view, 1, false);
    assert!(view.map.is_unused());
}

/// The preemptible node 4 is wiped, and rejoins as node 6.
#[test]
fn wiped_preemptible_voter_is_replaced() {
    for min_nodes in [3, 5] {
        let mut view = mixed_cluster(6);
        member(&mut view, 4).health = Health::Dead;
        member(&mut view, 6).voter = false;
        assert_eq!(settled_voters(&mut view, min_nodes), [1, 2, 3, 5, 6]);
    }
}

#[test]
fn preemptible_leader_is_demoted_instead_of_a_healthy_permanent_voter() {
    let mut view = mixed_cluster(5);
    view.leader = Some(NodeId(4));
    member(&mut view, 5).health = Health::Dead;
    assert_eq!(settled_voters(&mut view, MIN_NODES), [1, 2, 3]);
}

/// Node 4 became a voter and was wiped before it set its label, so it may be preemptible like nodes
/// 5 and 6. They must not both vote alongside it.
#[test]
fn dead_voter_without_a_label_is_demoted_before_its_replacement_votes() {
    let mut view = mixed_cluster(6);
    view.map.labels.retain(|label| label.node != NodeId(4));
    member(&mut view, 4).health = Health::Dead;
    member(&mut view, 6).voter = false;
    let action = view.decide(Some(MIN_NODES)).unwrap().action;
    assert_eq!(
        action,
        Action::Members(MemberChange::Demote { id: NodeId(4) })
    );
}
