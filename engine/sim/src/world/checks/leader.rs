//! Leader checks. A leader may lead only while it hears from a quorum, accept commands only while
//! they commit, promote only learners that keep up, and backtrack only as far as needed.
//!
//! The configuration bounds each of these. The checks recompute the values from the node's inputs
//! and outputs instead of trusting its counters (thesis 4.2.1, 6.2, 10.2.2).

use super::quorum::Quorum;
use super::{Check, Checks};
use raftwerk_core::trace::{Pace, Role};
use raftwerk_core::{
    AppendResult, Body, EntryBody, Index, LogId, Message, NodeId, Peer, Raft, Span, Ticket, Time,
    View,
};
use std::collections::BTreeMap;

/// The checker's state for one leader.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderState {
    term: u64,
    /// The index of the leader's membership entry.
    membership_index: Index,
    /// When `term` or `membership_index` last changed. From then on, the leader has a whole
    /// election timeout in which to hear from a quorum.
    timeout_start: Time,
    /// When the leader last heard from each peer, in local time.
    last_contact: BTreeMap<NodeId, Time>,
    /// The newest catch-up round of each future voter.
    catch_up_rounds: BTreeMap<NodeId, TimedRound>,
}

/// A catch-up round (thesis 4.2.1), in which a learner that is to become a voter fetches all
/// entries that the leader had when the round began.
#[derive(Clone, Copy, Debug)]
struct TimedRound {
    /// The request ID of the membership change; `None` if the autopilot made it.
    ticket: Option<Ticket>,
    /// Distinguishes the consecutive rounds of one learner.
    number: u64,
    /// The round is complete when the peer's matchIndex reaches this.
    target_index: Index,
    started_at: Time,
    /// `None` until the round is complete.
    duration: Option<Span>,
    /// With adaptive timeouts: whether the peer had every committed entry when the round ended.
    kept_pace: bool,
}

/// The leader's view of a peer at the time the peer's AppendEntries rejection arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RejectionContext {
    peer: Peer,
    /// The prevLogIndex and prevLogTerm of the rejected request.
    probe: LogId,
    /// The entry at which the peer suggests to continue.
    hint: LogId,
}

impl RejectionContext {
    /// Called before the message is processed.
    pub fn new(view: View, message: &Message) -> Option<RejectionContext> {
        let Body::AppendReply {
            result: AppendResult::Refused { probe, hint },
            ..
        } = &message.body
        else {
            return None;
        };
        let peer = peer(view, message.from)?;
        let probe = *probe;
        let hint = *hint;
        Some(RejectionContext { peer, probe, hint })
    }
}

fn peer(view: View, id: NodeId) -> Option<Peer> {
    let peers = view.peers();
    peers.into_iter().find(|peer| peer.id == id)
}

impl Checks {
    fn leader_state(&mut self, node: NodeId) -> &mut LeaderState {
        let node_index = node.0 as usize - 1;
        if self.leader_states.len() <= node_index {
            self.leader_states
                .resize_with(node_index + 1, LeaderState::default);
        }
        &mut self.leader_states[node_index]
    }

    /// Records that a node received a message in its current term or, with adaptive timeouts, a
    /// hint that one is in transit.
    pub fn on_peer_contact(&mut self, leader: NodeId, from: NodeId, now: Time) {
        self.leader_state(leader).last_contact.insert(from, now);
    }

    /// With adaptive timeouts, a node's own pause counts against neither its peers nor its disk.
    pub fn on_resumed(&mut self, node: NodeId, pause: Span) {
        let leader_state = self.leader_state(node);
        let contacts = leader_state.last_contact.values_mut();
        for since in contacts.chain([&mut leader_state.timeout_start]) {
            *since = *since + pause;
        }
        self.postpone_resignation(node, pause);
    }

    /// Checks that a leader steps down when it loses contact with its quorum: it must have heard
    /// from a majority of each voter set within an election timeout (thesis 6.2, pitfall M4). Also
    /// updates the timing of catch-up rounds. Call this after handling all of the node's outputs.
    pub(super) fn check_quorum_contact(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        let leader = view.id();
        let timeout = view.config().timing.election_max;
        let Some(membership) = view.membership().filter(|_| view.role() == Role::Leader) else {
            return;
        };
        let term = view.term().0;
        let quorum = Quorum::of(&membership.members);
        let leader_state = self.leader_state(leader);
        let is_new_term = leader_state.term != term;
        if is_new_term {
            leader_state.catch_up_rounds.clear();
        }
        // A new term or membership restarts the timeout.
        if is_new_term || leader_state.membership_index != membership.index() {
            leader_state.term = term;
            leader_state.membership_index = membership.index();
            leader_state.timeout_start = now;
        }
        leader_state.update_catch_up_rounds(view, now);
        // The leader need not step down if check-quorum is disabled, or if one of its timers is due
        // and it has not had the chance to react yet.
        if view.check_quorum().is_none() || raft.deadline() <= now {
            return;
        }
        // Every peer counts as contacted when the leader's term or membership last changed.
        let timeout_start = leader_state.timeout_start;
        let contact_time = |node: NodeId| {
            leader_state
                .last_contact
                .get(&node)
                .map_or(timeout_start, |contact| timeout_start.max(*contact))
        };
        if !quorum.majority(|node| node == leader || now.since(contact_time(node)) < timeout) {
            let last_contact = &leader_state.last_contact;
            let detail = format!(
                "{leader} still leads {quorum} at {now:?}; its last contacts are {last_contact:?}"
            );
            self.fail(Check::LeaderStepsDown, detail);
        }
    }

    /// Whether a leader whose log ended at `last_index` promoted `node` too early. A new voter must
    /// have the whole log, or have finished its last catch-up round (thesis 4.2.1) in less than an
    /// election timeout (pitfall M8). With adaptive timeouts, a slower round is enough if it left
    /// the voter with every committed entry.
    pub(super) fn is_promoted_too_early(
        &self,
        view: View,
        node: NodeId,
        last_index: Index,
        now: Time,
    ) -> bool {
        let matched = peer(view, node).map_or(Index(0), |peer| peer.matched);
        // Ignore a round that is left from an earlier membership change. A change is identified by
        // its ticket, the ID of the request that started it.
        let ticket = view.change().map(|change| change.ticket);
        let leader_state = self.leader_states.get(view.id().0 as usize - 1);
        let round = leader_state.and_then(|leader_state| leader_state.catch_up_rounds.get(&node));
        let Some(round) = round.filter(|round| ticket == Some(round.ticket)) else {
            // Rounds are recorded only between two batches of the leader's outputs. An unrecorded
            // round began and ended within one batch, so it was fast enough.
            return false;
        };
        // The duration is `None` while the round is unfinished.
        let round = round.update(view, matched, now);
        let is_slow = |duration| duration >= view.config().timing.election_min;
        matched < last_index && !round.kept_pace && round.duration.is_none_or(is_slow)
    }

    /// A leader has accepted a command: its uncommitted log must stay within the size limit, unless
    /// that command is the only uncommitted entry (pitfall C5).
    pub(super) fn check_uncommitted_limit(&mut self, raft: &Raft, limit: u64) {
        let view = raft.view();
        let from = view.commit().next();
        let last = view.last().index;
        let entries = raft.entries(from, last);
        let bytes: u64 = entries.clone().map(|entry| entry.size()).sum();
        let newest = entries.clone().next_back();
        let is_command = newest.is_some_and(|newest| matches!(newest.body, EntryBody::Command(_)));
        if is_command && from < last && bytes > limit {
            let detail = format!(
                "{} has {bytes} uncommitted bytes from index {from} on; the limit is {limit}",
                view.id()
            );
            self.fail(Check::BoundedLog, detail);
        }
    }

    /// Checks how a leader has changed nextIndex after a peer rejected an AppendEntries. `probe` is
    /// the rejected prevLogIndex and prevLogTerm, and `hint` is the entry at which the peer
    /// suggests to continue.
    ///
    /// - While the leader searches for a matching entry, it must ignore every rejection except that
    ///   of its latest request (pitfall R10).
    /// - The leader must skip back to an entry whose term is at most the hint's. Otherwise it would
    ///   need a round trip for each entry of a term that the peer lacks (pitfall R9).
    /// - The leader must not follow a hint whose term is above the probe's.
    pub(super) fn check_backtracking(&mut self, raft: &Raft, before: RejectionContext) {
        let view = raft.view();
        let RejectionContext {
            peer: peer_before,
            probe,
            hint,
        } = before;
        // `pace` is the peer's replication state. In `Pace::Probe`, the leader sends one request at
        // a time to find the last entry that the two logs share.
        let progress = |peer: &Peer| (peer.pace, peer.next, peer.in_flight);
        let has_changed = |peer: &Peer| progress(peer) != progress(&peer_before);
        let Some(peer_after) = peer(view, peer_before.id).filter(has_changed) else {
            // The leader ignored the rejection.
            return;
        };
        let next = peer_after.next;
        let describe = |problem: &str| {
            let leader = view.id();
            let peer = peer_before.id;
            format!(
                "{leader} continues at {next} with {peer}, which rejected {probe} for {hint}: {problem}"
            )
        };
        // While probing, the leader may react only to the rejection of its latest request, whose
        // prevLogIndex was nextIndex - 1.
        if peer_before.pace == Pace::Probe && probe.index != peer_before.next.prev() {
            let detail = describe(&format!("its last probe was {}", peer_before.next.prev()));
            return self.fail(Check::Backtracking, detail);
        }
        // nextIndex cannot go below matchIndex + 1, or into the compacted prefix.
        let lowest_next = peer_after.matched.next().max(view.first());
        let prev_term = view.term_at(next.prev());
        // The leader stopped too early if it could go back further, and the entry before nextIndex
        // still has a later term than the follower's hint.
        let stopped_early = next > lowest_next && prev_term.is_some_and(|term| term > hint.term);
        // A correct follower's hint never has a later term than the rejected prevLogTerm, so the
        // leader should have ignored such a hint.
        let followed_invalid_hint = hint.term > probe.term;
        if peer_after.pace == Pace::Probe && (stopped_early || followed_invalid_hint) {
            let detail = describe(&format!(
                "the entry before nextIndex has term {prev_term:?}"
            ));
            self.fail(Check::Backtracking, detail);
        }
    }
}

impl LeaderState {
    /// Starts timing each catch-up round that the leader has begun, and completes finished ones.
    fn update_catch_up_rounds(&mut self, view: View, now: Time) {
        let Some(change) = view.change() else {
            return self.catch_up_rounds.clear();
        };
        // In a catch-up round, a future voter must fetch the log up to `target_index`. `ticket`
        // identifies the membership change, and `number` the round within it.
        let ticket = change.ticket;
        for (node, number, target_index) in change.rounds {
            let new_round = TimedRound {
                ticket,
                number,
                target_index,
                started_at: now,
                duration: None,
                kept_pace: false,
            };
            let round = self.catch_up_rounds.entry(node).or_insert(new_round);
            if (round.ticket, round.number, round.target_index) != (ticket, number, target_index) {
                *round = new_round;
            }
            let matched = peer(view, node).map_or(Index(0), |peer| peer.matched);
            *round = round.update(view, matched, now);
        }
    }
}

impl TimedRound {
    /// Returns this round, with its duration set if the peer's matchIndex has reached the target.
    fn update(self, view: View, matched: Index, now: Time) -> TimedRound {
        if self.duration.is_some() || matched < self.target_index {
            return self;
        }
        TimedRound {
            duration: Some(now.since(self.started_at)),
            kept_pace: view.has_adaptive_timeouts() && matched >= view.commit(),
            ..self
        }
    }
}
