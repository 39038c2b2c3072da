//! Explanations of membership changes (thesis chapter 4).

use super::{format_duration, names};
use crate::text::t;
use raftwerk_core::autopilot::{Decision, Reason};
use raftwerk_core::trace::Step;
use raftwerk_core::{LogId, Members, NodeId};

pub(super) fn change_started(node: NodeId, target: &Members, new_voters: &[NodeId]) -> String {
    let voters = names(&target.voters);
    if new_voters.is_empty() {
        return t!("event.change", node, voters);
    }
    let new = names(new_voters);
    t!("event.change_with_catch_up", node, voters, new)
}

pub(super) fn appended(node: NodeId, id: LogId, step: Step) -> String {
    let what = match step {
        Step::Learners => t!("event.new_learners"),
        Step::Direct => t!("event.new_configuration"),
        Step::Joint => t!("event.joint_configuration"),
        Step::Leave => t!("event.final_configuration"),
    };
    t!("event.configuration_appended", node, id = id.index, what)
}

/// The autopilot's decision, as a phrase without subject or period.
#[must_use]
pub fn decision(decision: &Decision) -> String {
    // `silent` is how long a node has been unreachable, and a spare is a learner that can replace a
    // voter.
    match decision.reason {
        Reason::Shrink {
            voter,
            dead: Some(silent),
            ..
        } => t!("event.demote_dead", voter, time = format_duration(silent.0)),
        Reason::Shrink { voter, .. } => {
            t!("event.demote", voter)
        }
        Reason::Replace {
            dead,
            silent,
            spare,
            ..
        } => t!(
            "event.replace",
            spare,
            dead,
            time = format_duration(silent.0)
        ),
        Reason::Promote { learner, .. } => {
            t!("event.promote", learner)
        }
        Reason::Forget { learner, silent } => {
            t!(
                "event.remove_learner",
                learner,
                time = format_duration(silent.0)
            )
        }
    }
}

/// The values behind an autopilot decision. `silent` is how long a node has been unreachable, and
/// `steady` how long a learner has kept up.
pub(super) fn compared(reason: Reason) -> String {
    match reason {
        Reason::Shrink { voters, wanted, .. } => {
            t!("compared.too_many_voters", voters, wanted)
        }
        Reason::Replace { silent, steady, .. } => t!(
            "compared.replace",
            silent = format_duration(silent.0),
            steady = format_duration(steady.0)
        ),
        Reason::Promote {
            steady,
            voters,
            wanted,
            ..
        } => t!(
            "compared.too_few_voters",
            voters,
            wanted,
            steady = format_duration(steady.0)
        ),
        Reason::Forget { silent, .. } => {
            t!("compared.unreachable", time = format_duration(silent.0))
        }
    }
}

/// The rule behind an autopilot decision.
pub(super) fn rule(reason: Reason) -> &'static str {
    match reason {
        Reason::Shrink { .. } => {
            t!("rule.shrink")
        }
        Reason::Replace { .. } => {
            t!("rule.replace")
        }
        Reason::Promote { .. } => {
            t!("rule.promote")
        }
        Reason::Forget { .. } => t!("rule.remove_learner"),
    }
}
