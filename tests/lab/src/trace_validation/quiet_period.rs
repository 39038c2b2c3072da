//! The quiet period that leases rely on (thesis 6.4.1). A node that has received a message from its
//! leader, or has voted, promises not to support another candidate for a while. A lease relies on
//! every such promise, so each must be kept, even if breaking it would not lead to two leases.
//!
//! A restarted node may have made a promise just before its crash, so it starts a quiet period too.
//! Only a leadership transfer overrides the promise (thesis 3.10), because that leader has given up
//! its lease. The promise is measured by the node's own clock, whose time each event carries.
//! Heartbeats that change nothing emit no event, so the machine does not see them.

use super::state::State;
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{CommitReason, ElectionReason, Event, Kind, VoteRefusal};
use raftwerk_core::{NodeId, Span, Term, Time};

const PROMISE_KEPT: Rule = Rule {
    text: "for an election timeout after leader contact, a vote or a start, a node neither \
           campaigns nor votes for another candidate, except in a leadership transfer",
    section: "T6.4.1, T3.10",
};
const BOUNDED: Rule = Rule {
    text: "a quiet period follows a promise, and lasts at most an election timeout",
    section: "T6.4.1",
};

/// The quiet period rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[PROMISE_KEPT, BOUNDED];

/// Checks that a node does not vote or campaign during its quiet period: the election timeout after
/// a start, a vote or contact with a leader. Leader leases rely on that promise.
pub(super) fn validate(state: &State, event: &Event) -> RuleResult {
    let id = event.node;
    let at = event.at;
    match event.kind {
        Kind::GrantedVote {
            to,
            pre: false,
            proposed,
            ..
        } => check_vote(state, id, at, to, proposed),
        Kind::StartedPreVote { .. } => check_expired(state, id, at),
        Kind::StartedElection { reason, .. } if reason != ElectionReason::TimeoutNow => {
            check_expired(state, id, at)
        }
        // The node declines to vote or to campaign, and reports how much of the period is left.
        Kind::RefusedVote {
            reason: VoteRefusal::Silent { left, .. },
            ..
        }
        | Kind::ElectionPutOff { left, .. } => check_remaining(state, id, at, left),
        _ => Ok(()),
    }
}

/// Checks that the node's quiet period has ended.
fn check_expired(state: &State, id: NodeId, at: Time) -> RuleResult {
    let until = state.node(id).quiet_until;
    require(at >= until, PROMISE_KEPT, || {
        format!("at {}, silent until {}", at.0, until.0)
    })
}

/// Checks a granted vote. During its quiet period, a node may only repeat its vote, or vote in a
/// leadership transfer.
fn check_vote(state: &State, id: NodeId, at: Time, to: NodeId, proposed: Term) -> RuleResult {
    let is_repeated = state.node(id).vote == Some(to);
    let campaign = state.campaigns.get(&(proposed, to));
    if is_repeated || campaign.is_some_and(|campaign| campaign.is_transfer) {
        return Ok(());
    }
    check_expired(state, id, at)
}

/// The remaining quiet period that a node reports must be consistent with the trace.
fn check_remaining(state: &State, id: NodeId, at: Time, left: Span) -> RuleResult {
    let period = state.quiet_period;
    let until = state.node(id).quiet_until;
    // The node may report a later end than `until`, because heartbeats extend the period without a
    // trace event. It must not report an earlier end, or more than a whole period.
    let is_valid = left > Span(0) && period.is_none_or(|span| left <= span) && at + left >= until;
    require(is_valid, BOUNDED, || {
        let at = at.0;
        let left = left.0;
        let until = until.0;
        format!("{left} more at {at}, silent until {until} at least, of {period:?}")
    })
}

/// Starts a new quiet period if the event calls for one. After a start, a vote or contact with a
/// leader, a node promises not to help elect another leader for an election timeout.
pub(super) fn record_promise(state: &mut State, event: &Event) {
    let makes_promise = matches!(
        event.kind,
        Kind::Booted { .. }
            | Kind::GrantedVote { pre: false, .. }
            | Kind::FoundLeader { .. }
            | Kind::AcceptedAppend { .. }
            | Kind::RefusedAppend { .. }
            | Kind::Committed {
                reason: CommitReason::Leader(_),
                ..
            }
    );
    if let Some(span) = state.quiet_period.filter(|_| makes_promise) {
        state.node_mut(event.node).quiet_until = event.at + span;
    }
}
