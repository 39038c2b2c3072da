//! Checks outgoing messages: the state that a message promises must be durable (thesis 3.8, pitfall
//! E1), and a node votes once per term, even across crashes.

use super::{Check, Checks};
use crate::hardware::disk::Disk;
use raftwerk_core::{AppendResult, Body, Index, LogId, Message, NodeId, Raft};

impl Checks {
    /// Checks that the disk holds the state that an outgoing message promises.
    pub fn on_send(&mut self, raft: &Raft, disk: &Disk, message: &Message) {
        if carries_vote(&message.body) {
            let node_index = message.from.0 as usize - 1;
            self.vote_terms
                .resize(self.vote_terms.len().max(node_index + 1), 0);
            self.vote_terms[node_index] = self.vote_terms[node_index].max(message.term.0);
        }
        match &message.body {
            Body::VoteReply { granted: true } => {
                self.check_voter_has_membership(raft, message.to);
                self.on_vote(disk, message, message.to);
            }
            Body::Vote { last, .. } => {
                self.on_vote(disk, message, message.from);
                self.on_candidacy(disk, message, *last);
            }
            // `Regaining` is the acknowledgement of a node that is refetching a corrupt log.
            Body::AppendReply {
                result:
                    AppendResult::Accepted { durable, .. } | AppendResult::Regaining { durable, .. },
                ..
            } => self.on_append_ack(raft, disk, message, *durable),
            Body::TimeoutNow { last, .. } => self.on_timeout_now(raft, message.to, *last),
            Body::SnapshotReply { matched, .. } => {
                self.on_append_ack(raft, disk, message, *matched);
            }
            _ => {}
        }
    }

    /// A node must not start in a term below the last term in which it voted.
    pub fn on_term_after_boot(&mut self, node: u64, term: u64) {
        let vote_term = self.vote_terms.get(node as usize - 1).copied();
        if let Some(vote_term) = vote_term.filter(|vote_term| *vote_term > term) {
            let detail = format!("S{node} starts in term {term} after voting in term {vote_term}");
            self.fail(Check::Monotonic, detail);
        }
    }

    /// A vote must be on disk before it is sent, and must be the node's only vote in its term. A
    /// RequestVote counts as the candidate's vote for itself.
    fn on_vote(&mut self, disk: &Disk, message: &Message, candidate: NodeId) {
        let from = message.from;
        let term = message.term;
        let on_disk = disk.hard_state();
        if on_disk.term != term || on_disk.vote != Some(candidate) {
            self.fail(
                Check::DurableFirst,
                format!(
                    "{from} votes for {candidate} in term {term}, but its disk has {on_disk:?}"
                ),
            );
        }
        let node_index = from.0 as usize - 1;
        if self.votes.len() <= node_index {
            // `votes` holds each node's latest (term, candidate). Term 0 means that it has not
            // voted.
            self.votes.resize(node_index + 1, (0, NodeId(0)));
        }
        let (last_term, last_candidate) = self.votes[node_index];
        if last_term == term.0 && last_candidate != candidate {
            self.fail(
                Check::OneVote,
                format!("{from} votes for both {last_candidate} and {candidate} in term {term}"),
            );
        }
        if last_term <= term.0 {
            self.votes[node_index] = (term.0, candidate);
        }
    }

    /// The log that a candidate advertises must be durable, so that it cannot campaign in the same
    /// term with a shorter log after a crash.
    fn on_candidacy(&mut self, disk: &Disk, message: &Message, last: LogId) {
        if last.index.0 > 0 && disk.id_at(last.index.0) != Some(last) {
            let from = message.from;
            let on_disk = disk.id_at(last.index.0);
            self.fail(
                Check::DurableFirst,
                format!("{from} asks for votes with a log up to {last}; disk there: {on_disk:?}"),
            );
        }
    }

    /// A follower may acknowledge index `durable` only if its disk holds the same entry as its log.
    fn on_append_ack(&mut self, raft: &Raft, disk: &Disk, message: &Message, durable: Index) {
        // If the follower has compacted the entry, the entry is committed, so take its term from
        // the committed log.
        let committed = self.global_log.committed_term(durable.0);
        let log_term = raft.view().term_at(durable).map(|term| term.0);
        let log_term = log_term.or(committed);
        // Only the failure message uses this.
        let on_disk = disk.id_at(durable.0).map(|id| id.term);
        if durable.0 > 0 && !disk.device().has_entry(durable.0, log_term) {
            let from = message.from;
            self.fail(
                Check::DurableFirst,
                format!(
                    "{from} acknowledges index {durable} of term {log_term:?}; \
                     its disk holds {on_disk:?} there"
                ),
            );
        }
    }
}

/// Whether the node must remember the term of this message after a crash, because it voted in it.
/// It may forget that it heard from a leader.
fn carries_vote(body: &Body) -> bool {
    matches!(body, Body::Vote { .. } | Body::VoteReply { granted: true })
}
