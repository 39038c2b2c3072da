//! Voter sets as bit masks, small enough to store with every committed entry.

use raftwerk_core::{Members, NodeId};
use std::fmt;

/// A membership's voters. Joint consensus needs a majority of both sets (paper 6, thesis 4.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Quorum {
    voters: u32,
    outgoing: u32,
}

impl Quorum {
    /// The voters of these members. Node ids in the simulator are small.
    pub fn of(members: &Members) -> Quorum {
        // Bit n stands for node n.
        let bits = |nodes: &[NodeId]| nodes.iter().fold(0, |bits, node| bits | 1 << node.0);
        Quorum {
            voters: bits(&members.voters),
            outgoing: bits(&members.outgoing),
        }
    }

    /// Whether the nodes that satisfy `is_counted` are a majority of each voter set.
    pub fn majority(self, is_counted: impl Fn(NodeId) -> bool) -> bool {
        // All sets are bit masks in which bit n stands for node n. `outgoing`, the old voters of a
        // joint membership, is empty outside joint consensus.
        let counted = ids(self.voters | self.outgoing)
            .filter(|node| is_counted(NodeId(*node)))
            .fold(0, |bits, node| bits | 1 << node);
        let has_majority = |voters: u32| 2 * (voters & counted).count_ones() > voters.count_ones();
        has_majority(self.voters) && (self.outgoing == 0 || has_majority(self.outgoing))
    }
}

/// The node IDs in a bit set.
fn ids(set: u32) -> impl Iterator<Item = u64> {
    (1..u64::from(u32::BITS - set.leading_zeros())).filter(move |node| set & (1 << node) != 0)
}

/// `S1 S2 S3`, or for a joint membership `S1 S2 S3 and S3 S4`.
impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |voters: u32| {
            let names: Vec<String> = ids(voters).map(|node| format!("S{node}")).collect();
            names.join(" ")
        };
        f.write_str(&names(self.voters))?;
        match self.outgoing {
            0 => Ok(()),
            outgoing => write!(f, " and {}", names(outgoing)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_quorum_needs_both_majorities() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let simple = Members::of_voters(nodes(&[1, 2, 3, 4]));
        let joint = Members {
            outgoing: nodes(&[4, 5, 6]),
            ..Members::of_voters(nodes(&[1, 2, 3]))
        };
        let is_quorum = |members: &Members, votes: &[u64]| {
            Quorum::of(members).majority(|node| votes.contains(&node.0))
        };
        assert_eq!(Quorum::of(&joint).to_string(), "S1 S2 S3 and S4 S5 S6");
        assert!(!is_quorum(&simple, &[1, 2]));
        assert!(is_quorum(&simple, &[1, 2, 4]));
        assert!(!is_quorum(&joint, &[1, 2, 3, 4]));
        assert!(!is_quorum(&joint, &[1, 4, 5, 6]));
        assert!(is_quorum(&joint, &[1, 2, 4, 5]));
        assert!(
            !is_quorum(&Members::default(), &[1]),
            "an empty voter set has no majority"
        );
    }
}
