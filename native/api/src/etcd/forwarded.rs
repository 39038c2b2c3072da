//! A call at a node without a replica of its range goes, message by message, to a node that has one. It is
//! never repeated.
//!
//! The answers of etcd have no pages, so each call is a stream (`crate::forwarding::stream`). And a client's
//! writes go through the node that serves its serializable reads, which so include them.

use super::errors::{TIMED_OUT, TOO_LARGE};
use super::methods::{self, interruptible, until};
use super::{Call, Etcd};
use crate::forwarded::Source;
use crate::forwarding::stream::{self, StreamError};
use crate::forwarding::{EtcdCall, StreamOperation};
use crate::group::Kind;
use crate::older_versions;
use futures_util::future::Either;
use futures_util::stream::try_unfold;
use futures_util::{StreamExt, TryStreamExt};
use raftwerk_net::grpc::{Head, Messages, Outgoing, Responses, Status, deadline};
use raftwerk_node::access::Caller;
use std::future::{pending, ready};
use std::sync::Arc;

/// The methods that may write, and have long responses.
const WRITES: [&str; 3] = ["/Put", "/DeleteRange", "/Txn"];

/// The responses of the other node.
pub(super) async fn forward(
    call: Call,
    path: &str,
    requests: Messages,
) -> Result<Responses, Status> {
    let (group, own) = (&call.group, &call);
    group.holder(call.head.forwarded)?;
    let begin = |node| async move {
        let described = own.described(path);
        if older_versions::lacks_operations(group, node) {
            let begun = older_versions::streams::call(group, node, &own.caller, described);
            return begun.await.map(Either::Right);
        }
        let operation = StreamOperation::Etcd(described);
        group
            .stream_at(node, own.origin(), &operation)
            .await
            .map(Either::Left)
    };
    let begun = group.retry(call.origin(), Kind::Read, |_| pending(), begin);
    let begun = begun.await.map_err(|error| call.status(error))?;
    // A longer message might end the connection.
    let most = call.etcd.limits.value_bytes;
    let requests = requests
        .and_then(move |message| ready((message.len() <= most).then_some(message).ok_or(TOO_LARGE)))
        .boxed();
    let may_write = WRITES.iter().any(|name| path.ends_with(name));
    let responses = match begun {
        Either::Left((theirs, responses)) => {
            until(send(requests, theirs), receive(responses, may_write))
        }
        Either::Right((theirs, responses)) => until(
            older_versions::streams::send(requests, theirs),
            older_versions::streams::receive(responses, may_write),
        ),
    };
    // A node that stops finishes the calls that end by themselves.
    Ok(if path.contains(".KV/") {
        responses
    } else {
        interruptible(call, responses)
    })
}

/// Serves such a call for another node, which has identified its caller.
pub(crate) fn serve(etcd: Arc<Etcd>, caller: Caller, call: EtcdCall, requests: Messages) -> Source {
    let head = Head {
        deadline: call
            .timeout
            .and_then(|left| deadline::parse(left.as_bytes())),
        path: call.path.into(),
        token: call.token.into(),
        needs_leader: call.needs_leader,
        range: call.range.into(),
        forwarded: true,
    };
    let call = Call {
        caller,
        ..Call::new(etcd, head, None)
    };
    methods::run(call, requests)
        .map_err(StreamError::Status)
        .boxed()
}

impl Call {
    fn described(&self, path: &str) -> EtcdCall {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        EtcdCall {
            path: path.to_string(),
            range: text(&self.head.range),
            needs_leader: self.head.needs_leader,
            timeout: self.head.deadline.map(deadline::header),
            // A watch may have a token that is not valid, which the other node has to report.
            token: match self.caller {
                Caller::Anonymous => text(&self.head.token),
                _ => String::new(),
            },
        }
    }
}

/// Passes the client's messages on. Returns only if one cannot be read.
async fn send(mut requests: Messages, theirs: stream::Requests) -> Status {
    while let Some(message) = requests.next().await {
        match message {
            Ok(message) => theirs.send(message).await,
            Err(status) => return status,
        }
    }
    theirs.finish().await;
    pending().await
}

fn receive(responses: stream::Responses, may_write: bool) -> Responses {
    let next = move |mut responses: stream::Responses| async move {
        let response = responses.next().await.map_err(|error| match error {
            StreamError::Status(status) => status,
            StreamError::Problem(error) => error.into(),
            StreamError::Broken => TIMED_OUT,
        })?;
        Ok(response.map(|(message, part)| {
            let mut outgoing = Outgoing::from(message);
            outgoing.part = part.of_write(may_write);
            (outgoing, responses)
        }))
    };
    try_unfold(responses, next).boxed()
}
