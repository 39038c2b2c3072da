//! Election checks: who may campaign, and whether the winner has a quorum (paper 5.2 and 6).
//!
//! Votes are counted when they are sent, so a candidate that miscounts is detected even if no other
//! node wins.

use super::quorum::Quorum;
use super::{Check, Checks};
use crate::world::node::Node;
use raftwerk_core::{LogId, NodeId, Raft};

/// A learner whose newer log has made it reject a candidate. The candidate may need that vote, so
/// the learner is allowed to campaign once to break the deadlock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blocker {
    /// The entry that makes it a learner.
    membership: LogId,
    has_campaigned: bool,
}

impl Checks {
    /// A node has handled a vote or pre-vote request from a candidate whose log ends with
    /// `candidate_last`. If the node is a learner that may have blocked the election, records that
    /// it is now allowed one campaign of its own.
    pub(super) fn on_vote_request(&mut self, raft: &Raft, candidate_last: LogId) {
        let view = raft.view();
        // For example, entry 5 made this node a learner. The candidate's log ends after entry 5, so
        // it may hold an entry that promotes this node and never arrived here. The candidate then
        // counts this node as a voter and may need its vote. But if this node's log is newer than
        // the candidate's, this node never grants that vote.
        if let Some(membership) = view.membership()
            && membership.members.learners.contains(&view.id())
            && membership.id < candidate_last
            && candidate_last < view.last()
        {
            let blocker = Blocker {
                membership: membership.id,
                has_campaigned: false,
            };
            self.blocking_learners.insert(view.id(), blocker);
        }
    }

    /// Checks that a node that starts a pre-vote or an election is allowed to. It must be a voter,
    /// with two exceptions:
    ///
    /// - Its membership is not committed yet. A voter that an uncommitted change removes may still
    ///   be needed as leader (pitfall M5).
    /// - It is a learner that has rejected a candidate because its own log is newer. It may then
    ///   campaign once, to break the deadlock.
    pub(super) fn on_campaign(&mut self, raft: &Raft, follows_pre_vote: bool) {
        let view = raft.view();
        let membership = view.membership();
        if let Some(blocker) = self.blocking_learners.get_mut(&view.id())
            && membership.is_some_and(|membership| membership.id == blocker.membership)
        {
            // A pre-vote and the election that follows it count as one campaign.
            if follows_pre_vote {
                return;
            }
            let has_campaigned_before = std::mem::replace(&mut blocker.has_campaigned, true);
            if !has_campaigned_before {
                self.learner_campaigns += 1;
                return;
            }
        }
        let may_campaign = membership.is_some_and(|membership| {
            membership.index() > view.commit() || membership.members.is_voter(view.id())
        });
        if !may_campaign {
            let detail = format!("{} campaigns; its members are {membership:?}", view.id());
            self.fail(Check::Campaign, detail);
        }
    }

    /// A node without a membership must not vote: it may have lost its disk (pitfall M10).
    pub(super) fn check_voter_has_membership(&mut self, raft: &Raft, to: NodeId) {
        if raft.view().membership().is_none() {
            let detail = format!("{} knows no members and votes for {to}", raft.view().id());
            self.fail(Check::Campaign, detail);
        }
    }

    /// Checks that a new leader has this term's votes from a majority of each voter set.
    pub(super) fn check_vote_quorum(&mut self, nodes: &[Node], raft: &Raft, term: u64) {
        let view = raft.view();
        let leader = raft.view().id();
        let Some(membership) = view.membership() else {
            return;
        };
        // The leader's vote for itself must be on its disk. For every other node, `votes` keeps
        // only the latest vote that it sent. If that is from a later term, the node's vote in this
        // term is unknown, so it is counted for the leader to avoid a false violation.
        let on_disk = nodes[leader.0 as usize - 1].disk.hard_state();
        let voted = |node: NodeId| match self.votes.get(node.0 as usize - 1) {
            _ if node == leader => on_disk.term.0 == term && on_disk.vote == Some(leader),
            Some((vote_term, candidate)) => {
                *vote_term > term || (*vote_term == term && *candidate == leader)
            }
            None => false,
        };
        if !Quorum::of(&membership.members).majority(voted) {
            let members = &membership.members;
            let granted: Vec<NodeId> = members
                .all()
                .into_iter()
                .filter(|node| voted(*node))
                .collect();
            let detail = format!(
                "{leader} leads term {term} with only the votes {granted:?} of {members:?}"
            );
            self.fail(Check::Elected, detail);
        }
    }
}
