//! gRPC calls and streaming `GET`s to one node, over one HTTP/2 connection that is reopened when it ends.
//!
//! A call is never repeated. The `h2` crate is used without hyper, which would cost each call a task.

use super::connection::unreachable;
use super::{Client, ClientError, Limits};
use crate::grpc::{Code, PREFIX_BYTES, Status, message_prefix};
use crate::http2::frames::FRAME_BYTES;
use crate::limits::{
    BUDGET_SMALL, FORWARD_PING_INTERVAL, FORWARD_PING_TIMEOUT, HTTP2_BUFFER_BYTES,
};
use crate::percent;
use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream::try_unfold;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, RecvStream, SendStream};
use hyper::http::{HeaderMap, HeaderValue, Method, Request, Response, header};
use raftwerk_wire::peer_url::PeerUrl;
use std::future::{pending, poll_fn};
use tokio::io::BufWriter;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// The configuration of a [`Channel`].
#[derive(Clone, Copy, Debug)]
pub struct ChannelOptions {
    /// The time limits for connecting.
    pub limits: Limits,
    /// The flow control window of each call. The connection's window is set to the maximum, so that
    /// a slowly read call does not block the others.
    pub window_bytes: u32,
    /// Whether to detect a hung node with pings. Turn it off for an etcd server, which disconnects
    /// clients that ping so often.
    pub pings: bool,
}

/// A reconnecting HTTP/2 connection to one node.
pub struct Channel {
    client: Client,
    options: ChannelOptions,
    sender: Mutex<Option<SendRequest<Bytes>>>,
}

/// Why a call failed after it was started.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The server returned this error status.
    #[error("{}", .0.message)]
    Status(Status),
    /// The call ended without a status, so it may have been executed.
    #[error("{0}")]
    Unknown(String),
}

/// The sending side of a call.
pub struct Requests(SendStream<Bytes>);

/// The receiving side of a call.
pub struct Responses {
    head: ResponseFuture,
    /// The response headers and body stream, once they have arrived.
    received_head: Option<(HeaderMap, RecvStream)>,
    input: BytesMut,
}

impl Channel {
    /// Creates a channel that connects on first use.
    #[must_use]
    pub fn new(client: Client, options: ChannelOptions) -> Channel {
        Channel {
            client,
            options,
            sender: Mutex::default(),
        }
    }

    /// Connects now, instead of at the first call.
    pub async fn open(&self, node: &PeerUrl) -> Result<(), ClientError> {
        *self.sender.lock().await = Some(self.connect(node).await?);
        Ok(())
    }

    /// Starts a call with the path and headers in `head`. On error, nothing was sent.
    pub async fn call(
        &self,
        node: &PeerUrl,
        mut head: Request<()>,
    ) -> Result<(Requests, Responses), ClientError> {
        *head.method_mut() = Method::POST;
        let headers = head.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/grpc"),
        );
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        let end_of_stream = false;
        let (head, requests) = self.start(node, head, end_of_stream).await?;
        let responses = Responses {
            head,
            received_head: None,
            input: BytesMut::new(),
        };
        Ok((Requests(requests), responses))
    }

    /// Sends a request without a body, and returns once the response headers have arrived.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get(
        &self,
        node: &PeerUrl,
        head: Request<()>,
    ) -> Result<Response<Body>, ClientError> {
        let end_of_stream = true;
        let start = self.start(node, head, end_of_stream);
        let started = timeout(self.options.limits.total, start).await;
        let (response, _) = started.map_err(|err| unreachable(node, err))??;
        let response = response
            .await
            .map_err(|err| ClientError::Unknown(err.to_string()))?;
        let next = |mut body: RecvStream| async move {
            let Some(data) = body.data().await.transpose()? else {
                return Ok::<_, h2::Error>(None);
            };
            body.flow_control().release_capacity(data.len())?;
            Ok(Some((data, body)))
        };
        Ok(response.map(|body| Body::from_stream(try_unfold(body, next))))
    }

    /// Opens a stream on the cached connection, or on a new one if that has closed.
    async fn start(
        &self,
        node: &PeerUrl,
        head: Request<()>,
        end_of_stream: bool,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), ClientError> {
        let mut cached = self.sender.lock().await;
        let usable = match cached.take() {
            Some(sender) => sender.ready().await.ok(),
            None => None,
        };
        let mut sender = match usable {
            Some(sender) => sender,
            None => Box::pin(self.connect(node)).await?,
        };
        let started = sender.send_request(head, end_of_stream);
        let stream = started.map_err(|err| unreachable(node, err))?;
        // `h2` does not let a handle start another stream while its previous one waits to be
        // opened. A clone has no such stream, so cache a clone.
        *cached = Some(sender.clone());
        Ok(stream)
    }

    async fn connect(&self, node: &PeerUrl) -> Result<SendRequest<Bytes>, ClientError> {
        let stream = self.client.dial_within(node, self.options.limits).await?;
        let (sender, mut driver) = Builder::new()
            .initial_window_size(self.options.window_bytes)
            // This is the largest window that HTTP/2 allows, so only the stream windows apply.
            .initial_connection_window_size(u32::MAX >> 1)
            // By default, `h2` closes the connection after it has reset too many streams for
            // errors. Data that arrives just after a call was cancelled can cause such a reset, and
            // must not fail all other calls.
            .max_local_error_reset_streams(None)
            // Without buffering, `h2` issues a separate write for each larger message.
            .handshake(BufWriter::with_capacity(HTTP2_BUFFER_BYTES, stream))
            .await
            .map_err(|err| unreachable(node, err))?;
        let mut pings = self.options.pings.then(|| driver.ping_pong()).flatten();
        // A frozen node still accepts connections. Ping it before any call is sent, so that the
        // caller can still safely try another node.
        if let Some(pings) = &mut pings {
            tokio::select! {
                _ = &mut driver => return Err(unreachable(node, "connection closed")),
                pong = pings.ping(Ping::opaque()) => pong.map_err(|err| unreachable(node, err))?,
            };
        }
        tokio::spawn(async move {
            tokio::select! {
                _ = driver => {}
                () = ping_timeout(pings) => {}
            }
        });
        Ok(sender)
    }
}

/// Completes when a ping times out or fails. Never completes if pings are disabled.
async fn ping_timeout(pings: Option<PingPong>) {
    let Some(mut pings) = pings else {
        return pending().await;
    };
    loop {
        sleep(FORWARD_PING_INTERVAL).await;
        if !matches!(
            timeout(FORWARD_PING_TIMEOUT, pings.ping(Ping::opaque())).await,
            Ok(Ok(_))
        ) {
            return;
        }
    }
}

// Send errors are ignored here, because `Responses` reports why the call ended.
impl Requests {
    /// Sends a message as flow control permits, so at most one window of it is copied at a time.
    pub async fn send(&mut self, message: &[u8]) {
        let stream = &mut self.0;
        let prefix = message_prefix(message.len());
        let mut unsent = Buf::chain(&prefix[..], message);
        while unsent.has_remaining() {
            stream.reserve_capacity(unsent.remaining().min(HTTP2_BUFFER_BYTES));
            while stream.capacity() == 0 {
                let Some(Ok(_)) = poll_fn(|context| stream.poll_capacity(context)).await else {
                    return;
                };
            }
            let chunk = unsent.copy_to_bytes(stream.capacity().min(unsent.remaining()));
            let end_of_stream = false;
            if stream.send_data(chunk, end_of_stream).is_err() {
                return;
            }
        }
    }

    /// Closes the request stream, optionally with a last message.
    pub fn finish(mut self, last: Option<&[u8]>) {
        let data = last.map_or_default(with_prefix);
        let end_of_stream = true;
        let _ = self.0.send_data(data, end_of_stream);
    }
}

fn with_prefix(message: &[u8]) -> Bytes {
    [&message_prefix(message.len())[..], message]
        .concat()
        .into()
}

impl Responses {
    /// Receives the next message. Returns `None` once the call has succeeded.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        let Some(length) = self.next_length().await? else {
            return Ok(None);
        };
        // Reserve extra capacity for the rest of the frame in which the message ends.
        let is_large = length > BUDGET_SMALL;
        self.input
            .reserve(if is_large { length + FRAME_BYTES } else { 0 });
        if !self.fill(PREFIX_BYTES + length).await? {
            return Ok(None);
        }
        self.input.advance(PREFIX_BYTES);
        let message = self.input.split_to(length).freeze();
        if is_large {
            // `input` still shares its large allocation with `message`. Copy the remaining bytes,
            // so that the allocation is freed as soon as the message is dropped.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(Some(message))
    }

    /// Peeks at the next message's length without receiving it. Returns `None` once the call has
    /// succeeded.
    pub async fn next_length(&mut self) -> Result<Option<usize>, CallError> {
        let has_more = self.fill(PREFIX_BYTES).await?;
        // The length follows the one-byte compression flag.
        Ok(has_more.then(|| (&self.input[1..]).get_u32() as usize))
    }

    /// Receives until `bytes` bytes are buffered. Returns false if the call ends successfully
    /// before that, and an error if it fails.
    async fn fill(&mut self, bytes: usize) -> Result<bool, CallError> {
        let (headers, body) = match &mut self.received_head {
            Some(received) => received,
            empty => {
                let (head, body) = (&mut self.head).await?.into_parts();
                empty.insert((head.headers, body))
            }
        };
        while self.input.len() < bytes {
            let Some(data) = body.data().await.transpose()? else {
                // A call that fails immediately has its status in the headers.
                let trailers = body.trailers().await?;
                return status(trailers.as_ref().unwrap_or(headers)).map(|()| false);
            };
            body.flow_control().release_capacity(data.len())?;
            self.input.extend_from_slice(&data);
        }
        Ok(true)
    }

    /// Waits for the call to end without copying its messages. For benchmarks.
    pub async fn discard(self) -> Result<(), CallError> {
        let (head, mut body) = self.head.await?.into_parts();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data?.len())?;
        }
        status(&body.trailers().await?.unwrap_or(head.headers))
    }
}

/// Converts a call's trailers to its result.
fn status(trailers: &HeaderMap) -> Result<(), CallError> {
    let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status").and_then(|code| code.parse().ok()) {
        None => Err(CallError::Unknown("this is not a gRPC server".to_string())),
        Some(0) => Ok(()),
        Some(code) => {
            let message = text("grpc-message")
                .and_then(percent::decode)
                .unwrap_or_default();
            Err(CallError::Status(
                Code::from_number(code).with_message(String::from_utf8_lossy(&message)),
            ))
        }
    }
}

impl From<h2::Error> for CallError {
    fn from(error: h2::Error) -> CallError {
        CallError::Unknown(error.to_string())
    }
}

#[cfg(test)]
mod tests;
