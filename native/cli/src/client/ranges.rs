//! Finds the ranges of a cluster, and directs requests to one.

use super::endpoints::{Endpoints, invalid_response, parse_json};
use crate::base::output::Failure;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::ranges::RangesView;

pub const PATH: &str = "/v1/ranges";

/// Fetches the range map and the status of each range.
pub async fn fetch_ranges(endpoints: &Endpoints) -> Result<RangesView, Failure> {
    parse_json(&endpoints.request(Method::GET, PATH, Bytes::new()).await?.1)
}

/// Returns endpoints whose requests select the range `name`.
pub fn with_range(endpoints: &Endpoints, name: &str) -> Result<Endpoints, Failure> {
    Ok(endpoints.in_range(Some(name.parse().map_err(invalid_response)?)))
}
