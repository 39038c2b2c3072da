//! The leader's side of AppendEntries (Figure 2, Leaders; paper 5.3; thesis 3.5 and 10.2).
//!
//! Requests are built during the drain, so any number of proposals share one message per peer. A
//! heartbeat uses the peer's `matchIndex` as `prevLogIndex`, so it never conflicts. A rejection
//! applies to one request, and never changes `matchIndex`.

use crate::io::{Fence, Output};
use crate::message::{AgeToken, AppendResult, Body, Message};
use crate::progress::Progress;
use crate::raft::Raft;
use crate::staleness::LeaderProof;
use crate::state::State;
use crate::trace::{Cause, IgnoreReason, Kind, Pace, Timer};
use crate::types::{Entries, Index, Lane, LogId, NodeId, Round, SnapshotMeta};

impl Raft {
    /// Makes this node, as leader, send its `commitIndex` as `leaderCommit`, exactly as in Figure 2.
    /// The setting is not persisted, so call this after every [`boot`](Raft::boot).
    ///
    /// By default, `leaderCommit` is capped at the follower's `matchIndex`, as in etcd's heartbeats.
    /// A follower that is catching up then learns that its new entries are committed one round trip
    /// after it receives them. Without the cap, it learns both from the same message.
    ///
    /// Both settings are safe, and nodes may mix them: a follower commits only entries that it has
    /// matched against the current leader's log, and applies only those that are on its own disk.
    pub fn set_uncapped_leader_commit(&mut self, enabled: bool) {
        self.uncapped_commit = enabled;
    }

    /// Figure 2, Leaders: repeat heartbeats during idle periods to prevent election timeouts.
    pub(crate) fn heartbeat_if_due(&mut self) {
        let now = self.now;
        let heartbeat = self.config.timing.heartbeat;
        if let State::Leader(leading) = &mut self.state
            && now >= leading.heartbeat.due
        {
            self.cause = Cause::Timer(Timer::Heartbeat);
            let Some(round) = leading.round.next() else {
                return self.fence(Fence::Overflow);
            };
            leading.heartbeat.set = now;
            leading.heartbeat.due = now + heartbeat;
            leading.round = round;
            leading.lease.begin(round, now, &self.config.timing);
            leading.heartbeat_pending = true;
            self.abandon_unconfirmed_snapshots();
            self.run_autopilot();
            self.record_quorum_confirmation();
        }
    }

    /// Sends each peer its missing entries, or else a heartbeat or a new commit index if one is
    /// due.
    pub(crate) fn build_appends(&mut self) {
        let Some(proof) = self.leader_proof() else {
            return;
        };
        let cluster = self.config.cluster;
        let from = self.id();
        let term = self.hard_state.term;
        let limits = self.config.limits;
        let now = self.now;
        let commit = self.commit_index;
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let round = leading.round;
        let header = AppendHeader {
            round,
            commit,
            uncapped: self.uncapped_commit,
            proof,
        };
        let heartbeat_due = std::mem::take(&mut leading.heartbeat_pending);
        let last = self.log.last().index;
        let message = |to: &NodeId, body| {
            Output::Send(Message {
                cluster,
                from,
                to: *to,
                term,
                body,
            })
        };
        // `pace` is the peer's replication mode: probe, replicate (pipelining) or snapshot.
        let is_caught_up = |peer: &Progress| peer.pace == Pace::Replicate && peer.next_index > last;
        let mut has_snapshots_to_send = false;
        for (to, peer) in leading.peers.iter_mut() {
            let mut sent_entries = false;
            // Figure 2, Leaders: if the last log index is at least `nextIndex`, send the entries
            // from `nextIndex` on.
            while !is_caught_up(peer) && peer.may_send(limits.window_messages, limits.window_bytes)
            {
                let prev = self
                    .log
                    .id_at(peer.next_index.prev())
                    .expect("next follows something that is in the log");
                // A peer that needs a snapshot rejects every probe, so keep probes small until the
                // host has taken that snapshot. A batch always has at least one entry, so a limit
                // of one byte means exactly one entry.
                let awaits_snapshot = self.snapshots.peer_needs_newer && peer.pace == Pace::Probe;
                let max_bytes = if awaits_snapshot {
                    1
                } else {
                    limits.append_bytes
                };
                let (entries, bytes) = self.log.batch(peer.next_index, max_bytes);
                match entries.last() {
                    Some(entry) => peer.note_sent(entry.id.index, bytes, round, now),
                    // The entries that the peer lacks may all have been compacted. An empty probe
                    // finds out whether it needs a snapshot.
                    None if peer.pace == Pace::Probe && peer.match_index < prev.index => {
                        peer.probe_in_flight = true;
                    }
                    None => break,
                }
                self.outputs
                    .push(|| message(to, append(peer, header, prev, entries)));
                sent_entries = true;
            }

            // A peer that got no entries may still need a heartbeat, a new commit index, or the
            // announcement (offer) of a snapshot.
            let snapshot = peer.snapshot.as_ref();
            let offer_due = snapshot.is_some_and(|snapshot| !snapshot.stream_requested);
            has_snapshots_to_send |= offer_due;
            // A peer that needs a snapshot gets `SnapshotOffer` instead of heartbeats, and that
            // message carries no commit index.
            let commit_due = snapshot.is_none() && commit.min(peer.match_index) > peer.sent_commit;
            let has_update = round > peer.sent_round || commit_due || offer_due;
            if sent_entries || !(heartbeat_due || has_update) {
                continue;
            }
            // A heartbeat uses `matchIndex` as `prevLogIndex`. If that entry has been compacted,
            // its term is unknown, so use index 0, which matches every log.
            let prev = self.log.id_at(peer.match_index).unwrap_or(LogId::ORIGIN);
            self.outputs
                .push(|| message(to, heartbeat(peer, header, prev)));
        }
        if has_snapshots_to_send {
            self.request_snapshot_transfers();
        }
    }

    /// Handles an AppendEntries result from the current term.
    #[inline(always)]
    pub(crate) fn on_append_reply(
        &mut self,
        from: NodeId,
        lane: Lane,
        round: Round,
        result: AppendResult,
        token: AgeToken,
    ) {
        if !self.note_reply(from, lane, round) {
            return;
        }
        let now = self.now;
        let peer = self.peer(from);
        // Remember when each new token arrived. The leader echoes the token with a time relative to
        // that arrival, from which the peer bounds the age of its stale reads (see `staleness`).
        if peer.age_token != token {
            peer.age_token = token;
            peer.age_token_at = now;
        }
        use AppendResult::{Accepted, Refused};
        // A peer with a corrupt log replies `Regaining` or `Lacking` instead of `Accepted` or
        // `Refused`, so an ordinary result means that it has recovered.
        if peer.suspect && matches!(result, Accepted { .. } | Refused { .. }) {
            self.note_peer_recovered(from);
        }
        match result {
            AppendResult::Accepted { durable, received } => {
                self.on_accepted(from, round, durable, received);
            }
            AppendResult::Refused { probe, hint } => {
                if !self.detect_lost_entries(from, round, probe) {
                    self.on_refused(from, probe, hint);
                }
            }
            AppendResult::Outdated => {}
            AppendResult::Regaining { durable, received } => {
                self.on_accepted_by_recovering_peer(from, round, durable, received);
            }
            AppendResult::Lacking { probe, hint } => {
                self.on_rejected_by_recovering_peer(from, probe, hint)
            }
        }
        self.confirm_reads();
    }

    /// Records contact with the peer and the round that it echoed. Returns false if the reply is
    /// not from the current replication session.
    #[inline]
    pub(crate) fn note_reply(&mut self, from: NodeId, lane: Lane, round: Round) -> bool {
        let now = self.now;
        let reason = match &mut self.state {
            State::Leader(leading) => match leading.peers.get_mut(&from) {
                None => IgnoreReason::NotMember,
                Some(peer) if peer.lane != lane => IgnoreReason::StaleLane,
                // A correct node never echoes a round that was not sent.
                Some(_) if round > leading.round => IgnoreReason::Malformed,
                Some(peer) => {
                    peer.last_reply_at = Some(now);
                    if round > peer.echoed {
                        peer.echoed = round;
                        self.extend_lease(from, round);
                        self.record_quorum_confirmation();
                    }
                    return true;
                }
            },
            _ => IgnoreReason::TooLate,
        };
        self.ignore(from, reason);
        false
    }

    /// Figure 2, Leaders: if AppendEntries succeeds, update `nextIndex` and `matchIndex`.
    ///
    /// The peer has the entries up to `received` in memory, and up to `durable` on disk. Only
    /// durable entries count toward `matchIndex`.
    pub(crate) fn on_accepted(
        &mut self,
        from: NodeId,
        round: Round,
        durable: Index,
        received: Index,
    ) {
        let last = self.log.last().index;
        if durable > received || received > last {
            // A correct follower never acknowledges more than the leader has.
            return self.ignore(from, IgnoreReason::Malformed);
        }
        // An unanswered request can count as lost once it is a heartbeat interval old.
        let lost_if_sent_before = self.now - self.config.timing.heartbeat;
        let first = self.log.first();

        // The leader has no lease while the target of an aborted leadership transfer could still
        // win an election. This reply may rule that out, which restores the lease.
        let lease_blocked = self.transfer_target_may_win();
        let peer = self.peer(from);
        let old_pace = peer.pace;
        let old_match = peer.match_index;
        if durable > old_match {
            peer.match_index = durable;
            peer.matched_in = round;
        }
        // Remove the acknowledged requests from the flow control window.
        peer.release_received(received);
        let regressed = peer.note_received(round, received);
        let lost = peer.is_oldest_request_lost(round, lost_if_sent_before);

        // Update the peer's replication mode (`pace`) and `nextIndex`.
        match old_pace {
            // The probe matched, so start pipelining.
            Pace::Probe if received >= peer.next_index.prev() => peer.replicate(received),
            // This reply does not reach the probed index, so it answers a heartbeat. The probe may
            // have been lost, so allow another.
            Pace::Probe => {
                peer.probe_in_flight = false;
                peer.next_index = peer.next_index.max(peer.match_index.next());
            }

            // The peer lost unsynced entries in a crash, or a request was lost. Resend from what it
            // has.
            Pace::Replicate if regressed || lost => {
                peer.start_probing(received.next(), first);
            }
            Pace::Replicate => peer.next_index = peer.next_index.max(received.next()),
            // The peer has reached the start of our log, so it no longer needs the snapshot.
            Pace::Snapshot if received >= first.prev() => peer.replicate(received),
            // The peer's log still ends before the start of ours, so it still needs a snapshot.
            Pace::Snapshot => peer.next_index = peer.next_index.max(peer.match_index.next()),
        }
        let new_pace = peer.pace;
        let next = peer.next_index;
        let new_match = peer.match_index;
        if new_pace != old_pace {
            self.trace(|_| Kind::ChangedPace {
                peer: from,
                pace: new_pace,
                next,
            });
        }
        if new_match > old_match {
            self.trace(|_| Kind::Matched {
                peer: from,
                to: new_match,
            });
            if lease_blocked {
                self.trace_lease_regained();
            }
            // Skip the commit rule if faster peers have already committed this index.
            if new_match > self.commit_index {
                self.advance_commit();
            }
        }
    }

    /// Detects a peer that has lost entries: it rejects `probe` (`prevLogIndex` and `prevLogTerm`)
    /// although it had acknowledged that index. Returns whether that is the case.
    ///
    /// Replies within a heartbeat round can be reordered, so the rejection must come from a later
    /// round than the acknowledgement. The leader does not resend the entries, because it cannot
    /// trust the peer's further replies either. The peer stops counting toward commits, and should
    /// be replaced.
    fn detect_lost_entries(&mut self, from: NodeId, round: Round, probe: LogId) -> bool {
        let peer = self.peer(from);
        let has_lost_entries = probe.index <= peer.match_index && round > peer.matched_in;
        if has_lost_entries {
            peer.lost_acked_entries = true;
            self.ignore(from, IgnoreReason::BrokenPromise);
        }
        has_lost_entries
    }

    /// Figure 2, Leaders: if AppendEntries fails because of log inconsistency, decrease `nextIndex`
    /// and retry.
    pub(crate) fn on_refused(&mut self, from: NodeId, probe: LogId, hint: LogId) {
        let peer = self.peer(from);
        let matched = peer.match_index;
        // `probe` is the rejected `prevLogIndex` and `prevLogTerm`, and `hint` is the peer's last
        // entry that may still match. Ignore a rejection that later replies have made obsolete.
        let relevant = match peer.pace {
            Pace::Probe => probe.index == peer.next_index.prev(),
            Pace::Replicate => probe.index > matched,
            Pace::Snapshot => false,
        };
        if !relevant {
            return self.ignore(from, IgnoreReason::TooLate);
        }
        let base = self.log.base();
        let limit = hint.index.min(probe.index.prev());
        // The logs can match only at or before `limit`. If the leader has compacted its log beyond
        // `limit`, and the peer has not acknowledged the last compacted entry (`base`), the peer
        // needs a snapshot.
        if limit < base.index && matched < base.index {
            return self.send_snapshot(from);
        }
        // Both sides skip whole terms, so backtracking takes at most one probe per term.
        let last_match = self.log.last_possible_match(limit, hint.term);
        let peer = self.peer(from);
        peer.start_probing(last_match.index.next(), base.index.next());
        let next = peer.next_index;
        self.trace(|_| Kind::Backtracked {
            peer: from,
            probe,
            hint,
            next,
        });
    }

    pub(crate) fn peer(&mut self, node: NodeId) -> &mut Progress {
        let State::Leader(leading) = &mut self.state else {
            unreachable!("only a leader has peers");
        };
        leading
            .peers
            .get_mut(&node)
            .expect("the caller checked that the peer exists")
    }
}

/// The values shared by all AppendEntries that one call of `build_appends` sends.
#[derive(Clone, Copy)]
struct AppendHeader {
    round: Round,
    commit: Index,
    /// Whether `leaderCommit` may exceed the peer's `matchIndex`.
    uncapped: bool,
    proof: LeaderProof,
}

/// The message for a peer that gets no entries now: a heartbeat, or an offer of the snapshot that
/// it needs.
#[inline(always)]
fn heartbeat(peer: &mut Progress, header: AppendHeader, prev: LogId) -> Body {
    if let Some(snapshot) = &peer.snapshot {
        let meta = snapshot.meta.clone();
        return offer(peer, header.round, meta);
    }
    append(peer, header, prev, Entries::default())
}

/// An offer of a snapshot, recorded in the peer's progress. It carries no commit index.
fn offer(peer: &mut Progress, round: Round, meta: SnapshotMeta) -> Body {
    peer.sent_round = peer.sent_round.max(round);
    peer.offer_round = peer.offer_round.max(round);
    let lane = peer.lane;
    let meta = meta.into();
    Body::SnapshotOffer { lane, round, meta }
}

/// Builds an AppendEntries, and records it in the peer's progress.
#[inline(always)]
fn append(peer: &mut Progress, header: AppendHeader, prev: LogId, entries: Entries) -> Body {
    let round = header.round;
    // By default, `leaderCommit` does not exceed the peer's `matchIndex`. See
    // `Raft::set_uncapped_leader_commit`.
    let cap = if header.uncapped {
        Index::LAST
    } else {
        peer.match_index
    };
    let commit = header.commit.min(cap);
    peer.sent_round = peer.sent_round.max(round);
    peer.sent_commit = peer.sent_commit.max(commit);
    Body::Append {
        lane: peer.lane,
        round,
        prev,
        entries,
        commit,
        // When a majority last confirmed this leader, if that is news to the peer.
        standing: header.proof.standing_for(peer),
    }
}
