//! Serves the etcd calls, watches and backups that a node of feature level 6 (commit d4c2f89d)
//! forwards in its own stream protocol. Later releases proxy them over HTTP/2, so only a rolling
//! upgrade from that version uses this module.

mod streams;

pub use streams::replies;

use super::Receiver;
use super::{catch_up, decode_head};
use crate::etcd;
use crate::forwarding::ForwardedRequest;
use crate::http::call::HttpCall;
use crate::http::{backup, watch};
use crate::service::messages::ForwardedHead;
use axum::body::{Body, Bytes};
use axum::http::{Method, Response};
use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use raftwerk_net::grpc::{self, Messages, Outgoing, deadline};
use raftwerk_node::access::Caller;
use serde::Deserialize;
use std::sync::Arc;
use streams::{Handlers, Opened, Source, StreamError};

/// What an older node asks for when it opens a stream.
#[derive(Deserialize)]
enum StreamOperation {
    Etcd(LegacyEtcdCall),
    Watch(Get),
    Backup(Get),
}

/// The metadata of an etcd call, as an older node sends it.
#[derive(Deserialize)]
struct LegacyEtcdCall {
    path: String,
    range: String,
    needs_leader: bool,
    /// In the format of `grpc-timeout`.
    timeout: Option<String>,
    /// Set only if the sender could not identify the caller.
    token: String,
}

/// An HTTP `GET`, as an older node sends it.
#[derive(Deserialize)]
struct Get {
    target: String,
    headers: Vec<(String, String)>,
}

impl Handlers for Receiver<'_> {
    fn open(&self, request: ForwardedRequest, messages: Messages) -> Opened {
        let head = decode_head::<StreamOperation>(&self.groups.main, &request);
        let is_watch =
            matches!(&head, Ok(head) if matches!(head.operation, StreamOperation::Watch(_)));
        let groups = Arc::clone(self.groups);
        let etcd = Arc::clone(self.etcd);
        let opened = async move {
            let ForwardedHead {
                caller,
                operation,
                settings,
                ..
            } = head?;
            catch_up(&groups.main, settings).await?;
            Ok(match operation {
                StreamOperation::Etcd(call) => {
                    etcd::proxy::call_as(etcd, caller, call.head(), messages)
                        .map_err(StreamError::Status)
                        .boxed()
                }
                StreamOperation::Watch(get) => {
                    encode(watch::serve(&groups, &get.call(caller)).await?)
                }
                StreamOperation::Backup(get) => {
                    groups
                        .node
                        .authorize(&caller, |permissions| permissions.root())?;
                    encode(backup::serve(&groups, &get.call(caller)).await?)
                }
            })
        };
        let source = opened
            .map_err(StreamError::Problem)
            .try_flatten_stream()
            .boxed();
        Opened { source, is_watch }
    }

    fn closed(&self) -> impl Future<Output = ()> + Send {
        self.groups.main.closed()
    }
}

impl LegacyEtcdCall {
    fn head(self) -> grpc::CallHeaders {
        grpc::CallHeaders {
            deadline: self
                .timeout
                .and_then(|left| deadline::parse(left.as_bytes())),
            path: self.path.into(),
            token: self.token.into(),
            needs_leader: self.needs_leader,
            range: self.range.into(),
            forwarded: true,
        }
    }
}

impl Get {
    fn call(self, caller: Caller) -> HttpCall {
        let header =
            |(name, value): (String, String)| Some((name.parse().ok()?, value.parse().ok()?));
        HttpCall {
            caller,
            unconfirmed: None,
            lease_token: None,
            remote: None,
            method: Method::GET,
            target: self.target,
            headers: self.headers.into_iter().filter_map(header).collect(),
            body: Bytes::new(),
        }
    }
}

/// Converts an HTTP response to the messages of a stream: first the headers as JSON, and then the
/// body.
fn encode(response: Response<Body>) -> Source {
    let headers = response.headers().iter();
    let headers =
        headers.map(|(name, value)| (name.as_str(), String::from_utf8_lossy(value.as_bytes())));
    let headers = serde_json::to_vec(&Vec::from_iter(headers)).expect("strings always encode");
    stream::iter([Ok(Bytes::from(headers))])
        .chain(response.into_body().into_data_stream())
        .map_ok(Outgoing::from)
        .map_err(|_| StreamError::Broken)
        .boxed()
}
