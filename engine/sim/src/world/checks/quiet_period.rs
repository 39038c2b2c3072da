//! Checks the quiet period that leader leases rely on (thesis 6.4.1, pitfalls L8 and L9). A voter
//! that has responded to its leader must not vote or campaign for an election timeout. Doing so is
//! a violation even if no two leases overlap.
//!
//! The quiet period is derived from a node's inputs, independently of its own timers.

use super::node::NodeSummary;
use super::{Check, Checks};
use raftwerk_core::trace::Role;
use raftwerk_core::{Body, Message, NodeId, Raft, Time};

/// Each node's quiet period.
#[derive(Clone, Debug, Default)]
pub(super) struct QuietPeriod {
    /// By node: the local time until which it must not support another candidate.
    until: Vec<Time>,
    /// Whether the current message is part of a leadership transfer (thesis 3.10).
    is_transfer_in_progress: bool,
}

/// Whether a message is TimeoutNow, or a RequestVote for a leadership transfer.
pub(super) fn is_transfer(message: &Message) -> bool {
    matches!(
        message.body,
        Body::TimeoutNow { .. } | Body::Vote { transfer: true, .. }
    )
}

impl Checks {
    /// Records whether the message being processed belongs to a leadership transfer, which is
    /// exempt from the quiet period.
    pub(super) fn set_transferring(&mut self, is_transfer_in_progress: bool) {
        self.quiet_period.is_transfer_in_progress = is_transfer_in_progress;
    }

    pub(super) fn is_transferring(&self) -> bool {
        self.quiet_period.is_transfer_in_progress
    }

    /// Starts a *quiet period* at local time `now`, because the node heard its leader, voted or
    /// booted. A leader's lease relies on the node neither voting nor campaigning during it.
    pub(super) fn start_quiet_period(&mut self, raft: &Raft, now: Time) {
        let view = raft.view();
        if !view.config().switches.lease_reads {
            return;
        }
        let until = &mut self.quiet_period.until;
        let node_index = view.id().0 as usize - 1;
        until.resize(until.len().max(node_index + 1), Time(0));
        until[node_index] = now + view.config().timing.election_min;
    }

    /// Checks that an input at local time `now` caused no vote or campaign in the quiet period.
    pub(super) fn check_quiet_period(
        &mut self,
        raft: &Raft,
        now: Time,
        before: &NodeSummary,
        after: &NodeSummary,
    ) {
        let node_id = raft.view().id();
        let node_index = raft.view().id().0 as usize - 1;
        let until = self
            .quiet_period
            .until
            .get(node_index)
            .copied()
            .unwrap_or_default();
        if self.quiet_period.is_transfer_in_progress || now >= until {
            return;
        }
        let is_new_vote = |vote: &NodeId| {
            *vote != node_id && (after.term, after.vote) != (before.term, before.vote)
        };
        let is_campaigning = |role| matches!(role, Role::PreCandidate | Role::Candidate);
        let campaigns =
            is_campaigning(after.role) && (before.role, before.term) != (after.role, after.term);
        let activity = match after.vote.filter(is_new_vote) {
            Some(to) => format!("votes for {to} in term {}", after.term),
            None if campaigns => format!("campaigns as {:?} in term {}", after.role, after.term),
            None => return,
        };
        let detail = format!(
            "{node_id} {activity} at time {}, but its quiet period lasts until {}",
            now.0, until.0
        );
        self.fail(Check::QuietPeriod, detail);
    }
}
