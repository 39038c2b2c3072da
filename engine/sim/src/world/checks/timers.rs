//! Timer checks: when a node resets its election timer, whom it votes for, and when a leader must
//! step down.
//!
//! Paper 5.2 and Figure 2: a follower campaigns after an election timeout in which it has neither
//! heard from the current leader nor voted. Nothing else may reset the timer, or a node that cannot
//! win could block the nodes that can. Every message from the leader must reset it (pitfall E8).

use super::leader::RejectionContext;
use super::{Check, Checks, quiet_period};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, Deadline, Entry, LogId, Message, NodeId, Raft, Span, Time, WriteSeq};
use std::collections::VecDeque;

/// An incoming message's kind, and the receiver's state before processing it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    from: NodeId,
    term: u64,
    kind: MessageKind,
    /// Whether the message is part of a leadership transfer.
    is_transfer: bool,
    /// The receiver's role.
    role: Role,
    /// The receiver's currentTerm and votedFor.
    old_term_and_vote: (u64, Option<NodeId>),
    /// The receiver's election timer; `None` for a leader.
    old_timer: Option<Deadline>,
    /// Set if the message rejects an AppendEntries request.
    rejection: Option<RejectionContext>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessageKind {
    /// AppendEntries or the offer of a snapshot, which only a leader sends.
    Leader,
    /// RequestVote, with the candidate's last log entry.
    Vote(LogId),
    PreVote(LogId),
    AppendReply,
    Other,
}

impl Arrival {
    /// Called before the message is processed.
    pub fn new(raft: &Raft, message: &Message) -> Arrival {
        let view = raft.view();
        let kind = match &message.body {
            // A message from another cluster, or with gaps between its entries, is invalid. It does
            // not count as contact with a leader.
            _ if message.cluster != view.config().cluster => MessageKind::Other,
            Body::Append { prev, entries, .. } if !are_contiguous(*prev, entries) => {
                MessageKind::Other
            }
            Body::Append { .. } | Body::SnapshotOffer { .. } => MessageKind::Leader,
            Body::Vote { last, .. } => MessageKind::Vote(*last),
            Body::PreVote { last, .. } => MessageKind::PreVote(*last),
            Body::AppendReply { .. } => MessageKind::AppendReply,
            _ => MessageKind::Other,
        };
        Arrival {
            from: message.from,
            term: message.term.0,
            kind,
            is_transfer: quiet_period::is_transfer(message),
            role: view.role(),
            old_term_and_vote: (view.term().0, view.vote()),
            old_timer: view.election(),
            rejection: RejectionContext::new(view, message),
        }
    }
}

/// Whether the entries follow `prev` without gaps, as a leader's always do (pitfall R7).
fn are_contiguous(prev: LogId, entries: &[Entry]) -> bool {
    let indexes = (1..).map(|offset| prev.index.plus(offset));
    let mut pairs = entries.iter().zip(indexes);
    pairs.all(|(entry, index)| Some(entry.id.index) == index)
}

/// A write that the node has submitted to its disk, with times on the node's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingWrite {
    seq: WriteSeq,
    submitted_at: Time,
    /// How long the disk has since stood idle, because the node was frozen.
    idle: Span,
}

/// A node's pending writes, oldest first.
pub(super) type PendingWrites = VecDeque<PendingWrite>;

impl Checks {
    /// A message is about to be processed.
    pub fn on_arrival(&mut self, arrival: &Arrival) {
        self.set_transferring(arrival.is_transfer);
    }

    /// A message was processed at local time `now`. The election timer must have been reset if the
    /// message came from the leader or won this node's vote, and must be untouched otherwise.
    pub fn on_handled(&mut self, raft: &Raft, now: Time, arrival: Arrival) {
        // A message of a leadership transfer exempts its receiver from the ban on voting and
        // campaigning during a leader's lease. That exemption ends with the message.
        self.set_transferring(false);
        let view = raft.view();
        let is_current_term = arrival.term == view.term().0;
        // On slow disks, a leader stays while its transfer's target writes the next term.
        let is_from_target = view.has_adaptive_timeouts()
            && arrival.kind == MessageKind::AppendReply
            && arrival.term == view.term().0 + 1
            && view
                .transfer()
                .is_some_and(|transfer| transfer.sent && transfer.to == arrival.from);
        if is_current_term || is_from_target {
            self.on_peer_contact(view.id(), arrival.from, now);
        }
        if let Some(rejection) = arrival.rejection {
            self.check_backtracking(raft, rejection);
        }
        let is_from_leader = arrival.kind == MessageKind::Leader
            && is_current_term
            && view.leader() == Some(arrival.from);
        if is_from_leader {
            // The leader's lease, if leases are enabled, relies on this node neither voting nor
            // campaigning for an election timeout from now.
            self.start_quiet_period(raft, now);
            // A learner may campaign only to break an election deadlock. Now that there is a
            // leader, that permission ends.
            self.blocking_learners.remove(&view.id());
            self.end_back_off(view.id());
        }
        if let MessageKind::Vote(candidate_last) | MessageKind::PreVote(candidate_last) =
            arrival.kind
        {
            self.on_vote_request(raft, candidate_last);
        }
        // A leader has no election timer. A timer's `set` is the time of its last reset.
        let (Some(old_timer), Some(new_timer)) = (arrival.old_timer, view.election()) else {
            return;
        };
        if is_from_leader && new_timer.set != now {
            let detail = format!(
                "{} heard from its leader {}, but last reset its timer at {:?}",
                view.id(),
                arrival.from,
                new_timer.set
            );
            return self.fail(Check::ElectionTimer, detail);
        }
        // With adaptive timeouts, a new term may extend the running timer, but not restart it.
        let (old_term, _) = arrival.old_term_and_vote;
        let was_timer_extended = view.has_adaptive_timeouts()
            && view.term().0 > old_term
            && new_timer.set == old_timer.set
            && new_timer.due > old_timer.due;
        // If the message is a RequestVote, and this node's vote in the current term went to its
        // sender, take the sender's last log entry.
        let chosen_candidate_last = match arrival.kind {
            MessageKind::Vote(candidate_last)
                if is_current_term && view.vote() == Some(arrival.from) =>
            {
                Some(candidate_last)
            }
            _ => None,
        };
        // A vote must not go to a candidate whose log is behind. votedFor does not show that this
        // request was granted, because an earlier request from the same candidate may have set it.
        // A reset of the election timer does show it.
        let was_timer_reset = old_timer != new_timer && !was_timer_extended;
        if let Some(candidate_last) = chosen_candidate_last
            && was_timer_reset
            && candidate_last < view.last()
        {
            let id = view.id();
            let own_last = view.last();
            let to = arrival.from;
            let detail = format!(
                "{id} votes for {to}, whose log ends at {candidate_last}, before {own_last}"
            );
            self.fail(Check::CompleteLog, detail);
        }
        let voted_for_sender = chosen_candidate_last.is_some();
        // A new vote must reset the timer. A repeated vote may.
        let is_new_vote =
            voted_for_sender && arrival.old_term_and_vote != (view.term().0, view.vote());
        if is_new_vote && new_timer.set != now {
            let id = view.id();
            let to = arrival.from;
            let set = new_timer.set;
            let detail = format!("{id} voted for {to}, but last reset its timer at {set:?}");
            return self.fail(Check::ElectionTimer, detail);
        }
        // With leader leases, a node that has just voted must not vote or campaign for a while.
        if voted_for_sender && new_timer.set == now {
            self.start_quiet_period(raft, now);
        }
        // Any other timer change is allowed only if the node has just become a candidate.
        let campaigns = view.role() == Role::Candidate && arrival.role != Role::Candidate;
        if was_timer_reset && !is_from_leader && !voted_for_sender && !campaigns {
            let detail = format!(
                "{} must not reset its election timer {old_timer:?} on {arrival:?}",
                view.id()
            );
            self.fail(Check::ElectionTimer, detail);
        }
    }

    fn pending_writes(&mut self, node: u64) -> &mut PendingWrites {
        let node_index = node as usize - 1;
        if self.pending_writes.len() <= node_index {
            self.pending_writes
                .resize_with(node_index + 1, VecDeque::new);
        }
        &mut self.pending_writes[node_index]
    }

    /// Records a write submitted to the disk.
    pub(super) fn on_write(&mut self, node: u64, now: Time, seq: WriteSeq) {
        self.pending_writes(node).push_back(PendingWrite {
            seq,
            submitted_at: now,
            idle: Span(0),
        });
    }

    /// The disk had finished its fsync, and then waited this long for its frozen node.
    pub fn on_disk_idle(&mut self, node: u64, idle: Span) {
        for write in self.pending_writes(node) {
            write.idle = Span(write.idle.0 + idle.0);
        }
    }

    /// A node learns that all its writes up to `seq` are durable.
    pub fn on_persisted(&mut self, node: u64, seq: WriteSeq) {
        if let Some(&oldest) = self.pending_writes(node).front()
            && oldest.seq <= seq
        {
            self.on_write_completed(node, oldest.submitted_at + oldest.idle);
        }
        let pending_writes = self.pending_writes(node);
        while pending_writes.front().is_some_and(|write| write.seq <= seq) {
            pending_writes.pop_front();
        }
    }

    /// Forgets a crashed node's pending writes.
    pub(super) fn clear_pending_writes(&mut self, node: u64) {
        self.pending_writes(node).clear();
    }

    /// A leader whose oldest pending write has waited for a whole election timeout cannot make
    /// progress, so it must have started to transfer its leadership (pitfall D8). With adaptive
    /// timeouts, it may wait until the other voters have proved faster.
    pub(super) fn check_stalled_leader(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        // If one of the leader's timers is due, the leader has not had the chance to react yet.
        if view.role() != Role::Leader || raft.deadline() <= now {
            return;
        }
        let limit = view.config().timing.election_max;
        let oldest = self
            .pending_writes(view.id().0)
            .front()
            .map(|write| write.submitted_at);
        let Some(since) = oldest.filter(|since| now.since(*since) >= limit) else {
            return;
        };
        if view.has_adaptive_timeouts() && !self.is_outpaced(view.id(), now, limit) {
            return;
        }
        let members = view.membership().map(|membership| &membership.members);
        let mut voters = members
            .into_iter()
            .flat_map(|members| members.voters.iter().chain(&members.outgoing));
        // If the leader is the only voter, no other node could take over.
        let has_other_voters = voters.any(|voter| *voter != view.id());
        if has_other_voters && view.transfer().is_none() {
            let detail = format!(
                "{} still leads, although its disk has been stalled since {since:?}",
                view.id()
            );
            self.fail(Check::LeaderStepsDown, detail);
        }
    }
}
