//! The protobuf messages in which nodes forward requests. Fields may be added, but never changed.
//!
//! Never reuse the tags 4 and 9 to 11 of a request, or 8, 12 and 13 of a response: 0.10.0 knows them.

use bytes::Bytes;
use prost::Message;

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
    /// authorize.
    #[prost(bytes = "bytes", tag = "8")]
    pub payload: Bytes,
    /// The revision of the cluster settings (users and roles) with which the sender authorized the
    /// request. The leader rejects the request unless that revision is current.
    #[prost(uint64, optional, tag = "12")]
    pub settings: Option<u64>,
    /// The node to which the receiver passes the request on, because the sender cannot reach it.
    #[prost(uint64, optional, tag = "13")]
    pub relay_to: Option<u64>,
}

/// The response to a forwarded request.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardedResponse {
    /// The ID of the request that this responds to. 0 closes the connection: requests that have no
    /// response by then were not executed.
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
    /// An upper bound on the age of a stale read.
    #[prost(uint64, optional, tag = "9")]
    pub age_ms: Option<u64>,
    /// For a lease lookup: the granted TTL.
    #[prost(uint64, tag = "10")]
    pub granted_seconds: u64,
    /// For a lease lookup: key migrations have copied the lease to other Raft groups.
    #[prost(bool, tag = "11")]
    pub has_copies: bool,
}
