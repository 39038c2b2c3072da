//! Adds an explanation to the errors that hyper sends itself, before any route sees the request.
//!
//! If a request is not HTTP or its headers are too large, hyper responds with 400, 414 or 431 and
//! no body, and closes the connection. This module replaces such a response as it is written. It is
//! recognized by its timing: a route's response is only written between calling the route and the
//! next flush.
//!
//! Unfinished headers also time out here, because hyper's own timeout would close idle connections.

use crate::limits::{REQUEST_HEAD_BYTES, REQUEST_HEAD_TIMEOUT};
use crate::pace::wait_for_stall;
use crate::problem::ApiError;
use crate::rejections::Limit;
use axum::body::{Body, Bytes};
use axum::http::{Request, Response, StatusCode, Version, header};
use axum::response::IntoResponse;
use futures_util::future::BoxFuture;
use hyper::body::{Frame, SizeHint};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The state of a connection: [`RECEIVING`], [`RESPONDING`], [`FLUSHING`] or [`IDLE`].
#[derive(Clone, Default)]
pub struct ResponsePhase(Arc<AtomicU8>);

/// The connection is new, or a request has begun to arrive.
const RECEIVING: u8 = 0;
/// A route was called, or a WebSocket has taken over.
const RESPONDING: u8 = 1;
/// hyper has the whole response, but may not have sent all of it.
const FLUSHING: u8 = 2;
/// Nothing has arrived since the last response.
const IDLE: u8 = 3;

impl ResponsePhase {
    /// Calls `route`, and tracks when its response has been written.
    pub async fn track_response<B, E, F: Future<Output = Result<Response<Body>, E>>>(
        &self,
        request: Request<B>,
        route: impl FnOnce(Request<B>) -> F,
    ) -> Result<Response<TrackedBody>, E> {
        self.set(RESPONDING);
        let response = match check_host_header(&request) {
            Ok(()) => route(request).await?,
            Err(error) => error.into_response(),
        };
        // After this response, the connection belongs to a WebSocket and is never idle again.
        let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let phase = (!is_upgrade).then(|| self.clone());
        Ok(response.map(|body| TrackedBody { body, phase }))
    }

    fn set(&self, phase: u8) {
        self.0.store(phase, Relaxed);
    }

    fn get(&self) -> u8 {
        self.0.load(Relaxed)
    }

    /// Whether no route's response is pending, so that any output is hyper's own.
    fn is_idle(&self) -> bool {
        matches!(self.get(), IDLE | RECEIVING)
    }

    /// If a route's whole response was waiting for this flush, the connection is now idle.
    fn on_flushed(&self) {
        let _ = self.0.compare_exchange(FLUSHING, IDLE, Relaxed, Relaxed);
    }
}

/// HTTP/1.1 requires exactly one `Host` header (RFC 9112, section 3.2).
fn check_host_header<B>(request: &Request<B>) -> Result<(), ApiError> {
    let hosts = request.headers().get_all(header::HOST).iter().count();
    if hosts == 1 || (hosts == 0 && request.version() != Version::HTTP_11) {
        return Ok(());
    }
    let message =
        format!("a request must have exactly one Host header, not {hosts}. Nothing was done");
    Err(ApiError::new(ErrorKind::BadHost, message))
}

/// A response body that updates the [`ResponsePhase`] when it is dropped.
pub struct TrackedBody {
    body: Body,
    phase: Option<ResponsePhase>,
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        if let Some(phase) = &self.phase {
            phase.set(FLUSHING);
        }
    }
}

impl hyper::body::Body for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Wraps a connection's stream, and replaces hyper's own error responses.
pub struct ExplainErrors<S> {
    stream: S,
    phase: ResponsePhase,
    /// The unsent part of the replacement response.
    replacement: Vec<u8>,
    /// Runs while the connection waits for the rest of a request's headers.
    head_timeout: Option<BoxFuture<'static, ()>>,
}

impl<S> ExplainErrors<S> {
    /// Wraps the stream of a connection.
    pub fn new(stream: S, phase: ResponsePhase) -> ExplainErrors<S> {
        ExplainErrors {
            stream,
            phase,
            replacement: Vec::new(),
            head_timeout: None,
        }
    }

    /// Unwraps the stream, for another protocol.
    pub fn into_inner(self) -> S {
        self.stream
    }

    /// If `bytes` are one of hyper's own error responses, queues a replacement and returns true.
    fn intercept(&mut self, bytes: &[u8]) -> bool {
        let head = bytes.strip_prefix(b"HTTP/1.");
        // The three-digit status code follows the minor version and a space.
        let status = head.and_then(|head| head.get(2..5));
        // A response that is written while no request is being handled comes from hyper itself.
        let replacement = match status {
            Some(status) if self.phase.is_idle() => replacement_for(status),
            _ => None,
        };
        self.replacement.extend(replacement.iter().flatten());
        replacement.is_some()
    }
}

/// hyper rejects a malformed request with one of these status codes and no body. Returns a response
/// with an explanation, to send instead.
fn replacement_for(status: &[u8]) -> Option<Vec<u8>> {
    let (kind, detail) = match status {
        b"400" => (
            ErrorKind::BadRequest,
            "this is not a valid HTTP/1.1 request".to_string(),
        ),
        b"414" => (
            ErrorKind::UriTooLong,
            "the URL is longer than 65534 bytes".to_string(),
        ),
        b"431" => (
            ErrorKind::HeadTooLarge,
            format!(
                "a request may have at most 100 headers, and {REQUEST_HEAD_BYTES} bytes before its \
                 body"
            ),
        ),
        _ => return None,
    };
    if kind != ErrorKind::BadRequest {
        Limit::RequestSize.record();
    }
    closing_response(kind, &detail)
}

/// Encodes an error as a complete HTTP/1.1 response that closes the connection.
pub fn closing_response(kind: ErrorKind, detail: &str) -> Option<Vec<u8>> {
    let status = StatusCode::from_u16(kind.status()).ok()?;
    let problem = Problem::new(kind, format!("{detail}. Nothing was done"));
    let body = serde_json::to_string(&problem).ok()?;
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\n\
         content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    Some(response.into_bytes())
}

impl<S: AsyncRead + Unpin> AsyncRead for ExplainErrors<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match self.phase.get() {
            IDLE if read.is_ready() => {
                self.phase.set(RECEIVING);
                self.head_timeout = None;
            }
            RECEIVING if read.is_pending() => {
                let timeout = self.head_timeout.get_or_insert_with(|| {
                    Box::pin(wait_for_stall(|time| time >= REQUEST_HEAD_TIMEOUT))
                });
                ready!(timeout.as_mut().poll(context));
                self.head_timeout = None;
                Limit::Handshake.record();
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            _ => {}
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ExplainErrors<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.intercept(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // hyper's own error responses have no body, so they arrive as a single buffer.
        if let [only] = parts
            && self.intercept(only)
        {
            return Poll::Ready(Ok(only.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while !this.replacement.is_empty() {
            let stream = Pin::new(&mut this.stream);
            let sent = ready!(stream.poll_write(context, &this.replacement))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            this.replacement.drain(..sent);
        }
        ready!(Pin::new(&mut this.stream).poll_flush(context))?;
        this.phase.on_flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
