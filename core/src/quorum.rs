//! Quorum calculations (paper 5.2, 5.3 and 6; thesis 4.3).
//!
//! All quorum decisions are made here, so that none can forget joint consensus or count a node
//! twice. A joint membership has two *halves*, the old and the new voters, and a quorum is a
//! majority of each. A membership without voters has no quorum.

use crate::membership::Members;
use crate::types::NodeId;

/// Outcome of a vote that may still be going on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Tally {
    /// A quorum has voted yes.
    Won,
    /// A quorum is no longer possible.
    Lost,
    /// The result depends on the missing votes.
    Open,
}

/// How many of `count` voters make a majority.
#[must_use]
pub fn majority(count: usize) -> usize {
    count / 2 + 1
}

/// Whether the nodes for which `yes` holds are a majority of the voters, and during joint consensus
/// also of the outgoing voters.
pub fn reached(members: &Members, mut yes: impl FnMut(NodeId) -> bool) -> bool {
    tally(members, |node| Some(yes(node))) == Tally::Won
}

/// Counts votes: `Some(true)` for, `Some(false)` against, `None` not heard.
pub fn tally(members: &Members, mut vote: impl FnMut(NodeId) -> Option<bool>) -> Tally {
    if members.voters.is_empty() {
        return Tally::Lost;
    }
    let mut result = Tally::Won;
    // `outgoing` is empty except during joint consensus.
    for voter_set in [&members.voters, &members.outgoing] {
        if voter_set.is_empty() {
            continue;
        }
        let mut yes = 0;
        let mut unanswered = 0;
        for node in voter_set {
            match vote(*node) {
                Some(true) => yes += 1,
                Some(false) => {}
                None => unanswered += 1,
            }
        }
        let need = majority(voter_set.len());
        if yes + unanswered < need {
            return Tally::Lost;
        }
        if yes < need {
            result = Tally::Open;
        }
    }
    result
}

/// The largest value that a majority of the voters has reached, and during joint consensus also a
/// majority of the outgoing voters. It is zero without voters.
///
/// Used for the commit index (value: matched index), for heartbeat rounds (value: echoed
/// round) and for check-quorum (value: time of last contact).
pub fn agreed(members: &Members, mut value: impl FnMut(NodeId) -> u64) -> u64 {
    let mut lowest = None;
    for voter_set in [&members.voters, &members.outgoing] {
        if voter_set.is_empty() {
            continue;
        }
        let majority_value = match voter_set[..] {
            // Fast path for three voters, because this runs for every acknowledgement.
            [a, b, c] => {
                let [a, b, c] = [value(a), value(b), value(c)];
                let low = a.min(b);
                let high = a.max(b);
                // Of the three values in ascending order, a majority reaches the middle one. Its
                // position is computed so that a mutation of `majority` affects this path too.
                [low.min(c), c.clamp(low, high), high.max(c)][3 - majority(3)]
            }
            _ => agreed_by(voter_set, &mut value),
        };
        lowest = Some(lowest.map_or(majority_value, |low: u64| low.min(majority_value)));
    }
    lowest.unwrap_or(0)
}

/// The largest value that a majority of one set of voters has reached.
#[inline(never)]
fn agreed_by(voter_set: &[NodeId], mut value: impl FnMut(NodeId) -> u64) -> u64 {
    // Avoid an allocation unless there are more than 16 voters.
    let mut on_stack = [0; 16];
    let mut on_heap = Vec::new();
    let values = match on_stack.get_mut(..voter_set.len()) {
        Some(values) => values,
        None => {
            on_heap.resize(voter_set.len(), 0);
            &mut on_heap[..]
        }
    };
    for (slot, node) in values.iter_mut().zip(voter_set) {
        *slot = value(*node);
    }
    values.sort_unstable();
    // In ascending order, a majority of the values is at or above this one.
    values[voter_set.len() - majority(voter_set.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes with IDs below `node_count` whose bit is set in `bits`.
    fn subset(bits: u32, node_count: u32) -> Vec<NodeId> {
        (0..node_count)
            .filter(|bit| bits & (1 << bit) != 0)
            .map(|bit| NodeId(u64::from(bit)))
            .collect()
    }

    /// Whether the bit mask `yes` has more than half of the voter set `voter_set`. An empty set agrees.
    fn is_majority(voter_set: &[NodeId], yes: u32) -> bool {
        let count = voter_set
            .iter()
            .filter(|node| yes & (1 << node.0) != 0)
            .count();
        voter_set.is_empty() || count * 2 > voter_set.len()
    }

    /// `reached` and `agreed` match brute force for every joint membership of five nodes (pitfall
    /// R14). Sets of nodes are bit masks.
    #[test]
    fn r14_reached_equals_brute_force_for_all_joint_sets() {
        for incoming in 1..32u32 {
            for outgoing in 0..32u32 {
                let members = Members {
                    voters: subset(incoming, 5),
                    outgoing: subset(outgoing, 5),
                    ..Members::default()
                };
                for yes in 0..32u32 {
                    let expect =
                        is_majority(&members.voters, yes) && is_majority(&members.outgoing, yes);
                    assert_eq!(reached(&members, |node| yes & (1 << node.0) != 0), expect);
                    let agreed = agreed(&members, |node| u64::from(yes & (1 << node.0) != 0));
                    assert_eq!(agreed == 1, expect);
                }
            }
        }
    }

    /// `agreed` returns the largest value that a majority has reached, for one to seven voters
    /// (pitfall R14).
    #[test]
    fn r14_agreed_equals_brute_force_up_to_seven_nodes() {
        for size in 1..=7u32 {
            let members = Members::of_voters(subset((1 << size) - 1, size));
            for code in 0..3u64.pow(size) {
                // Each base-3 digit of `code` is one node's value.
                let value = |node: NodeId| code / 3u64.pow(node.0 as u32) % 3;
                let expect = (0..3u64)
                    .rev()
                    .find(|bound| {
                        let count = members
                            .voters
                            .iter()
                            .filter(|n| value(**n) >= *bound)
                            .count();
                        count * 2 > members.voters.len()
                    })
                    .unwrap_or(0);
                assert_eq!(agreed(&members, value), expect);
            }
        }
    }

    /// A membership without voters has no quorum (pitfall R14).
    #[test]
    fn r14_no_voters_never_win() {
        let nobody = Members::default();
        assert!(!reached(&nobody, |_| true));
        assert_eq!(tally(&nobody, |_| Some(true)), Tally::Lost);
        assert_eq!(agreed(&nobody, |_| 9), 0);
    }

    /// An election is lost as soon as a majority has rejected it (paper 5.2).
    #[test]
    fn p5_2_vote_is_lost_when_a_majority_is_impossible() {
        let five = Members::of_voters((1..=5).map(NodeId));
        let votes = |against: u64| move |node: NodeId| (node.0 <= against).then_some(false);
        assert_eq!(tally(&five, votes(2)), Tally::Open);
        assert_eq!(tally(&five, votes(3)), Tally::Lost);
    }
}
