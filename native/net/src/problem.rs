//! HTTP API errors, as `application/problem+json` responses.
//!
//! Each says what happened and what to do next. Its [`ErrorKind`] shows whether a write may have
//! been executed, so that an unknown outcome is never mistaken for a failure.

use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::response::IntoResponse;
use raftwerk_wire::access::{AccessError, MAX_NAME_BYTES};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;

/// An error with its HTTP headers.
#[derive(Clone, Debug)]
pub struct ApiError {
    kind: ErrorKind,
    /// Boxed to keep the result of every request small.
    problem: Box<Problem>,
    /// Whether the response has a `Retry-After` header.
    retry_after: bool,
    revision: Option<u64>,
    /// What is too large is the stored data, not the request.
    pub(crate) is_data_too_large: bool,
}

impl ApiError {
    /// An error of this kind.
    pub fn new(kind: ErrorKind, detail: impl Into<String>) -> ApiError {
        ApiError {
            kind,
            problem: Box::new(Problem::new(kind, detail)),
            // A 503 gets a `Retry-After` header, unless this node does not take part in its
            // cluster, for example because it was removed. Retrying here would not help then.
            retry_after: kind.status() == 503 && !kind.is_not_participating(),
            revision: None,
            is_data_too_large: false,
        }
    }

    /// 400: the body is not a valid fault injection request.
    pub fn bad_fault(error: &serde_json::Error) -> ApiError {
        let examples = r#"{"fault":"cut","from":1,"to":2} or {"fault":"crash","node":1}"#;
        ApiError::new(
            ErrorKind::BadFault,
            format!("invalid fault: {error}. Examples: {examples}"),
        )
    }

    /// Returns the error of another node unchanged.
    pub fn from_problem(problem: Problem) -> ApiError {
        let retry_after = problem.status == StatusCode::SERVICE_UNAVAILABLE.as_u16();
        ApiError {
            kind: problem.error_kind(),
            problem: Box::new(problem),
            retry_after,
            revision: None,
            is_data_too_large: false,
        }
    }

    /// 500: the result of a read does not fit its query.
    pub fn unexpected_result() -> ApiError {
        let message = "internal error: the store returned an unexpected result type";
        ApiError::new(ErrorKind::Internal, message)
    }

    /// 503: this node is stopping.
    pub fn stopping() -> ApiError {
        ApiError::new(
            ErrorKind::Stopping,
            "this node is stopping; try another node",
        )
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

    /// 413: the request is small enough, but the stored data that it changes would not be.
    pub fn data_too_large(detail: &str) -> ApiError {
        ApiError {
            is_data_too_large: true,
            ..ApiError::new(ErrorKind::TooLarge, detail)
        }
    }

    /// 412, with the current revision of the key.
    pub fn precondition(detail: impl Into<String>, revision: u64) -> ApiError {
        let mut error = ApiError::new(ErrorKind::PreconditionFailed, detail);
        error.problem.revision = Some(revision);
        error
    }

    /// The error's kind.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The problem details.
    #[must_use]
    pub fn problem(&self) -> &Problem {
        &self.problem
    }

    /// The JSON response body.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string(&self.problem).unwrap_or_default()
    }

    /// Adds the URL of the leader.
    #[must_use]
    pub fn leader(mut self, url: Option<String>) -> ApiError {
        self.problem.leader = url;
        self
    }

    /// Adds the revision of the store as a header.
    #[must_use]
    pub fn at_revision(mut self, revision: u64) -> ApiError {
        self.revision = Some(revision);
        self
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response<Body> {
        let mut response = Response::new(Body::from(self.json()));
        *response.status_mut() =
            StatusCode::from_u16(self.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        let content_type = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, content_type);
        if self.retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.kind == ErrorKind::WebsocketNeeded {
            headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
            headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        }
        if let Some(revision) = self.revision {
            headers.insert(
                raftwerk_wire::client::HEADER_REVISION,
                HeaderValue::from(revision),
            );
        }
        response
    }
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> ApiError {
        let unauthenticated = |reason| ApiError::new(ErrorKind::Unauthenticated, reason);
        let impossible = |reason: &str| ApiError::new(ErrorKind::NotPossible, reason);
        match error {
            AccessError::Anonymous => unauthenticated(
                "authentication is enabled: send an Authorization header, or use --user",
            ),
            AccessError::BadToken => {
                unauthenticated("the token is invalid or has expired; log in again")
            }
            AccessError::BadPassword => unauthenticated("invalid user name or password"),
            AccessError::Denied(reason) => {
                let reason = format!("permission denied: {reason}. Nothing was done");
                ApiError::new(ErrorKind::Denied, reason)
            }
            AccessError::Busy => ApiError::new(
                ErrorKind::Overloaded,
                "too many concurrent logins; try again shortly",
            ),
            AccessError::NotEnabled => {
                impossible("authentication is not enabled, so no token is needed")
            }
            AccessError::EmptyUser | AccessError::EmptyRole | AccessError::NameTooLong => {
                impossible(&format!("a name must be 1 to {MAX_NAME_BYTES} bytes"))
            }
            AccessError::UserExists => impossible("the user already exists"),
            AccessError::RoleExists => impossible("the role already exists"),
            AccessError::NoSuchUser => impossible("there is no such user"),
            AccessError::NoSuchRole => impossible("there is no such role"),
            AccessError::RoleNotGranted => impossible("the user does not have this role"),
            AccessError::PermissionNotGranted => {
                impossible("the role has no permission for exactly these keys")
            }
            AccessError::NoRootUser => impossible("add the root user first"),
            AccessError::NoRootRole => impossible("grant the root role to the root user first"),
            AccessError::RootRequired => {
                impossible("root is required while authentication is enabled")
            }
        }
    }
}
