//! Refuses requests over HTTP/2 that are not gRPC calls. gRPC reports its errors with the HTTP
//! status 200, which any other client would take for success.

use super::frames::{DATA, END_HEADERS, END_STREAM, FRAME_BYTES, HEADERS, Reader};
use super::streams::SharedStreams;
use super::{Code, Head, Messages, Service, call, hpack, serve};
use crate::limits::{FIRST_REQUEST_TIMEOUT, REQUEST_HEAD_BYTES};
use crate::problem::ApiError;
use bytes::BytesMut;
use futures_util::{StreamExt, stream};
use raftwerk_wire::problem::ErrorKind;
use std::future::poll_fn;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;

const WHY: &str = "over HTTP/2, only gRPC calls are served: POST with the content type \
                   application/grpc. Nothing was done; use HTTP/1.1 for all other requests";

/// Answers with 415 or 405, as the servers of gRPC do.
pub(super) async fn refuse(streams: SharedStreams, id: u32, head: Head) {
    // An answer that arrives while the client is still sending may be lost.
    let body = async { while !call::take(&streams, id, 1, FRAME_BYTES).await.is_empty() {} };
    let _ = timeout(FIRST_REQUEST_TIMEOUT, body).await;
    let error = if head.is_grpc {
        ApiError::new(ErrorKind::WrongMethod, WHY)
    } else {
        ApiError::new(ErrorKind::NotGrpc, WHY)
    };
    // The first byte turns the dynamic table off.
    let mut block = vec![0x20];
    hpack::encode(&mut block, ":status", &error.problem().status.to_string());
    hpack::encode(&mut block, "content-type", "application/problem+json");
    if head.is_grpc {
        hpack::encode(&mut block, "allow", "POST");
    }
    streams.lock().frame(HEADERS, END_HEADERS, id, &block);
    if head.method != "HEAD" {
        let text = error.json() + "\n";
        let mut rest = text.as_bytes();
        poll_fn(|context| streams.lock().send(id, &mut rest, context.waker())).await;
    }
    streams.lock().finish(DATA, END_STREAM, id, &[]);
}

/// Serves HTTP/2 on a port without gRPC: that of `raftwerk play`, or of a node without a cluster.
pub async fn serve_without_calls(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut input: BytesMut,
    closing: impl Future<Output = ()>,
) {
    // A gRPC client waits for the server's first frame. Without it, the client turns to other
    // endpoints; with it, it would send calls here that can only fail.
    let first = async {
        while input.len() <= 2 * REQUEST_HEAD_BYTES {
            let streams = SharedStreams::new(1);
            let opened = Reader::default().next_call(&mut input.clone(), &mut streams.lock());
            match opened.ok()? {
                Some((_, head, _)) => return Some(head),
                None if socket.read_buf(&mut input).await.ok()? == 0 => break,
                None => {}
            }
        }
        None
    };
    if let Ok(Some(head)) = timeout(FIRST_REQUEST_TIMEOUT, first).await
        && !head.is_call()
    {
        // It ends soon, since a node that has found its cluster would serve the client better.
        let closing = async { drop(timeout(FIRST_REQUEST_TIMEOUT, closing).await) };
        let _ = serve(socket, input, NoCalls, closing).await;
    }
}

struct NoCalls;

impl Service for NoCalls {
    fn call(&self, _: Head, _: Messages) -> Messages {
        let why = "this port does not serve gRPC. Nothing was done; ask a member of the cluster";
        stream::iter([Err(Code::Unavailable.says(why))]).boxed()
    }

    fn set_busy(&self, _: bool) {}
}
