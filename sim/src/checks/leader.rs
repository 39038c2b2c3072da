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
    /// The leader's term and the index of its membership entry.
    of: (u64, Index),
    since: Time,
    /// When the leader last heard from each peer, in local time.
    heard: BTreeMap<NodeId, Time>,
    /// The newest catch-up round of each future voter.
    rounds: BTreeMap<NodeId, TimedRound>,
}

/// A catch-up round of a future voter.
#[derive(Clone, Copy, Debug)]
struct TimedRound {
    /// The ticket of the membership change.
    by: Option<Ticket>,
    number: u64,
    goal: Index,
    began: Time,
    took: Option<Span>,
}

/// The leader's view of a peer at the time the peer's AppendEntries rejection arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RejectionContext {
    peer: Peer,
    probe: LogId,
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
        let (peer, probe, hint) = (peer(view, message.from)?, *probe, *hint);
        Some(RejectionContext { peer, probe, hint })
    }
}

fn peer(view: View, id: NodeId) -> Option<Peer> {
    let peers = view.peers();
    peers.into_iter().find(|peer| peer.id == id)
}

impl Checks {
    fn leader_state(&mut self, node: NodeId) -> &mut LeaderState {
        let at = node.0 as usize - 1;
        if self.leader_states.len() <= at {
            self.leader_states.resize_with(at + 1, LeaderState::default);
        }
        &mut self.leader_states[at]
    }

    /// Records that a node received a message in its current term.
    pub(super) fn in_touch(&mut self, own: NodeId, from: NodeId, now: Time) {
        self.leader_state(own).heard.insert(from, now);
    }

    /// After a drain, a leader with no overdue deadline must have heard from a majority of each
    /// voter set within an election timeout (thesis 6.2, pitfall M4).
    pub(super) fn in_touch_to_lead(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        let (own, limit) = (view.id(), view.config().timing.election_max);
        let Some(membership) = view.membership().filter(|_| view.role() == Role::Leader) else {
            return;
        };
        let (of, quorum) = (
            (view.term().0, membership.index()),
            Quorum::of(&membership.members),
        );
        let leader_state = self.leader_state(own);
        if leader_state.of.0 != of.0 {
            leader_state.rounds.clear();
        }
        if leader_state.of != of {
            (leader_state.of, leader_state.since) = (of, now);
        }
        leader_state.follow_rounds(view, now);
        if view.check_quorum().is_none() || raft.deadline() <= now {
            return;
        }
        let since = leader_state.since;
        let last = |node: NodeId| {
            leader_state
                .heard
                .get(&node)
                .map_or(since, |heard| since.max(*heard))
        };
        if !quorum.majority(|node| node == own || now.since(last(node)) < limit) {
            let heard = &leader_state.heard;
            let detail = format!("{own} still leads {quorum} at {now:?}; it heard {heard:?}");
            self.fail(Check::FitToLead, detail);
        }
    }

    /// A leader whose log ended before `end` has appended a membership with a new voter. The new
    /// voter must have caught up in a round shorter than an election timeout, or have the whole log
    /// (M8). A round that was never observed began and ended within one drain.
    pub(super) fn too_slow(&self, view: View, node: NodeId, end: Index, now: Time) -> bool {
        let matched = peer(view, node).map_or(Index(0), |peer| peer.matched);
        let by = view.change().map(|change| change.ticket);
        let leader_state = self.leader_states.get(view.id().0 as usize - 1);
        let round = leader_state.and_then(|leader_state| leader_state.rounds.get(&node));
        let Some(round) = round.filter(|round| by == Some(round.by)) else {
            return false;
        };
        let took = round.end(matched, now).took;
        matched < end && took.is_none_or(|took| took >= view.config().timing.election_min)
    }

    /// A leader has accepted a command: its uncommitted log must stay within the size limit, unless
    /// that command is the only uncommitted entry (pitfall C5).
    pub(super) fn bounded(&mut self, raft: &Raft, bound: u64) {
        let view = raft.view();
        let (from, last) = (view.commit().next(), view.last().index);
        let entries = raft.entries(from, last);
        let bytes: u64 = entries.clone().map(|entry| entry.size()).sum();
        let newest = entries.clone().next_back();
        let is_command = newest.is_some_and(|newest| matches!(newest.body, EntryBody::Command(_)));
        if is_command && from < last && bytes > bound {
            let detail = format!(
                "{} has {bytes} bytes from {from} on that are not committed, and may have {bound}",
                view.id()
            );
            self.fail(Check::BoundedLog, detail);
        }
    }

    /// Checks backtracking after an AppendEntries rejection. While probing, only the rejection of
    /// the last probe counts (pitfall R10). The leader must skip back to an entry whose term is at
    /// most the peer's hinted term. Otherwise it would need a round trip for each entry of a term
    /// that the peer lacks (pitfall R9).
    pub(super) fn check_backtracking(&mut self, raft: &Raft, before: RejectionContext) {
        let view = raft.view();
        let RejectionContext {
            peer: was,
            probe,
            hint,
        } = before;
        let place = |peer: &Peer| (peer.pace, peer.next, peer.in_flight);
        let Some(now) = peer(view, was.id).filter(|now| place(now) != place(&was)) else {
            return;
        };
        let next = now.next;
        let describe = |what: &str| {
            let (own, peer) = (view.id(), was.id);
            format!(
                "{own} continues at {next} with {peer}, which rejected {probe} for {hint}: {what}"
            )
        };
        if was.pace == Pace::Probe && probe.index != was.next.prev() {
            let detail = describe(&format!("its last probe was {}", was.next.prev()));
            return self.fail(Check::Backtracking, detail);
        }
        let must = now.matched.next().max(view.first());
        let term = view.term_at(next.prev());
        let newer = next > must && term.is_some_and(|term| term > hint.term);
        if now.pace == Pace::Probe && (newer || hint.term > probe.term) {
            let detail = describe(&format!("the entry before is of {term:?}"));
            self.fail(Check::Backtracking, detail);
        }
    }
}

impl LeaderState {
    fn follow_rounds(&mut self, view: View, now: Time) {
        let Some(change) = view.change() else {
            return self.rounds.clear();
        };
        let by = change.ticket;
        for (node, number, goal) in change.rounds {
            let fresh = TimedRound {
                by,
                number,
                goal,
                began: now,
                took: None,
            };
            let round = self.rounds.entry(node).or_insert(fresh);
            if (round.by, round.number, round.goal) != (by, number, goal) {
                *round = fresh;
            }
            let matched = peer(view, node).map_or(Index(0), |peer| peer.matched);
            *round = round.end(matched, now);
        }
    }
}

impl TimedRound {
    /// Returns this round, marked as complete if `matched` has reached its goal.
    fn end(self, matched: Index, now: Time) -> TimedRound {
        let took = (matched >= self.goal).then(|| now.since(self.began));
        TimedRound {
            took: self.took.or(took),
            ..self
        }
    }
}
