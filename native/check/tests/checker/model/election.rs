//! The model's pre-votes, votes and transition to leader.

use super::Handler;
use crate::quirks::Quirk::*;
use raftwerk_check::protocol::{Body, Entry, MAX_NODES, Node, Role, State};

/// The last term and the length, which order logs as in section 5.4.1.
pub fn log_end(state: &State) -> (i64, usize) {
    (
        state.term_at(state.log.len()).unwrap_or(-1),
        state.log.len(),
    )
}

impl Handler<'_> {
    pub fn election_timeout(&mut self) {
        self.node.leader = None;
        if self.has_quirk(PreVote) {
            self.state_mut().role = Role::Follower;
            self.node.pre_votes = Some([].into());
            for peer in self.peers() {
                self.send(peer, Body::Custom("pre_vote".into()));
            }
            self.count_pre_vote(self.id);
        } else if !(self.has_quirk(CandidateNeverRetries) && self.state().role == Role::Candidate) {
            self.campaign();
        }
    }

    pub fn pre_vote(&mut self, src: Node, candidate: &State) {
        if log_end(candidate) >= log_end(&self.state()) {
            self.send(src, Body::Custom("pre_vote_res".into()));
        }
    }

    pub fn count_pre_vote(&mut self, src: Node) {
        let majority = self.majority();
        if let Some(votes) = &mut self.node.pre_votes {
            votes.insert(src);
            if votes.len() >= majority {
                self.campaign();
            }
        }
    }

    /// Starts an election. Each quirk is a bug or a legal variant.
    fn campaign(&mut self) {
        self.state_mut().term += 1;
        self.state_mut().role = Role::Candidate;
        self.state_mut().voted_for = (!self.has_quirk(NoSelfVote)).then_some(self.id);
        self.node.pre_votes = None;
        self.drop_pending_requests();
        let state = self.state();
        let (last_log_term, _) = log_end(&state);
        let request = Body::RequestVote {
            term: state.term,
            last_log_index: state.program_index(state.log.len()),
            last_log_term: if self.has_quirk(WrongLastLogTerm) {
                state.term
            } else {
                last_log_term
            },
        };
        for peer in self.peers() {
            self.send(peer, request.clone());
        }
        if !self.has_quirk(KeepsOldVotes) {
            self.node.votes.clear();
        }
        if self.shared.node_count > 1 || !self.has_quirk(WaitsForVoteResponse) {
            self.count_vote(self.id);
        }
    }

    /// Handles RequestVote. Each quirk is a bug or a legal variant.
    pub fn request_vote(&mut self, src: Node, candidate: &State) {
        let state = self.state();
        let is_as_recent = log_end(candidate) >= log_end(&state);
        let is_as_long = candidate.log.len() >= state.log.len();
        let up_to_date = if self.has_quirk(ComparesLogsByLength) {
            is_as_long
        } else if self.has_quirk(DemandsLongerLog) {
            is_as_recent && is_as_long
        } else {
            is_as_recent || self.has_quirk(SkipsLogComparison)
        };
        let vote_granted = up_to_date
            && (candidate.term == state.term || self.has_quirk(VotesForOldTerm))
            && (state.voted_for.is_none_or(|vote| vote == src) || self.has_quirk(VotesTwice));
        if vote_granted {
            self.state_mut().voted_for = Some(src);
        }
        self.output.reset_timer |=
            vote_granted && !self.has_quirk(NoResetOnVote) || self.has_quirk(ResetsOnRefusal);
        if vote_granted || !self.has_quirk(SilentRefusals) {
            self.send(
                src,
                Body::RequestVoteRes {
                    term: state.term,
                    vote_granted,
                },
            );
        }
    }

    pub fn count_vote(&mut self, src: Node) {
        if !self.node.votes.contains(&src) || self.has_quirk(CountsDuplicateVotes) {
            self.node.votes.push(src);
        }
        if self.state().role == Role::Candidate && self.node.votes.len() >= self.majority() {
            self.become_leader();
        }
    }

    /// Resets the leader's volatile state, and sends the first heartbeats.
    fn become_leader(&mut self) {
        let candidate = self.state();
        self.state_mut().role = Role::Leader;
        if self.has_quirk(LeaderDropsUncommitted) {
            self.state_mut().log.truncate(candidate.commit);
        }
        if !self.has_quirk(KeepsMatchIndex) {
            self.node.match_index = [0; MAX_NODES];
        }
        self.node.next_index = [self.state().log.len() + 1; MAX_NODES];
        self.node.leader = Some(self.id);
        self.node.heartbeats = 0;
        self.node.round = 0;
        self.node.votes.clear();
        self.node.responsive_peers.clear();
        self.node.buffered.clear();
        self.node.reads.clear();
        if self.has_quirk(NoOp) || self.has_quirk(RejectsUntilNoOpCommits) {
            self.state_mut().log.push(Entry {
                term: candidate.term,
                write: None,
                read: None,
            });
            self.commit_if_single_node();
        }
        if !self.has_quirk(DelaysFirstHeartbeat) {
            self.broadcast();
        }
    }
}
