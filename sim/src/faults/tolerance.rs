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
//! that detects it abstains until it is repaired (`suspect` in the core). But only a leader can
//! repair it, and none is elected if too many nodes abstain. So unrepaired corruption also counts,
//! on any node: a spare with a corrupt log may become a voter.
//!
//! A corrupt hard state ends in a wiped disk: the node cannot know how it voted, so it never
//! restarts under its ID (`World::fail_start`). It counts as corrupt from the moment of
//! injection, even while it still runs, unless it rewrites the hard state in time. After the wipe
//! it counts as lost.
//!
//! **Which memberships count.** All that can take effect without a new request:
//!
//! - the latest committed membership;
//! - every uncommitted membership, which may be in a log, on a disk or in flight, and take effect
//!   again after a truncation;
//! - each node's active membership;
//! - a membership that a leader has accepted but not yet appended;
//! - all remaining nodes, because healing makes them voters.
//!
//! A conflicting entry at or below the commit index is active only on nodes about to truncate it.
//!
//! **A membership request** is sent only if the new membership tolerates the existing losses and
//! corruption (`World::send_admin_request`). A fault, in turn, is injected only if all memberships
//! above tolerate it, so the rule holds at all times. It also holds for a joint membership, which
//! needs a majority of each set. Spare nodes that have not started count as lost. The operator only
//! removes lost nodes and adds new nodes, so its requests always pass.
//!
//! **An autopilot** changes the membership without a request. It never reduces the voter count
//! below both the current count and its target. So if requests may have added voters, every set of
//! the target size must keep a quorum, including the set with all lost and abstaining nodes.
//! Without such requests the cluster has the target size from the start. A node that **fails
//! permanently** then counts as corrupt until it is down and no longer a voter, because the
//! autopilot must manage without it. In runs with membership requests, healing restarts that node
//! with its disk, so it does not count as lost.

use raftwerk_core::{Members, NodeId};

/// Whether every membership keeps a quorum if the `lost` nodes never return and `abstaining` others
/// abstain until they are repaired.
pub(crate) fn keeps_quorum_without<'a>(
    memberships: impl IntoIterator<Item = &'a Members>,
    lost: impl Fn(NodeId) -> bool,
    abstaining: usize,
) -> bool {
    let majority = |voters: &[NodeId]| {
        let remaining = voters.iter().filter(|node| !lost(**node)).count();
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
        assert!(keeps_quorum_without(&five, |node| node.0 == 1, 1));
        assert!(!keeps_quorum_without(&five, |node| node.0 == 1, 2));
        for (voters, missing, has_quorum) in [(5, 2, true), (5, 3, false), (3, 2, false)] {
            assert_eq!(keeps_quorum_despite(voters, missing), has_quorum);
        }
    }
}
