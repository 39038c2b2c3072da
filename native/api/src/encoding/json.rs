//! JSON responses, for the HTTP API and the etcd routes.

use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::response::IntoResponse;
use raftwerk_net::background;
use raftwerk_net::limits::BUDGET_MEDIUM;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// A JSON response.
pub fn json<T: serde::Serialize>(status: StatusCode, value: &T) -> Response<Body> {
    encoded_json(status, serde_json::to_vec(value))
}

/// A response with JSON that is already encoded.
pub fn encoded_json(status: StatusCode, text: serde_json::Result<Vec<u8>>) -> Response<Body> {
    match text {
        Ok(text) => {
            let mut response = Response::new(Body::from(text));
            *response.status_mut() = status;
            let content_type = HeaderValue::from_static("application/json");
            response
                .headers_mut()
                .insert(header::CONTENT_TYPE, content_type);
            response
        }
        Err(error) => ApiError::new(ErrorKind::Internal, error.to_string()).into_response(),
    }
}

/// Runs `encode`, which produces at most about `max_bytes` of JSON. Large text is produced on a
/// background thread, because a megabyte of binary values takes as long as hundreds of requests.
pub async fn run_encoder<T: Send + 'static>(
    max_bytes: usize,
    encode: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if max_bytes <= BUDGET_MEDIUM {
        return Ok(encode());
    }
    background::run(encode).await
}

/// A successful response with keys and values, which `build` converts. See [`run_encoder`].
pub async fn json_of<T: serde::Serialize>(
    max_bytes: usize,
    build: impl FnOnce() -> T + Send + 'static,
) -> Result<Response<Body>, ApiError> {
    run_encoder(max_bytes, move || json(StatusCode::OK, &build())).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[tokio::test]
    async fn only_small_text_is_encoded_inline() {
        let thread = || thread::current().id();
        for (bytes, is_inline) in [(BUDGET_MEDIUM, true), (BUDGET_MEDIUM + 1, false)] {
            let encoded_on = run_encoder(bytes, thread).await.unwrap();
            assert_eq!(encoded_on == thread(), is_inline);
        }
    }
}
