//! Limits data loss to what Raft tolerates, so that every violation is a bug (pitfall X5).
//!
//! Crashes, stalls and full disks lose no acknowledged state. They may hit any number of nodes, and
//! the cluster continues when they end. A wiped disk loses its state permanently. The cluster
//! tolerates that as long as the remaining nodes are a majority of every membership that may be in
//! effect, and of both sets of a joint membership. Then:
//!
//! - Every committed entry is on a remaining disk: a majority stored it, and only a minority is
//!   wiped.
//! - No node is elected without the entry: a wiped node never votes again, and the other nodes that
//!   lack the entry are a minority.
//! - The membership can change without the wiped nodes, so they can be replaced.
//!
//! Log or snapshot corruption (bit rot, misdirected and lost writes) never affects safety: a node
//! that detects it *abstains* from elections until it is repaired (`suspect` in the core). But only
//! a leader can repair the node, and no leader is elected if too many nodes abstain. So unrepaired
//! corruption counts against the quorum too. That includes a spare node, which may become a voter
//! later.
//!
//! A node whose currentTerm and votedFor are corrupt cannot know how it voted, so its next start
//! wipes its disk and retires its ID (`GroupMut::fail_start`). The node counts as abstaining from the
//! moment of the corruption, even while it still runs, unless it overwrites the corrupt values
//! first. After the wipe, it counts as *lost*.
//!
//! **Which memberships must keep a quorum.** Every membership that can take effect without a new
//! request:
//!
//! - the latest committed membership;
//! - every uncommitted membership, which may be in a log, on a disk or in flight, and take effect
//!   again after a truncation;
//! - each node's active membership;
//! - a membership that a leader has accepted but not yet appended;
//! - the set of all nodes that are not lost, because the recovery phase at the end of a run makes
//!   them all voters.
//!
//! A membership entry does not count once a different entry is committed at its index. Every node
//! that still has it is about to truncate it.
//!
//! **Membership requests and faults are checked against each other.** A request is sent only if the
//! new membership keeps a quorum despite the existing losses and corruption
//! (`GroupMut::membership_action`). A fault is injected only if all memberships above keep a quorum
//! despite it. Spare nodes that have not started count as lost. The simulated operator who replaces
//! wiped nodes only removes lost nodes and adds new ones, so those requests always pass.
//!
//! **An autopilot** changes the membership without a request, and may remove voters down to its
//! target count. There are two cases:
//!
//! - The run has random membership requests, which may add voters. The autopilot may then keep any
//!   subset of the voters. For example, with five voters and a target of three, only one voter may
//!   be lost or abstaining. If two were, the autopilot might keep both, and have no quorum.
//! - The run has no such requests, so the cluster has the target size from the start. A node that
//!   is scheduled to **fail permanently** then counts as abstaining until it is down and no longer
//!   a voter, because the autopilot must replace it without its vote. (In the first case, that node
//!   is restarted with its disk at the end of the run, so it does not count.)

use raftwerk_core::{Members, NodeId};

/// Whether every membership keeps a quorum if the `lost` nodes never return and `abstaining` other
/// nodes do not vote until they are repaired. Assumes the worst case, in which all abstaining nodes
/// belong to each voter set.
pub(crate) fn keeps_quorum_without<'a>(
    memberships: impl IntoIterator<Item = &'a Members>,
    lost: impl Fn(NodeId) -> bool,
    abstaining: usize,
) -> bool {
    let majority = |voters: &[NodeId]| {
        let remaining = voters.iter().filter(|node| !lost(**node)).count();
        // Outside joint consensus, the set of old voters (`outgoing`) is empty.
        voters.is_empty() || 2 * remaining.saturating_sub(abstaining) > voters.len()
    };
    let mut memberships = memberships.into_iter();
    memberships.all(|members| majority(&members.voters) && majority(&members.outgoing))
}

/// Whether `voters` voters keep a quorum with `missing` of them lost or abstaining.
pub(crate) fn keeps_quorum_despite(voters: u64, missing: u64) -> bool {
    2 * voters.saturating_sub(missing) > voters
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voters: &[u64], outgoing: &[u64]) -> Members {
        Members {
            outgoing: outgoing.iter().copied().map(NodeId).collect(),
            ..Members::of_voters(voters.iter().copied().map(NodeId))
        }
    }

    #[test]
    fn only_a_minority_may_be_lost() {
        let survives = |members: &[Members], lost: &[u64]| {
            let abstaining = 0;
            keeps_quorum_without(members, |node| lost.contains(&node.0), abstaining)
        };
        // The arguments of `membership` are the voters and, during joint consensus, the old voters.
        assert!(survives(&[membership(&[1, 2, 3], &[])], &[3]));
        assert!(!survives(&[membership(&[1, 2, 3], &[])], &[2, 3]));
        assert!(!survives(&[membership(&[1, 2], &[])], &[2]));
        // A joint membership also needs a majority of the old voters.
        assert!(!survives(&[membership(&[1, 2, 3], &[3, 4])], &[4]));
        assert!(survives(&[membership(&[1, 2, 3], &[3, 4, 5])], &[3]));
        // Each of several possible memberships must keep its quorum.
        assert!(!survives(
            &[membership(&[1, 2, 3], &[]), membership(&[3], &[])],
            &[3]
        ));
        // Losing a non-member has no effect.
        assert!(survives(&[membership(&[1, 2, 3], &[])], &[7]));
        // With node 1 lost, five voters tolerate one abstaining node, but not two.
        let five = [membership(&[1, 2, 3, 4, 5], &[])];
        let is_lost = |node: NodeId| node.0 == 1;
        let survives_abstaining = |count| keeps_quorum_without(&five, is_lost, count);
        assert!(survives_abstaining(1));
        assert!(!survives_abstaining(2));
        for (voters, missing, has_quorum) in [(5, 2, true), (5, 3, false), (3, 2, false)] {
            assert_eq!(keeps_quorum_despite(voters, missing), has_quorum);
        }
    }
}
