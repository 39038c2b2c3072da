//! The errors that both the sender of a request and the service report.

use crate::problems;
use raftwerk_core::{BadMembers, Refusal};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::ReplicaRequest;
use raftwerk_wire::problem::ErrorKind;

/// The kind of a request, which determines what an unknown outcome means for the client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    Write,
    /// A membership change or a leadership transfer.
    Change,
    Read,
}

impl RequestKind {
    pub fn of(request: &ReplicaRequest) -> RequestKind {
        match request {
            ReplicaRequest::Write(_) => RequestKind::Write,
            ReplicaRequest::Admin(_) => RequestKind::Change,
            ReplicaRequest::Read { .. } => RequestKind::Read,
            ReplicaRequest::Guarded(_, request) => RequestKind::of(request),
        }
    }

    /// The error for a request that may have been executed.
    pub fn outcome_unknown(self, message: &str) -> ApiError {
        match self {
            RequestKind::Write => problems::outcome_unknown(message),
            RequestKind::Change => problems::change_unknown(message),
            RequestKind::Read => problems::read_timeout(),
        }
    }

    pub fn unreadable(self) -> ApiError {
        self.outcome_unknown("cannot decode the leader's response")
    }
}

/// The state that authorized a request may be outdated. The service repeats the request.
pub fn stale_settings() -> ApiError {
    ApiError::new(
        ErrorKind::StaleSettings,
        "permissions may have changed. Nothing was done; try again",
    )
}

/// The API error for a rejection by the core.
pub fn rejection_error(rejection: Refusal) -> ApiError {
    match rejection {
        Refusal::NotLeader { .. } => problems::no_leader(),
        Refusal::Overloaded => Limit::Requests
            .overloaded("this node's request queue is full. Nothing was done; try again shortly"),
        Refusal::TooLarge => {
            Limit::RequestSize.record();
            let message = "the command is too large. Nothing was done";
            ApiError::new(ErrorKind::TooLarge, message)
        }
        Refusal::Transferring => {
            let message = "leadership is being transferred. Nothing was done; try again shortly";
            ApiError::new(ErrorKind::Transferring, message)
        }
        Refusal::LeaderLost => {
            let message = "the leader changed during the request. Nothing was changed; try again";
            ApiError::new(ErrorKind::LeaderLost, message)
        }
        Refusal::TimedOut => {
            let message = "timed out waiting for a quorum. Nothing was changed; try again";
            ApiError::new(ErrorKind::NoMajority, message)
        }
        Refusal::Fenced => {
            let message = "this node has stopped because of an error. Nothing was done; try \
                       another node";
            ApiError::new(ErrorKind::Fenced, message)
        }
        Refusal::ChangePending => {
            let message = "another membership change is in progress. Nothing was changed; try \
                       again later";
            ApiError::new(ErrorKind::ChangePending, message)
        }
        Refusal::NotVoter => {
            let message = "that node is not a voter, so it cannot lead. The leader has not changed";
            ApiError::new(ErrorKind::NotVoter, message)
        }
        Refusal::NoTarget => {
            let message = "no other voter has responded recently. The leader has not changed; try \
                       again shortly";
            ApiError::new(ErrorKind::NoTarget, message)
        }
        Refusal::Suspect => {
            let message = "the target's log is damaged, so it cannot lead until it has recovered. \
                       The leader has not changed";
            ApiError::new(ErrorKind::Suspect, message)
        }
        Refusal::NotReady => {
            let message = "the leader was just elected and cannot change the membership yet. \
                       Nothing was changed; try again shortly";
            ApiError::new(ErrorKind::NotReady, message)
        }
        Refusal::BadMembers(rejection) => ApiError::new(
            ErrorKind::BadMembers,
            match rejection {
                BadMembers::NoVoters => "there would be no voter left. Nothing was changed",
                BadMembers::TwoRoles(_) => {
                    "a node cannot be both a voter and a learner. Nothing was changed"
                }
                BadMembers::Joint => {
                    "only the leader can enter joint consensus. Nothing was changed"
                }
            },
        ),
        Refusal::Disabled => ApiError::new(
            ErrorKind::Inapplicable,
            "lease reads are disabled. Start every node with --lease-reads, or use another mode, \
             such as read=quorum",
        ),
        Refusal::UnknownMember => ApiError::new(
            ErrorKind::Inapplicable,
            "the specified node is not a member of the cluster. Nothing was changed",
        ),
    }
}
