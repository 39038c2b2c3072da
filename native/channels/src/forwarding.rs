//! The protobuf messages in which nodes forward requests. Fields may be added, but never changed.

use bytes::Bytes;
use prost::{Enumeration, Message};

/// A request for a group. The two frequent kinds need no head: a write
/// that the sender has checked, and the question how long a lease lasts.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardedRequest {
    /// Counts the forwarded requests of a connection, from 1.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// An encoded request of the store; empty for a question about a lease.
    #[prost(bytes = "bytes", tag = "2")]
    pub command: Bytes,
    /// The lease.
    #[prost(int64, tag = "3")]
    pub lease: i64,
    /// Its time begins again.
    #[prost(bool, tag = "4")]
    pub renew: bool,
    /// The client is unauthenticated. The sender may not know yet that authentication is enabled.
    #[prost(bool, tag = "5")]
    pub anonymous: bool,
    /// The group that it is for.
    #[prost(uint32, tag = "6")]
    pub group: u32,
    /// For all other kinds: a head in JSON.
    #[prost(bytes = "bytes", tag = "7")]
    pub head: Bytes,
    /// The encoded request of the store, if the operation has one.
    #[prost(bytes = "bytes", tag = "8")]
    pub payload: Bytes,
    /// What it does to its stream, if it belongs to one.
    #[prost(enumeration = "StreamStep", optional, tag = "9")]
    pub step: Option<i32>,
    /// The number that the sender has given to that stream. A head opens it.
    #[prost(uint64, tag = "10")]
    pub stream: u64,
    /// For [`StreamStep::Next`]: the most bytes that the reply may have.
    #[prost(uint32, tag = "11")]
    pub most_bytes: u32,
    /// The settings revision that authorized the request. The leader rejects it unless that revision is
    /// current. Requires feature level 7.
    #[prost(uint64, optional, tag = "12")]
    pub settings: Option<u64>,
}

/// A step of d4c2f89d's stream protocol (`crate::older_versions`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub enum StreamStep {
    /// Asks for the next piece of the responses, each of which follows its length.
    Next = 1,
    /// Passes on the payload, a message of the client. The reply comes when the handler has taken it.
    Send = 2,
    /// The client sends no more.
    Finish = 3,
    /// The client has left. For stream 0, which never exists, this is a ping.
    Close = 4,
}

/// How a forwarded request has ended.
#[derive(Clone, PartialEq, Message)]
pub struct Reply {
    /// The forwarded request, or [`Reply::STOPPING`]. 0 ends the connection: those without a reply were not
    /// executed.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The error in JSON, if it failed.
    #[prost(string, optional, tag = "2")]
    pub problem: Option<String>,
    /// An encoded store result, or JSON.
    #[prost(bytes = "bytes", tag = "3")]
    pub answer: Bytes,
    /// The term of the write's entry, or of the read.
    #[prost(uint64, tag = "4")]
    pub term: u64,
    /// The index of that entry.
    #[prost(uint64, tag = "5")]
    pub index: u64,
    /// The time that the lease has left, if it exists.
    #[prost(uint64, optional, tag = "6")]
    pub seconds: Option<u64>,
    /// The revision at that moment.
    #[prost(uint64, tag = "7")]
    pub revision: u64,
    /// The head was read. d4c2f89d rejects the reply to an operation without it.
    #[prost(bool, tag = "8")]
    pub performed: bool,
    /// The greatest possible age of a stale read.
    #[prost(uint64, optional, tag = "9")]
    pub age_ms: Option<u64>,
    /// For a lease lookup: the time for which the lease was granted.
    #[prost(uint64, tag = "10")]
    pub granted_seconds: u64,
    /// Migrations have copied the lease whose TTL is in `seconds`.
    #[prost(bool, tag = "11")]
    pub has_copies: bool,
    /// The stream has further pieces.
    #[prost(bool, tag = "12")]
    pub more: bool,
    /// The stream has ended with this code of gRPC; `problem` is then its text.
    #[prost(uint32, optional, tag = "13")]
    pub grpc_code: Option<u32>,
}

impl Reply {
    /// The id with which a node says that it finishes its streams, and takes no more.
    pub const STOPPING: u64 = u64::MAX;
}
