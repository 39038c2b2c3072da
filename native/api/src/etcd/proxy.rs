//! Passes a call, message by message, to a node that has a replica of its range. It is never repeated.
//!
//! The answers of etcd have no pages, so each needs a stream of its own. And a client's writes go through
//! the node that serves its serializable reads, which so include them.

use super::Call;
use super::errors::TIMED_OUT;
use super::methods::interruptible;
use crate::group::{Failure, Kind};
use crate::limits::CONNECT;
use crate::login::Logins;
use axum::http::{HeaderName, Request};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use raftwerk_net::budget::ANSWERS;
use raftwerk_net::client::channel::{self, CallError};
use raftwerk_net::grpc::{Code, Messages, Outgoing, Responses, Status, deadline};
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::future::pending;
use tokio::time::timeout;

/// The methods that may write, and have long responses.
const WRITES: [&str; 3] = ["/Put", "/DeleteRange", "/Txn"];

/// The responses of the other node.
pub(super) async fn pass_on(
    call: Call,
    path: &str,
    mut requests: Messages,
) -> Result<Responses, Status> {
    let group = &call.group;
    group.holder(call.head.forwarded)?;
    let token = Logins::proxy_token(&group.node.settings().access, &call.caller);
    // A watch may have a token that is not valid, which the other node has to report.
    let token = token.map_or_else(|_| call.head.token.to_vec(), String::into_bytes);
    let head = Request::post(format!("http://node{path}"))
        .header(HEADER_RANGE, &call.head.range[..])
        .header(HEADER_FORWARDED, group.node.id)
        .header("hasleader", call.head.needs_leader.to_string())
        .header("token", token);
    let head = head.body(()).map_err(|why| Code::Internal.because(why))?;
    let (head, end) = (&head, call.head.deadline);
    let unreachable = || Failure::new(Outcome::NotExecuted, ApiError::no_leader());
    let begin = |node| async move {
        let mut head = head.clone();
        // The other node has to end the call even if this one hangs.
        let left = end.and_then(|end| deadline::header(end).parse().ok());
        head.headers_mut()
            .extend(left.map(|left| (HeaderName::from_static(deadline::HEADER), left)));
        let (url, connections) = (
            group.node.address(node).ok_or_else(unreachable)?,
            group.node.connections_to(node),
        );
        let begun = timeout(CONNECT, connections.channel.call(&url, head)).await;
        begun.ok().and_then(Result::ok).ok_or_else(unreachable)
    };
    // No message is sent before the call has begun, so this is as harmless as a read.
    let begun = group.retry(call.origin(), Kind::Read, |_| pending(), begin);
    let (mut theirs, responses) = begun.await.map_err(|error| call.status(error))?;
    // Only the returned stream may read the requests.
    let mut send = Box::pin(async move {
        while let Some(message) = requests.try_next().await? {
            theirs.send(&message).await;
        }
        theirs.finish(None);
        pending().await
    });
    let may_write = WRITES.iter().any(|name| path.ends_with(name));
    let responses = stream::try_unfold(responses, move |mut responses| async move {
        let message = receive(&mut responses, may_write).await;
        let message = message.map_err(|error| match error {
            CallError::Refused(status) => status,
            CallError::Unknown(_) => TIMED_OUT,
        })?;
        Ok(message.map(|message| (message, responses)))
    });
    let mut responses = responses.boxed();
    let both = stream::poll_fn(move |context| match send.as_mut().poll(context) {
        std::task::Poll::Pending => responses.poll_next_unpin(context),
        failed => failed.map(Some),
    });
    // A node that stops finishes the calls that end by themselves.
    Ok(if path.contains(".KV/") {
        both.boxed()
    } else {
        interruptible(call, both.boxed())
    })
}

/// The next response, as soon as there is memory for it. Until then, the other node cannot send it.
async fn receive(
    responses: &mut channel::Responses,
    may_write: bool,
) -> Result<Option<Outgoing>, CallError> {
    let Some(length) = responses.next_length().await? else {
        return Ok(None);
    };
    let part = ANSWERS.wait(length).await.of_write(may_write);
    Ok(responses.next().await?.map(|message| {
        let mut outgoing = Outgoing::from(message);
        outgoing.part = part;
        outgoing
    }))
}
