//! API errors for a failed membership change or leadership transfer.

use crate::problems;
use raftwerk_core::{Abort, Outcome};
use raftwerk_net::problem::ApiError;
use raftwerk_node::members::MembershipError;
use raftwerk_node::members::safety::format_nodes;
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::problem::ErrorKind;

/// The error for a membership change that the core accepted but did not complete.
pub fn not_changed(outcome: Outcome) -> ApiError {
    match outcome {
        Outcome::Aborted(Abort::NotCaughtUp(ReplicaId(node))) => ApiError::new(
            ErrorKind::NotCaughtUp,
            format!(
                "node {node} is lagging or unresponsive, so it was not promoted. It is still a \
                 learner; check that it is running, then try again"
            ),
        ),
        Outcome::Aborted(Abort::CalledOff(ReplicaId(node))) => ApiError::new(
            ErrorKind::CalledOff,
            format!(
                "node {node} was removed or demoted before it caught up, so it was not promoted"
            ),
        ),
        Outcome::Aborted(Abort::LeadershipLost) | Outcome::Lost => ApiError::new(
            ErrorKind::LeaderLost,
            "the leader changed before this request was executed. Nothing was done; try again",
        ),
        _ => problems::change_unknown("the leader changed while the change was in progress"),
    }
}

/// The error for a leadership transfer that did not elect its target.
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
        // The target may already have received TimeoutNow, and can still win.
        _ => problems::change_unknown("the old leader stepped down before a new leader was known"),
    }
}

/// The error for a rejected membership change.
pub fn rejection_error(error: MembershipError) -> ApiError {
    let (kind, detail) = match error {
        MembershipError::NotMember(id) => {
            (ErrorKind::UnknownMember, format!("there is no member {id}"))
        }
        MembershipError::UsedId(id) => (
            ErrorKind::IdUsed,
            format!(
                "id {id} was used by an earlier member; a new node needs an ID that was never used"
            ),
        ),
        MembershipError::NotLearner(id) => (
            ErrorKind::NotPossible,
            format!("node {id} is already a voter; only a learner can replace a voter"),
        ),
        MembershipError::NotVoter(id) => {
            (ErrorKind::NotPossible, format!("node {id} is not a voter"))
        }
        MembershipError::LastVoter(id) => (
            ErrorKind::NotPossible,
            format!("node {id} is the only voter, and a cluster without voters accepts no writes"),
        ),
        MembershipError::UnreachableVoter(id) => (
            ErrorKind::SilentMember,
            format!(
                "node {id} does not respond to the leader, so it cannot be promoted; start it \
                 first"
            ),
        ),
        MembershipError::NoMajority {
            voters,
            unreachable,
        } => (
            ErrorKind::NoLivingMajority,
            format!(
                "the cluster would lose quorum: it would need a majority of {}, but there is no \
                 response from {}. Start those nodes first, or change another member. To proceed \
                 anyway, use --force (in JSON, \"force\": true)",
                format_nodes(&voters),
                format_nodes(&unreachable)
            ),
        ),
        MembershipError::Pending(change) => (
            ErrorKind::ChangePending,
            format!("another membership change is in progress: {change}"),
        ),
    };
    let detail = format!("{detail}. Nothing was changed");
    ApiError::new(kind, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change that is not yet in the log ends with the leader's term, but a transfer target that
    /// was told to campaign may still win.
    #[test]
    fn transfer_outcome_is_unknown_after_leader_loss() {
        let lost = || Outcome::Aborted(Abort::LeadershipLost);
        assert_eq!(not_changed(lost()).kind(), ErrorKind::LeaderLost);
        assert_eq!(not_transferred(lost()).kind(), ErrorKind::OutcomeUnknown);
    }
}
