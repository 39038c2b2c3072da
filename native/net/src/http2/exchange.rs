//! A request other than a gRPC call, and its response (RFC 9113, section 8). The request is
//! converted to its HTTP/1.1 form, so that routes need not know the protocol.

use super::Service;
use super::admission::Ticket;
use super::frames::{CANCEL, DATA, END_STREAM, INTERNAL_ERROR, REFUSED_STREAM};
use super::hpack::{self, Field};
use super::streams::SharedStreams;
use crate::budget::delivery::stalled;
use crate::budget::share;
use crate::limits::{FIRST_REQUEST_TIMEOUT, HTTP2_BODY_WINDOW_BYTES, SLOW_BYTES};
use crate::problem::ApiError;
use crate::rejections::Limit;
use crate::route;
use crate::streaming::{Endless, UNBUFFERED};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::response::Parts;
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Version, header};
use axum::response::IntoResponse;
use futures_util::future::{AbortRegistration, Abortable};
use http_body_util::BodyExt;
use hyper::body::{Frame, SizeHint};
use raftwerk_wire::problem::ErrorKind;
use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::SystemTime;
use tokio::time::timeout;

/// Connection-specific headers, which HTTP/2 forbids.
const HTTP1_ONLY_HEADERS: [&str; 5] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
];

/// HPACK for a dynamic table size of 0 and `:status: 100`.
const CONTINUE: &[u8] = b"\x20\x08\x03100";

/// Marks a response that streams while its request is still being read. For any other response, the
/// server discards the rest of the request first.
#[derive(Clone, Copy, Debug)]
pub struct Duplex;

/// Builds a request from its decoded header fields. Returns `None` if they are malformed.
pub fn request(streams: &SharedStreams, id: u32, fields: &[Field]) -> Option<Request<Body>> {
    let pseudo = fields.iter().take_while(|(name, _)| name.starts_with(b":"));
    let (pseudo, regular) = fields.split_at(pseudo.count());
    let mut method = None;
    let mut path = None;
    let mut scheme = None;
    let mut authority = None;
    for (name, value) in pseudo {
        let slot = match &name[..] {
            b":method" => &mut method,
            b":path" => &mut path,
            b":scheme" => &mut scheme,
            b":authority" => &mut authority,
            _ => return None,
        };
        if slot.replace(value.clone()).is_some() {
            return None;
        }
    }
    let headers = headers(regular, authority).filter(|_| scheme.is_some())?;
    // A request may have at most one `Content-Length` header.
    let mut lengths = headers.get_all(header::CONTENT_LENGTH).iter();
    let remaining = match (lengths.next(), lengths.next()) {
        (None, _) => None,
        (Some(length), None) => Some(length.to_str().ok()?.parse().ok()?),
        _ => return None,
    };
    let body = if streams.lock().has_ended(id) && remaining.unwrap_or(0) == 0 {
        Body::empty()
    } else {
        Body::new(Incoming {
            streams: streams.clone(),
            id,
            remaining,
            has_first_chunk: false,
        })
    };
    let mut request = Request::new(body);
    let path = path.filter(|path| path.starts_with(b"/"))?;
    *request.uri_mut() = PathAndQuery::from_maybe_shared(path).ok()?.into();
    *request.method_mut() = Method::from_bytes(&method?).ok()?;
    *request.version_mut() = Version::HTTP_2;
    *request.headers_mut() = headers;
    Some(request)
}

/// Builds the header map, with exactly one `Host` header, which the DNS rebinding check in
/// [`crate::guard`] relies on.
fn headers(fields: &[Field], authority: Option<Bytes>) -> Option<HeaderMap> {
    let mut headers = HeaderMap::with_capacity(fields.len() + 1);
    for (name, value) in fields {
        let name = HeaderName::from_lowercase(name).ok()?;
        if HTTP1_ONLY_HEADERS.contains(&name.as_str()) {
            return None;
        }
        headers.append(name, HeaderValue::from_maybe_shared(value.clone()).ok()?);
    }
    if let Some(authority) = authority {
        let host = HeaderValue::from_maybe_shared(authority).ok()?;
        headers.insert(header::HOST, host);
    }
    (headers.get_all(header::HOST).iter().count() == 1).then_some(headers)
}

/// The body of a request.
struct Incoming {
    streams: SharedStreams,
    id: u32,
    /// The remaining bytes according to `Content-Length`.
    remaining: Option<usize>,
    has_first_chunk: bool,
}

impl HttpBody for Incoming {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let body = self.get_mut();
        let mut streams = body.streams.lock();
        // `request_body::read_limited` reserves memory for the body once it has the first chunk.
        // Only after that may the client send more than the initial window.
        if body.has_first_chunk {
            let expected = body.remaining.unwrap_or(usize::MAX);
            streams.grow_window(body.id, expected.min(HTTP2_BODY_WINDOW_BYTES));
        }
        // `None` means that the server has dropped the stream's input for lack of memory.
        let chunk = ready!(streams.take_input(body.id, 1..=SLOW_BYTES, context.waker()));
        let Some(chunk) = chunk else {
            return Poll::Ready(Some(Err(io::ErrorKind::OutOfMemory.into())));
        };
        if let Some(remaining) = &mut body.remaining {
            // The body must have exactly its declared length. An empty chunk marks its end.
            if chunk.len() > *remaining || (chunk.is_empty() && *remaining > 0) {
                return Poll::Ready(Some(Err(io::ErrorKind::InvalidData.into())));
            }
            *remaining -= chunk.len();
        }
        body.has_first_chunk = true;
        Poll::Ready((!chunk.is_empty()).then(|| Ok(Frame::data(chunk.freeze()))))
    }

    fn size_hint(&self) -> SizeHint {
        let exact = |remaining| SizeHint::with_exact(remaining as u64);
        self.remaining.map_or_default(exact)
    }
}

/// Waits for admission, runs the handler and sends its response. A `request` of `None` was
/// malformed.
pub async fn respond(
    streams: SharedStreams,
    id: u32,
    request: Option<Request<Body>>,
    service: &impl Service,
    cancel: AbortRegistration,
    ticket: Ticket<'_>,
) {
    // This future completes only when the client resets the stream or disconnects.
    let mut cancelled = pin!(Abortable::new(pending::<()>(), cancel));
    let permit = tokio::select! {
        biased;
        _ = &mut cancelled => return,
        permit = ticket.admitted() => permit,
    };
    let Some(mut permit) = permit else {
        Limit::Requests.record();
        return streams.lock().reset(id, REFUSED_STREAM);
    };
    let is_head = request.as_ref().map(Request::method) == Some(&Method::HEAD);
    let response = match request {
        Some(request) => {
            // Send `100 Continue` without waiting for the handler. Even if the handler rejects the
            // request, its body is read before the response is sent.
            if expects_continue(&request) && !streams.lock().has_ended(id) {
                streams.lock().headers(id, CONTINUE);
            }
            let may_cancel = route::of(request.extensions()).is_cancellable();
            let handler = service.handle(request);
            tokio::select! {
                biased;
                _ = &mut cancelled, if may_cancel => return,
                response = handler => response,
            }
        }
        None => {
            let message = "invalid HTTP/2 request headers. Nothing was done";
            ApiError::new(ErrorKind::BadRequest, message).into_response()
        }
    };
    // The header that disables proxy buffering is set on streamed responses, such as watches. They
    // may stay open indefinitely, so they must not count toward the connection's request limit.
    if response.headers().contains_key(UNBUFFERED.0) {
        permit.release_for_stream();
    }
    tokio::select! {
        biased;
        _ = cancelled => {}
        () = deliver(&streams, id, response, is_head) => {}
    }
}

fn expects_continue(request: &Request<Body>) -> bool {
    let expected = request.headers().get(header::EXPECT);
    expected.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

async fn deliver(streams: &SharedStreams, id: u32, response: Response<Body>, is_head: bool) {
    // Read and discard the rest of the request first, because a client that is still sending may
    // lose the response. A `Duplex` response reads the request itself.
    let next_chunk = || streams.take_input(id, 1..=usize::MAX);
    let has_more = |chunk: bytes::BytesMut| !chunk.is_empty();
    let drain = async { while next_chunk().await.is_some_and(has_more) {} };
    if response.extensions().get::<Duplex>().is_none() {
        let _ = timeout(FIRST_REQUEST_TIMEOUT, drain).await;
    }
    let is_watch = response.extensions().get::<Endless>() == Some(&Endless::Watch);
    let (head, body) = response.into_parts();
    streams.lock().headers(id, &encode_headers(head));
    let body = if is_head { Body::empty() } else { body };
    match send(streams, id, body, is_watch).await {
        Ok(()) => streams.lock().finish(DATA, END_STREAM, id, &[]),
        Err(code) => streams.lock().reset(id, code),
    }
}

/// Encodes the response headers with HPACK.
fn encode_headers(head: Parts) -> Vec<u8> {
    // 0x20 sets the size of HPACK's dynamic table to 0, because this server never uses it.
    let mut block = vec![0x20];
    hpack::encode(&mut block, ":status", head.status.as_str());
    if !head.headers.contains_key(header::DATE) {
        let now = httpdate::fmt_http_date(SystemTime::now());
        hpack::encode(&mut block, "date", now);
    }
    for (name, value) in &head.headers {
        if !HTTP1_ONLY_HEADERS.contains(&name.as_str()) {
            hpack::encode(&mut block, name.as_str(), value);
        }
    }
    block
}

/// Sends a body, with the same slow-reader timeout as HTTP/1. The error is the code for RST_STREAM.
async fn send(streams: &SharedStreams, id: u32, mut body: Body, is_watch: bool) -> Result<(), u32> {
    while let Some(frame) = body.frame().await {
        // Trailers are not data, so they are skipped.
        let data = frame.or(Err(INTERNAL_ERROR))?.into_data();
        for mut chunk in data.unwrap_or_default().chunks(SLOW_BYTES) {
            tokio::select! {
                biased;
                () = poll_fn(|context| streams.lock().send(id, &mut chunk, context.waker())) => {}
                () = stalled(share::capacity(), is_watch) => return Err(CANCEL),
            }
        }
    }
    Ok(())
}
