//! The protobuf messages in which nodes forward requests. Fields may be added, but never changed.

use bytes::Bytes;
use prost::{Enumeration, Message};

/// A request for a Raft group. The two most frequent kinds need no `head` (a JSON operation): a
/// write that the sender has already authorized, and a lease TTL lookup.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardedRequest {
    /// The sequence number on this connection, starting at 1.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// An encoded store request. Empty for a lease lookup.
    #[prost(bytes = "bytes", tag = "2")]
    pub command: Bytes,
    /// The ID of the lease to look up.
    #[prost(int64, tag = "3")]
    pub lease: i64,
    /// Whether to also reset the lease's TTL.
    #[prost(bool, tag = "4")]
    pub renew: bool,
    /// The client is unauthenticated. The sender may not know yet that authentication is enabled.
    #[prost(bool, tag = "5")]
    pub anonymous: bool,
    /// The target Raft group.
    #[prost(uint32, tag = "6")]
    pub group: u32,
    /// For all other kinds of request: the operation, as JSON.
    #[prost(bytes = "bytes", tag = "7")]
    pub head: Bytes,
    /// The encoded store request, if the operation has one.
    #[prost(bytes = "bytes", tag = "8")]
    pub payload: Bytes,
    /// The stream action, if this request belongs to a stream.
    #[prost(enumeration = "StreamStep", optional, tag = "9")]
    pub step: Option<i32>,
    /// The stream ID, chosen by the sender. A request with a head opens the stream.
    #[prost(uint64, tag = "10")]
    pub stream: u64,
    /// For [`StreamStep::Next`]: the maximum size of the reply.
    #[prost(uint32, tag = "11")]
    pub max_bytes: u32,
    /// The settings revision that authorized the request. The leader rejects it unless that revision is
    /// current. Requires feature level 7.
    #[prost(uint64, optional, tag = "12")]
    pub settings: Option<u64>,
}

/// A step of the stream protocol of older nodes (feature level 6), used only during rolling
/// upgrades.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub enum StreamStep {
    /// Requests the next chunk of the length-prefixed responses.
    Next = 1,
    /// Delivers the payload, a client message. The reply is sent once the handler has received it.
    Send = 2,
    /// The client has half-closed the stream.
    Finish = 3,
    /// The client has disconnected. For stream 0, which never exists, this is a ping.
    Close = 4,
}

/// The response to a forwarded request.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardedResponse {
    /// The request's ID, or [`ForwardedResponse::STOPPING`]. 0 closes the connection, and means that requests
    /// still without a reply were not executed.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The error in JSON, if it failed.
    #[prost(string, optional, tag = "2")]
    pub problem: Option<String>,
    /// An encoded store result, or JSON.
    #[prost(bytes = "bytes", tag = "3")]
    pub result: Bytes,
    /// The term of the write's entry, or of the read.
    #[prost(uint64, tag = "4")]
    pub term: u64,
    /// The index of that entry.
    #[prost(uint64, tag = "5")]
    pub index: u64,
    /// The remaining TTL, if the lease exists.
    #[prost(uint64, optional, tag = "6")]
    pub seconds: Option<u64>,
    /// The store revision when the request was executed.
    #[prost(uint64, tag = "7")]
    pub revision: u64,
    /// The request's `head` was executed. An older node (feature level 6) requires this in the
    /// reply.
    #[prost(bool, tag = "8")]
    pub performed: bool,
    /// An upper bound on the age of a stale read.
    #[prost(uint64, optional, tag = "9")]
    pub age_ms: Option<u64>,
    /// For a lease lookup: the granted TTL.
    #[prost(uint64, tag = "10")]
    pub granted_seconds: u64,
    /// Migrations have copied the lease whose TTL is in `seconds`.
    #[prost(bool, tag = "11")]
    pub has_copies: bool,
    /// More chunks follow on this stream.
    #[prost(bool, tag = "12")]
    pub more: bool,
    /// The gRPC status code that ended the stream. `problem` then holds the status message.
    #[prost(uint32, optional, tag = "13")]
    pub grpc_code: Option<u32>,
}

impl ForwardedResponse {
    /// The ID by which a node announces that it is draining its streams and accepts no new ones.
    pub const STOPPING: u64 = u64::MAX;
}
