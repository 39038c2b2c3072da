//! HTTP API errors, as `application/problem+json` responses.
//!
//! Each says what happened and what to do next. Its [`ErrorKind`] shows whether a write may have
//! been executed, so that an unknown outcome is never mistaken for a failure.

use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::response::IntoResponse;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::client::Problem;
use raftwerk_wire::grpc::{Code, Status};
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
    is_data_too_large: bool,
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

    /// 503: this node is stopping.
    pub fn stopping() -> ApiError {
        ApiError::new(
            ErrorKind::Stopping,
            "this node is stopping; try another node",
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
        ApiError::from_problem(error.into())
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        // etcd has no such limit, and its "request is too large" would blame the request.
        if error.is_data_too_large {
            return Code::InvalidArgument.with_message(error.problem.detail);
        }
        Status::of(error.kind, &error.problem.detail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::grpc::errors::TOO_LARGE;

    #[test]
    fn only_a_large_request_is_blamed_for_its_size() {
        let request = ApiError::new(ErrorKind::TooLarge, "too many users");
        assert_eq!(Status::from(request), TOO_LARGE);
        let data = ApiError::data_too_large("too many users");
        assert_eq!(
            Status::from(data),
            Code::InvalidArgument.with_static("too many users")
        );
    }
}
