//! The one case in which a learner campaigns: its log blocks an election.
//!
//! Take voters A, B and C, and learner L:
//!
//! 1. Leader A appends L's promotion to its own log only.
//! 2. C wins the next term with B's vote, replicates its first entry to L only, and fails.
//! 3. A needs L's vote, but L's log is newer. B needs A's vote, but A's log is longer.
//!
//! A, B and L are a majority of both memberships, yet only L's log can win. So a learner that rejects
//! such a candidate campaigns once, at its next election timeout, unless it hears from a leader first.
//! It does not count its own vote. If it wins, it commits an entry of its term and then transfers
//! leadership, like a leader that was demoted (thesis 4.2.2).
//!
//! # Safety argument
//!
//! The rule changes who may request votes, not how votes are granted or counted. Election Safety and
//! Leader Completeness (paper 5.2 and 5.4.3, thesis 4.1) rely on three facts:
//!
//! - A node votes once per term, and only for a log at least as up to date as its own.
//! - A node needs a quorum of the newest membership in its own log, to be elected and to commit.
//! - Quorums of consecutive memberships intersect, and a leader appends a membership only after it has
//!   committed the previous one and an entry of its own term.
//!
//! None of them requires the candidate to belong to its quorum. A learner's log obeys Log Matching
//! like a voter's, and it persists its term before requesting votes. Leases rest on the voters'
//! promises, which hold against any candidate. No message changes, and voters never check whether a
//! candidate is a voter, so nodes without this rule can elect and follow a learner.
//!
//! # Liveness argument
//!
//! Assume that the connected nodes are healthy, and form a quorum of every membership that any of
//! them uses. A candidate can then be blocked only by a node with a strictly newer log. If each
//! blocking node campaigns in turn, the node with the newest log eventually wins.
//!
//! A blocking non-voter need not campaign if the candidate lacks the non-voter's newest membership
//! entry. In that case, either the candidate also lacks a committed entry, so some connected voter
//! has a newer log and campaigns. Or the missing entry is the uncommitted removal of the non-voter,
//! and `may_campaign` already lets such a node campaign.

use crate::raft::Raft;
use crate::trace::VoteRefusal;

impl Raft {
    /// Makes this learner campaign at its next election timeout if it has just rejected a candidate
    /// that needs its vote.
    ///
    /// A candidate requests votes only from the voters in its own log. Suppose that the candidate's
    /// log goes beyond the entry that made this node a learner. The candidate must then have a
    /// later entry that promotes this node, and this node lacks that entry.
    pub(crate) fn note_if_blocking_election(&mut self, refusal: Option<VoteRefusal>) {
        if let Some(VoteRefusal::LogBehind { theirs, .. }) = refusal
            && let Some(membership) = self.membership()
            && membership.members.learners.contains(&self.id())
            && theirs > membership.id
        {
            self.learner_must_campaign = true;
        }
    }
}
