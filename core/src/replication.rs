//! The leader's side of replication: building appends, handling replies, and finding the place
//! where two logs meet.
//!
//! Paper 5.3, thesis 3.5 and 10.2. Appends are built from state while draining, so any number of
//! proposals share one message per peer. Guarantees: a commit index sent never exceeds what the
//! peer has proven (trap R5). A heartbeat refers to the proven match, or to the place before every
//! log, so it never conflicts. A refusal concerns one probe and never moves `matched` (R3).

use crate::io::{Fence, Output};
use crate::message::{AgeToken, AppendResult, Body, Message};
use crate::progress::Progress;
use crate::raft::Raft;
use crate::staleness::LeaderProof;
use crate::state::State;
use crate::trace::{Cause, IgnoreReason, Kind, Pace, Timer};
use crate::types::{Entries, Index, Lane, LogId, NodeId, Round, SnapshotMeta};
use std::hash::{Hash, Hasher};

/// Whether AppendEntries carries the leader's whole `commitIndex`. See
/// [`Raft::set_uncapped_leader_commit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UncappedCommit(bool);

impl Hash for UncappedCommit {
    /// Adds nothing while unset, because saved simulator runs contain hashes without this field.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if self.0 {
            hasher.write_u8(1);
        }
    }
}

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
        self.uncapped_commit = UncappedCommit(enabled);
    }

    /// Starts a new contact round when the heartbeat is due.
    pub(crate) fn heartbeat_if_due(&mut self) {
        let (now, heartbeat) = (self.now, self.config.timing.heartbeat);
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
            self.give_up_unanswered();
            self.run_autopilot();
            self.prove_leadership();
        }
    }

    /// Builds what this leader has to send now, one peer after the other.
    pub(crate) fn build_appends(&mut self) {
        let Some(proof) = self.leader_proof() else {
            return;
        };
        let (cluster, from, term) = (self.config.cluster, self.id(), self.hard_state.term);
        let (limits, now, commit) = (self.config.limits, self.now, self.commit);
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let round = leading.round;
        let header = AppendHeader {
            round,
            commit,
            uncapped: self.uncapped_commit.0,
            proof,
        };
        let beat = std::mem::take(&mut leading.heartbeat_pending);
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
        let has_all = |peer: &Progress| peer.pace == Pace::Replicate && peer.next > last;
        let mut offers = false;
        for (to, peer) in leading.peers.iter_mut() {
            let mut sent = false;
            while !has_all(peer) && peer.may_send(limits.window_messages, limits.window_bytes) {
                let prev = self
                    .log
                    .id_at(peer.next.prev())
                    .expect("next follows something that is in the log");
                // Probes are rejected until the snapshot is ready, so one entry is enough.
                let is_waiting = self.snapshots.is_needed && peer.pace == Pace::Probe;
                let most = if is_waiting { 1 } else { limits.append_bytes };
                let (entries, bytes) = self.log.batch(peer.next, most);
                match entries.last() {
                    Some(entry) => peer.note_sent(entry.id.index, bytes, round, now),
                    // There is nothing to send, but the leader must still find out whether the logs
                    // meet: everything that the peer lacks may have been trimmed (trap S10).
                    None if peer.pace == Pace::Probe && peer.matched < prev.index => {
                        peer.probe_in_flight = true;
                    }
                    None => break,
                }
                self.outputs
                    .push(|| message(to, append(peer, header, prev, entries)));
                sent = true;
            }
            let snapshot = peer.snapshot.as_ref();
            let offer_due = snapshot.is_some_and(|snapshot| !snapshot.requested);
            offers |= offer_due;
            // An offer of a snapshot carries no commit index.
            let commit_due = snapshot.is_none() && commit.min(peer.matched) > peer.sent_commit;
            let news = round > peer.sent_round || commit_due || offer_due;
            if sent || !(beat || news) {
                continue;
            }
            // If the matched entry is trimmed, its term is unknown. The place before every log
            // stands in for it, since no log can contradict that.
            let prev = self.log.id_at(peer.matched).unwrap_or(LogId::ORIGIN);
            self.outputs
                .push(|| message(to, heartbeat(peer, header, prev)));
        }
        if offers {
            self.request_streams();
        }
    }

    /// Handles a reply to an append of the current term.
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
        if peer.age_token != token {
            (peer.age_token, peer.age_token_at) = (token, now);
        }
        use AppendResult::{Accepted, Refused};
        if peer.suspect && matches!(result, Accepted { .. } | Refused { .. }) {
            self.note_trusted(from);
        }
        match result {
            AppendResult::Accepted { durable, received } => {
                self.on_accepted(from, round, durable, received);
            }
            AppendResult::Refused { probe, hint } => {
                if !self.broke_promise(from, round, probe) {
                    self.on_refused(from, probe, hint);
                }
            }
            AppendResult::Outdated => {}
            AppendResult::Regaining { durable, received } => {
                self.on_regaining(from, round, durable, received);
            }
            AppendResult::Lacking { probe, hint } => self.on_lacking(from, probe, hint),
        }
        self.confirm_reads();
    }

    /// Notes that the peer was heard. Returns false if the reply does not belong to the current
    /// session with it.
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
                    peer.heard = Some(now);
                    if round > peer.echoed {
                        peer.echoed = round;
                        self.extend_lease(from, round);
                        self.prove_leadership();
                    }
                    return true;
                }
            },
            _ => IgnoreReason::TooLate,
        };
        self.ignore(from, reason);
        false
    }

    /// The peer has everything up to `received`, and up to `durable` on disk.
    pub(crate) fn on_accepted(
        &mut self,
        from: NodeId,
        round: Round,
        durable: Index,
        received: Index,
    ) {
        let last = self.log.last().index;
        if durable > received || received > last {
            // A correct node never has more than its leader.
            return self.ignore(from, IgnoreReason::Malformed);
        }
        let patience = self.now - self.config.timing.heartbeat;
        let first = self.log.first();
        let lease_blocked = self.transfer_target_may_win();
        let peer = self.peer(from);
        let (pace, matched) = (peer.pace, peer.matched);
        if durable > matched {
            (peer.matched, peer.matched_in) = (durable, round);
        }
        peer.free(received);
        let regressed = peer.note_received(round, received);
        let lost = peer.lost_before(round, patience);
        match pace {
            // The probe found the place where the logs meet.
            Pace::Probe if received >= peer.next.prev() => peer.replicate(received),
            // An empty append was answered and the probe was not: send it again (trap R11).
            Pace::Probe => {
                peer.probe_in_flight = false;
                peer.next = peer.next.max(peer.matched.next());
            }
            Pace::Replicate if regressed || lost => {
                peer.start_probing(received.next(), first);
            }
            Pace::Replicate => peer.next = peer.next.max(received.next()),
            // The peer has what comes before our log, however it got it (trap S8).
            Pace::Snapshot if received >= first.prev() => peer.replicate(received),
            // An older snapshot is in force there, and by now our log begins later.
            Pace::Snapshot => peer.next = peer.next.max(peer.matched.next()),
        }
        let (now_pace, next, to) = (peer.pace, peer.next, peer.matched);
        if now_pace != pace {
            self.trace(|_| Kind::ChangedPace {
                peer: from,
                pace: now_pace,
                next,
            });
        }
        if to > matched {
            self.trace(|_| Kind::Matched { peer: from, to });
            if lease_blocked {
                self.trace_lease_regained();
            }
            // Usually a majority has acknowledged it before this peer does.
            if to > self.commit {
                self.advance_commit();
            }
        }
    }

    /// Whether a refusal proves that the peer has lost entries it had acknowledged (trap R5).
    /// Replies of one round may overtake each other, so only a refusal from a later round proves
    /// it. The leader does not search for a common log again, as after a mere conflict, because the
    /// next reply would be no more reliable. The peer counts as suspect and should be replaced
    /// (D9), and its copies no longer help to commit anything.
    fn broke_promise(&mut self, from: NodeId, round: Round, probe: LogId) -> bool {
        let peer = self.peer(from);
        let broken = probe.index <= peer.matched && round > peer.matched_in;
        if broken {
            peer.broke_promise = true;
            self.ignore(from, IgnoreReason::BrokenPromise);
        }
        broken
    }

    pub(crate) fn on_refused(&mut self, from: NodeId, probe: LogId, hint: LogId) {
        let peer = self.peer(from);
        let matched = peer.matched;
        let relevant = match peer.pace {
            Pace::Probe => probe.index == peer.next.prev(),
            Pace::Replicate => probe.index > matched,
            Pace::Snapshot => false,
        };
        if !relevant {
            return self.ignore(from, IgnoreReason::TooLate);
        }
        let (base, limit) = (self.log.base(), hint.index.min(probe.index.prev()));
        // The logs meet at a position that our log no longer has.
        if limit < base.index && matched < base.index {
            return self.send_snapshot(from);
        }
        // Both sides skip whole terms: at most one probe for each (trap R9).
        let meet = self.log.meeting_point(limit, hint.term);
        let peer = self.peer(from);
        peer.start_probing(meet.index.next(), base.index.next());
        let next = peer.next;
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
            .expect("the caller looked it up")
    }
}

/// What all appends of one drain have in common.
#[derive(Clone, Copy)]
struct AppendHeader {
    round: Round,
    commit: Index,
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
    let (lane, meta) = (peer.lane, meta.into());
    Body::SnapshotOffer { lane, round, meta }
}

/// One append, recorded in the peer's progress.
#[inline(always)]
fn append(peer: &mut Progress, header: AppendHeader, prev: LogId, entries: Entries) -> Body {
    let round = header.round;
    let cap = if header.uncapped {
        Index::LAST
    } else {
        peer.matched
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
        standing: header.proof.standing_for(peer),
    }
}
