//! Timer checks: when a node resets its election timer, whom it votes for, and when a leader must
//! step down.
//!
//! Paper 5.2 and Figure 2: a follower campaigns after an election timeout in which it has neither
//! heard from the current leader nor voted. Nothing else may reset the timer, or a node that cannot
//! win could block the nodes that can. Every message from the leader must reset it (pitfall E8).

use super::leader::RejectionContext;
use super::{Check, Checks, quiet_period};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, Deadline, Entry, LogId, Message, NodeId, Raft, Time, WriteSeq};
use std::collections::VecDeque;

/// An incoming message's kind, and the receiver's state before processing it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    from: NodeId,
    term: u64,
    what: MessageKind,
    handed: bool,
    role: Role,
    /// The receiver's currentTerm and votedFor.
    ballot: (u64, Option<NodeId>),
    was: Option<Deadline>,
    refused: Option<RejectionContext>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessageKind {
    /// Only a leader sends this.
    Leader,
    /// RequestVote, with the candidate's last log entry.
    Vote(LogId),
    PreVote(LogId),
    Other,
}

impl Arrival {
    /// Called before the message is processed.
    pub fn new(raft: &Raft, message: &Message) -> Arrival {
        let view = raft.view();
        let what = match &message.body {
            _ if message.cluster != view.config().cluster => MessageKind::Other,
            Body::Append { prev, entries, .. } if !follow(*prev, entries) => MessageKind::Other,
            Body::Append { .. } | Body::SnapshotOffer { .. } => MessageKind::Leader,
            Body::Vote { last, .. } => MessageKind::Vote(*last),
            Body::PreVote { last, .. } => MessageKind::PreVote(*last),
            _ => MessageKind::Other,
        };
        Arrival {
            from: message.from,
            term: message.term.0,
            what,
            handed: quiet_period::is_transfer(message),
            role: view.role(),
            ballot: (view.term().0, view.vote()),
            was: view.election(),
            refused: RejectionContext::new(view, message),
        }
    }
}

/// Whether the entries follow `prev` without gaps, as a leader's always do (pitfall R7).
fn follow(prev: LogId, entries: &[Entry]) -> bool {
    let places = (1..).map(|place| prev.index.plus(place));
    let mut pairs = entries.iter().zip(places);
    pairs.all(|(entry, place)| Some(entry.id.index) == place)
}

/// A node's pending writes, as (sequence number, local submission time).
pub(super) type Writing = VecDeque<(WriteSeq, Time)>;

impl Checks {
    /// A message is about to be processed.
    pub fn on_arrival(&mut self, arrival: &Arrival) {
        self.set_transferring(arrival.handed);
    }

    /// A message was processed at local time `now`.
    pub fn on_handled(&mut self, raft: &Raft, now: Time, arrival: Arrival) {
        self.set_transferring(false);
        let view = raft.view();
        let own_term = arrival.term == view.term().0;
        if own_term {
            self.in_touch(view.id(), arrival.from, now);
        }
        if let Some(refused) = arrival.refused {
            self.check_backtracking(raft, refused);
        }
        let spoke =
            arrival.what == MessageKind::Leader && own_term && view.leader() == Some(arrival.from);
        if spoke {
            self.start_quiet_period(raft, now);
            self.blockers.remove(&view.id());
        }
        if let MessageKind::Vote(theirs) | MessageKind::PreVote(theirs) = arrival.what {
            self.on_vote_request(raft, theirs);
        }
        let (Some(was), Some(is)) = (arrival.was, view.election()) else {
            return;
        };
        if spoke && is.set != now {
            let detail = format!(
                "{} hears its leader {} and waits since {:?}",
                view.id(),
                arrival.from,
                is.set
            );
            return self.fail(Check::ElectionTimer, detail);
        }
        let asked = match arrival.what {
            MessageKind::Vote(theirs) if own_term && view.vote() == Some(arrival.from) => {
                Some(theirs)
            }
            _ => None,
        };
        // A node that was asked for a vote, voted for the candidate, and restarted its timer has
        // just voted.
        if let Some(theirs) = asked.filter(|theirs| was != is && *theirs < view.last()) {
            let (id, mine, to) = (view.id(), view.last(), arrival.from);
            let detail = format!("{id}, log up to {mine}, votes for {to}, log up to {theirs}");
            self.fail(Check::CompleteLog, detail);
        }
        let voted = asked.is_some();
        if voted && arrival.ballot != (view.term().0, view.vote()) && is.set != now {
            let (id, to, set) = (view.id(), arrival.from, is.set);
            let detail = format!("{id} gives {to} its vote and waits since {set:?}");
            return self.fail(Check::ElectionTimer, detail);
        }
        if voted && is.set == now {
            self.start_quiet_period(raft, now);
        }
        let campaigns = view.role() == Role::Candidate && arrival.role != Role::Candidate;
        if was != is && !spoke && !voted && !campaigns {
            let detail = format!(
                "{} puts its election off from {was:?} for {arrival:?}",
                view.id()
            );
            self.fail(Check::ElectionTimer, detail);
        }
    }

    fn writing(&mut self, node: u64) -> &mut Writing {
        let at = node as usize - 1;
        if self.writing.len() <= at {
            self.writing.resize_with(at + 1, VecDeque::new);
        }
        &mut self.writing[at]
    }

    /// Records a write submitted to the disk.
    pub(super) fn on_write(&mut self, node: u64, now: Time, seq: WriteSeq) {
        self.writing(node).push_back((seq, now));
    }

    /// A node learns that all its writes up to `seq` are durable.
    pub fn on_persisted(&mut self, node: u64, seq: WriteSeq) {
        let writing = self.writing(node);
        while writing.front().is_some_and(|(other, _)| *other <= seq) {
            writing.pop_front();
        }
    }

    /// Forgets a crashed node's pending writes.
    pub(super) fn no_writes(&mut self, node: u64) {
        self.writing(node).clear();
    }

    /// A node was drained. If a leader has no overdue deadline and its disk has finished nothing
    /// for an election timeout, it must be transferring leadership (pitfall D8).
    pub(super) fn fit_to_lead(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        if view.role() != Role::Leader || raft.deadline() <= now {
            return;
        }
        let limit = view.config().timing.election_max;
        let oldest = self.writing(view.id().0).front().map(|(_, since)| *since);
        let Some(since) = oldest.filter(|since| now.since(*since) >= limit) else {
            return;
        };
        let members = view.membership().map(|now| &now.members);
        let mut voters = members
            .into_iter()
            .flat_map(|m| m.voters.iter().chain(&m.outgoing));
        // If it is the only voter, no other node could take over.
        let others = voters.any(|voter| *voter != view.id());
        if others && view.transfer().is_none() {
            let detail = format!(
                "{} still leads, although its disk hangs since {since:?}",
                view.id()
            );
            self.fail(Check::FitToLead, detail);
        }
    }
}
