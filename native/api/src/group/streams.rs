//! Forwards the request for a watch or a backup to a node that has a replica, as a stream. The node chooses
//! where it goes, and tries again until a response has begun, as for any read.

use super::{Attempt, Failure, Group, Kind, Origin};
use crate::checks::proxy_headers;
use crate::forwarded::Source;
use crate::forwarding::stream::{Responses, StreamError};
use crate::forwarding::{Get, StreamOperation};
use crate::groups::{HEADER_ROUTED, address};
use crate::{Answer, ApiCall, older_versions};
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderValue, Method, Response, header};
use futures_util::{StreamExt, TryStreamExt, stream};
use raftwerk_net::grpc::Outgoing;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SEQUENCE, HEADER_SESSION};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::watch::HEADER_LAST_EVENT;
use std::future::pending;
use std::io::{self, ErrorKind::UnexpectedEof};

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
    pub async fn forward_get(
        &self,
        call: &ApiCall,
        operation: fn(Get) -> StreamOperation,
    ) -> Answer {
        self.holder(call.forwarded())?;
        let begin = |node| async move {
            if older_versions::lacks_operations(self, node) {
                return older_versions::streams::get(self, node, call).await;
            }
            let mut headers = self.forwarded_headers(call);
            // The head names the caller.
            headers.remove(header::AUTHORIZATION);
            let (target, headers) = (call.target.clone(), pairs(&headers));
            let operation = operation(Get { target, headers });
            answer_of(self.stream_at(node, call.origin(), &operation).await?.1).await
        };
        Box::pin(self.retry(Origin::NODE, Kind::Read, |_| pending(), begin)).await?
    }
}

impl ApiCall {
    /// The request that another node has forwarded.
    pub fn of_get(caller: Caller, get: Get) -> ApiCall {
        ApiCall {
            caller,
            method: Method::GET,
            target: get.target,
            headers: header_map(get.headers),
            body: Bytes::new(),
        }
    }
}

/// An answer as the responses of a stream.
pub fn responses_of(answer: Response<Body>) -> Source {
    let headers = serde_json::to_vec(&pairs(answer.headers())).expect("they are texts");
    let body = answer.into_body().into_data_stream();
    let all = stream::iter([Ok(Bytes::from(headers))]).chain(body);
    all.map_ok(Outgoing::from)
        .map_err(|_| StreamError::Broken)
        .boxed()
}

/// The reverse, as soon as the headers are there.
async fn answer_of(mut responses: Responses) -> Attempt<Answer> {
    let headers = match responses.next().await {
        Ok(Some((headers, _))) => serde_json::from_slice(&headers).ok(),
        Err(StreamError::Problem(refusal)) if refusal.kind() != ErrorKind::Stopping => {
            return Ok(Err(refusal));
        }
        _ => None,
    };
    let headers = header_map(headers.ok_or_else(Failure::unreachable)?);
    let pieces = stream::try_unfold(responses, |mut responses| async {
        let piece = responses.next().await.or(Err(UnexpectedEof))?;
        io::Result::Ok(piece.map(|(piece, part)| (part.hold_answer(piece), responses)))
    });
    let mut answer = Response::new(Body::from_stream(pieces));
    *answer.headers_mut() = headers;
    Ok(Ok(answer))
}

fn pairs(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    Vec::from_iter(
        headers
            .iter()
            .map(|(name, value)| (name.to_string(), text(value))),
    )
}

fn header_map(pairs: Vec<(String, String)>) -> HeaderMap {
    let header = |(name, value): (String, String)| Some((name.parse().ok()?, value.parse().ok()?));
    pairs.into_iter().filter_map(header).collect()
}
