//! The voters of `main`: their number after `--bootstrap`, and their zones.

use super::preemptible::{mark_preemptible, settled_voters};
use super::*;
use crate::client::{MemberChange, MemberStatus};
use crate::ids::NodeId;

/// One node for each letter, which names its zone. The first `voters` nodes vote, and node 1 leads.
fn zoned_cluster(zones: &str, voters: u64) -> RangesView {
    let mut view = cluster(zones.len() as u64);
    view.leader = Some(NodeId(1));
    for (node, zone) in (1..).zip(zones.chars()) {
        member(&mut view, node).voter = node <= voters;
        view.map.labels.push(NodeLabel {
            node: NodeId(node),
            zone: zone.to_string(),
            ..NodeLabel::default()
        });
    }
    view
}

fn members_of(view: &RangesView) -> Vec<MemberStatus> {
    let members = view.nodes.iter().map(|node| MemberStatus {
        id: node.id,
        kind: if node.voter { "voter" } else { "learner" }.to_string(),
        ..MemberStatus::default()
    });
    members.collect()
}

fn warns(view: &RangesView) -> bool {
    view.map.zone_problem(&members_of(view)).is_some()
}

#[test]
fn quorum_that_needs_preemptible_voters_is_reported() {
    for (voters, expected) in [(1, false), (3, true), (4, true), (5, false)] {
        let mut view = zoned_cluster("aaaaa", voters);
        for label in &mut view.map.labels[1..3] {
            label.preemptible = true;
        }
        let problem = view.map.preemptible_problem(&members_of(&view));
        assert_eq!(problem.is_some(), expected, "{voters} voters");
    }
}

#[test]
fn swap_or_departure_is_not_recorded_as_shrinking() {
    for (voters, leaving, expected) in [(5, false, 5), (6, false, 0), (5, true, 0)] {
        let mut view = zoned_cluster(&"a".repeat(voters), voters as u64);
        member(&mut view, 2).health = Health::Dead;
        view.map.self_healing = true;
        view.map.labels[1].leaving = leaving;
        let demotion = view.decide(Some(3)).unwrap();
        assert_eq!(view.shrunk_from_after(&demotion), expected, "{demotion:?}");
    }
}

#[test]
fn bootstrapped_cluster_grows_to_three_and_then_five_voters() {
    for (nodes, voters) in (1..).zip([1, 1, 3, 3, 5, 5, 5, 5]) {
        let mut view = zoned_cluster(&"a".repeat(nodes), 1);
        view.map.self_healing = true;
        assert_eq!(settled_voters(&mut view, 3).len(), voters, "{nodes} nodes");
    }
    let mut view = zoned_cluster("aaa", 3);
    view.map.self_healing = true;
    member(&mut view, 3).health = Health::Dead;
    assert_eq!(view.decide(Some(3)), None, "it never shrinks below three");
}

#[test]
fn sole_voter_removes_a_dead_learner_once_it_is_replaced() {
    for (zones, is_replaced) in [("aa", false), ("aaa", true)] {
        let mut view = zoned_cluster(zones, 1);
        view.map.self_healing = true;
        member(&mut view, 2).health = Health::Dead;
        let removal = Action::Members(MemberChange::Remove { id: NodeId(2) });
        let action = view.decide(Some(3)).map(|decision| decision.action);
        assert_eq!(action, is_replaced.then_some(removal), "{zones}");
    }
}

#[test]
fn voters_move_out_of_a_crowded_zone() {
    for (zones, voters) in [("aabc", 3), ("abbc", 3), ("aaabbc", 5), ("aaaabbbc", 7)] {
        let mut view = zoned_cluster(zones, voters);
        assert!(warns(&view), "{zones}");
        assert_eq!(settled_voters(&mut view, 3).len() as u64, voters, "{zones}");
        assert!(!warns(&view), "{zones}");
    }
}

#[test]
fn voters_stay_while_one_is_unreachable() {
    let mut view = zoned_cluster("aabc", 3);
    member(&mut view, 3).health = Health::Silent;
    assert_eq!(view.decide(Some(3)), None);
}

#[test]
fn only_an_avoidable_zone_majority_is_reported() {
    for (zones, expected) in [
        ("aaa", false),
        ("aab", false),
        ("aabc", true),
        ("aaabc", true),
    ] {
        assert_eq!(warns(&zoned_cluster(zones, 5)), expected, "{zones}");
    }
}

proptest! {
    #[test]
    fn zone_swaps_end_with_a_permanent_majority(
        zones in vec(0..3u8, 4..10),
        preemptible in vec(4..10u64, 0..5),
    ) {
        let zones = String::from_iter(zones.iter().map(|zone| char::from(b'a' + zone)));
        let mut view = zoned_cluster(&zones, 3);
        for node in preemptible.into_iter().filter(|node| *node <= zones.len() as u64) {
            mark_preemptible(&mut view, node);
        }
        for leader in settled_voters(&mut view, 3) {
            view.leader = Some(NodeId(leader));
            let voters = settled_voters(&mut view, 3);
            let preemptible = voters.iter().filter(|id| view.map.label(NodeId(**id)).preemptible);
            prop_assert!(voters.len() % 2 == 1 && 2 * preemptible.count() < voters.len());
        }
    }
}
