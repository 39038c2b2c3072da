//! Forwards a client's HTTP request as it is, and judges what came back.
//!
//! This is the way of everything that `typed` does not carry: reads at the leader, transactions that read,
//! admin requests, and the streams of a group that has no replica here.

use super::Group;
use super::retry::{Attempt, overtaken};
use crate::checks::proxy_headers;
use crate::groups::{HEADER_ROUTED, address};
use crate::limits::{LIST_BYTES, WATCH_SILENCE};
use crate::{Answer, ApiCall};
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};
use raftwerk_net::client::{ClientError, Limits, Response as Reply, stream};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SEQUENCE, HEADER_SESSION, Problem};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::watch::HEADER_LAST_EVENT;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::Instant;

/// Which node has answered a request.
pub enum ServedBy<T> {
    /// This one, with this result.
    ThisNode(T),
    /// The leader, with this response.
    Leader(Response<Body>),
}

impl<T> ServedBy<T> {
    /// The result as a value, for a caller that does not just pass the leader's response on. `own` turns
    /// the result of this node into that value.
    pub async fn value<V: DeserializeOwned>(
        self,
        own: impl FnOnce(T) -> V,
        unreadable: fn() -> ApiError,
    ) -> Result<V, ApiError> {
        let (head, body) = match self {
            ServedBy::ThisNode(result) => return Ok(own(result)),
            ServedBy::Leader(response) => response.into_parts(),
        };
        // It is in memory already, within the limit of a forwarded request.
        let body = axum::body::to_bytes(body, usize::MAX)
            .await
            .unwrap_or_default();
        if head.status.is_success() {
            return serde_json::from_slice(&body).map_err(|_| unreadable());
        }
        Err(serde_json::from_slice(&body).map_or_else(|_| unreadable(), ApiError::from_problem))
    }
}

/// Longest wait for a connection to the leader.
pub const CONNECT: Duration = Duration::from_secs(1);

/// Headers of the leader's answer that the client gets.
const BACK: [HeaderName; 5] = [
    header::CONTENT_TYPE,
    header::RETRY_AFTER,
    HeaderName::from_static(raftwerk_wire::client::HEADER_REVISION),
    HeaderName::from_static(raftwerk_wire::client::HEADER_NODE),
    HeaderName::from_static(raftwerk_wire::client::HEADER_TERM),
];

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
        headers
    }

    /// The best node for a request that any replica can serve, unless it was forwarded once already.
    pub fn holder(&self, forwarded: bool) -> Result<u64, ApiError> {
        let (settings, leader) = (self.node.settings(), self.leader.borrow().leader);
        let range = settings.ranges.group(self.number()).filter(|_| !forwarded);
        let replicas = range.iter().flat_map(|range| &range.replicas);
        let reachable =
            replicas.filter(|one| one.node == self.node.id || self.node.peers.state(one.node).0);
        let best =
            reachable.min_by_key(|one| (one.arriving, one.leaving, Some(one.node) != leader));
        best.map(|one| one.node).ok_or_else(ApiError::no_leader)
    }

    /// Lets a replica answer a `GET` whose answer is too long for memory.
    pub async fn forward_stream(&self, call: &ApiCall) -> Answer {
        let url = self
            .node
            .url(self.holder(call.forwarded())?)
            .unwrap_or_default()
            + &call.target;
        let limits = Limits {
            connect: CONNECT,
            total: WATCH_SILENCE,
            ..Limits::default()
        };
        let answer = match stream::begin(
            &self.node.peers.client,
            &url,
            self.forwarded_headers(call),
            limits,
        )
        .await
        {
            Ok(Ok(answer)) => answer,
            Ok(Err(refusal)) => {
                let problem = serde_json::from_slice(&refusal.body);
                return Err(problem.map_or_else(|_| ApiError::no_leader(), ApiError::from_problem));
            }
            Err(_) => return Err(ApiError::no_leader()),
        };
        let mut headers = answer.headers.clone();
        headers.remove(header::TRANSFER_ENCODING);
        let mut response = Response::new(answer.into_body());
        *response.headers_mut() = headers;
        Ok(response)
    }

    /// An attempt at another node, given up when a leader of a later term than `term` is known.
    pub(super) async fn forward<T>(
        &self,
        call: &ApiCall,
        leader: u64,
        term: u64,
        until: Instant,
    ) -> Attempt<ServedBy<T>> {
        let Some(url) = self.node.url(leader) else {
            return Attempt::NotExecuted(ApiError::no_leader());
        };
        self.count_forwarded();
        let uplink = self.node.uplink(leader);
        // Values may be longer than the page limit; room for JSON around both.
        let limits = Limits {
            connect: CONNECT,
            total: until.saturating_duration_since(Instant::now()),
            // One long value alone may need that much: escaped, and in base64 beside it.
            body: 3 * LIST_BYTES,
        };
        let url = format!("{url}{}", call.target);
        let answer = async {
            let (method, headers, body) = (
                call.method.clone(),
                self.forwarded_headers(call),
                call.body.clone(),
            );
            let sent = uplink
                .line
                .request(method, &url, headers, body, limits, call.room.clone());
            if let Some(answer) = sent.await? {
                return Ok(answer);
            }
            let headers = self.forwarded_headers(call);
            uplink
                .single
                .request(call, &url, headers, limits.until(until))
                .await
        };
        tokio::select! {
            answer = answer => judge(call, answer).map(ServedBy::Leader),
            () = overtaken(self.leader.clone(), term) => {
                Attempt::Unknown(silent(call, "a newer leader was elected meanwhile"))
            }
        }
    }
}

/// What the answer of another node, or its absence, means.
fn judge(call: &ApiCall, answer: Result<Reply, ClientError>) -> Attempt<Response<Body>> {
    let reply = match answer {
        Ok(reply) => reply,
        Err(ClientError::NotSent(why) | ClientError::Invalid(why)) => {
            return unreachable(&why);
        }
        Err(ClientError::Unknown(why)) => {
            let why =
                format!("the request was sent to the leader, and no answer came back ({why})");
            return Attempt::Unknown(silent(call, &why));
        }
        Err(error @ ClientError::TooLarge { .. }) => {
            let error = ApiError::new(ErrorKind::AnswerTooLarge, error.to_string());
            return Attempt::Answered(Err(error));
        }
    };
    if reply.status.is_server_error() || reply.status == StatusCode::MISDIRECTED_REQUEST {
        return leader_error(call, &reply);
    }
    let mut response = Response::new(Body::from(reply.body));
    *response.status_mut() = reply.status;
    for name in BACK {
        if let Some(value) = reply.headers.get(&name) {
            response.headers_mut().insert(name, value.clone());
        }
    }
    Attempt::Answered(Ok(response))
}

/// What an error of another node means.
fn leader_error<T>(call: &ApiCall, reply: &Reply) -> Attempt<T> {
    let Ok(problem) = serde_json::from_slice::<Problem>(&reply.body) else {
        let why = format!(
            "the leader answered {} without an explanation",
            reply.status
        );
        return Attempt::Unknown(silent(call, &why));
    };
    meaning(problem)
}

/// The end of an attempt of which not a byte was sent.
pub fn unreachable<T>(why: &str) -> Attempt<T> {
    let why = format!("cannot reach the leader ({why}). Nothing was done; try again");
    Attempt::NotExecuted(ApiError::new(ErrorKind::NoLeader, why))
}

/// What the leader's explanation of an error means.
pub fn meaning<T>(problem: Problem) -> Attempt<T> {
    let error = ApiError::from_problem(problem);
    match error.kind() {
        // The leader has changed, and this node did not know.
        ErrorKind::NotLeader => Attempt::NotExecuted(ApiError::no_leader()),
        kind if kind.is_for_next_leader() => Attempt::NotExecuted(error),
        // A bug would only show again.
        kind if kind.may_have_executed() && kind != ErrorKind::Internal => Attempt::Unknown(error),
        _ => Attempt::Answered(Err(error)),
    }
}

/// The error if the leader has not answered.
fn silent(call: &ApiCall, why: &str) -> ApiError {
    if call.reads() {
        ApiError::read_timeout()
    } else {
        unknown(call.path(), why)
    }
}

/// Whether executing a request twice has the same effect as once.
pub fn is_idempotent(method: &Method, path: &str, headers: &HeaderMap) -> bool {
    let has = |name| headers.contains_key(name);
    let renews = method == Method::POST && path.starts_with("/v1/leases/");
    matches!(*method, Method::GET | Method::HEAD)
        || renews
        || (has(HEADER_SESSION) && has(HEADER_SEQUENCE))
}

/// The error if a request for this path may or may not have been executed.
pub fn unknown(path: &str, why: &str) -> ApiError {
    if path.starts_with("/v1/cluster/") {
        ApiError::change_unknown(why)
    } else {
        ApiError::outcome_unknown(why)
    }
}

#[cfg(test)]
mod tests;
