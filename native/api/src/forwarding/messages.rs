//! What a node asks another to do for its clients, and what it gets back. The node that a client asks
//! has parsed the request and will word the answer, so these messages are the same for every protocol.

use crate::backup::pins::Step;
use crate::browse::{Browse, Versions};
use crate::group::Served;
use bytes::Bytes;
use prost::Message;
use raftwerk_core::ReadPath;
use raftwerk_kv::Range;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::ChangeRequest;
use serde::{Deserialize, Serialize};

/// A request for a group. The two frequent kinds need no head, and are all that e3c4c09 knows: a write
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
}

/// An [`Operation`], and what the other node needs in order to check it.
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
    LeasesAfter(Option<i64>),
    Browse(Browse),
    Versions(Versions),
    Change(ChangeRequest),
    Transfer(Option<u64>),
    /// A step of the backup with this id, which has its own answer.
    Backup(u64, Step),
    /// Finds the key in the middle of these, by size.
    Middle(raftwerk_kv::Keys),
}

/// How a forwarded request has ended.
#[derive(Clone, PartialEq, Message)]
pub struct Reply {
    /// The forwarded request. 0 ends the connection: those without a reply were not executed.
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
    /// The head was read. A node of e3c4c09 would take the request for a question about lease 0.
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
}

impl Reply {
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
