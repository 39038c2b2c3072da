//! The errors that many handlers and services return.

use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// 400: the body is not a valid fault injection request.
pub fn bad_fault(error: &serde_json::Error) -> ApiError {
    let examples = r#"{"fault":"cut","from":1,"to":2} or {"fault":"crash","node":1}"#;
    ApiError::new(
        ErrorKind::BadFault,
        format!("invalid fault: {error}. Examples: {examples}"),
    )
}

/// 500: the result of a read does not fit its query.
pub fn unexpected_result() -> ApiError {
    let message = "internal error: the store returned an unexpected result type";
    ApiError::new(ErrorKind::Internal, message)
}

/// 503: there is no leader.
pub fn no_leader() -> ApiError {
    ApiError::new(
        ErrorKind::NoLeader,
        "there is no leader at the moment. Nothing was done; try again shortly",
    )
}

/// 503: this node has restarted and not yet applied all that it had applied before, so it
/// cannot serve a stale read.
pub fn starting() -> ApiError {
    ApiError::new(
        ErrorKind::Starting,
        "this node has just started and is waiting for the leader's commit index. Try again \
         shortly or use another node. If quorum is permanently lost, see `raftwerk recover \
         --help`",
    )
}

/// 504: a write that may or may not happen.
pub fn outcome_unknown(reason: &str) -> ApiError {
    ApiError::new(
        ErrorKind::OutcomeUnknown,
        format!(
            "outcome unknown: {reason}, so the write may or may not have happened. Read the key \
             to find out, or repeat the request with the same Raftwerk-Session and \
             Raftwerk-Sequence"
        ),
    )
}

/// 504: a change of the cluster that may or may not happen.
pub fn change_unknown(reason: &str) -> ApiError {
    let detail = format!(
        "outcome unknown: {reason}, so the change may or may not happen. GET /v1/cluster/members \
         shows the result; the request is safe to retry"
    );
    ApiError::new(ErrorKind::OutcomeUnknown, detail)
}

/// 504: a read that took too long.
pub fn read_timeout() -> ApiError {
    ApiError::new(
        ErrorKind::Timeout,
        "the linearizable read timed out. Nothing was changed; try again, or accept a stale \
         value with ?read=stale",
    )
}

/// 421: this node is not the leader, and must not forward the request again.
pub fn not_leader() -> ApiError {
    ApiError::new(
        ErrorKind::NotLeader,
        "this node is not the leader, and the request was already forwarded once. Nothing was \
         done; send it to the leader",
    )
}
