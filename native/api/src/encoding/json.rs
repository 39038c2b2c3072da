//! JSON responses, for the HTTP API and the etcd routes.

use axum::body::Body;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::response::IntoResponse;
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
