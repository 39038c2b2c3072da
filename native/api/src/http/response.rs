//! The responses and headers that several routes share.

use crate::encoding::json::{encoded_json, run_encoder};
use crate::service::group::{GroupHandle, Served};
use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Response, StatusCode};
use axum::response::IntoResponse;
use raftwerk_core::ReadPath;
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{HEADER_AGE, HEADER_NODE, HEADER_REVISION, HEADER_TERM};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::HEADER_RANGE;

pub type HttpResult = Result<Response<Body>, ApiError>;

/// A JSON response that may be large. Its memory is reserved only after encoding, when the size is
/// known, so the caller must limit how many run at once. `expected_bytes` decides where `build` runs
/// (see [`run_encoder`]).
pub async fn large_json<T: serde::Serialize>(
    expected_bytes: usize,
    build: impl FnOnce() -> T + Send + 'static,
) -> HttpResult {
    let text = run_encoder(expected_bytes, move || serde_json::to_vec(&build())).await?;
    let bytes = text.as_ref().map_or(0, Vec::len);
    response::reserve(bytes).await?;
    Ok(encoded_json(StatusCode::OK, text))
}

/// 204, for a write that `leader` executed.
pub fn no_content(leader: NodeId) -> Response<Body> {
    (
        StatusCode::NO_CONTENT,
        [(HEADER_NODE, HeaderValue::from(leader.0))],
    )
        .into_response()
}

/// Adds the node, term and revision headers.
pub fn with_revision_headers(
    mut response: Response<Body>,
    node: NodeId,
    term: u64,
    revision: u64,
) -> Response<Body> {
    for (name, value) in [
        (HEADER_NODE, node.0),
        (HEADER_TERM, term),
        (HEADER_REVISION, revision),
    ] {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from(value));
    }
    response
}

/// Adds the age of a stale read. A node that has just started may not know it.
pub fn with_age(mut response: Response<Body>, age: Option<u64>) -> Response<Body> {
    if let Some(age) = age {
        let name = HeaderName::from_static(HEADER_AGE);
        response.headers_mut().insert(name, HeaderValue::from(age));
    }
    response
}

/// Adds the header that names the range to which the response's revision belongs.
pub fn with_range_header(group: &GroupHandle, result: HttpResult) -> HttpResult {
    let mut response: Response<Body> = result?;
    if let Some(name) = group
        .range
        .as_ref()
        .and_then(|range| range.name.parse().ok())
    {
        response.headers_mut().insert(HEADER_RANGE, name);
    }
    Ok(response)
}

/// Adds the headers that say where and when a result was read. Only a stale read, for which `path`
/// is `None`, reports its age.
pub fn with_read_headers<T>(
    served: &Served<T>,
    response: Response<Body>,
    path: Option<ReadPath>,
) -> Response<Body> {
    let response = with_revision_headers(response, served.node, served.term, served.revision);
    with_age(response, served.age_ms.filter(|_| path.is_none()))
}
