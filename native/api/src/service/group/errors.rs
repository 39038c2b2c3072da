//! Converts call failures to API errors.

use super::GroupHandle;
use crate::forwarding::errors::{RequestKind, rejection_error, stale_settings};
use crate::problems;
use crate::service::errors::rejected;
use crate::service::groups::old_map;
use raftwerk_core::Refusal;
use raftwerk_kv::StoreError;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::forward::RequestError;
use raftwerk_node::node::AttemptError;
use raftwerk_node::{AdminOutcome, ReadError, Reply, WriteOutcome};
use raftwerk_wire::problem::ErrorKind;

impl GroupHandle {
    /// Converts the failure of a call to the error that the client gets.
    pub fn explain(&self, kind: RequestKind, cause: RequestError<Box<AttemptError>>) -> ApiError {
        let error = match cause {
            RequestError::Failed(failure) => self.attempt_error(kind, *failure),
            RequestError::NoLeader => problems::no_leader(),
            RequestError::NotLeader(leader) => {
                problems::not_leader().leader(leader.and_then(|id| self.node.published_url(id)))
            }
        };
        // Status 503 invites a retry, but a retry cannot succeed in a group that was removed for
        // good. `old_map` makes the service route the request again instead.
        if error.kind().status() == 503 && self.node.settings().ranges.is_retired(self.number()) {
            return old_map();
        }
        error
    }

    fn attempt_error(&self, kind: RequestKind, failure: AttemptError) -> ApiError {
        match failure {
            AttemptError::Replied(Reply::Write(outcome)) => self.write_error(outcome),
            AttemptError::Replied(Reply::Read(Err(err))) => read_error(err),
            AttemptError::Replied(Reply::Admin(AdminOutcome::Rejected(err))) => {
                rejection_error(err)
            }
            AttemptError::Replied(_) => unreachable!("the node treats other replies as successes"),
            AttemptError::Reported(problem) => {
                // A leader executes its writes itself, so this is its own check of the quota.
                if problem.error_kind() == ErrorKind::NoSpace
                    && self.is_leader()
                    && let Some(replica) = &self.replica
                {
                    replica.inbox.progress().on_quota_rejection();
                    Limit::Space.record();
                }
                if problem.error_kind() == ErrorKind::OverLimit && self.is_leader() {
                    Limit::PrefixBytes.record_with(problem.detail.split(". Nothing").next());
                }
                ApiError::from_problem(problem)
            }
            AttemptError::TimedOut if kind == RequestKind::Change => {
                kind.outcome_unknown("the change timed out")
            }
            AttemptError::TimedOut => kind.outcome_unknown("the write was not committed in time"),
            AttemptError::ForwardTimedOut => {
                kind.outcome_unknown("the leader did not respond in time")
            }
            AttemptError::LeaderDeposed => {
                kind.outcome_unknown("a newer leader was elected meanwhile")
            }
            AttemptError::Stopped(was_submitted) if was_submitted && kind != RequestKind::Read => {
                kind.outcome_unknown("this node stopped")
            }
            AttemptError::Stopped(_) => ApiError::stopping(),
            AttemptError::Retired => old_map(),
            // Report why the cluster has not accepted this node. If it has done so by now, report
            // "no leader", which invites a retry.
            AttemptError::NotAdmitted => self
                .node
                .check_admitted(/* forwarded */ false)
                .err()
                .unwrap_or_else(problems::no_leader),
            AttemptError::StaleSettings => stale_settings(),
            // `NoLeader` is used because nodes of every version retry a forwarded request after it.
            AttemptError::LoadingSnapshot => ApiError::new(
                ErrorKind::NoLeader,
                "the new leader is still loading a snapshot. Nothing was done; try again shortly",
            ),
        }
    }

    fn write_error(&self, outcome: WriteOutcome) -> ApiError {
        match outcome {
            // The node reports an applied write as a failure only if the store rejected it because
            // a restore is in progress. A range that was recreated after losing its quorum has its
            // own message for that.
            WriteOutcome::Applied(_) if self.was_recovered() => self.awaiting_keys(),
            WriteOutcome::Applied(_) => rejected(StoreError::Importing),
            WriteOutcome::Rejected(reason) => rejection_error(reason),
            // A retry by this node would propose the same corrupt bytes, so the client has to send
            // the write again.
            WriteOutcome::Corrupt => ApiError::new(
                ErrorKind::Damaged,
                "the write was corrupted in this node's memory. Nothing was done; try again",
            ),
            WriteOutcome::NoSpace => ApiError::new(
                Limit::Space.reject(ErrorKind::NoSpace),
                format!(
                    "the leader's disk is full (node {}). Nothing was done. Free disk space, or \
                     transfer leadership to another node",
                    self.node.id
                ),
            ),
            WriteOutcome::StaleMap => old_map(),
            // The leader could not verify that the caller may write the keys of a lease. That is
            // not a final denial: after this error, `with_lease_guard` or the service checks again.
            WriteOutcome::Unauthorized => stale_settings(),
            WriteOutcome::Lost => ApiError::new(
                ErrorKind::Lost,
                "the leader changed before the write was committed. The write did not happen; try \
                 again",
            ),
            WriteOutcome::Unknown => problems::outcome_unknown(
                "the leader changed before the write was known to be committed",
            ),
        }
    }
}

/// The API error for a rejected read.
fn read_error(err: ReadError) -> ApiError {
    match err {
        // The request itself is valid, so use an error after which the client tries another node.
        ReadError::Rejected(Refusal::UnknownMember) => {
            let message = "this node is not a member: it was removed, or has not finished joining. \
                       Try another node";
            ApiError::new(ErrorKind::Removed, message)
        }
        ReadError::Rejected(err) => rejection_error(err),
        ReadError::Starting => problems::starting(),
        ReadError::Unauthorized => stale_settings(),
    }
}
