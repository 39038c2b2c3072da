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
    /// The encoded store request of a write that the sender has already authorized. Such a write
    /// has no `head`. Empty for every other request.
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
    /// The caller and the operation, as JSON. Empty for the two most frequent requests: a write
    /// that is already authorized (`command`) and a lease lookup (`lease`).
    #[prost(bytes = "bytes", tag = "7")]
    pub head: Bytes,
    /// The encoded store request of a write that has a `head`, whose caller the leader must still
    /// authorize. For [`StreamStep::Send`], this is the client's message instead.
    #[prost(bytes = "bytes", tag = "8")]
    pub payload: Bytes,
    /// Set if this request is one step of a streaming call that an older node forwards.
    #[prost(enumeration = "StreamStep", optional, tag = "9")]
    pub step: Option<i32>,
    /// The ID of that streaming call, chosen by the sender. A request with a `head` opens it.
    #[prost(uint64, tag = "10")]
    pub stream: u64,
    /// For [`StreamStep::Next`]: the maximum size of the reply.
    #[prost(uint32, tag = "11")]
    pub max_bytes: u32,
    /// The revision of the cluster settings (users and roles) with which the sender authorized the
    /// request. The leader rejects the request unless that revision is current. Only nodes from
    /// feature level 7 on know this field.
    #[prost(uint64, optional, tag = "12")]
    pub settings: Option<u64>,
    /// The node to which the receiver passes the request on, because the sender cannot reach it.
    #[prost(uint64, optional, tag = "13")]
    pub relay_to: Option<u64>,
}

/// How older nodes (feature level 6) forward a streaming call: as a series of requests, each with
/// one of these steps. It is used only during rolling upgrades.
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
    /// The ID of the request that this responds to. Two values are special:
    /// - [`ForwardedResponse::STOPPING`] announces a shutdown.
    /// - 0 closes the connection. Requests that have no response by then were not executed.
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
    /// For a lease lookup: the remaining TTL, if the lease exists.
    #[prost(uint64, optional, tag = "6")]
    pub seconds: Option<u64>,
    /// The store revision when the request was executed.
    #[prost(uint64, tag = "7")]
    pub revision: u64,
    /// Confirms that the operation in the request's `head` was executed. It is set for older nodes
    /// (feature level 6), which require it.
    #[prost(bool, tag = "8")]
    pub performed: bool,
    /// An upper bound on the age of a stale read.
    #[prost(uint64, optional, tag = "9")]
    pub age_ms: Option<u64>,
    /// For a lease lookup: the granted TTL.
    #[prost(uint64, tag = "10")]
    pub granted_seconds: u64,
    /// For a lease lookup: key migrations have copied the lease to other Raft groups.
    #[prost(bool, tag = "11")]
    pub has_copies: bool,
    /// For a forwarded streaming call: more chunks follow.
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
