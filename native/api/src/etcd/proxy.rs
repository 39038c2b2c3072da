//! Passes a call, message by message, to a node that has a replica of its range. It is never repeated.

use super::Call;
use super::errors::TIMED_OUT;
use super::methods::interruptible;
use crate::group::CONNECT;
use crate::login::Logins;
use axum::http::{HeaderName, Request};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use raftwerk_net::client::channel::CallError;
use raftwerk_net::grpc::{Code, Messages, Status, deadline};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ranges::HEADER_RANGE;
use tokio::time::timeout;

/// The responses of the other node.
pub(super) async fn forward(
    call: Call,
    path: &str,
    mut requests: Messages,
) -> Result<Messages, Status> {
    let group = &call.group;
    group.holder(call.head.forwarded)?;
    let token = Logins::proxy_token(&group.node.settings().access, &call.caller);
    let head = Request::post(format!("http://node{path}"))
        .header(HEADER_RANGE, &call.head.range[..])
        .header(HEADER_FORWARDED, group.node.id)
        .header("hasleader", call.head.needs_leader.to_string())
        .header("token", token.unwrap_or_default());
    let head = head.body(()).map_err(|why| Code::Internal.because(why))?;
    let begun = call.retry_during_election(|| async {
        let (node, mut head) = (group.holder(false)?, head.clone());
        // The other node has to end the call even if this one hangs.
        let left = call
            .head
            .deadline
            .and_then(|end| deadline::header(end).parse().ok());
        head.headers_mut()
            .extend(left.map(|left| (HeaderName::from_static(deadline::HEADER), left)));
        let (url, uplink) = (
            group.node.address(node).ok_or_else(ApiError::no_leader)?,
            group.node.uplink(node),
        );
        let begun = timeout(CONNECT, uplink.channel.call(&url, head)).await;
        begun
            .ok()
            .and_then(Result::ok)
            .ok_or_else(ApiError::no_leader)
    });
    let (mut theirs, responses) = begun.await?;
    // Only the returned stream may read the requests.
    let mut send = Box::pin(async move {
        while let Some(message) = requests.try_next().await? {
            theirs.send(&message).await;
        }
        theirs.finish(None);
        std::future::pending().await
    });
    let responses = stream::try_unfold(responses, |mut responses| async {
        match responses.next().await {
            Ok(message) => Ok(message.map(|message| (message, responses))),
            Err(CallError::Refused(status)) => Err(status),
            Err(CallError::Unknown(_)) => Err(TIMED_OUT),
        }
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
