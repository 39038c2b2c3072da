//! The quiet period that leases rely on (T6.4.1). A node that heard its leader or voted has
//! promised that leader to help no other candidate for a while. A lease relies on every such
//! promise, so each must be kept, even if breaking it would not lead to two leases.
//!
//! A restarted node may have promised anything just before, and starts a quiet period too. Only a
//! leadership transfer overrides the promise (T3.10), because that leader has given up its lease.
//! An event carries the time on its node's own clock, and that clock decides how long the promise
//! lasts. Heartbeats that change nothing leave no event, so the machine does not know about them.

use super::state::State;
use super::{Rule, RuleResult, must};
use raftwerk_core::trace::{CommitReason, ElectionReason, Event, Kind, VoteRefusal};
use raftwerk_core::{NodeId, Span, Term, Time};

const SILENT: Rule = Rule {
    says: "a node that heard its leader, voted or started is silent for an election timeout: it \
           neither votes for another nor campaigns, except in a leadership transfer",
    section: "T6.4.1, T3.10",
};
const SO_LONG: Rule = Rule {
    says: "a node is silent only after a promise, and for no longer than an election timeout",
    section: "T6.4.1",
};

/// The quiet period rules.
pub(super) const RULES: &[Rule] = &[SILENT, SO_LONG];

/// Whether an event breaks a promise made before it.
pub(super) fn validate(state: &State, event: &Event) -> RuleResult {
    let (id, at) = (event.node, event.at);
    match event.kind {
        Kind::GrantedVote {
            to,
            pre: false,
            proposed,
            ..
        } => gave(state, id, at, to, proposed),
        Kind::StartedPreVote { .. } => breaks_nothing(state, id, at),
        Kind::StartedElection { reason, .. } if reason != ElectionReason::TimeoutNow => {
            breaks_nothing(state, id, at)
        }
        Kind::RefusedVote {
            reason: VoteRefusal::Silent { left, .. },
            ..
        }
        | Kind::ElectionPutOff { left, .. } => so_long(state, id, at, left),
        _ => Ok(()),
    }
}

fn breaks_nothing(state: &State, id: NodeId, at: Time) -> RuleResult {
    let until = state.node(id).quiet;
    must(at >= until, SILENT, || {
        format!("at {}, silent until {}", at.0, until.0)
    })
}

/// A node may repeat its vote, and may vote in a leadership transfer.
fn gave(state: &State, id: NodeId, at: Time, to: NodeId, proposed: Term) -> RuleResult {
    let again = state.node(id).vote == Some(to);
    let campaign = state.campaigns.get(&(proposed, to));
    if again || campaign.is_some_and(|campaign| campaign.handed) {
        return Ok(());
    }
    breaks_nothing(state, id, at)
}

/// The remaining quiet period that a node reports must be consistent with the trace.
fn so_long(state: &State, id: NodeId, at: Time, left: Span) -> RuleResult {
    let (longest, until) = (state.quiet_period, state.node(id).quiet);
    let fits = left > Span(0) && longest.is_none_or(|span| left <= span) && at + left >= until;
    must(fits, SO_LONG, || {
        let (at, left, until) = (at.0, left.0, until.0);
        format!("{left} more at {at}, silent until {until} at least, of {longest:?}")
    })
}

/// Records a promise that an event makes.
pub(super) fn note(state: &mut State, event: &Event) {
    let promises = matches!(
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
    if let Some(span) = state.quiet_period.filter(|_| promises) {
        state.node_mut(event.node).quiet = event.at + span;
    }
}
