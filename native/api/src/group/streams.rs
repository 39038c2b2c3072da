//! Passes the request for a watch or a backup on to a node that has a replica, and its response back.
//!
//! Such a response has no bound, so it cannot be a forwarded message. But the node chooses where the request
//! goes, and tries again until a response has begun, as for any read.

use super::{Failure, Group, Kind, Origin};
use crate::checks::proxy_headers;
use crate::groups::{HEADER_ROUTED, address};
use crate::limits::{CONNECT, WATCH_SILENCE};
use crate::{Answer, ApiCall};
use axum::http::{HeaderMap, HeaderValue, Response, header};
use raftwerk_net::client::{Limits, stream};
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SEQUENCE, HEADER_SESSION};
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::watch::HEADER_LAST_EVENT;
use std::future::pending;

impl Group {
    /// The headers with which a request goes to another node.
    pub fn forwarded_headers(&self, call: &ApiCall) -> HeaderMap {
        let mut headers = proxy_headers(&call.headers);
        headers.insert(HEADER_FORWARDED, HeaderValue::from(self.node.id));
        for name in [
            HEADER_SESSION,
            HEADER_SEQUENCE,
            HEADER_LAST_EVENT,
            HEADER_RANGE,
            HEADER_ROUTED,
            "accept",
        ] {
            if let Some(value) = call.headers.get(name) {
                headers.insert(name, value.clone());
            }
        }
        if let Some(range) = &self.range
            && !call.names_range()
        {
            address(&mut headers, &range.name);
        }
        if let Some(routed) = headers.get_mut(HEADER_ROUTED) {
            *routed = self.node.settings().ranges.generation.into();
        }
        headers
    }

    /// The best node for a request that any replica can serve, unless it was forwarded once already.
    pub fn holder(&self, forwarded: bool) -> Result<u64, ApiError> {
        let (settings, leader) = (self.node.settings(), self.leader.borrow().leader);
        let range = settings.ranges.group(self.number()).filter(|_| !forwarded);
        let answers = |node| node == self.node.id || self.node.peers.state(node).0;
        let best = range.and_then(|range| raftwerk_node::node::holder(range, leader, answers));
        let none = || self.with_advice(ApiError::no_leader());
        best.ok_or_else(none)
    }

    /// Lets a replica answer a `GET` whose answer is too long for memory.
    pub async fn proxy_stream(&self, call: &ApiCall) -> Answer {
        self.holder(call.forwarded())?;
        let limits = Limits {
            connect: CONNECT,
            total: WATCH_SILENCE,
            ..Limits::default()
        };
        let unreachable = || Failure::new(Outcome::NotExecuted, ApiError::no_leader());
        let begin = |node| async move {
            let url = self.node.url(node).ok_or_else(unreachable)? + &call.target;
            let (client, headers) = (&self.node.peers.client, self.forwarded_headers(call));
            let begun = stream::begin(client, &url, headers, limits).await;
            begun.map_err(|_| unreachable())
        };
        let begun = Box::pin(self.retry(Origin::NODE, Kind::Read, |_| pending(), begin));
        let answer = begun.await?.map_err(|refusal| {
            let problem = serde_json::from_slice(&refusal.body);
            problem.map_or_else(|_| ApiError::no_leader(), ApiError::from_problem)
        })?;
        let mut headers = answer.headers.clone();
        headers.remove(header::TRANSFER_ENCODING);
        let mut response = Response::new(answer.into_body());
        *response.headers_mut() = headers;
        Ok(response)
    }
}
