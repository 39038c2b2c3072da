//! Cluster membership (paper 6, thesis 4).
//!
//! [`Members`] is the content of a log entry, and [`Membership`] adds that entry's ID. During joint
//! consensus there are two sets of voters, and every decision needs a majority of both. All such
//! decisions are made in [`crate::quorum`].

use crate::types::{Index, LogId, NodeId};

/// A cluster configuration. The lists are sorted and have no duplicates.
///
/// Hosts set only `voters` and `learners`. The core uses the other fields for joint consensus.
// Part of the disk and wire formats. Read `engine/wire/src/record.rs` before changing it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Members {
    /// The voters, or C<sub>new</sub> during joint consensus.
    pub voters: Vec<NodeId>,
    /// C<sub>old</sub> during joint consensus, and otherwise empty.
    pub outgoing: Vec<NodeId>,
    /// Members that receive the log and do not vote.
    pub learners: Vec<NodeId>,
    /// Outgoing voters that become learners when the joint change ends.
    pub demote_later: Vec<NodeId>,
}

/// Why a list of members is not valid as the target of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum BadMembers {
    /// There are no voters.
    NoVoters,
    /// This node is named as a voter and as a learner.
    TwoRoles(NodeId),
    /// `outgoing` or `demote_later` is set. Only the core creates joint memberships.
    Joint,
}

impl Members {
    /// A plain set of voters.
    #[must_use]
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Members {
        let mut voters: Vec<NodeId> = voters.into_iter().collect();
        voters.sort_unstable();
        voters.dedup();
        Members {
            voters,
            ..Members::default()
        }
    }

    /// Whether the node votes, in either half of a joint change.
    #[must_use]
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether the node receives the log, as a voter or a learner.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.is_voter(node) || self.learners.contains(&node)
    }

    /// Whether two majorities are needed.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Every member once, in order of ID.
    #[must_use]
    pub fn all(&self) -> Vec<NodeId> {
        let mut all: Vec<NodeId> = self
            .voters
            .iter()
            .chain(&self.outgoing)
            .chain(&self.learners)
            .copied()
            .collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Sorts, deduplicates and validates the target of a change.
    pub(crate) fn checked(mut self) -> Result<Members, BadMembers> {
        for list in [&mut self.voters, &mut self.learners] {
            list.sort_unstable();
            list.dedup();
        }
        if !self.outgoing.is_empty() || !self.demote_later.is_empty() {
            return Err(BadMembers::Joint);
        }
        if self.voters.is_empty() {
            return Err(BadMembers::NoVoters);
        }
        match self.learners.iter().find(|node| self.is_voter(**node)) {
            Some(node) => Err(BadMembers::TwoRoles(*node)),
            None => Ok(self),
        }
    }

    /// The next configuration toward `target`. If at most one voter changes, all majorities
    /// overlap, so it is the target itself (thesis 4.1). Otherwise it is the joint configuration
    /// (4.3), in which demoted voters still vote.
    pub(crate) fn toward(&self, target: &Members) -> Members {
        let added = target.voters.iter().filter(|node| !self.is_voter(**node));
        let removed = self.voters.iter().filter(|node| !target.is_voter(**node));
        if added.count() + removed.count() <= 1 {
            return target.clone();
        }
        let (demote_later, learners) = target
            .learners
            .iter()
            .partition(|node| self.is_voter(**node));
        Members {
            voters: target.voters.clone(),
            outgoing: self.voters.clone(),
            learners,
            demote_later,
        }
    }

    /// The configuration that follows this joint one.
    pub(crate) fn after_joint(&self) -> Members {
        let mut learners = [&self.learners[..], &self.demote_later[..]].concat();
        learners.sort_unstable();
        Members {
            voters: self.voters.clone(),
            learners,
            ..Members::default()
        }
    }

    /// The total length of all lists. A node can be counted more than once.
    #[must_use]
    pub fn len(&self) -> usize {
        self.voters.len() + self.outgoing.len() + self.learners.len() + self.demote_later.len()
    }

    /// Whether no node is named.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A configuration and the log entry that introduced it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Membership {
    /// ID of the entry that holds it. It is the origin if no entry does.
    pub id: LogId,
    /// The members.
    pub members: Members,
}

impl Membership {
    /// Index of the entry that holds it.
    #[must_use]
    pub fn index(&self) -> Index {
        self.id.index
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::reached;

    /// The voters whose IDs are the set bits of `set`.
    fn members(set: u32) -> Members {
        let bits = (0..7).filter(|bit| set & (1 << bit) != 0);
        Members::of_voters(bits.map(NodeId))
    }

    /// Whether every quorum of `one` overlaps every quorum of `other`.
    fn quorums_overlap(one: &Members, other: &Members) -> bool {
        (0..1u32 << 7).all(|yes| {
            let yes = |node: NodeId| yes & (1 << node.0) != 0;
            !(reached(one, yes) && reached(other, |node| !yes(node)))
        })
    }

    #[test]
    fn len_counts_all_lists() {
        let mut members = Members::of_voters([1, 2, 3].map(NodeId));
        members.outgoing = vec![NodeId(4), NodeId(5)];
        members.learners = vec![NodeId(6)];
        members.demote_later = vec![NodeId(5)];
        assert_eq!((members.len(), members.is_empty()), (7, false));
        assert!(Members::default().is_empty());
    }

    /// For any change among seven nodes, the quorums of consecutive steps overlap (pitfall M4).
    /// Joint consensus is used exactly when more than one voter changes (thesis 4.1 and 4.3).
    #[test]
    fn m4_quorums_overlap_at_every_step() {
        for (from, to) in (1..1u32 << 7).flat_map(|from| (1..1u32 << 7).map(move |to| (from, to))) {
            let changed_voters = (from ^ to).count_ones();
            let from = members(from);
            let to = members(to);
            let next = from.toward(&to);
            assert_eq!(next.is_joint(), changed_voters > 1, "{from:?} {to:?}");
            assert!(quorums_overlap(&from, &next), "{from:?} {next:?}");
            if next.is_joint() {
                assert!(quorums_overlap(&next, &next.after_joint()), "{next:?}");
                assert_eq!(next.after_joint(), to);
            } else {
                assert_eq!(next, to);
            }
        }
    }
}
