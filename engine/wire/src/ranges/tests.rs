//! The placement rules, with groups that follow the map instantly. The simulator tests them with
//! real groups.

mod preemptible;
mod reasons;
mod recovery;
mod voters;

use super::*;
use crate::ids::{GroupId, NodeId, ReplicaId};
use proptest::collection::vec;
use proptest::prelude::*;
use raftwerk_kv::Keys;
use std::assert_matches;

/// A cluster of healthy voters with no ranges.
fn cluster(nodes: u64) -> RangesView {
    let mut view = RangesView::default();
    (0..nodes).for_each(|_| add_voter(&mut view));
    view
}

/// Adds a healthy voter with the next node ID.
fn add_voter(view: &mut RangesView) {
    let id = view.nodes.len() as u64 + 1;
    view.nodes.push(NodeState {
        id: NodeId(id),
        voter: true,
        health: Health::Steady,
    });
}

fn member(view: &mut RangesView, id: u64) -> &mut NodeState {
    view.nodes
        .iter_mut()
        .find(|node| node.id == NodeId(id))
        .unwrap()
}

/// Applies a change unless it is rejected, and checks that repeating it has no effect.
fn apply_request(view: &mut RangesView, change: &RangeChange) {
    if let Ok(Some(decision)) = view.request(change) {
        view.map.apply(&decision);
        assert_eq!(view.request(change), Ok(None), "the request is idempotent");
    }
}

/// Adds the range `from..to`, named `r0`, `r1` and so on.
fn add_range(view: &mut RangesView, from: &str, to: &str) {
    let name = format!("r{}", view.map.ranges.len());
    apply_request(
        view,
        &RangeChange::Add {
            name,
            from: from.into(),
            to: to.into(),
        },
    );
}

/// `last_abort` identifies an aborted migration by its message key, not by the word "aborted" in a
/// name or an error.
#[test]
fn the_name_of_a_range_is_not_taken_for_an_abort() {
    let mut view = cluster(3);
    // The range is named "r0", and an empty end key means that it has no upper bound.
    add_range(&mut view, "b", "");
    let split = r#"{"do":"split","name":"r0","at":"m","new":"aborted"}"#;
    apply_request(&mut view, &serde_json::from_str(split).unwrap());
    assert_eq!(view.map.last_abort(), None);
    apply_request(&mut view, &RangeChange::Abort {});
    let abort = view.map.reasons.last().cloned();
    let end = view.map.migration_decision(MigrationEvent::End).unwrap();
    view.map.apply(&end);
    // A later decision quotes an error that contains the word. It must not count as an abort.
    let quoted = Reason::from("the transaction is aborted".to_string());
    let any_action = Action::TransferLeadership(NodeId(1));
    view.map.apply(&any_action.with_reason(quoted).unwrap());
    assert_eq!(view.map.last_abort(), abort.as_ref());
}

/// Aborts a split, repeats it, and merges the halves. Each new range gets a fresh Raft group ID.
#[test]
fn migration_changes_bounds_once_and_retires_groups() {
    let mut view = cluster(3);
    let change = |json: &str| serde_json::from_str::<RangeChange>(json).unwrap();
    let record = |view: &mut RangesView, progress| {
        let decision = view.map.migration_decision(progress).unwrap();
        view.map.apply(&decision);
    };
    let switch = MigrationEvent::Switch {
        keys: 1,
        revision: 9,
    };
    // Lists each range as "GROUP FROM..TO".
    let bounds = |view: &RangesView| {
        let ranges = view.map.ranges.iter();
        Vec::from_iter(ranges.map(|range| format!("{} {}..{}", range.group, range.from, range.to)))
    };
    add_range(&mut view, "b", "");
    let split = change(r#"{"do":"split","name":"r0","at":"m","new":"top"}"#);
    // Start the split, which blocks other changes, and abort it. The new group 2 is removed for
    // good (retired), and the bounds are unchanged.
    apply_request(&mut view, &split);
    assert!(
        view.request(&change(r#"{"do":"remove","name":"r0"}"#))
            .is_err()
    );
    apply_request(&mut view, &RangeChange::Abort {});
    record(&mut view, MigrationEvent::End);
    assert!(view.map.is_retired(GroupId(2)) && bounds(&view) == ["1 b.."]);

    // Repeat the split. Once the map has switched the upper half to group 3, it is too late to
    // abort. `bounds` lists each range as "GROUP FROM..TO".
    apply_request(&mut view, &split);
    record(&mut view, switch.clone());
    assert!(view.request(&RangeChange::Abort {}).is_err());
    record(&mut view, MigrationEvent::End);
    assert_eq!(bounds(&view), ["1 b..m", "3 m.."]);

    // Merge: group 1 loses its interval at the switch, and is retired at the end.
    apply_request(
        &mut view,
        &change(r#"{"do":"merge","name":"r0","into":"top"}"#),
    );
    record(&mut view, switch);
    assert!(!view.map.is_retired(GroupId(1)) && bounds(&view) == ["3 b.."]);
    record(&mut view, MigrationEvent::End);
    assert!(view.map.is_retired(GroupId(1)));
    // A new range does not reuse the ID of a retired group.
    add_range(&mut view, "", "b");
    assert_eq!(bounds(&view), ["4 ..b", "3 b.."]);
}

/// The reports if each group follows the map instantly, and its first voter is the leader.
fn instant_reports(view: &RangesView) -> Vec<LeaderReport> {
    let report = |range: &KeyRange| LeaderReport {
        group: range.group,
        replica: range.target_voters()[0],
        generation: view.map.generation,
        voters: range.target_voters(),
        settled: true,
        ..LeaderReport::default()
    };
    let mut reports = Vec::from_iter(view.map.ranges.iter().map(report));
    reports.sort_by_key(|report| report.group);
    reports
}

/// Applies placement decisions until there are none, with at most one move at a time.
fn run_placement(view: &mut RangesView) {
    for _ in 0..1_000 {
        view.reports = instant_reports(view);
        let Some(decision) = view.place() else { return };
        view.map.apply(&decision);
        let moving = view.map.ranges.iter().filter(|range| range.is_moving());
        assert!(moving.count() <= 1);
    }
    panic!("placement does not converge: {:?}", view.map.decisions);
}

#[test]
fn only_pinned_leaders_resist_balancing() {
    // Put all three leaders on node 2, and count how many stay there after balancing. A leader is
    // pinned if an operator chose it.
    for (pinned, leaders_kept) in [(true, 3), (false, 1)] {
        let mut view = cluster(3);
        for (at, (from, to)) in [("a", "b"), ("b", "c"), ("c", "d")].into_iter().enumerate() {
            add_range(&mut view, from, to);
            if let Some(decision) = view.map.ranges[at].prefer_leader_on(NodeId(2), pinned) {
                view.map.apply(&decision);
            }
        }
        run_placement(&mut view);
        let stays = |range: &&KeyRange| range.node_of(range.preferred) == Some(NodeId(2));
        assert_eq!(view.map.ranges.iter().filter(stays).count(), leaders_kept);
    }
}

#[test]
fn the_last_replica_of_a_leaving_node_goes_to_a_drained_one() {
    let mut view = cluster(2);
    apply_request(&mut view, &RangeChange::Drain { node: NodeId(1) });
    add_range(&mut view, "a", "b");
    // Node 2 hosts the only replica and leaves.
    let min_nodes = 1;
    view.map.apply(&view.leave(NodeId(2), min_nodes).unwrap());
    run_placement(&mut view);
    assert_eq!(view.map.groups_on(NodeId(1)).count(), 1);
    assert_eq!(view.map.groups_on(NodeId(2)).count(), 0);
}

/// Node 1 is drained (it must host no replicas), and node 2 is leaving the cluster. As the leader,
/// node 2 hands over even to the drained node, but node 1 does not hand over to the leaving one.
#[test]
fn only_leaving_leader_transfers_to_drained_node() {
    let mut view = cluster(2);
    apply_request(&mut view, &RangeChange::Drain { node: NodeId(1) });
    let min_nodes = 1;
    view.map.apply(&view.leave(NodeId(2), min_nodes).unwrap());
    view.leader = Some(NodeId(2));
    assert_eq!(
        view.decide(Some(min_nodes)).unwrap().action,
        Action::TransferLeadership(NodeId(1))
    );
    // Node 1 stays the leader, and goes on to demote node 2.
    view.leader = Some(NodeId(1));
    assert_matches!(
        view.decide(Some(min_nodes)).unwrap().action,
        Action::Members(_)
    );
}

fn replica_counts(view: &RangesView) -> Vec<usize> {
    Vec::from_iter(view.map.ranges.iter().map(|range| range.replicas.len()))
}

/// Two replicas would be less available than one, so a range grows only once there are three nodes.
#[test]
fn a_range_keeps_one_replica_until_there_are_three_nodes() {
    for voter in [false, true] {
        let mut view = cluster(1);
        add_range(&mut view, "a", "b");
        add_range(&mut view, "b", "c");
        add_voter(&mut view);
        member(&mut view, 2).voter = voter;
        add_range(&mut view, "c", "d");
        run_placement(&mut view);
        assert_eq!(replica_counts(&view), [1, 1, 1]);
        // With so few nodes, placement prefers a voter of `main`, the default group, to an empty
        // node. So node 2 gets the new range only if it is such a voter.
        assert_eq!(view.map.groups_on(NodeId(2)).count(), usize::from(voter));
        add_voter(&mut view);
        member(&mut view, 3).voter = voter;
        run_placement(&mut view);
        assert_eq!(replica_counts(&view), [3, 3, 3]);
    }
}

#[test]
fn a_drained_node_gives_the_only_replica_to_the_second_node() {
    let mut view = cluster(2);
    add_range(&mut view, "a", "b");
    add_range(&mut view, "b", "c");
    apply_request(&mut view, &RangeChange::Drain { node: NodeId(1) });
    run_placement(&mut view);
    assert_eq!(view.map.groups_on(NodeId(1)).count(), 0);
    assert_eq!(view.map.groups_on(NodeId(2)).count(), 2);
}

/// With one of three nodes down, a new range gets a second replica only if node 2 is a voter of
/// `main`, the default group. Its keys were on both live voters, and must not end up on one disk.
#[test]
fn new_range_has_two_replicas_if_third_node_is_down() {
    for (is_node_2_voter, replica_count) in [(true, 2), (false, 1)] {
        let mut view = cluster(3);
        member(&mut view, 2).voter = is_node_2_voter;
        member(&mut view, 3).health = Health::Dead;
        add_range(&mut view, "a", "b");
        assert_eq!(replica_counts(&view), [replica_count]);
    }
}

#[test]
fn new_range_has_two_replicas_if_third_node_is_drained() {
    let mut view = cluster(3);
    apply_request(&mut view, &RangeChange::Drain { node: NodeId(1) });
    add_range(&mut view, "a", "b");
    assert_eq!(replica_counts(&view), [2]);
}

/// When two nodes join, rebalancing moves one replica of each range instead of several of one.
#[test]
fn ranges_take_turns_in_moving() {
    let mut view = cluster(3);
    for from in ["a", "b", "c", "d"] {
        add_range(&mut view, from, &format!("{from}~"));
    }
    (0..2).for_each(|_| add_voter(&mut view));
    run_placement(&mut view);
    // A range starts with replica IDs 1 to 3, and each move uses a new ID. So each range moved
    // once.
    assert!(
        view.map
            .ranges
            .iter()
            .all(|range| range.last_replica == ReplicaId(4))
    );
}

/// Six ranges that are all led by node 1 end up with two leaders on each node.
#[test]
fn leaders_are_spread_over_the_nodes() {
    let mut view = cluster(3);
    for from in ["a", "b", "c", "d", "e", "f"] {
        add_range(&mut view, from, &format!("{from}~"));
    }
    let report = |range: &KeyRange| LeaderReport {
        group: range.group,
        replica: range.replica_on(NodeId(1)).unwrap().id,
        // The leader knows every version of the map.
        generation: u64::MAX,
        voters: range.target_voters(),
        settled: true,
        ..LeaderReport::default()
    };
    view.reports = view.map.ranges.iter().map(report).collect();
    // Without a preferred leader, placement goes by the reports, in which node 1 leads every range.
    for range in &mut view.map.ranges {
        let no_preference = 0;
        range.preferred = ReplicaId(no_preference);
    }
    let mut leaders_per_node = [6, 0, 0];
    for _ in 0..10 {
        let Some(decision) = view.place() else { break };
        view.map.apply(&decision);
        if let Action::PreferLeader { group, replica, .. } = decision.action {
            // Carry out the transfer from node 1 to the preferred replica. IDs start at 1.
            let at = group.index() - 1;
            let node = view.map.ranges[at].node_of(replica).unwrap();
            view.reports[at].replica = replica;
            leaders_per_node[0] -= 1;
            leaders_per_node[node.index()] += 1;
        }
    }
    assert_eq!(leaders_per_node, [2, 2, 2]);
    assert_eq!(view.place(), None);
}

/// Canceling a move and then its reversal leaves four replicas. Placement removes the one on the
/// unreachable node 2.
#[test]
fn twice_cancelled_move_leaves_three_replicas() {
    let mut view = cluster(4);
    add_range(&mut view, "a", "b");
    let name = "r0".to_string();
    apply_request(
        &mut view,
        &RangeChange::Move {
            name,
            from: NodeId(1),
            to: NodeId(4),
        },
    );
    // The first cancellation starts the reverse move, and the second cancels that too.
    let group = 1;
    let cancel = Action::CancelMove(GroupId(group))
        .with_reason(String::new().into())
        .unwrap();
    (0..2).for_each(|_| view.map.apply(&cancel));
    // Node 2 stops responding, so its replica is the one to remove.
    member(&mut view, 2).health = Health::Silent;
    run_placement(&mut view);
    assert_eq!(
        view.map.ranges[0].target_voters(),
        [ReplicaId(1), ReplicaId(3), ReplicaId(4)]
    );
}

proptest! {
    /// After more nodes have joined, each range has three replicas in as many zones as possible.
    /// With at most one zone, the load is even.
    #[test]
    fn placement_converges_to_separate_zones_or_even_load(
        initial_nodes in 1..5u64,
        joining_nodes in 0..5u64,
        ranges in 1..12,
        zones in 0..4u64,
    ) {
        let mut view = cluster(initial_nodes);
        for number in 0..ranges {
            add_range(&mut view, &format!("{number:02}"), &format!("{number:02}~"));
        }
        (0..joining_nodes).for_each(|_| add_voter(&mut view));
        let nodes = initial_nodes + joining_nodes;
        for node in (1..=nodes).filter(|_| zones > 0) {
            let zone = (node % zones).to_string();
            view.map.labels.push(NodeLabel { node: NodeId(node), zone, ..NodeLabel::default() });
        }
        run_placement(&mut view);
        if nodes < 3 {
            prop_assert!(replica_counts(&view).iter().all(|size| *size == 1));
            return Ok(());
        }
        for range in &view.map.ranges {
            prop_assert_eq!(range.replicas.len(), REPLICAS);
            let has_replica =
                |zone: &u64| range.replicas.iter().any(|replica| replica.node.0 % zones == *zone);
            // There are at most three zones, so every zone that has a node must have a replica.
            prop_assert_eq!((0..zones).filter(has_replica).count() as u64, zones.min(nodes));
        }
        let loads = || (1..=nodes).map(|node| view.map.groups_on(NodeId(node)).count());
        prop_assert!(zones > 1 || loads().max().unwrap() <= loads().min().unwrap() + 1);
    }

    /// `owners` returns exactly the groups that own some key of the interval, with `main` first.
    #[test]
    fn the_owners_of_an_interval_are_those_of_its_keys(
        bounds in vec(("[a-f]?", "[a-f]?"), 0..6),
        from in "[a-c]?",
        to in "[d-g]",
    ) {
        let mut view = cluster(1);
        // Invalid or overlapping bounds are rejected, and add no range.
        bounds.iter().for_each(|(from, to)| add_range(&mut view, from, to));
        // Compute the expected owners from sample keys, which include every possible start of a
        // range.
        let keys = ["", DNS_PREFIX, "a", "b", "c", "d", "e", "f"].into_iter();
        let inside = keys.filter(|key| (&*from..&*to).contains(key));
        let owner = |key: &str| view.map.range_of(key.as_bytes()).map_or(MAIN, |range| &range.name);
        let mut owners: Vec<&str> = inside.map(owner).collect();
        owners.sort_by_key(|name| *name != MAIN);
        owners.dedup();
        let keys = Keys::Between(from.as_bytes().into(), to.as_bytes().into());
        prop_assert_eq!(view.map.owners(&keys), owners);
    }
}
