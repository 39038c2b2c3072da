//! The API errors for a membership change, or a transfer of leadership, that was not made.

use raftwerk_core::{Abort, NodeId, Outcome};
use raftwerk_net::problem::ApiError;
use raftwerk_node::members::Objection;
use raftwerk_node::members::outlook::nodes;
use raftwerk_wire::problem::ErrorKind;

/// A membership change that the core has ended without making it.
pub fn not_changed(outcome: Outcome) -> ApiError {
    match outcome {
        Outcome::Aborted(Abort::NotCaughtUp(NodeId(node))) => ApiError::new(
            ErrorKind::NotCaughtUp,
            format!(
                "node {node} is lagging or unresponsive, so it was not promoted. It is still a \
                 learner; check that it is running, then try again"
            ),
        ),
        Outcome::Aborted(Abort::CalledOff(NodeId(node))) => ApiError::new(
            ErrorKind::CalledOff,
            format!(
                "node {node} was removed or demoted before it caught up, so it was not promoted"
            ),
        ),
        Outcome::Aborted(Abort::LeadershipLost) | Outcome::Lost => ApiError::new(
            ErrorKind::LeaderLost,
            "the leader changed before this request was executed. Nothing was done; try again",
        ),
        _ => ApiError::change_unknown("the leader changed while the change was in progress"),
    }
}

/// A transfer of leadership that the core has ended, and not with the new leader.
pub fn not_transferred(outcome: Outcome) -> ApiError {
    match outcome {
        Outcome::Aborted(Abort::TimeLimit) => ApiError::new(
            ErrorKind::TimeLimit,
            "the leadership transfer timed out. The leader has not changed; try again",
        ),
        Outcome::Aborted(Abort::TargetGone) => ApiError::new(
            ErrorKind::NoLongerVoter,
            "that node is no longer a voter. The leader has not changed",
        ),
        Outcome::Aborted(Abort::TargetSuspect) => ApiError::new(
            ErrorKind::Suspect,
            "the target's log is damaged. The leader has not changed",
        ),
        // The target may have been asked to campaign, and win after this.
        _ => ApiError::change_unknown("the old leader stepped down before a new leader was known"),
    }
}

/// The error for a rejected membership change.
pub fn objection(why: Objection) -> ApiError {
    let (kind, detail) = match why {
        Objection::NotMember(id) => (ErrorKind::UnknownMember, format!("there is no member {id}")),
        Objection::UsedId(id) => (
            ErrorKind::IdUsed,
            format!(
                "id {id} was used by an earlier member; a new node needs an ID that was never used"
            ),
        ),
        Objection::NotLearner(id) => (
            ErrorKind::NotPossible,
            format!("node {id} is already a voter; only a learner can replace a voter"),
        ),
        Objection::NotVoter(id) => (ErrorKind::NotPossible, format!("node {id} is not a voter")),
        Objection::LastVoter(id) => (
            ErrorKind::NotPossible,
            format!("node {id} is the only voter, and a cluster without voters accepts no writes"),
        ),
        Objection::SilentVoter(id) => (
            ErrorKind::SilentMember,
            format!(
                "node {id} does not respond to the leader, so it cannot be promoted; start it \
                 first"
            ),
        ),
        Objection::NoMajority { voters, silent } => (
            ErrorKind::NoLivingMajority,
            format!(
                "the cluster would lose quorum: it would need a majority of {}, but there is no \
                 response from {}. Start those nodes first, or change another member. To proceed \
                 anyway, use --force (in JSON, \"force\": true)",
                nodes(&voters),
                nodes(&silent)
            ),
        ),
        Objection::TooOld(id) => (
            ErrorKind::TooOld,
            format!(
                "node {id} runs an older version of raftwerk that cannot read the log; upgrade it \
                 to match the other nodes"
            ),
        ),
        Objection::Pending(what) => (
            ErrorKind::ChangePending,
            format!("another membership change is in progress: {what}"),
        ),
    };
    let detail = format!("{detail}. Nothing was changed");
    ApiError::new(kind, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change that was not in the log yet is over when the leader is lost. A target that was asked
    /// to campaign is not.
    #[test]
    fn who_takes_over_is_unknown_when_the_old_leader_steps_down_first() {
        let lost = || Outcome::Aborted(Abort::LeadershipLost);
        assert_eq!(not_changed(lost()).kind(), ErrorKind::LeaderLost);
        assert_eq!(not_transferred(lost()).kind(), ErrorKind::OutcomeUnknown);
    }
}
