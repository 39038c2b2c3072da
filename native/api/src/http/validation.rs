//! Rejects parameters, conditions and bodies that a route would ignore, so that a success means all of
//! them took effect.
//!
//! The table in `openapi` lists what each route accepts. Probes are exempt, because a health check may
//! carry parameters meant for another server. The etcd gateway is exempt because it follows etcd.

use super::openapi::Inputs;
use super::openapi::headers::CACHE_HEADERS;
use super::query::QueryParams;
use crate::auth::login::supervisor;
use crate::limits::JSON_BODY_BYTES;
use axum::body::{Body, HttpBody};
use axum::http::Request;
use raftwerk_net::problem::ApiError;
use raftwerk_net::request_body;
use raftwerk_wire::client::{HEADER_CLUSTER, HEADER_FORWARDED};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::routes::{RangeHeader, Route};

/// Returns the request if its route uses all of its inputs.
///
/// # Errors
/// Names the part that would be ignored.
pub async fn check(route: Route, request: Request<Body>) -> Result<Request<Body>, ApiError> {
    if !route.allows(request.method().as_str()) {
        return Ok(request);
    }
    let ranges = route.policy().ranges;
    let Some(inputs) = Inputs::of(route).filter(|_| route.is_native()) else {
        // Of a route that the OpenAPI document omits, only the headers can be checked.
        if ranges != RangeHeader::Ignore {
            check_headers(&request, ranges, |_| false)?;
        }
        return Ok(request);
    };
    if let Some(query) = request.uri().query() {
        QueryParams::parse(query, &Vec::from_iter(inputs.names("query")))?;
    }
    check_headers(&request, ranges, |name| {
        let mut names = inputs.names("header");
        names.any(|known| known.eq_ignore_ascii_case(name))
    })?;
    if inputs.has_body() || request.body().is_end_stream() {
        return Ok(request);
    }
    let (head, body) = request.into_parts();
    match request_body::read_limited(body, JSON_BODY_BYTES)
        .await?
        .trim_ascii()
    {
        // Some libraries cannot post without a body.
        b"" | b"{}" | b"null" => Ok(Request::from_parts(head, Body::empty())),
        _ => {
            let message =
                "this route does not accept a body; pass parameters in the URL. Nothing was done";
            Err(ApiError::new(ErrorKind::BadParameter, message))
        }
    }
}

/// Checks conditional headers, and those that begin with `Raftwerk-`.
fn check_headers(
    request: &Request<Body>,
    ranges: RangeHeader,
    accepts: impl Fn(&str) -> bool,
) -> Result<(), ApiError> {
    let headers = request.headers();
    // The forwarding node has already checked the request, and added its own headers.
    if headers.contains_key(HEADER_FORWARDED) {
        return Ok(());
    }
    for name in headers.keys().map(|name| name.as_str()) {
        if name == "content-range" || name == "if" || name.starts_with("if-") {
            let is_cache_header = request.method().is_safe() && CACHE_HEADERS.contains(&name);
            if !is_cache_header && !accepts(name) {
                let message = format!(
                    "the {name} header is not supported here. Nothing was done. Key writes \
                     support If-Match: \"REVISION\" and If-None-Match: *"
                );
                return Err(ApiError::new(ErrorKind::BadCondition, message));
            }
        } else if name.starts_with("raftwerk-") {
            let problem = match headers.get_all(name).iter().count() {
                1 if accepts(name) || is_implied(request, ranges, name) => continue,
                1 => "has no effect on this route",
                _ => "was sent twice",
            };
            let message = format!("the header {name} {problem}. Nothing was done");
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    }
    Ok(())
}

/// Whether the policy accepts a header, even if the route's parameters do not list it.
fn is_implied(request: &Request<Body>, ranges: RangeHeader, name: &str) -> bool {
    match name {
        // The middleware has already checked these.
        supervisor::HEADER | HEADER_CLUSTER => true,
        HEADER_RANGE => match ranges {
            RangeHeader::Store | RangeHeader::Leader | RangeHeader::Ignore => true,
            RangeHeader::Main => request.headers()[name] == MAIN,
            RangeHeader::Reject => false,
        },
        _ => false,
    }
}
