//! Finds the group of a request: the one that it names, or else the one that has its keys.
//!
//! A node whose map lacks a new range sends the request to `main`, which answers `old_map`. The node then
//! catches up with the map, and routes once more.

use crate::api::{Answer, ApiCall, Server};
use crate::problem::{ApiError, ErrorKind};
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response};
use raftwerk_kv::{Command, Keys, Operation, Transaction};
use raftwerk_wire::client::HEADER_SESSION;
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN, keys_of};
use std::sync::Arc;

/// A node has named the range, not the client. A client that names one gets its whole store, where it may
/// have put keys outside the bounds; all others must not see those.
pub const HEADER_ROUTED: &str = "raftwerk-routed";

/// Names the range that a node has found for a request.
pub fn address(headers: &mut HeaderMap, range: &str) {
    headers.insert(
        HEADER_RANGE,
        HeaderValue::from_str(range).expect("names are plain text"),
    );
    headers.insert(HEADER_ROUTED, HeaderValue::from(1));
}

/// 503: the request was routed by a map that is no longer true.
pub fn old_map() -> ApiError {
    ApiError::new(
        ErrorKind::OldMap,
        "the ranges have changed meanwhile. Nothing was done; try again",
    )
}

/// 409: a request that needs one revision touches two ranges.
pub fn across(one: &str, other: &str) -> ApiError {
    let why = format!(
        "this spans the ranges {one} and {other}, which have no revision in common. Nothing was done; ask \
         for one range at a time, by its keys or with --range (the header Raftwerk-Range)"
    );
    ApiError::new(ErrorKind::AcrossRanges, why)
}

impl ApiCall {
    /// Whether it names its range.
    pub(in crate::api) fn names_range(&self) -> bool {
        self.headers.contains_key(HEADER_RANGE)
    }

    /// The same request for the part that one range has.
    pub(in crate::api) fn part(&self, range: &str) -> ApiCall {
        let mut part = self.clone();
        address(&mut part.headers, range);
        part
    }
}

impl Server {
    /// The server of the group with this name.
    pub(in crate::api) async fn named(
        self: &Arc<Self>,
        name: &[u8],
        forwarded: bool,
    ) -> Result<Arc<Server>, ApiError> {
        let name = String::from_utf8_lossy(name);
        if name == MAIN {
            return Ok(Arc::clone(self));
        }
        if self.settings().ranges.named(&name).is_none() {
            Box::pin(self.refresh_settings(true)).await?;
        }
        let server = self
            .settings()
            .ranges
            .named(&name)
            .map(|range| self.server_of(range, forwarded));
        server.ok_or_else(|| {
            let why = format!("there is no range {name:?}; `raftwerk range list` shows them");
            ApiError::new(ErrorKind::NoSuchRange, why)
        })
    }

    /// The server for a request that has to stay in one group.
    pub(in crate::api) async fn route(
        self: &Arc<Self>,
        call: &ApiCall,
        keys: impl FnOnce() -> Vec<Keys>,
    ) -> Result<Arc<Server>, ApiError> {
        if let Some(name) = call.headers.get(HEADER_RANGE) {
            return self.named(name.as_bytes(), call.forwarded()).await;
        }
        let settings = self.settings();
        let map = &settings.ranges;
        let keys = if map.ranges.is_empty() {
            Vec::new()
        } else {
            keys()
        };
        let mut owners = keys.iter().flat_map(|keys| map.owners(keys));
        let first = owners.next().unwrap_or(MAIN);
        match (map.named(first), owners.find(|other| *other != first)) {
            (None, None) => Ok(Arc::clone(self)),
            _ if call.forwarded() => Err(old_map()),
            (Some(range), None) => Ok(self.server_of(range, false)),
            (_, Some(other)) => Err(across(first, other)),
        }
    }

    /// The server for a write. Each group numbers its own sessions and leases, so a client that uses one has
    /// to name the range: the same number from another group would be somebody else's.
    pub(in crate::api) async fn route_write(
        self: &Arc<Self>,
        call: &ApiCall,
        command: &Command,
    ) -> Result<Arc<Server>, ApiError> {
        let server = self.route(call, || keys_of(command)).await?;
        let is_numbered = || {
            call.headers.contains_key(HEADER_SESSION)
                || matches!(command, Command::Transaction(all) if has_lease(all))
        };
        match &server.range {
            None if call.names_range() => server.check_claims(|| keys_of(command))?,
            Some(range) if !call.names_range() && is_numbered() => {
                return Err(wrong_range(&range.name));
            }
            _ => {}
        }
        Ok(server)
    }

    /// Refuses keys of a range that a client has sent to `main` by name.
    pub(in crate::api) fn check_claims(
        &self,
        keys: impl FnOnce() -> Vec<Keys>,
    ) -> Result<(), ApiError> {
        let settings = self.settings();
        if self.range.is_some() || settings.ranges.ranges.is_empty() {
            return Ok(());
        }
        settings
            .ranges
            .claims(&keys())
            .map_or(Ok(()), |range| Err(wrong_range(range)))
    }

    /// Checks that keys that were routed to `main` still belong there.
    pub(in crate::api) fn check_map(
        &self,
        call: &ApiCall,
        keys: impl FnOnce() -> Option<Keys>,
    ) -> Result<(), ApiError> {
        let routed = || Vec::from_iter(keys().filter(|_| !call.names_range()));
        self.check_claims(routed).map_err(|_| old_map())
    }

    /// Whether a request failed by an old map, and this node now has the newest.
    pub(in crate::api) async fn has_newer_map(
        &self,
        call: &ApiCall,
        error: Option<&ApiError>,
    ) -> bool {
        error.is_some_and(|error| error.kind() == ErrorKind::OldMap)
            && !call.forwarded()
            && Box::pin(self.refresh_settings(true)).await.is_ok()
    }

    /// The groups whose answers make that of a list or a watch; none if this node need not merge any.
    pub(in crate::api) async fn parts(
        &self,
        call: &ApiCall,
        keys: &Keys,
        fresh: bool,
    ) -> Result<Vec<String>, ApiError> {
        let owners = || -> Vec<String> {
            self.settings()
                .ranges
                .owners(keys)
                .into_iter()
                .map(str::to_string)
                .collect()
        };
        if call.names_range() || call.forwarded() || owners() == [MAIN] {
            return Ok(Vec::new());
        }
        // A new range may have taken a part of what belongs to `main` here.
        if fresh && owners()[0] == MAIN {
            self.refresh_settings(true).await?;
        }
        Ok(owners())
    }

    /// The part of these keys that a request may see here.
    pub(in crate::api) fn visible(&self, call: &ApiCall, keys: Keys) -> Keys {
        match &self.range {
            Some(range) if !call.names_range() || call.headers.contains_key(HEADER_ROUTED) => {
                let nothing = || Keys::Between(Arc::default(), Arc::default());
                keys.overlap(&range.keys).unwrap_or_else(nothing)
            }
            _ => keys,
        }
    }

    /// Adds the range whose revision an answer has.
    pub(in crate::api) fn with_range(&self, answer: Answer) -> Answer {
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

fn wrong_range(range: &str) -> ApiError {
    let why = format!(
        "these keys are in range {range}, which has its own revisions, sessions and leases. Nothing was \
         done; name it with --range {range}, the header Raftwerk-Range, or a port of --etcd-range"
    );
    ApiError::new(ErrorKind::WrongRange, why)
}

fn has_lease(transaction: &Transaction) -> bool {
    let mut all = transaction.success.iter().chain(&transaction.failure);
    all.any(|operation| match operation {
        Operation::Put(put) => put.lease.is_some_and(|lease| lease != 0),
        Operation::Transaction(inner) => has_lease(inner),
        Operation::Range(_) | Operation::Delete { .. } => false,
    })
}
