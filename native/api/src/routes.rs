//! The parts of the HTTP server that combine several protocols.

mod cors;
pub(crate) mod middleware;
pub(crate) mod status;
#[cfg(test)]
mod tests;

use crate::encoding::json::json;
use crate::http::openapi;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use middleware::HttpState;
use raftwerk_net::time_slice;
use std::sync::Arc;

/// `GET /v1/openapi.json`.
pub async fn openapi(State(state): State<Arc<HttpState>>) -> Response {
    // Building the document takes milliseconds, and many requests may arrive at once.
    time_slice::wait().await;
    json(StatusCode::OK, &openapi::document(state.lease_reads))
}
