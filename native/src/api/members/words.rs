//! The API errors for a membership change, or a transfer of leadership, that was not made.

use super::outlook::nodes;
use crate::members::Objection;
use crate::problem::ApiError;
use axum::http::StatusCode;
use raftwerk_core::{Abort, NodeId, Outcome};

/// A membership change that the core has ended without making it.
pub fn not_changed(outcome: Outcome) -> ApiError {
    let conflict = |kind: &str, why: String| ApiError::new(StatusCode::CONFLICT, kind, why);
    match outcome {
        Outcome::Aborted(Abort::NotCaughtUp(NodeId(node))) => conflict(
            "not_caught_up",
            format!(
                "node {node} does not keep up or does not answer, so it was not made a voter. It \
                 is still a learner; check that it runs, then try again"
            ),
        ),
        Outcome::Aborted(Abort::CalledOff(NodeId(node))) => conflict(
            "called_off",
            format!(
                "node {node} was removed or demoted before it had caught up, so it was not made a \
                 voter"
            ),
        ),
        Outcome::Aborted(Abort::LeadershipLost) | Outcome::Lost => ApiError::later(
            "leader_lost",
            "the leader changed before this request was carried out. Nothing was done; try again",
        ),
        _ => ApiError::change_unknown("the leader changed while the change was in progress"),
    }
}

/// A transfer of leadership that the core has ended, and not with the new leader.
pub fn not_transferred(outcome: Outcome) -> ApiError {
    match outcome {
        Outcome::Aborted(Abort::TimeLimit) => ApiError::later(
            "time_limit",
            "that node did not take over in time. The leader has not changed; try again",
        ),
        Outcome::Aborted(Abort::TargetGone) => ApiError::new(
            StatusCode::CONFLICT,
            "not_voter",
            "that node is no longer a voter. The leader has not changed",
        ),
        Outcome::Aborted(Abort::TargetSuspect) => ApiError::later(
            "suspect",
            "the log of that node is damaged. The leader has not changed",
        ),
        // The target may have been asked to campaign, and win after this.
        _ => ApiError::change_unknown("the old leader stepped down before it knew the new one"),
    }
}

/// A membership change that is refused.
pub fn objection(why: Objection) -> ApiError {
    let (kind, detail) = match why {
        Objection::NotMember(id) => {
            let why = format!("there is no member {id}. Nothing was changed");
            return ApiError::new(StatusCode::NOT_FOUND, "unknown_member", why);
        }
        Objection::UsedId(id) => (
            "id_used",
            format!(
                "id {id} was used by an earlier member; a new node needs an id that was never used"
            ),
        ),
        Objection::NotLearner(id) => (
            "not_possible",
            format!("node {id} is already a voter; only a learner can replace a voter"),
        ),
        Objection::NotVoter(id) => ("not_possible", format!("node {id} is not a voter")),
        Objection::LastVoter(id) => (
            "not_possible",
            format!("node {id} is the only voter, and a cluster without voters accepts no writes"),
        ),
        Objection::SilentVoter(id) => (
            "silent_member",
            format!(
                "node {id} does not answer the leader, so it cannot become a voter; start it first"
            ),
        ),
        Objection::NoMajority { voters, silent } => (
            "no_living_majority",
            format!(
                "the cluster would stop: it would need a majority of {}, but there is no answer \
                 from {}. Start the silent nodes first, or change another member. To make this \
                 change anyway, use --force (in JSON \"force\": true)",
                nodes(&voters),
                nodes(&silent)
            ),
        ),
        Objection::TooOld(id) => (
            "too_old",
            format!(
                "node {id} runs an older version of raftwerk, which cannot read the log; start it \
                 with the version of the other nodes"
            ),
        ),
        Objection::Pending(what) => (
            "change_pending",
            format!("another membership change is in progress: {what}"),
        ),
    };
    let detail = format!("{detail}. Nothing was changed");
    ApiError::new(StatusCode::CONFLICT, kind, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change that was not in the log yet is over when the leader is lost. A target that was asked
    /// to campaign is not.
    #[test]
    fn who_takes_over_is_unknown_when_the_old_leader_steps_down_first() {
        let lost = || Outcome::Aborted(Abort::LeadershipLost);
        assert_eq!(not_changed(lost()).kind(), "leader_lost");
        assert_eq!(not_transferred(lost()).kind(), "outcome_unknown");
    }
}
