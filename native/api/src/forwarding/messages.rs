//! What a node asks another to do for its clients, and what it gets back. The node that a client asks
//! has parsed the request and will word the answer, so these messages are the same for every protocol.

use crate::backup::pins::Step;
use crate::browse::{Browse, Versions};
use crate::group::Served;
use bytes::Bytes;
use prost::{Enumeration, Message};
use raftwerk_core::ReadPath;
use raftwerk_kv::Range;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::ChangeRequest;
use serde::{Deserialize, Serialize};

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
    /// A client without a user asks for it. The sender may not know yet that users are enabled.
    #[prost(bool, tag = "5")]
    pub anonymous: bool,
    /// The group that it is for.
    #[prost(uint32, tag = "6")]
    pub group: u32,
    /// For all other kinds: a [`Head`] in JSON.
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

/// An operation, and what the other node needs in order to check it.
#[derive(Serialize, Deserialize)]
pub struct Head<O> {
    /// The sender has identified it.
    pub caller: Caller,
    /// If users are enabled there: the revision of the sender's settings.
    pub settings: Option<u64>,
    /// See [`Origin`](crate::group::Origin).
    pub names_range: bool,
    pub operation: O,
}

/// What the other node does. It answers the first three with an encoded answer of the store, and all
/// others with JSON.
#[derive(Serialize, Deserialize)]
pub enum Operation {
    /// Puts the payload into the log. If `paged`, the answer has only the keys that fit into a page.
    Write {
        paged: bool,
    },
    /// Reads a page of keys. Unlike in a transaction, the bounds may be longer than any key. Unless
    /// `long` is set, an answer that is not small is refused as too large, since it would delay others.
    Range {
        path: Option<ReadPath>,
        range: Range,
        long: bool,
    },
    /// Reads the keys of a lease. Its times are fields of the reply.
    Lease(i64),
    KeepAlive(i64),
    LeaseToChange(i64),
    /// The same as a stale read, for a range without a leader.
    StaleLease(i64),
    LeasesAfter(Option<i64>),
    Browse(Browse),
    Versions(Versions),
    Change(ChangeRequest),
    Transfer(Option<u64>),
    /// A step of the backup with this id, which has its own answer.
    Backup(u64, Step),
    /// Finds the key in the middle of these, by size.
    Middle(raftwerk_kv::Keys),
    /// Measures these intervals and the whole store.
    Usage(Vec<raftwerk_kv::Keys>),
    /// Divides a compaction up to this revision, or the current one, into steps.
    CompactionSteps(Option<u64>),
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
    /// The encoded answer of the store, or JSON.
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
    /// For [`Operation::Lease`]: the time for which the lease was granted.
    #[prost(uint64, tag = "10")]
    pub granted_seconds: u64,
    /// Hand-overs have copied the lease whose time is in `seconds`.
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
    /// The reply with this encoded result.
    pub fn of<T>(served: &Served<T>, answer: Bytes) -> Reply {
        Reply {
            answer,
            term: served.term,
            revision: served.revision,
            age_ms: served.age_ms,
            ..Reply::default()
        }
    }

    /// The reverse, for the reply of this node.
    pub fn served<T>(&self, node: u64, result: T) -> Served<T> {
        Served {
            result,
            node,
            term: self.term,
            revision: self.revision,
            age_ms: self.age_ms,
        }
    }
}
