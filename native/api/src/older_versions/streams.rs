//! For e3c4c09, which serves no forwarded stream. It gets the client's own call or HTTP request instead.

use crate::forwarding::EtcdCall;
use crate::group::{Attempt, Failure, Group};
use crate::limits::{CONNECT, WATCH_SILENCE};
use crate::login::Logins;
use crate::{Answer, ApiCall};
use axum::http::{Request, Response, header};
use futures_util::StreamExt;
use futures_util::stream::try_unfold;
use raftwerk_net::budget::ANSWERS;
use raftwerk_net::client::channel::{self, CallError};
use raftwerk_net::client::{Limits, stream};
use raftwerk_net::grpc::errors::TIMED_OUT;
use raftwerk_net::grpc::{Messages, Outgoing, Responses, Status, deadline};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::future::pending;
use tokio::time::timeout;

/// The answer of such a node to a watch or a backup.
pub async fn get(group: &Group, node: u64, call: &ApiCall) -> Attempt<Answer> {
    let limits = Limits {
        connect: CONNECT,
        total: WATCH_SILENCE,
        ..Limits::default()
    };
    let url = group.node.url(node).ok_or_else(Failure::unreachable)? + &call.target;
    let (client, headers) = (&group.node.peers.client, group.forwarded_headers(call));
    let begun = stream::begin(client, &url, headers, limits).await;
    Ok(match begun.map_err(|_| Failure::unreachable())? {
        Ok(answer) => {
            let mut headers = answer.headers.clone();
            headers.remove(header::TRANSFER_ENCODING);
            let mut response = Response::new(answer.into_body());
            *response.headers_mut() = headers;
            Ok(response)
        }
        Err(refusal) => Err(serde_json::from_slice(&refusal.body)
            .map_or_else(|_| ApiError::no_leader(), ApiError::from_problem)),
    })
}

/// Begins a call of the etcd API at such a node.
pub async fn call(
    group: &Group,
    node: u64,
    caller: &Caller,
    call: EtcdCall,
) -> Attempt<(channel::Requests, channel::Responses)> {
    let token = Logins::proxy_token(&group.node.settings().access, caller);
    let mut head = Request::post(format!("http://node{}", call.path))
        .header(HEADER_RANGE, call.range)
        .header(HEADER_FORWARDED, group.node.id)
        .header("hasleader", call.needs_leader.to_string())
        .header("token", token.unwrap_or(call.token));
    if let Some(left) = call.timeout {
        head = head.header(deadline::HEADER, left);
    }
    let (Ok(head), Some(url)) = (head.body(()), group.node.address(node)) else {
        return Err(Failure::unreachable());
    };
    let connections = group.node.connections_to(node);
    let begun = timeout(CONNECT, connections.older.channel.call(&url, head)).await;
    begun
        .ok()
        .and_then(Result::ok)
        .ok_or_else(Failure::unreachable)
}

/// Passes the client's messages on. Returns only if one cannot be read.
pub async fn send(mut requests: Messages, mut theirs: channel::Requests) -> Status {
    loop {
        match requests.next().await {
            Some(Ok(message)) => theirs.send(&message).await,
            Some(Err(status)) => return status,
            None => break theirs.finish(None),
        }
    }
    pending().await
}

/// The responses, each as soon as there is memory for it. Until then, the other node cannot send it.
pub fn receive(responses: channel::Responses, may_write: bool) -> Responses {
    let next = move |mut responses: channel::Responses| async move {
        let Some(length) = responses.next_length().await.map_err(status)? else {
            return Ok(None);
        };
        let part = ANSWERS.wait(length).await.of_write(may_write);
        Ok(responses.next().await.map_err(status)?.map(|message| {
            let mut outgoing = Outgoing::from(message);
            outgoing.part = part;
            (outgoing, responses)
        }))
    };
    try_unfold(responses, next).boxed()
}

fn status(error: CallError) -> Status {
    match error {
        CallError::Refused(status) => status,
        CallError::Unknown(_) => TIMED_OUT,
    }
}
