//! The JSON heads of forwarded requests. The client's node parses the request and encodes the response,
//! so these are the same for every client protocol.

use super::backup::pins::BackupStep;
use super::browse::{Browse, Versions};
use super::digest::DigestRequest;
use bytes::Bytes;
use raftwerk_channels::call::{EncodeHead, TrafficClass};
use raftwerk_core::ReadPath;
use raftwerk_kv::Range;
use raftwerk_node::access::{Caller, ValidUntil};
use raftwerk_node::freshness::LeaseTicket;
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// An operation, and what the other node needs in order to check it.
#[derive(Clone, Serialize, Deserialize)]
pub struct ForwardedHead {
    /// The client, as identified by the sending node.
    pub caller: Caller,
    /// The part of `caller` that its JSON omits.
    #[serde(default, skip_serializing_if = "ValidUntil::is_default")]
    pub valid_until: ValidUntil,
    /// The sender's settings revision, if authentication is enabled there.
    pub settings: Option<u64>,
    /// Whether the client selected the group itself, as opposed to being routed by key.
    pub names_range: bool,
    /// Set if the request changes a lease that has copies in several groups. The leader uses it to
    /// detect a concurrent change by another user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<LeaseTicket>,
    pub operation: ForwardedOperation,
}

/// What the receiver executes. `Write`, `Range` and `Lease` return an encoded store result.
/// `Backup` has its own format, and the others return JSON.
#[derive(Clone, Serialize, Deserialize)]
pub enum ForwardedOperation {
    /// Proposes the payload. If `paged`, the response has at most one page of keys.
    Write { paged: bool },
    /// Reads a page of keys. This is not sent as a transaction, because its bounds may exceed the
    /// key length that a transaction allows.
    ///
    /// Unless `large` is set, a large response is rejected, because it would delay the other
    /// responses on its connection. The sender then repeats the read with `large` set.
    Range {
        path: Option<ReadPath>,
        range: Range,
        #[serde(rename = "long")]
        large: bool,
    },
    /// Reads the keys of a lease. Its granted and remaining TTL are separate fields of the reply.
    Lease(i64),
    /// Renews a lease.
    KeepAlive(i64),
    /// Looks up a lease before it is revoked or gets a key, without renewing it.
    LeaseToChange(i64),
    /// Lists a page of leases, starting after this ID.
    LeasesAfter(Option<i64>),
    /// Lists keys for the web console.
    Browse(Browse),
    /// Lists the past versions of a key for the web console.
    Versions(Versions),
    /// Changes the membership.
    Change(ChangeRequest),
    /// Transfers leadership to this member, or to one that the leader chooses.
    Transfer(Option<NodeId>),
    /// A step of the backup with this ID.
    Backup(u64, BackupStep),
    /// Finds the key that divides this interval into halves of equal size in bytes.
    #[serde(rename = "Middle")]
    Midpoint(raftwerk_kv::Keys),
    /// Measures these intervals and the whole store.
    Usage(Vec<raftwerk_kv::Keys>),
    /// Divides a compaction up to this revision, or the current one, into steps.
    CompactionSteps(Option<u64>),
    /// Hashes a replica's store, for a comparison.
    Digest(DigestRequest),
    /// Returns the node of the group's leader, if the receiver can relay requests to it.
    FindLeader,
    /// Measures this prefix and its largest folders.
    Folders(raftwerk_kv::Payload),
}

impl EncodeHead for ForwardedHead {
    fn encode(&self, is_large: bool) -> Bytes {
        let mut head = Cow::Borrowed(self);
        if is_large && let ForwardedOperation::Range { large, .. } = &mut head.to_mut().operation {
            *large = true;
        }
        serde_json::to_vec(&*head)
            .expect("all keys are strings")
            .into()
    }
}

impl ForwardedOperation {
    /// Selects the connection that carries the operation, by the size of its possible response. A
    /// write whose request is large uses the connection for large writes instead.
    pub fn traffic_class(&self) -> TrafficClass {
        use ForwardedOperation::*;
        match self {
            Write { paged: false }
            | Range { large: false, .. }
            | KeepAlive(_)
            | LeaseToChange(_)
            | FindLeader
            | Change(_)
            | Transfer(_) => TrafficClass::Small,
            Write { paged: true } => TrafficClass::PagedWrites,
            Range { .. }
            | Lease(_)
            | LeasesAfter(_)
            | Browse(_)
            | Versions(_)
            | Backup(..)
            | Midpoint(_)
            | Usage(_)
            | Folders(_)
            | Digest(_)
            | CompactionSteps(_) => TrafficClass::LargeReads,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_responses_do_not_share_the_connection_of_renewals() {
        let renewal_class = ForwardedOperation::KeepAlive(7).traffic_class();
        for large in [false, true] {
            let read = ForwardedOperation::Range {
                path: None,
                range: Range::of(raftwerk_kv::Keys::all()),
                large,
            };
            for operation in [read, ForwardedOperation::Write { paged: large }] {
                let uses_other_connection = operation.traffic_class() != renewal_class;
                assert_eq!(uses_other_connection, large);
            }
        }
    }
}
