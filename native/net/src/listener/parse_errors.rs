//! Adds an explanation to the errors that hyper sends itself, before any route sees the request.
//!
//! If a request is not HTTP, or its head is too long, hyper answers 400, 414 or 431 without a body,
//! and closes the connection. The client should learn what was wrong, so such an answer is replaced
//! on its way out. Its timing distinguishes it from all others: the answer of a route is written
//! after the route was called and before all of it is flushed.

use crate::limits::REQUEST_HEAD_BYTES;
use crate::problem::ApiError;
use axum::body::{Body, Bytes};
use axum::http::{Request, Response, StatusCode, Version, header};
use axum::response::IntoResponse;
use hyper::body::{Frame, SizeHint};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What is being written to a connection: [`IDLE`], [`ANSWERING`] or [`ANSWERED`].
#[derive(Clone, Default)]
pub struct Phase(Arc<AtomicU8>);

/// No answer of a route is left to write.
const IDLE: u8 = 0;
/// A route was called, or a WebSocket has taken over.
const ANSWERING: u8 = 1;
/// The whole answer was passed to hyper, and some of it may not be sent yet.
const ANSWERED: u8 = 2;

impl Phase {
    /// Lets a route answer a request, and records when the answer ends.
    ///
    /// # Errors
    /// Those of the route.
    pub async fn answer<B, E, F: Future<Output = Result<Response<Body>, E>>>(
        &self,
        request: Request<B>,
        route: impl FnOnce(Request<B>) -> F,
    ) -> Result<Response<TrackedBody>, E> {
        self.0.store(ANSWERING, Relaxed);
        let response = match one_host(&request) {
            Ok(()) => route(request).await?,
            Err(error) => error.into_response(),
        };
        // After this answer the connection belongs to a WebSocket.
        let last = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let phase = (!last).then(|| self.clone());
        Ok(response.map(|body| TrackedBody { body, phase }))
    }
}

/// HTTP/1.1 names the host once (RFC 9112, section 3.2).
fn one_host<B>(request: &Request<B>) -> Result<(), ApiError> {
    let hosts = request.headers().get_all(header::HOST).iter().count();
    if hosts == 1 || (hosts == 0 && request.version() != Version::HTTP_11) {
        return Ok(());
    }
    let why = format!("a request must have exactly one Host header, not {hosts}. Nothing was done");
    Err(ApiError::new(ErrorKind::BadHost, why))
}

/// The body of an answer, which records its own end.
pub struct TrackedBody {
    body: Body,
    phase: Option<Phase>,
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        if let Some(phase) = &self.phase {
            phase.0.store(ANSWERED, Relaxed);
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

/// The stream of a connection, on which hyper's own answers are replaced.
pub struct ExplainErrors<S> {
    stream: S,
    phase: Phase,
    /// What is sent instead of hyper's own answer.
    refusal: Vec<u8>,
}

impl<S> ExplainErrors<S> {
    /// Wraps the stream of a connection.
    pub fn new(stream: S, phase: Phase) -> ExplainErrors<S> {
        ExplainErrors {
            stream,
            phase,
            refusal: Vec::new(),
        }
    }

    /// The stream itself, for another protocol.
    pub fn into_inner(self) -> S {
        self.stream
    }

    /// Whether these bytes are an error that hyper answers itself; then it is replaced.
    fn replaces(&mut self, bytes: &[u8]) -> bool {
        let head = bytes.strip_prefix(b"HTTP/1.");
        let status = head.and_then(|head| head.get(2..5));
        let refusal = match status {
            Some(status) if self.phase.0.load(Relaxed) == IDLE => refusal(status),
            _ => None,
        };
        self.refusal.extend(refusal.iter().flatten());
        refusal.is_some()
    }
}

/// The whole answer that explains this status of hyper.
fn refusal(status: &[u8]) -> Option<Vec<u8>> {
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
    last_answer(kind, &detail)
}

/// An error as the bytes of an answer after which the connection closes.
pub fn last_answer(kind: ErrorKind, detail: &str) -> Option<Vec<u8>> {
    let status = StatusCode::from_u16(kind.status()).ok()?;
    let problem = Problem::new(kind, format!("{detail}. Nothing was done"));
    let body = serde_json::to_string(&problem).ok()?;
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\n\
         content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    Some(answer.into_bytes())
}

impl<S: AsyncRead + Unpin> AsyncRead for ExplainErrors<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ExplainErrors<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.replaces(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // An answer without a body is one part.
        if let [only] = parts
            && self.replaces(only)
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
        while !this.refusal.is_empty() {
            let stream = Pin::new(&mut this.stream);
            let sent = ready!(stream.poll_write(context, &this.refusal))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            this.refusal.drain(..sent);
        }
        ready!(Pin::new(&mut this.stream).poll_flush(context))?;
        let _ = this
            .phase
            .0
            .compare_exchange(ANSWERED, IDLE, Relaxed, Relaxed);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
