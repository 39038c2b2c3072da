//! Proxies an etcd call, message by message, to a node that hosts a replica of its range. A call is never
//! repeated. Writes take this path too, so that a client's serializable reads include them.

use super::EtcdCall;
use super::errors::{TIMED_OUT, TOO_LARGE};
use super::methods::{Proxied, interruptible, until};
use crate::auth::login::Authenticator;
use crate::service::{Context, Operation, Requester};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use futures_util::StreamExt;
use futures_util::stream::try_unfold;
use raftwerk_net::budget::OUTBOUND;
use raftwerk_net::client::channel::{self, CallError};
use raftwerk_net::grpc::{Messages, Outgoing, Responses, Status, deadline};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::Caller;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::future::pending;

/// Opens a call at a replica.
struct Connect<'a> {
    call: &'a EtcdCall,
    path: &'a str,
}

impl Operation for Connect<'_> {
    type Reply = (channel::Requests, channel::Responses);

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let metadata = metadata(self.call, cx.origin.caller);
        cx.group
            .proxy_call(self.call.head.forwarded, self.path, &metadata)
            .await
    }
}

/// Proxies a call to a node that hosts a replica of its range, and returns that node's responses.
pub(super) async fn forward(
    call: EtcdCall,
    path: &str,
    requests: Messages,
) -> Result<Responses, Status> {
    let (upstream, responses) = call.submit(&Connect { call: &call, path }).await?;
    let may_write = call.method.proxied == Proxied::Write;
    let sending = send(call.clone(), requests, upstream);
    let responses = until(sending, receive(responses, may_write));
    Ok(match call.method.proxied {
        Proxied::Finish | Proxied::Write => responses,
        Proxied::Stop => interruptible(call, responses),
    })
}

/// The headers of the proxied call.
fn metadata(call: &EtcdCall, caller: &Caller) -> HeaderMap {
    let head = &call.head;
    let value = |bytes: &[u8]| HeaderValue::from_bytes(bytes).ok();
    // Issue a token with which the other node identifies the caller. That fails for a watch stream
    // whose client has an invalid token, because such a stream is accepted without a caller. Then
    // pass on the client's own token, for the other node to reject.
    let settings = call.group.node.settings();
    let token = Authenticator::relay_token(&settings.access, caller, &call.credentials());
    let token = token.ok().and_then(|token| value(token.as_bytes()));
    let timeout = head.deadline.map(deadline::header);
    [
        (HEADER_RANGE, value(&head.range)),
        ("token", token.or_else(|| value(&head.token))),
        ("hasleader", value(b"true").filter(|_| head.needs_leader)),
        (
            deadline::HEADER,
            timeout.and_then(|text| value(text.as_bytes())),
        ),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((HeaderName::from_static(name), value?)))
    .collect()
}

/// Passes the client's messages on to the replica. Returns only if a message is invalid, with the
/// status that ends the call.
async fn send(call: EtcdCall, mut requests: Messages, mut upstream: channel::Requests) -> Status {
    let max_bytes = call.group.node.request_limits.value_bytes;
    while let Some(message) = requests.next().await {
        call.count_request();
        match message {
            Ok(message) if message.len() > max_bytes => {
                return Limit::RequestSize.reject(TOO_LARGE);
            }
            Ok(message) => upstream.send(&message).await,
            Err(status) => return status,
        }
    }
    upstream.finish(None);
    pending().await
}

/// Receives the replica's responses, and reserves memory for each before reading it. While this
/// node waits for memory, HTTP/2 flow control holds the response back at the replica.
fn receive(responses: channel::Responses, may_write: bool) -> Responses {
    let next = move |mut responses: channel::Responses| async move {
        let Some(length) = responses.next_length().await.map_err(status)? else {
            return Ok(None);
        };
        let reservation = OUTBOUND.wait(length).await.for_write(may_write);
        Ok(responses.next().await.map_err(status)?.map(|message| {
            let mut outgoing = Outgoing::from(message);
            outgoing.reservation = reservation;
            (outgoing, responses)
        }))
    };
    try_unfold(responses, next).boxed()
}

fn status(error: CallError) -> Status {
    match error {
        CallError::Status(status) => status,
        CallError::Unknown(_) => TIMED_OUT,
    }
}
