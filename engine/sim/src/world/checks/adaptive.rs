//! The bounds that apply with adaptive timeouts: how far an election timer may back off, and how
//! long a leader may wait for its disk.
//!
//! Both are derived from a node's terms, log and simulated disk, independently of its own counters.

use super::{Check, Checks};
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, NodeId, Raft, Span, Time, Timing};
use std::collections::VecDeque;

/// How often the election timeout may double.
const MAX_DOUBLINGS: u32 = 5;
/// A leader may wait this many times as long for its disk as the other voters took to commit.
const SLOW_DISK_RATIO: u64 = 4;
/// In maximum election timeouts: how long a leader may wait for a disk that completes no write, and
/// how much a leadership transfer may add to an election timer.
const HUNG_DISK_TIMEOUTS: u64 = 8;

/// The checker's state for one running node.
#[derive(Clone, Debug, Default)]
pub(super) struct AdaptiveState {
    /// The terms that the node has entered since it started, led or heard from a leader.
    leaderless_terms: u32,
    /// Whether it has taken part in a leadership transfer since then.
    is_in_transfer: bool,
    /// Since when its disk has had an append to store, and has completed no write.
    waiting_since: Time,
    /// When the write that has just completed would have begun, had the disk never stood idle.
    completed_write: Option<Time>,
    /// How long the simulated disk took for the latest completed write.
    sync_latency: Span,
    /// On a leader, its appends that are not on its own disk yet, oldest first.
    unsynced: VecDeque<Append>,
}

#[derive(Clone, Copy, Debug)]
struct Append {
    last: Index,
    at: Time,
    is_committed: bool,
    /// When the other voters have proved much faster.
    deadline: Time,
}

/// The election timeout at the end of the back-off.
pub(crate) fn longest_timeout(timing: &Timing) -> Span {
    Span(timing.election_max.0 << MAX_DOUBLINGS)
}

impl Checks {
    /// The election timeout may double only with each leaderless term after the first, and a
    /// leadership transfer may extend it. Call this after every input.
    pub(super) fn check_back_off(&mut self, raft: &Raft, has_entered_term: bool) {
        let view = raft.view();
        if !view.has_adaptive_timeouts() {
            return;
        }
        let id = view.id();
        let Some(timer) = view.election() else {
            return self.end_back_off(id);
        };
        let is_transfer = self.is_transferring();
        let state = self.adaptive_states.entry(id).or_default();
        state.is_in_transfer |= is_transfer;
        state.leaderless_terms += u32::from(has_entered_term);
        let terms = state.leaderless_terms;
        let doublings = terms.saturating_sub(1).min(MAX_DOUBLINGS);
        let timeout = timer.due.since(timer.set).0;
        let timeouts = (1 << doublings) + u64::from(state.is_in_transfer) * HUNG_DISK_TIMEOUTS;
        if timeout > timeouts * view.config().timing.election_max.0 {
            let detail =
                format!("{id} has a timeout of {timeout} us after {terms} terms without a leader");
            self.fail(Check::ElectionTimer, detail);
        }
    }

    /// The node leads, or has heard from its leader.
    pub(super) fn end_back_off(&mut self, node: NodeId) {
        if let Some(state) = self.adaptive_states.get_mut(&node) {
            state.leaderless_terms = 0;
            state.is_in_transfer = false;
        }
    }

    pub(super) fn on_write_completed(&mut self, node: u64, busy_since: Time) {
        if let Some(state) = self.adaptive_states.get_mut(&NodeId(node)) {
            state.completed_write = Some(busy_since);
        }
    }

    /// Times a leader's appends until they are on its disk. Call this after handling all of the
    /// node's outputs.
    pub(super) fn track_unsynced(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        if !view.has_adaptive_timeouts() {
            return;
        }
        let state = self.adaptive_states.entry(view.id()).or_default();
        if let Some(busy_since) = state.completed_write.take() {
            state.sync_latency = now.since(busy_since);
            state.waiting_since = now;
        } else if state.unsynced.is_empty() {
            state.waiting_since = now;
        }
        let unsynced = &mut state.unsynced;
        if view.role() != Role::Leader {
            return unsynced.clear();
        }
        let timing = view.config().timing;
        let last = view.last().index;
        if unsynced.back().is_none_or(|newest| newest.last < last) {
            unsynced.push_back(Append {
                last,
                at: now,
                is_committed: false,
                deadline: Time::NEVER,
            });
        }
        unsynced.retain(|append| append.last > view.durable());
        let mut earliest = Time::NEVER;
        for append in unsynced.iter_mut() {
            if append.last <= view.commit() && !append.is_committed {
                append.is_committed = true;
                let limit = Span(SLOW_DISK_RATIO * now.since(append.at).0);
                let outpaced_at = append.at + limit.max(timing.election_max);
                append.deadline = append.deadline.min(outpaced_at);
                earliest = earliest.min(append.deadline);
            }
        }
        // A quick commit of a later append also counts against the oldest one.
        if let Some(oldest) = unsynced.front_mut() {
            oldest.deadline = oldest.deadline.min(earliest);
        }
    }

    /// Whether a leader has waited too long for its oldest append.
    pub(super) fn is_outpaced(&self, leader: NodeId, now: Time, election_max: Span) -> bool {
        let Some(state) = self.adaptive_states.get(&leader) else {
            return false;
        };
        let limit = (SLOW_DISK_RATIO * state.sync_latency.0).clamp(
            HUNG_DISK_TIMEOUTS * election_max.0,
            election_max.0 << MAX_DOUBLINGS,
        );
        let hung_at = state.waiting_since + Span(limit);
        let oldest = state.unsynced.front();
        oldest.is_some_and(|oldest| now >= oldest.deadline.min(hung_at))
    }

    pub(super) fn postpone_resignation(&mut self, node: NodeId, pause: Span) {
        let state = self.adaptive_states.entry(node).or_default();
        state.waiting_since = state.waiting_since + pause;
        for append in &mut state.unsynced {
            append.deadline = append.deadline + pause;
        }
    }

    /// Forgets a crashed node's back-off and appends.
    pub(super) fn clear_adaptive_state(&mut self, node: u64) {
        self.adaptive_states.remove(&NodeId(node));
    }
}
