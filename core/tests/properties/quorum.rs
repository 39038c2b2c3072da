//! Compares the quorum functions with brute force, for every simple and joint membership of up to
//! seven nodes (paper 5.2 and 6, thesis 4.3).
//!
//! Sets of nodes are bit masks, in which bit `n` stands for node `n`.

use raftwerk_core::quorum::{Tally, agreed, majority, reached, tally};
use raftwerk_core::{Members, NodeId};

/// The number of subsets of seven nodes, and so one more than the largest bit mask.
const SUBSET_COUNT: u32 = 1 << 7;

fn nodes(set: u32) -> Vec<NodeId> {
    let bits = (0..7).filter(|bit| set & (1 << bit) != 0);
    bits.map(NodeId).collect()
}

fn joint(voters: u32, outgoing: u32) -> Members {
    Members {
        voters: nodes(voters),
        outgoing: nodes(outgoing),
        ..Members::default()
    }
}

/// Whether `yes` contains a majority of `half`, which is the old or the new voter set of a joint
/// membership. Both are bit masks. An empty voter set always agrees.
fn more_than_half(half: u32, yes: u32) -> bool {
    half == 0 || 2 * (half & yes).count_ones() > half.count_ones()
}

/// Every membership of at most seven nodes that has a voter, as bit masks of the new voters and of
/// the old (outgoing) voters. The second is empty outside joint consensus.
fn memberships() -> impl Iterator<Item = (u32, u32)> {
    (1..SUBSET_COUNT).flat_map(|voters| (0..SUBSET_COUNT).map(move |outgoing| (voters, outgoing)))
}

/// `majority` is exact for both even and odd sizes (pitfall R14).
#[test]
fn r14_majority_is_the_smallest_number_above_half() {
    for count in 1..=100 {
        assert!(2 * majority(count) > count);
        assert!(2 * (majority(count) - 1) <= count);
    }
}

/// A vote is won by a majority of both the old and the new voters, lost once either majority is
/// impossible, and open otherwise (pitfall R14). Sets of nodes are bit masks.
#[test]
fn r14_tally_matches_brute_force() {
    for (voters, outgoing) in memberships() {
        let members = joint(voters, outgoing);
        let all_voters = voters | outgoing;
        // Enumerate each subset that votes yes, and each subset of the rest that votes no.
        // `(set - 1) & mask` is the next smaller subset of `mask`.
        let mut yes = all_voters;
        loop {
            let rest = all_voters & !yes;
            let mut no = rest;
            loop {
                let vote = |node: NodeId| match 1 << node.0 {
                    bit if yes & bit != 0 => Some(true),
                    bit if no & bit != 0 => Some(false),
                    _ => None,
                };
                let won = more_than_half(voters, yes) && more_than_half(outgoing, yes);
                let possible = more_than_half(voters, !no) && more_than_half(outgoing, !no);
                let expected = match (won, possible) {
                    (true, _) => Tally::Won,
                    (false, true) => Tally::Open,
                    (false, false) => Tally::Lost,
                };
                assert_eq!(
                    tally(&members, vote),
                    expected,
                    "{members:?} {yes:b} {no:b}"
                );
                if no == 0 {
                    break;
                }
                no = (no - 1) & rest;
            }
            assert_eq!(
                reached(&members, |node| yes & (1 << node.0) != 0),
                more_than_half(voters, yes) && more_than_half(outgoing, yes)
            );
            if yes == 0 {
                break;
            }
            yes = (yes - 1) & all_voters;
        }
    }
}

/// `agreed` returns the largest value that a majority of both the old and the new voters has
/// reached (pitfall R14). This tries every joint membership and every assignment of three values.
/// Sets of nodes are bit masks.
#[test]
fn r14_agreed_matches_brute_force() {
    for (voters, outgoing) in memberships() {
        let members = joint(voters, outgoing);
        let all_voters = voters | outgoing;
        // Each voter's value is 0, 10 or 20. Enumerate every set of voters with at least 10, and
        // every subset of it with 20. `(set - 1) & mask` is the next smaller subset of `mask`.
        let mut at_least_10 = all_voters;
        loop {
            let mut at_least_20 = at_least_10;
            loop {
                let value = |node: NodeId| match 1 << node.0 {
                    bit if at_least_20 & bit != 0 => 20,
                    bit if at_least_10 & bit != 0 => 10,
                    _ => 0,
                };
                let is_quorum = |yes| more_than_half(voters, yes) && more_than_half(outgoing, yes);
                let expected = match (is_quorum(at_least_20), is_quorum(at_least_10)) {
                    (true, _) => 20,
                    (false, true) => 10,
                    (false, false) => 0,
                };
                assert_eq!(agreed(&members, value), expected, "{members:?}");
                if at_least_20 == 0 {
                    break;
                }
                at_least_20 = (at_least_20 - 1) & at_least_10;
            }
            if at_least_10 == 0 {
                break;
            }
            at_least_10 = (at_least_10 - 1) & all_voters;
        }
    }
}

/// No set of nodes and its complement are both quorums, and learners never affect a quorum (pitfall
/// M4).
#[test]
fn m4_any_two_quorums_overlap() {
    for (voters, outgoing) in memberships() {
        let mut members = joint(voters, outgoing);
        let all_nodes = SUBSET_COUNT - 1;
        members.learners = nodes(all_nodes & !(voters | outgoing));
        for yes in 0..SUBSET_COUNT {
            let is_yes = |node: NodeId| yes & (1 << node.0) != 0;
            let both = reached(&members, is_yes) && reached(&members, |node| !is_yes(node));
            assert!(!both, "{members:?} {yes:b}");
            let without_learners = joint(voters, outgoing);
            assert_eq!(
                reached(&members, is_yes),
                reached(&without_learners, is_yes)
            );
        }
    }
}
