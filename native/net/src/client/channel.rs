//! gRPC calls and streaming `GET`s to one node, over one HTTP/2 connection that is reopened when it ends.
//!
//! A call is never repeated. The `h2` crate is used without hyper, which would cost each call a task.

use super::connection::unreachable;
use super::{Client, ClientError, Limits};
use crate::grpc::{Code, Status};
use crate::http2::frames::FRAME_BYTES;
use crate::limits::{BUDGET_SMALL, FORWARD_LIVE, FORWARD_SILENCE, HTTP2_BUFFER_BYTES};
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

/// How a channel behaves.
#[derive(Clone, Copy, Debug)]
pub struct ChannelOptions {
    /// The time limits for connecting.
    pub limits: Limits,
    /// Unread bytes of one call. The window of the connection is the largest there is, so that a call
    /// that is read slowly does not hold up the others.
    pub window_bytes: u32,
    /// Pings find a node that hangs. etcd disconnects a client that sends them so often.
    pub pings: bool,
}

/// See the module.
pub struct Channel {
    client: Client,
    options: ChannelOptions,
    sender: Mutex<Option<SendRequest<Bytes>>>,
}

/// Why a call has failed after it began.
#[derive(Debug)]
pub enum CallError {
    /// The node has answered with this error.
    Refused(Status),
    /// It ended without a status, so it may have been executed.
    Unknown(String),
}

/// The sending side of a call.
pub struct Requests(SendStream<Bytes>);

/// The receiving side of a call.
pub struct Responses {
    head: ResponseFuture,
    /// What has come of the answer: its headers, and its body.
    begun: Option<(HeaderMap, RecvStream)>,
    input: BytesMut,
}

impl Channel {
    /// Without a connection yet.
    #[must_use]
    pub fn new(client: Client, options: ChannelOptions) -> Channel {
        Channel {
            client,
            options,
            sender: Mutex::default(),
        }
    }

    /// Connects now, instead of at the first call.
    ///
    /// # Errors
    /// Why there is no connection.
    pub async fn open(&self, node: &PeerUrl) -> Result<(), ClientError> {
        *self.sender.lock().await = Some(self.connect(node).await?);
        Ok(())
    }

    /// Begins a call with this method and these headers.
    ///
    /// # Errors
    /// Why it has not begun; nothing was sent.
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
        let (head, requests) = self.start(node, head, false).await?;
        let responses = Responses {
            head,
            begun: None,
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
        let started = timeout(self.options.limits.total, self.start(node, head, true)).await;
        let (response, _) = started.map_err(|why| unreachable(node, why))??;
        let response = response
            .await
            .map_err(|why| ClientError::Unknown(why.to_string()))?;
        let next = |mut body: RecvStream| async move {
            let Some(data) = body.data().await.transpose()? else {
                return Ok::<_, h2::Error>(None);
            };
            body.flow_control().release_capacity(data.len())?;
            Ok(Some((data, body)))
        };
        Ok(response.map(|body| Body::from_stream(try_unfold(body, next))))
    }

    async fn start(
        &self,
        node: &PeerUrl,
        head: Request<()>,
        end_of_stream: bool,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), ClientError> {
        let mut kept = self.sender.lock().await;
        let usable = match kept.take() {
            Some(sender) => sender.ready().await.ok(),
            None => None,
        };
        let mut sender = match usable {
            Some(sender) => sender,
            None => Box::pin(self.connect(node)).await?,
        };
        let begun = sender.send_request(head, end_of_stream);
        let stream = begun.map_err(|why| unreachable(node, why))?;
        // The original would make the next call wait until this one has left.
        *kept = Some(sender.clone());
        Ok(stream)
    }

    async fn connect(&self, node: &PeerUrl) -> Result<SendRequest<Bytes>, ClientError> {
        let stream = self.client.dial_within(node, self.options.limits).await?;
        let (sender, mut driver) = Builder::new()
            .initial_window_size(self.options.window_bytes)
            .initial_connection_window_size(u32::MAX >> 1)
            // Data that races with a cancellation must not close the connection for all other streams.
            .max_local_error_reset_streams(None)
            // The library writes each longer message by itself.
            .handshake(BufWriter::with_capacity(HTTP2_BUFFER_BYTES, stream))
            .await
            .map_err(|why| unreachable(node, why))?;
        let mut pings = self.options.pings.then(|| driver.ping_pong()).flatten();
        // A frozen node still accepts connections. Detect it while the call can go to another node.
        if let Some(pings) = &mut pings {
            tokio::select! {
                _ = &mut driver => return Err(unreachable(node, "connection closed")),
                pong = pings.ping(Ping::opaque()) => pong.map_err(|why| unreachable(node, why))?,
            };
        }
        tokio::spawn(async move {
            tokio::select! {
                _ = driver => {}
                () = silence(pings) => {}
            }
        });
        Ok(sender)
    }
}

/// Returns when the other side has not answered a ping in time.
async fn silence(pings: Option<PingPong>) {
    let Some(mut pings) = pings else {
        return pending().await;
    };
    loop {
        sleep(FORWARD_LIVE).await;
        if !matches!(
            timeout(FORWARD_SILENCE, pings.ping(Ping::opaque())).await,
            Ok(Ok(_))
        ) {
            return;
        }
    }
}

// If a call has ended, nothing is sent, and its responses say why.
impl Requests {
    /// Sends a message as flow control permits, so at most one window of it is copied at a time.
    pub async fn send(&mut self, message: &[u8]) {
        let prefix = (message.len() as u64).to_be_bytes();
        let mut unsent = Buf::chain(&prefix[3..], message);
        while unsent.has_remaining() {
            self.0
                .reserve_capacity(unsent.remaining().min(HTTP2_BUFFER_BYTES));
            while self.0.capacity() == 0 {
                let Some(Ok(_)) = poll_fn(|context| self.0.poll_capacity(context)).await else {
                    return;
                };
            }
            let chunk = unsent.copy_to_bytes(self.0.capacity().min(unsent.remaining()));
            if self.0.send_data(chunk, false).is_err() {
                return;
            }
        }
    }

    /// Ends the requests, with a last one or without.
    pub fn finish(mut self, last: Option<&[u8]>) {
        let _ = self.0.send_data(last.map(framed).unwrap_or_default(), true);
    }
}

/// A message behind its flag and its length.
fn framed(message: &[u8]) -> Bytes {
    [&(message.len() as u64).to_be_bytes()[3..], message]
        .concat()
        .into()
}

impl Responses {
    /// The next message; `None`: the call has succeeded.
    ///
    /// # Errors
    /// How the call has failed.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        let Some(length) = self.next_length().await? else {
            return Ok(None);
        };
        // With room for the frame in which it ends.
        let is_long = length > BUDGET_SMALL;
        self.input
            .reserve(if is_long { length + FRAME_BYTES } else { 0 });
        if !self.fill(5 + length).await? {
            return Ok(None);
        }
        self.input.advance(5);
        let message = self.input.split_to(length).freeze();
        if is_long {
            // Otherwise the call would keep the buffer after the message is gone.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(Some(message))
    }

    /// The length of the next message, before that is received; `None`: the call has succeeded.
    ///
    /// # Errors
    /// How the call has failed.
    pub async fn next_length(&mut self) -> Result<Option<usize>, CallError> {
        let has_more = self.fill(5).await?;
        Ok(has_more.then(|| (&self.input[1..]).get_u32() as usize))
    }

    /// Receives until the input has this many bytes. False: the call has succeeded before.
    async fn fill(&mut self, bytes: usize) -> Result<bool, CallError> {
        let (headers, body) = match &mut self.begun {
            Some(begun) => begun,
            empty => {
                let (head, body) = (&mut self.head).await?.into_parts();
                empty.insert((head.headers, body))
            }
        };
        while self.input.len() < bytes {
            let Some(data) = body.data().await.transpose()? else {
                // A call that fails at once has its status in the headers.
                let trailers = body.trailers().await?;
                return status(trailers.as_ref().unwrap_or(headers)).map(|()| false);
            };
            body.flow_control().release_capacity(data.len())?;
            self.input.extend_from_slice(&data);
        }
        Ok(true)
    }

    /// Instead of [`Responses::next`]: waits for the end of the call without copying its messages, which a
    /// benchmark must not pay for.
    ///
    /// # Errors
    /// How the call has failed.
    pub async fn discard(self) -> Result<(), CallError> {
        let (head, mut body) = self.head.await?.into_parts();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data?.len())?;
        }
        status(&body.trailers().await?.unwrap_or(head.headers))
    }
}

fn status(trailers: &HeaderMap) -> Result<(), CallError> {
    let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status").and_then(|code| code.parse().ok()) {
        None => Err(CallError::Unknown("this is not a gRPC server".to_string())),
        Some(0) => Ok(()),
        Some(code) => {
            let message = text("grpc-message")
                .and_then(percent::decode)
                .unwrap_or_default();
            Err(CallError::Refused(
                Code::of(code).because(String::from_utf8_lossy(&message)),
            ))
        }
    }
}

impl From<h2::Error> for CallError {
    fn from(error: h2::Error) -> CallError {
        CallError::Unknown(error.to_string())
    }
}

impl std::fmt::Display for CallError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            CallError::Refused(status) => f.write_str(&status.message),
            CallError::Unknown(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for CallError {}
