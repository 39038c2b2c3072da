//! For e3c4c09, whose leader executes no [`Operation`](crate::forwarding::Operation), and for 698b3da,
//! which takes no forwarded message at all.
//!
//! An attempt at such a leader ends as `too_old` before anything is sent. The leader then gets the
//! client's whole HTTP request instead, and the client gets its response.

use crate::chosen::is_idempotent;
use crate::group::{Attempt, Failure, Group, Kind, error};
use crate::kv::{conditions, list_after};
use crate::limits::{CONNECT, FORWARD, LIST_BYTES};
use crate::login::Logins;
use crate::query::{self, bytes};
use crate::{Answer, ApiCall, json, leases};
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, Method, Response, StatusCode, header};
use raftwerk_core::Refusal;
use raftwerk_net::client::{ClientError, Limits, Response as Reply};
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::client::{HEADER_NODE, HEADER_REVISION, HEADER_TERM};
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

/// Headers of the leader's response that the client gets.
const BACK: [HeaderName; 5] = [
    header::CONTENT_TYPE,
    header::RETRY_AFTER,
    HeaderName::from_static(HEADER_REVISION),
    HeaderName::from_static(HEADER_NODE),
    HeaderName::from_static(HEADER_TERM),
];

/// The answer of `handle`, or else that of a leader that is too old for it.
pub async fn or_relay<F: Future<Output = Answer>>(
    group: &Group,
    call: &ApiCall,
    handle: impl Fn() -> F,
) -> Answer {
    match handle().await {
        Err(error) if error.kind() == ErrorKind::TooOld && !call.forwarded() => {}
        answer => return answer,
    }
    Box::pin(relay(group, call, handle)).await
}

/// The same for a caller that needs the body of the answer as a value. `call` makes the request, which
/// only such a leader needs.
pub async fn value_or_relay<T, F>(
    group: &Group,
    call: impl FnOnce() -> ApiCall,
    handle: impl Fn() -> F,
) -> Result<T, ApiError>
where
    T: Serialize + DeserializeOwned,
    F: Future<Output = Result<T, ApiError>>,
{
    match handle().await {
        Err(error) if error.kind() == ErrorKind::TooOld => {}
        value => return value,
    }
    let call = &call();
    let answer = || async { handle().await.map(|value| json(StatusCode::OK, &value)) };
    let (head, body) = Box::pin(relay(group, call, answer)).await?.into_parts();
    // It is in memory already, within the limit of a relayed request.
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let body = body.unwrap_or_default();
    let why = "cannot decode the leader's response";
    let unreadable = |_| *kind(call).unanswered(why).error;
    if head.status.is_success() {
        return serde_json::from_slice(&body).map_err(unreadable);
    }
    Err(serde_json::from_slice(&body).map_or_else(unreadable, ApiError::from_problem))
}

/// The HTTP request for a change that this node makes itself.
pub fn own_request(main: &Group, path: &str, body: &impl Serialize) -> ApiCall {
    let access = &main.node.settings().access;
    let caller = access.root();
    let token = Logins::proxy_token(access, &caller).ok();
    let token = token.and_then(|token| Some((header::AUTHORIZATION, token.try_into().ok()?)));
    ApiCall {
        caller,
        method: Method::POST,
        target: path.to_string(),
        headers: HeaderMap::from_iter(token),
        body: serde_json::to_vec(body).expect("numbers and texts").into(),
    }
}

/// Sends the request to the leader. `handle` serves it if this node becomes the leader meanwhile.
async fn relay<F: Future<Output = Answer>>(
    group: &Group,
    call: &ApiCall,
    handle: impl Fn() -> F,
) -> Answer {
    let (older, handle) = (&in_older_form(call)?, &handle);
    let here = |_| async move {
        handle().await.map_err(|error| {
            let leads = group.leader.borrow().leader == Some(group.node.id);
            if error.kind() == ErrorKind::TooOld && !leads {
                Failure::new(Outcome::NotExecuted, error)
            } else {
                error.into()
            }
        })
    };
    let there = |leader| async move {
        let response = judge(kind(call), send(group, leader, older).await)?;
        complete(group, call, response).await
    };
    group.retry(call.origin(), kind(call), here, there).await
}

fn kind(call: &ApiCall) -> Kind {
    if is_idempotent(&call.method, call.path(), &HeaderMap::new()) {
        Kind::LeaderRead
    } else if call.path().starts_with("/v1/cluster/") {
        Kind::Change
    } else {
        Kind::Write
    }
}

/// The request in words that both releases know: 698b3da has neither cursors nor conditional headers.
fn in_older_form(call: &ApiCall) -> Result<ApiCall, ApiError> {
    let mut older = call.clone().with_body();
    let parameters = call.parameters()?;
    if parameters.bytes("next").is_some()
        && let Some(after) = list_after(&parameters)?
    {
        older.target = query::with(&call.target, "after", &bytes::after(&after), "next");
    }
    if !call.reads()
        && let Some(revision) = conditions::revision(&call.headers)?
    {
        let (name, revision) = ("if_revision", revision.to_string());
        older.target = query::with(&call.target, name, revision.as_bytes(), name);
    }
    Ok(older)
}

async fn send(group: &Group, leader: u64, call: &ApiCall) -> Result<Reply, ClientError> {
    let not_sent = |why: &str| ClientError::NotSent(why.to_string());
    let url = group.node.url(leader);
    let url = url.ok_or_else(|| not_sent("it has no known address"))? + &call.target;
    let connections = group.node.connections_to(leader);
    let Ok(Ok(_permit)) = timeout(CONNECT, connections.older.relays.acquire()).await else {
        return Err(not_sent("too many requests are waiting for it"));
    };
    let limits = Limits {
        connect: CONNECT,
        total: FORWARD,
        // One long value alone may need that much: escaped, and in base64 beside it.
        body: 3 * LIST_BYTES,
    };
    let (method, headers) = (call.method.clone(), group.forwarded_headers(call));
    let client = &group.node.peers.client;
    group.count_forwarded();
    let sent = client.request(method, &url, headers, call.body.clone(), limits);
    sent.await
}

/// What the response of the leader, or its absence, means.
fn judge(kind: Kind, reply: Result<Reply, ClientError>) -> Attempt<Response<Body>> {
    let reply = reply.map_err(|error| Failure::of_client(kind, error))?;
    let status = reply.status;
    if status.is_server_error() || status == StatusCode::MISDIRECTED_REQUEST {
        return Err(match serde_json::from_slice(&reply.body) {
            Ok(problem) => Failure::reported(problem),
            Err(_) => kind.unanswered(&format!("the leader returned {status} without details")),
        });
    }
    let mut response = Response::new(Body::from(reply.body));
    *response.status_mut() = status;
    for name in BACK {
        if let Some(value) = reply.headers.get(&name) {
            response.headers_mut().insert(name, value.clone());
        }
    }
    Ok(response)
}

/// Does what the leader has left undone.
async fn complete(
    group: &Group,
    call: &ApiCall,
    response: Response<Body>,
) -> Attempt<Response<Body>> {
    if call.reads() && call.path().starts_with("/v1/kv/") {
        return Ok(conditions::tagged(&call.headers, response));
    }
    // A leader of e3c4c09 also answers a renewal with 404 when it has just stepped down.
    if let Some(id) = call.path().strip_prefix("/v1/leases/")
        && (&call.method, response.status()) == (&Method::POST, StatusCode::NOT_FOUND)
        && group.has_store()
        && group.store(true).await?.lease(leases::parse(id)?).is_some()
    {
        return Err(error(Refusal::LeaderLost).into());
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::Problem;

    #[test]
    fn a_response_is_read_as_what_it_proves() {
        let outcome = |status, body: Vec<u8>| {
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                headers: HeaderMap::new(),
                body: body.into(),
            };
            judge(Kind::Write, Ok(reply)).err().map(|why| why.outcome)
        };
        for (kind, means) in [
            (ErrorKind::PreconditionFailed, None),
            (ErrorKind::Lost, Some(Outcome::NotExecuted)),
            (ErrorKind::Overloaded, Some(Outcome::Refused)),
            (ErrorKind::OutcomeUnknown, Some(Outcome::Unknown)),
        ] {
            let body = serde_json::to_vec(&Problem::new(kind, "")).unwrap();
            assert_eq!(outcome(kind.status(), body), means, "{kind:?}");
        }
        let of_a_proxy = outcome(502, b"<html>".into());
        assert_eq!(of_a_proxy, Some(Outcome::Unknown));
    }
}
