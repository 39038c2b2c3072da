//! gRPC calls to one node, all on one connection, which is opened again after it has ended.
//!
//! A call is never repeated. The `h2` crate is used without hyper, which would cost each call a task.

use super::connection::unreachable;
use super::{Client, ClientError, Limits};
use crate::grpc::{Code, Status};
use crate::http2::frames::FRAME_BYTES;
use crate::limits::{BUDGET_SMALL, FORWARD_LIVE, FORWARD_SILENCE, HTTP2_BUFFER_BYTES};
use crate::percent;
use bytes::{Buf, Bytes, BytesMut};
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, RecvStream, SendStream};
use hyper::http::{HeaderMap, HeaderValue, Request, header};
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
        let headers = head.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/grpc"),
        );
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        let mut kept = self.sender.lock().await;
        let usable = match kept.take() {
            Some(sender) => sender.ready().await.ok(),
            None => None,
        };
        let mut sender = match usable {
            Some(sender) => sender,
            None => Box::pin(self.connect(node)).await?,
        };
        let begun = sender.send_request(head, false);
        let (head, requests) = begun.map_err(|why| unreachable(node, why))?;
        // The original would make the next call wait until this one has left.
        *kept = Some(sender.clone());
        let responses = Responses {
            head,
            begun: None,
            input: BytesMut::new(),
        };
        Ok((Requests(requests), responses))
    }

    async fn connect(&self, node: &PeerUrl) -> Result<SendRequest<Bytes>, ClientError> {
        let stream = self.client.dial_within(node, self.options.limits).await?;
        let (sender, mut driver) = Builder::new()
            .initial_window_size(self.options.window_bytes)
            .initial_connection_window_size(u32::MAX >> 1)
            // The library writes each longer message by itself.
            .handshake(BufWriter::with_capacity(HTTP2_BUFFER_BYTES, stream))
            .await
            .map_err(|why| unreachable(node, why))?;
        let pings = self.options.pings.then(|| driver.ping_pong()).flatten();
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
    /// Sends a message as soon as the other side has room for a part of it.
    pub async fn send(&mut self, message: &[u8]) {
        self.0.reserve_capacity(1);
        while self.0.capacity() == 0 {
            let Some(Ok(_)) = poll_fn(|context| self.0.poll_capacity(context)).await else {
                return;
            };
        }
        let _ = self.0.send_data(framed(message), false);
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
