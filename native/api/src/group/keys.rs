//! Which keys a request may use in a group, now that the map may have changed since it was routed.

use super::{Group, Origin};
use crate::groups::{HEADER_ROUTED, old_map, wrong_range};
use crate::{Answer, ApiCall};
use axum::body::Body;
use axum::http::Response;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::sync::Arc;

impl Group {
    /// Refuses keys of a range that a client has sent to `main` by name.
    pub fn check_claims(&self, keys: impl FnOnce() -> Vec<Keys>) -> Result<(), ApiError> {
        let settings = self.node.settings();
        if self.range.is_some() || settings.ranges.ranges.is_empty() {
            return Ok(());
        }
        settings
            .ranges
            .claims(&keys())
            .map_or(Ok(()), |range| Err(wrong_range(range)))
    }

    /// Checks that keys that were routed to `main` still belong there.
    pub fn check_map<K: IntoIterator<Item = Keys>>(
        &self,
        origin: Origin,
        keys: impl FnOnce() -> K,
    ) -> Result<(), ApiError> {
        let routed = || keys().into_iter().filter(|_| !origin.names_range).collect();
        self.check_claims(routed).map_err(|_| old_map())
    }

    /// The part of these keys that a request may see here.
    pub fn visible(&self, call: &ApiCall, keys: Keys) -> Keys {
        match &self.range {
            Some(range) if !call.names_range() || call.headers.contains_key(HEADER_ROUTED) => {
                let nothing = || Keys::Between(Arc::default(), Arc::default());
                keys.overlap(&range.keys).unwrap_or_else(nothing)
            }
            _ => keys,
        }
    }

    /// Adds the range whose revision an answer has.
    pub fn with_range(&self, answer: Answer) -> Answer {
        let mut response: Response<Body> = answer?;
        if let Some(name) = self
            .range
            .as_ref()
            .and_then(|range| range.name.parse().ok())
        {
            response.headers_mut().insert(HEADER_RANGE, name);
        }
        Ok(response)
    }
}
