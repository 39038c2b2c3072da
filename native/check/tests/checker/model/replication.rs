//! The model's AppendEntries: sending, receiving, and committing on responses.

use super::election::log_end;
use super::{Handler, Payload};
use crate::quirks::Quirk::*;
use raftwerk_check::protocol::{AppendEntries, Body, Entry, MAX_NODES, Node, Role};

/// The number of heartbeats between two quorum checks.
const CHECK_QUORUM_PERIOD: usize = 6;

/// The leader's side.
impl Handler<'_> {
    /// Sends heartbeats, and checks the quorum. Each quirk is a bug or a legal variant.
    pub fn heartbeat_timeout(&mut self) {
        for request in std::mem::take(&mut self.node.buffered) {
            self.propose(request);
        }
        if !self.has_quirk(NoHeartbeats) {
            let limit = if self.has_quirk(EmptyHeartbeats) {
                0
            } else {
                self.batch_size()
            };
            for peer in self.peers() {
                self.send_entries(peer, limit);
            }
        }
        self.node.heartbeats += 1;
        let lost_quorum = self.has_quirk(CheckQuorum)
            && self.node.heartbeats.is_multiple_of(CHECK_QUORUM_PERIOD)
            && std::mem::take(&mut self.node.responsive_peers).len() + 1 < self.majority();
        if lost_quorum || self.has_quirk(AlwaysResigns) {
            self.state_mut().role = Role::Follower;
            self.node.leader = None;
        }
    }

    fn batch_size(&self) -> usize {
        if self.has_quirk(SendsWholeLog) {
            usize::MAX
        } else if self.has_quirk(OneEntryPerRequest) {
            1
        } else if self.has_quirk(Batching) {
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
        if prev < state.snapshot_len && !self.has_quirk(NeverSendsSnapshot) {
            return self.send_snapshot(peer);
        }
        // Start at the first entry after the snapshot, either because the peer needs compacted
        // entries that `NeverSendsSnapshot` withholds, or to send the whole remaining log.
        if prev < state.snapshot_len || self.has_quirk(SendsWholeLog) {
            prev = state.snapshot_len;
        }
        let entry_count = limit.min(state.log.len() - prev);
        // Pipelining advances nextIndex without waiting for the response. A leader that sends its
        // whole log did not start at nextIndex, so adding the count would overshoot.
        if self.has_quirk(Pipelining) && !self.has_quirk(SendsWholeLog) {
            self.node.next_index[peer.0] += entry_count;
        }
        let commit = if self.has_quirk(NeverAnnouncesCommit) {
            0
        } else if self.has_quirk(CappedLeaderCommit) {
            state.commit.min(self.node.match_index[peer.0])
        } else {
            state.commit
        };
        let request = AppendEntries {
            term: state.term,
            prev_log_index: state.program_index(prev),
            // -1 means that there is no previous entry.
            prev_log_term: state.term_at(prev).unwrap_or(-1),
            entry_count,
            leader_commit: state.program_index(commit),
        };
        let payload = Payload {
            round: self.node.round,
            ..Payload::default()
        };
        self.send_with(peer, Body::AppendEntries(request), payload);
    }

    /// Updates the peer's nextIndex and matchIndex, and commits or retries.
    pub fn on_append_response(&mut self, src: Node, success: bool, response: &Payload) {
        if !self.state().is_leader() {
            return;
        }
        self.node.responsive_peers.insert(src);
        self.confirm_reads(src, response.round);
        let log_len = self.state().log.len();
        let next = self.node.next_index[src.0];
        let matched = self.node.match_index[src.0];
        if !success {
            if !self.has_quirk(NeverLowersNextIndex) {
                self.node.next_index[src.0] =
                    next.min(response.match_or_retry_position).max(matched + 1);
            }
            // Retry at once. A leader that never sends its snapshot would be rejected again
            // forever, so it waits for the next heartbeat instead of flooding the network.
            if !self.has_quirk(RetriesOnHeartbeat) && !self.has_quirk(NeverSendsSnapshot) {
                self.send_entries(src, self.batch_size());
            }
            return;
        }
        let position = if self.has_quirk(MatchesOwnLength) {
            log_len
        } else {
            response.match_or_retry_position.min(log_len)
        };
        self.node.match_index[src.0] = matched.max(position);
        self.node.next_index[src.0] = next.max(position + 1);
        self.advance_commit();
        // Designs whose heartbeats carry few or no entries send the rest on each acknowledgment.
        let needs_more = self.node.next_index[src.0] <= log_len;
        if needs_more && (self.has_quirk(EmptyHeartbeats) || self.has_quirk(OneEntryPerRequest)) {
            self.send_entries(src, self.batch_size());
        }
    }

    /// In a one-node cluster, no response will ever trigger a commit.
    pub fn commit_if_single_node(&mut self) {
        if self.shared.node_count == 1 && !self.has_quirk(CommitsOnlyOnResponses) {
            self.advance_commit();
        }
    }

    /// Commits the highest entry on a majority, if it is from the current term.
    fn advance_commit(&mut self) {
        let state = self.state();
        let mut matched = self.node.match_index;
        matched[self.id.0] = state.log.len();
        matched.sort_unstable();
        // After sorting, the n-th value from the end is the highest position that n nodes have. The
        // slots of nodes that do not exist are 0 and sort first.
        let on_all = matched[MAX_NODES - self.shared.node_count];
        let on_quorum = if self.has_quirk(WaitsForAllNodes) {
            on_all
        } else {
            matched[MAX_NODES - self.majority()]
        };
        if state.term_at(on_quorum) == Some(state.term) || self.has_quirk(CommitsOldTerms) {
            self.state_mut().commit = state.commit.max(on_quorum);
        } else if self.has_quirk(CommitsEntryOnAllNodes) {
            self.state_mut().commit = state.commit.max(on_all);
        }
    }
}

/// The follower's side.
impl Handler<'_> {
    /// Follows the sender of a request from `term`, and returns false if it is a deposed leader.
    pub fn follow_if_current(&mut self, leader: Node, term: i64) -> bool {
        let state = self.state();
        let is_current = term == state.term || self.has_quirk(AcceptsOldLeader);
        let yields = match is_current {
            true => !self.has_quirk(CandidateNeverYields),
            false => state.role == Role::Candidate && self.has_quirk(CandidateYieldsToOldLeader),
        };
        if yields && state.role != Role::Follower {
            self.state_mut().role = Role::Follower;
        }
        if is_current {
            if self.has_quirk(ClearsVoteOnAppend) {
                self.state_mut().voted_for = None;
            }
            self.node.leader = Some(leader);
            self.node.pre_votes = None;
        }
        self.output.reset_timer |=
            is_current && !self.has_quirk(NoResetOnAppend) || self.has_quirk(ResetsForOldLeader);
        is_current
    }

    /// Handles AppendEntries, and responds. Each quirk is a bug or a legal variant.
    pub fn append_entries(&mut self, src: Node, request: AppendEntries, payload: &Payload) {
        let (success, match_or_retry_position) = if self.follow_if_current(src, request.term) {
            self.try_append(request, &payload.sender_state.log)
        } else if self.has_quirk(IgnoresOldLeader)
            && !self.has_quirk(PreVote)
            && !self.has_quirk(StickyLeader)
        {
            // This variant does not respond to a deposed leader, and leaves it to learn the new
            // term from a vote request. With pre-vote or sticky leaders that may never happen, so
            // the variant is then off, as in etcd.
            return;
        } else if self.has_quirk(BacksUpOnOldRejection) {
            (false, self.state().position_of(request.prev_log_index))
        } else {
            // Reject the deposed leader. If it has been re-elected when the rejection arrives, it
            // lowers nextIndex to the retry position, so send a position too high to have an effect.
            let no_retry_position = usize::MAX;
            (false, no_retry_position)
        };
        let state = self.state();
        let match_index = (success && !self.has_quirk(NoMatchIndexField)).then(|| {
            state.program_index(match_or_retry_position)
                + i64::from(self.has_quirk(ExclusiveMatchIndex))
        });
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
                match_or_retry_position,
                round,
                request_prev: state.position_of(request.prev_log_index),
                ..Payload::default()
            },
        );
    }

    /// Runs the consistency check and stores the entries. Returns `(true, last matching position)`,
    /// or `(false, position from which the leader should retry)`.
    fn try_append(&mut self, request: AppendEntries, leader_log: &[Entry]) -> (bool, usize) {
        let state = self.state();
        let prev = state.position_of(request.prev_log_index);
        // If a request starts below the commit index, this variant skips it and acknowledges the
        // commit index, so that the leader continues from there. The variant is off if the leader
        // always sends its whole log, because every request would then be skipped.
        if prev < state.commit
            && self.has_quirk(AcknowledgesCommitIndex)
            && !self.has_quirk(SendsWholeLog)
        {
            return (true, state.commit);
        }
        if prev < state.snapshot_len && self.has_quirk(RejectsCompactedPrev) {
            return (false, prev);
        }
        // -1 means that there is no previous entry.
        let matches = state.term_at(prev).unwrap_or(-1) == request.prev_log_term
            || self.has_quirk(IgnoresPrevTerm) && prev <= state.log.len()
            || self.has_quirk(AcceptsHeartbeatsUnchecked) && request.entry_count == 0;
        if !matches {
            if self.has_quirk(DeleteConflictingPrev) {
                self.state_mut().log.truncate(prev - 1);
            }
            // With fast backtracking, the leader retries from the start of the conflicting term.
            let conflict_term = state.term_at(prev);
            let term_start = state
                .log
                .iter()
                .position(|entry| Some(entry.term) == conflict_term);
            let retry = if self.has_quirk(FastBacktracking) {
                term_start.unwrap_or(state.log.len()) + 1
            } else {
                prev
            };
            return (false, retry);
        }
        let last_new = prev + request.entry_count;
        self.merge(prev, &leader_log[prev..last_new]);
        self.follow_commit(state.position_of(request.leader_commit), last_new);
        (
            true,
            if self.has_quirk(AcknowledgesWholeLog)
                || self.has_quirk(AcknowledgesWholeLogWithEntries) && request.entry_count > 0
            {
                self.state().log.len()
            } else {
                last_new
            },
        )
    }

    /// Appends `entries` after position `prev`, and truncates the log at the first conflict.
    fn merge(&mut self, prev: usize, entries: &[Entry]) {
        if self.has_quirk(AlwaysTruncates) {
            self.state_mut().log.truncate(prev);
        }
        for (position, entry) in (prev + 1..).zip(entries) {
            let existing_term = self.state().term_at(position);
            if existing_term.is_none() || self.has_quirk(AppendsDuplicates) {
                self.state_mut().log.push(*entry);
            } else if existing_term != Some(entry.term) && !self.has_quirk(NeverTruncates) {
                self.state_mut().log.truncate(position - 1);
                self.state_mut().log.push(*entry);
            }
        }
    }

    /// Advances commitIndex to min(leaderCommit, last new entry), unless a bug or variant differs.
    fn follow_commit(&mut self, leader_commit: usize, last_new: usize) {
        let state = self.state();
        if leader_commit <= state.commit || self.has_quirk(FollowerNeverCommits) {
            return;
        }
        // A log that ends in the current term is a prefix of the leader's, so `EagerCommit` may
        // safely commit beyond the request's entries. `CommitsUpToOwnLength` does so unsafely.
        let (last_term, _) = log_end(&state);
        let ends_in_current_term = last_term == state.term;
        self.state_mut().commit = if self.has_quirk(CommitsWholeLog) {
            state.log.len()
        } else if self.has_quirk(EagerCommit) && ends_in_current_term
            || self.has_quirk(CommitsUpToOwnLength)
        {
            leader_commit.min(state.log.len())
        } else if self.has_quirk(FallingCommit) {
            leader_commit.min(last_new)
        } else {
            leader_commit.min(last_new).max(state.commit)
        };
    }
}
