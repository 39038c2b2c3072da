//! gRPC on the streams of [`http2`](crate::http2): the headers, messages and status of a call.

pub mod deadline;
mod outgoing;

pub use outgoing::{Chunks, Outgoing, Responses};
pub use raftwerk_wire::grpc::{Code, Status, errors};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use tokio::time::Instant;

/// The size of the prefix of each message: a compression flag and a four-byte length.
pub(crate) const PREFIX_BYTES: usize = 5;

/// The prefix of an uncompressed message of this length.
pub(crate) fn message_prefix(length: usize) -> [u8; PREFIX_BYTES] {
    // The length fits in four bytes, so the byte before them is zero, which means "uncompressed".
    let [_, _, _, prefix @ ..] = (length as u64).to_be_bytes();
    prefix
}

/// The encoded requests of a call. An error ends them.
pub type Messages = BoxStream<'static, Result<Bytes, Status>>;

/// The request headers that the server uses.
#[derive(Clone, Debug, Default)]
pub struct CallHeaders {
    /// The client's deadline, from `grpc-timeout`.
    pub deadline: Option<Instant>,
    /// `/package.Service/Method`.
    pub path: Bytes,
    /// `token` or `authorization`; empty if there is none.
    pub token: Bytes,
    /// `hasleader`: the client prefers an error to waiting for a leader.
    pub needs_leader: bool,
    /// `raftwerk-range`: the range (Raft group) that the call is for. Empty if there is none.
    pub range: Bytes,
    /// `raftwerk-forwarded`: a node without a replica of the range has forwarded this call.
    pub forwarded: bool,
    /// `raftwerk-proof`: that node's proof, if it has no TLS.
    pub proof: Option<Bytes>,
}

impl CallHeaders {
    /// Returns `None` for a request that is not gRPC. Such a request must get an ordinary HTTP
    /// response: gRPC reports errors with status 200, which its client would take for success.
    pub(crate) fn from_fields(fields: &[(Bytes, Bytes)]) -> Option<CallHeaders> {
        let mut head = CallHeaders::default();
        let mut is_post = false;
        let mut is_grpc = false;
        for (name, value) in fields {
            match &name[..] {
                b":method" => is_post = value == "POST",
                b"content-type" => {
                    let rest = value.strip_prefix(b"application/grpc");
                    is_grpc = matches!(rest, Some([] | [b'+' | b';', ..]));
                }
                b"grpc-timeout" => head.deadline = deadline::parse(value),
                b":path" => head.path = value.clone(),
                b"token" | b"authorization" => head.token = value.clone(),
                b"raftwerk-range" => head.range = value.clone(),
                b"raftwerk-forwarded" => head.forwarded = true,
                b"raftwerk-proof" => head.proof = Some(value.clone()),
                b"hasleader" => head.needs_leader = value == "true",
                _ => {}
            }
        }
        (is_post && is_grpc).then_some(head)
    }
}
