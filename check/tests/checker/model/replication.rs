//! The model's AppendEntries: sending, receiving, and committing on responses.

use super::election::log_end;
use super::{Handler, Payload};
use crate::quirks::Quirk::*;
use raftwerk_check::protocol::{AppendEntries, Body, Entry, MAX_NODES, Node, Role};

/// The number of heartbeats between two quorum checks.
const CHECK_QUORUM_PERIOD: usize = 6;

/// The leader's side.
impl Handler<'_> {
    /// Sends heartbeats, and checks the quorum. Each `has` selects a bug or a legal variant.
    pub fn heartbeat_timeout(&mut self) {
        for request in std::mem::take(&mut self.node.buffered) {
            self.propose(request);
        }
        if !self.has(NoHeartbeats) {
            let limit = if self.has(EmptyHeartbeats) {
                0
            } else {
                self.batch_size()
            };
            for peer in self.peers() {
                self.send_entries(peer, limit);
            }
        }
        self.node.heartbeats += 1;
        let lost_quorum = self.has(CheckQuorum)
            && self.node.heartbeats.is_multiple_of(CHECK_QUORUM_PERIOD)
            && std::mem::take(&mut self.node.active).len() + 1 < self.majority();
        if lost_quorum || self.has(AlwaysResigns) {
            self.state_mut().role = Role::Follower;
            self.node.leader = None;
        }
    }

    fn batch_size(&self) -> usize {
        if self.has(SendsWholeLog) {
            usize::MAX
        } else if self.has(OneEntryPerRequest) {
            1
        } else if self.has(Batching) {
            3
        } else {
            usize::MAX
        }
    }

    pub fn broadcast(&mut self) {
        for peer in self.peers() {
            self.send_entries(peer, self.batch_size());
        }
    }

    /// Sends up to `limit` entries from the peer's nextIndex on, or the snapshot if they are compacted.
    fn send_entries(&mut self, peer: Node, limit: usize) {
        let state = self.state();
        let mut prev = state.log.len().min(self.node.next_index[peer.0] - 1);
        if prev < state.snapshot && !self.has(NeverSendsSnapshot) {
            return self.send_snapshot(peer);
        }
        if prev < state.snapshot || self.has(SendsWholeLog) {
            prev = state.snapshot;
        }
        let entries = limit.min(state.log.len() - prev);
        if self.has(Pipelining) && !self.has(SendsWholeLog) {
            self.node.next_index[peer.0] += entries;
        }
        let commit = if self.has(NeverAnnouncesCommit) {
            0
        } else if self.has(CappedLeaderCommit) {
            state.commit.min(self.node.match_index[peer.0])
        } else {
            state.commit
        };
        let request = AppendEntries {
            term: state.term,
            prev_log_index: state.index(prev),
            // -1 means that there is no previous entry.
            prev_log_term: state.term_at(prev).unwrap_or(-1),
            entries,
            leader_commit: state.index(commit),
        };
        let payload = Payload {
            round: self.node.round,
            ..Payload::default()
        };
        self.send_with(peer, Body::AppendEntries(request), payload);
    }

    /// Updates the peer's nextIndex and matchIndex, and commits or retries.
    pub fn append_response(&mut self, src: Node, success: bool, response: &Payload) {
        if !self.state().is_leader() {
            return;
        }
        self.node.active.insert(src);
        self.confirm_reads(src, response.round);
        let length = self.state().log.len();
        let next = self.node.next_index[src.0];
        let matched = self.node.match_index[src.0];
        if !success {
            if !self.has(NeverLowersNextIndex) {
                self.node.next_index[src.0] = next.min(response.position).max(matched + 1);
            }
            if !self.has(RetriesOnHeartbeat) && !self.has(NeverSendsSnapshot) {
                self.send_entries(src, self.batch_size());
            }
            return;
        }
        let position = if self.has(MatchesOwnLength) {
            length
        } else {
            response.position.min(length)
        };
        self.node.match_index[src.0] = matched.max(position);
        self.node.next_index[src.0] = next.max(position + 1);
        self.advance_commit();
        let needs_more = self.node.next_index[src.0] <= length;
        if needs_more && (self.has(EmptyHeartbeats) || self.has(OneEntryPerRequest)) {
            self.send_entries(src, self.batch_size());
        }
    }

    /// In a one-node cluster, no response will ever trigger a commit.
    pub fn commit_alone(&mut self) {
        if self.shared.size == 1 && !self.has(CommitsOnlyOnResponses) {
            self.advance_commit();
        }
    }

    /// Commits the highest entry on a majority, if it is from the current term.
    fn advance_commit(&mut self) {
        let state = self.state();
        let mut matched = self.node.match_index;
        matched[self.id.0] = state.log.len();
        matched.sort_unstable();
        // Unused slots are 0 and sort first, so count from the end of the array.
        let on_all = matched[MAX_NODES - self.shared.size];
        let on_quorum = if self.has(WaitsForAllNodes) {
            on_all
        } else {
            matched[MAX_NODES - self.majority()]
        };
        if state.term_at(on_quorum) == Some(state.term) || self.has(CommitsOldTerms) {
            self.state_mut().commit = state.commit.max(on_quorum);
        } else if self.has(CommitsEntryOnAllNodes) {
            self.state_mut().commit = state.commit.max(on_all);
        }
    }
}

/// The follower's side.
impl Handler<'_> {
    /// Follows the sender of a request from `term`, and returns false if it is a deposed leader.
    pub fn follow(&mut self, leader: Node, term: i64) -> bool {
        let state = self.state();
        let is_current = term == state.term || self.has(AcceptsOldLeader);
        let yields = match is_current {
            true => !self.has(CandidateNeverYields),
            false => state.role == Role::Candidate && self.has(CandidateYieldsToOldLeader),
        };
        if yields && state.role != Role::Follower {
            self.state_mut().role = Role::Follower;
        }
        if is_current {
            if self.has(ClearsVoteOnAppend) {
                self.state_mut().voted_for = None;
            }
            self.node.leader = Some(leader);
            self.node.pre_votes = None;
        }
        self.output.reset_timer |=
            is_current && !self.has(NoResetOnAppend) || self.has(ResetsForOldLeader);
        is_current
    }

    /// Handles AppendEntries, and responds. Each `has` selects a bug or a legal variant.
    pub fn append_entries(&mut self, src: Node, request: AppendEntries, payload: &Payload) {
        let (success, position) = if self.follow(src, request.term) {
            self.try_append(request, &payload.sender.log)
        } else if self.has(IgnoresOldLeader) && !self.has(PreVote) && !self.has(StickyLeader) {
            // Like etcd, stay silent only if an election can still tell the leader about our term.
            return;
        } else {
            // The sender may have been re-elected since, so the rejection must not move its nextIndex.
            (false, usize::MAX)
        };
        let state = self.state();
        let match_index = (success && !self.has(NoMatchIndexField))
            .then(|| state.index(position) + i64::from(self.has(ExclusiveMatchIndex)));
        // The response to a request from an earlier term must not confirm a read either, so it
        // echoes round 0, which no read has.
        let round = if request.term == state.term {
            payload.round
        } else {
            0
        };
        let response = Body::AppendEntriesRes {
            term: state.term,
            success,
            match_index,
        };
        self.send_with(
            src,
            response,
            Payload {
                position,
                round,
                prev: state.position(request.prev_log_index),
                ..Payload::default()
            },
        );
    }

    /// Returns success, and the last matching position or else the next position to try.
    fn try_append(&mut self, request: AppendEntries, leader_log: &[Entry]) -> (bool, usize) {
        let state = self.state();
        let prev = state.position(request.prev_log_index);
        // This variant responds with its commit index instead of processing a request that starts
        // below it. That works only if the leader then continues from that index, which a leader
        // that always sends its whole log does not do.
        if prev < state.commit && self.has(AcknowledgesCommitIndex) && !self.has(SendsWholeLog) {
            return (true, state.commit);
        }
        let matches = state.term_at(prev).unwrap_or(-1) == request.prev_log_term
            || self.has(IgnoresPrevTerm) && prev <= state.log.len()
            || self.has(AcceptsHeartbeatsUnchecked) && request.entries == 0;
        if !matches {
            if self.has(DeleteConflictingPrev) {
                self.state_mut().log.truncate(prev - 1);
            }
            // With fast backtracking, the leader retries from the start of the conflicting term.
            let conflict_term = state.term_at(prev);
            let term_start = state
                .log
                .iter()
                .position(|entry| Some(entry.term) == conflict_term);
            let retry = if self.has(FastBacktracking) {
                term_start.unwrap_or(state.log.len()) + 1
            } else {
                prev
            };
            return (false, retry);
        }
        let last_new = prev + request.entries;
        self.merge(prev, &leader_log[prev..last_new]);
        self.follow_commit(state.position(request.leader_commit), last_new);
        (
            true,
            if self.has(AcknowledgesWholeLog) {
                self.state().log.len()
            } else {
                last_new
            },
        )
    }

    /// Appends `entries` after position `prev`, and truncates the log at the first conflict.
    fn merge(&mut self, prev: usize, entries: &[Entry]) {
        if self.has(AlwaysTruncates) {
            self.state_mut().log.truncate(prev);
        }
        for (offset, entry) in (prev..).zip(entries) {
            let existing = self.state().term_at(offset + 1);
            if existing.is_none() || self.has(AppendsDuplicates) {
                self.state_mut().log.push(*entry);
            } else if existing != Some(entry.term) && !self.has(NeverTruncates) {
                self.state_mut().log.truncate(offset);
                self.state_mut().log.push(*entry);
            }
        }
    }

    /// Advances commitIndex to min(leaderCommit, last new entry), unless a bug or variant differs.
    fn follow_commit(&mut self, leader_commit: usize, last_new: usize) {
        let state = self.state();
        if leader_commit <= state.commit || self.has(FollowerNeverCommits) {
            return;
        }
        let (last_term, _) = log_end(&state);
        let ends_in_current_term = last_term == state.term;
        self.state_mut().commit = if self.has(CommitsWholeLog) {
            state.log.len()
        } else if self.has(EagerCommit) && ends_in_current_term || self.has(CommitsUpToOwnLength) {
            leader_commit.min(state.log.len())
        } else if self.has(FallingCommit) {
            leader_commit.min(last_new)
        } else {
            leader_commit.min(last_new).max(state.commit)
        };
    }
}
