//! Passes a call, message by message, to a node that has a replica of its range. It is never repeated.

use super::Call;
use super::errors::TIMED_OUT;
use super::methods::interruptible;
use crate::access::Logins;
use crate::api::forward::CONNECT;
use crate::api::{Server, query};
use crate::client::connect::Patience;
use crate::grpc::{Code, Messages, Status, deadline};
use crate::limits::{FORWARD_LIVE, FORWARD_SILENCE};
use crate::problem::ApiError;
use axum::body::Body;
use axum::http::{HeaderMap, Request, header};
use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::convert::Infallible;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

/// Unread bytes of one call. The window of the connection is the largest there is, so that slow clients do
/// not hold up the others.
const WINDOW_BYTES: u32 = 64 << 10;

/// The gRPC connection to one node.
pub type Channel = Mutex<Option<SendRequest<Body>>>;

/// The responses of the other node.
pub(super) async fn forward(
    call: Call,
    path: &str,
    mut requests: Messages,
) -> Result<Messages, Status> {
    let server = &call.server;
    server.holder(call.head.forwarded)?;
    let connected = call.retry_during_election(|| async {
        let sender = timeout(CONNECT, connect(server, server.holder(false)?)).await;
        sender.ok().flatten().ok_or_else(ApiError::no_leader)
    });
    let mut sender = connected.await?;
    let (give, mut given) = mpsc::channel::<Result<Bytes, Infallible>>(1);
    let token = Logins::proxy_token(&server.settings().access, &call.caller);
    let mut request = Request::post(format!("http://node{path}"));
    // The other node has to end the call even if this one hangs.
    if let Some(end) = call.head.deadline {
        request = request.header(deadline::HEADER, deadline::header(end));
    }
    let request = request
        .header(header::CONTENT_TYPE, "application/grpc")
        .header(HEADER_RANGE, &call.head.range[..])
        .header(HEADER_FORWARDED, server.id)
        .header("hasleader", call.head.needs_leader.to_string())
        .header("token", token.unwrap_or_default())
        .body(Body::from_stream(stream::poll_fn(move |context| {
            given.poll_recv(context)
        })));
    let answer = sender.send_request(request.map_err(|why| Code::Internal.because(why))?);
    // Only the returned stream may read the requests.
    let mut send = Box::pin(async move {
        while let Some(message) = requests.try_next().await? {
            let framed = [&(message.len() as u64).to_be_bytes()[3..], &message].concat();
            let _ = give.send(Ok(framed.into())).await;
        }
        drop(give);
        std::future::pending().await
    });
    let begun = async {
        let (head, body) = answer.await.map_err(|_| TIMED_OUT)?.into_parts();
        let responses = Responses {
            body,
            input: BytesMut::new(),
            status: head.headers,
        };
        Ok::<_, Status>(stream::try_unfold(responses, Responses::next))
    };
    let mut responses = stream::once(begun).try_flatten().boxed();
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

async fn connect(server: &Server, node: u64) -> Option<SendRequest<Body>> {
    let uplink = server.uplink(node);
    let mut channel = uplink.channel.lock().await;
    if channel.as_ref().is_none_or(SendRequest::is_closed) {
        let patience = Patience {
            name: CONNECT,
            connect: CONNECT,
        };
        let socket = server
            .client
            .dial(&server.address(node)?, patience)
            .await
            .ok()?;
        let (sender, driver) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(u32::MAX >> 1)
            .keep_alive_interval(FORWARD_LIVE)
            .keep_alive_timeout(FORWARD_SILENCE)
            .handshake(TokioIo::new(socket))
            .await
            .ok()?;
        tokio::spawn(driver);
        *channel = Some(sender);
    }
    channel.clone()
}

struct Responses {
    body: Incoming,
    input: BytesMut,
    /// The trailers; until they come, the headers.
    status: HeaderMap,
}

impl Responses {
    async fn next(mut self) -> Result<Option<(Bytes, Responses)>, Status> {
        loop {
            if let Some(([_, length @ ..], rest)) = self.input.split_first_chunk::<5>()
                && let length = u32::from_be_bytes(*length) as usize
                && length <= rest.len()
            {
                self.input.advance(5);
                return Ok(Some((self.input.split_to(length).freeze(), self)));
            }
            let Some(Ok(frame)) = self.body.frame().await else {
                break;
            };
            match frame.into_data() {
                Ok(data) => self.input.extend_from_slice(&data),
                Err(other) => self.status = other.into_trailers().unwrap_or_default(),
            }
        }
        let text = |name| self.status.get(name).and_then(|value| value.to_str().ok());
        match text("grpc-status")
            .and_then(|code| code.parse().ok())
            .ok_or(TIMED_OUT)?
        {
            0 => Ok(None),
            code => {
                let message =
                    query::decode(text("grpc-message").unwrap_or_default()).unwrap_or_default();
                Err(Code::of(code).because(String::from_utf8_lossy(&message)))
            }
        }
    }
}
