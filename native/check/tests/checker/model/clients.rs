//! The model's client requests, state machine and ReadIndex.

use super::{Handler, Payload};
use crate::quirks::Quirk::*;
use raftwerk_check::protocol::{Body, Entry, LIST_KEY, Node, Request, Response};
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct StateMachine {
    /// lastApplied.
    pub applied: usize,
    values: BTreeMap<i64, i64>,
    list: Vec<i64>,
    /// The last applied sequence number of each client.
    pub sessions: BTreeMap<i64, i64>,
}

impl StateMachine {
    /// A state machine that has wrongly skipped the first `applied` entries.
    pub fn empty_at(applied: usize) -> StateMachine {
        StateMachine {
            applied,
            ..StateMachine::default()
        }
    }

    fn response(&self, request: Request) -> Response {
        match (request.value, request.key) {
            (Some(_), LIST_KEY) => Response::Appended,
            (Some(_), _) => Response::Written,
            (None, LIST_KEY) => Response::ReadList(self.list.clone()),
            (None, key) => Response::Read(self.values.get(&key).copied()),
        }
    }
}

/// A read that waits for a majority to confirm the leader.
pub struct PendingRead {
    request: Request,
    round: u64,
    confirmations: Vec<Node>,
}

impl Handler<'_> {
    pub fn client_request(&mut self, request: Request) {
        // An `Entry` has no room for the client ID and sequence number of an `append`. Its value is
        // unique, so all nodes look them up by value.
        if let Some((value, session)) = request.value.zip(request.session) {
            self.shared.sessions.insert(value, session);
        }
        let state = self.state();
        if !state.is_leader() {
            if let Some(leader) = self.node.leader.filter(|_| self.has_quirk(Forwarding)) {
                let payload = Payload {
                    forwarded: Some(request),
                    ..Payload::default()
                };
                self.send_with(leader, Body::Custom("forward".into()), payload);
            }
            return;
        }
        let is_read = request.value.is_none();
        let committed_in_term = state.term_at(state.commit) == Some(state.term);
        // Each quirk is a bug or a legal variant. Without any, reads go through the log.
        let is_ignored = self.has_quirk(RejectsUntilNoOpCommits) && !committed_in_term
            || self.has_quirk(IgnoresReads) && is_read
            || self.has_quirk(IgnoresRetries)
                && request.session.is_some()
                && self.is_applied(request)
            || self.has_quirk(DeduplicatesWhenAppending)
                && self.node.proposed.contains(&request)
                && !self.is_applied(request);
        let has_read_index = [
            ReadIndex,
            ReadIndexCountsOldResponses,
            ReadIndexCountsOldTerms,
            ReadIndexCountsDuplicates,
        ]
        .into_iter()
        .any(|quirk| self.has_quirk(quirk));
        if is_ignored {
            return;
        }
        if is_read && self.has_quirk(ReadsLocally) {
            self.respond(request);
        } else if is_read
            && (has_read_index && committed_in_term || self.has_quirk(ReadIndexBeforeCommit))
        {
            self.start_read(request);
        } else if self.has_quirk(AppendsOnHeartbeat) {
            self.node.buffered.push(request);
        } else {
            self.propose(request);
            if !self.has_quirk(Batching) {
                self.broadcast();
            }
        }
    }

    /// Appends a request to the leader's log.
    pub fn propose(&mut self, request: Request) {
        let write = request.value.map(|value| (request.key, value));
        let term = self.state().term;
        let read = write.is_none().then_some(request.key);
        self.state_mut().log.push(Entry { term, write, read });
        self.node.proposed.extend(request.session.map(|_| request));
        if write.is_some() && self.has_quirk(RespondsBeforeCommit) {
            self.respond(request);
        } else if !self.has_quirk(NeverResponds) {
            self.node.pending.push((self.node.state.log.len(), request));
        }
        self.commit_if_single_node();
    }

    /// In a new term, other entries may take the positions that requests are waiting for.
    pub fn drop_pending_requests(&mut self) {
        if !self.has_quirk(KeepsPendingRequests) {
            self.node.pending.clear();
        }
    }

    /// Starts a ReadIndex read. It opens a new heartbeat round, which a majority must acknowledge.
    fn start_read(&mut self, request: Request) {
        self.node.round += 1;
        let round = self.node.round;
        self.node.reads.push(PendingRead {
            request,
            round,
            confirmations: Vec::new(),
        });
        self.broadcast();
        self.confirm_reads(self.id, round);
    }

    /// Counts `src` as confirming this leader in heartbeat round `round`, and serves the reads that
    /// now have a majority. Only a read's own round or a later one shows that the leader was still
    /// in office when the read arrived.
    pub fn confirm_reads(&mut self, src: Node, round: u64) {
        for mut read in std::mem::take(&mut self.node.reads) {
            let is_recent_round =
                round >= read.round || self.has_quirk(ReadIndexCountsOldResponses);
            let is_new_confirmation = !read.confirmations.contains(&src)
                || self.has_quirk(ReadIndexCountsDuplicates) && src != self.id;
            if is_recent_round && is_new_confirmation {
                read.confirmations.push(src);
            }
            if read.confirmations.len() >= self.majority() {
                self.respond(read.request);
            } else {
                self.node.reads.push(read);
            }
        }
    }

    /// Applies the committed entries, and responds to the requests that wait for them.
    pub fn apply_committed(&mut self) {
        let state = self.state();
        for position in self.node.machine.applied + 1..=state.commit.min(state.log.len()) {
            self.node.machine.applied = position;
            match state.log[position - 1].write {
                Some((LIST_KEY, value)) => self.apply_append(value),
                Some((key, value)) => _ = self.node.machine.values.insert(key, value),
                None => {}
            }
            let waiting = Vec::from_iter(
                self.node
                    .pending
                    .extract_if(.., |(awaited, _)| *awaited == position),
            );
            for (_, request) in waiting {
                self.respond(request);
            }
        }
    }

    /// Appends a value to the list, unless its client's sequence number shows that it is a retry.
    fn apply_append(&mut self, value: i64) {
        let session = self.shared.sessions[&value];
        let last_seq = self
            .node
            .machine
            .sessions
            .get(&session.client_id)
            .copied()
            .unwrap_or(0);
        let is_retry = match self.has_quirk(DetectsOnlyLatestRetry) {
            true => session.seq == last_seq,
            false => session.seq <= last_seq,
        };
        if !is_retry || self.has_quirk(AppliesRetries) {
            self.node.machine.list.push(value);
            if self.has_quirk(OnlyLeaderKeepsSessions) && !self.state().is_leader() {
                return;
            }
            self.node
                .machine
                .sessions
                .insert(session.client_id, session.seq);
        }
    }

    fn is_applied(&self, append: Request) -> bool {
        append
            .value
            .is_some_and(|value| self.node.machine.list.contains(&value))
    }

    fn respond(&mut self, request: Request) {
        self.responses
            .push((request.id, self.node.machine.response(request)));
    }
}
