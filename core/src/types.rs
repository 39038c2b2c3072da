//! IDs, indexes, sequence numbers and log entries.
//!
//! The numbers are 64-bit newtypes, so they order, hash and print the same on every platform.
//! Arithmetic that could overflow is checked, and halts the node.

use crate::payload::Payload;
use std::fmt;
use std::sync::Arc;

macro_rules! newtype {
    ($(#[$doc:meta])* $name:ident, $short:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($short, "{}"), self.0)
            }
        }
    };
}

newtype! {
    /// Identifies a node and its storage. A machine that loses its data must rejoin under a new ID.
    NodeId, "S"
}
newtype! {
    /// A term (paper 5.1). It never decreases on any node.
    Term, ""
}
newtype! {
    /// A log index. The first entry has index 1.
    Index, ""
}
newtype! {
    /// Numbers a leader's heartbeat rounds within a term. Followers echo it, which confirms
    /// leadership for reads (thesis 6.4).
    Round, "r"
}
newtype! {
    /// The host's ID for a request. It must be unique among the node's pending requests.
    Ticket, "#"
}
newtype! {
    /// The sequence number of a [`Write`](crate::Write).
    WriteSeq, "w"
}

impl Index {
    /// The highest valid entry index, chosen so that `next` cannot overflow.
    pub const LAST: Index = Index(u64::MAX - 1);

    /// The next index. For an index from a message, use [`Index::following`] instead.
    ///
    /// # Panics
    /// If this index is above [`Index::LAST`].
    #[must_use]
    pub fn next(self) -> Index {
        assert!(self <= Index::LAST, "no log reaches beyond {}", Index::LAST);
        Index(self.0 + 1)
    }

    /// The next index, or `None` if it would exceed [`Index::LAST`].
    #[must_use]
    pub fn following(self) -> Option<Index> {
        self.plus(1)
    }

    /// The index `count` entries later, or `None` if it would exceed [`Index::LAST`].
    #[must_use]
    pub fn plus(self, count: u64) -> Option<Index> {
        let index = Index(self.0.checked_add(count)?);
        (index <= Index::LAST).then_some(index)
    }

    /// The previous index, saturating at 0.
    #[must_use]
    pub fn prev(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl Round {
    /// The following round, or `None` on overflow, which fences the node.
    #[must_use]
    pub fn next(self) -> Option<Round> {
        self.0.checked_add(1).map(Round)
    }
}

impl WriteSeq {
    /// The following number, or `None` on overflow, which fences the node.
    #[must_use]
    pub fn next(self) -> Option<WriteSeq> {
        self.0.checked_add(1).map(WriteSeq)
    }
}

impl Term {
    /// The following term, or `None` on overflow, which fences the node.
    #[must_use]
    pub fn next(self) -> Option<Term> {
        self.0.checked_add(1).map(Term)
    }
}

/// Identifies a cluster, so that nodes ignore messages of other clusters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// An entry's term and index, which identify it across the cluster (Log Matching).
///
/// IDs are ordered by term and then by index. This is the "at least as up-to-date" comparison of
/// paper 5.4.1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's index.
    pub index: Index,
}

impl LogId {
    /// The ID that precedes the first entry of every log.
    pub const ORIGIN: LogId = LogId {
        term: Term(0),
        index: Index(0),
    };

    /// Creates an ID from plain numbers.
    #[must_use]
    pub fn new(term: u64, index: u64) -> LogId {
        LogId {
            term: Term(term),
            index: Index(index),
        }
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.term.0, self.index.0)
    }
}

/// The prefix of a follower's log that is known to match the leader of a term.
///
/// It is ordered by leader term and then by index, so a match with a newer leader supersedes older
/// ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Match {
    /// The term of that leader.
    pub leader_term: Term,
    /// The last matching index.
    pub index: Index,
}

/// Identifies a replication session between a leader and one peer. Hosts treat it as opaque.
///
/// Replies echo it, and the leader ignores replies from other sessions. Otherwise a node that is
/// removed and added again could be credited with old acknowledgements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lane {
    /// Term of the leader that opened it.
    pub term: Term,
    /// Index of the membership that named the peer.
    pub membership: Index,
    /// Incremented when the session restarts under the same membership.
    pub generation: u64,
}

impl Lane {
    /// The first session of a peer under a leader and a membership.
    pub(crate) const fn first(term: Term, membership: Index) -> Lane {
        Lane {
            term,
            membership,
            generation: 0,
        }
    }
}

/// One log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Entry {
    /// The entry's term and index.
    pub id: LogId,
    /// A command, a membership or a no-op.
    pub body: EntryBody,
}

/// The content of an entry.
// Part of the disk and wire formats. Read `engine/wire/src/record.rs` before changing it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum EntryBody {
    /// The no-op that a leader appends at the start of its term (paper 8, thesis 6.4).
    Noop,
    /// A command for the state machine; the core never looks inside.
    Command(Payload),
    /// A membership, which takes effect as soon as it is appended (thesis 4.1). Boxing it shrinks
    /// all other entries to a third of the size.
    Membership(Box<crate::membership::Members>),
}

impl Entry {
    /// The size that [`Limits`](crate::Limits) count: the payload plus 32 bytes of overhead.
    #[must_use]
    pub fn size(&self) -> u64 {
        let body = match &self.body {
            EntryBody::Noop => 0,
            EntryBody::Command(bytes) => bytes.size(),
            EntryBody::Membership(members) => 8 * members.len() as u64,
        };
        32 + body
    }
}

/// Consecutive entries, shared without copying between the log, writes and messages.
pub type Entries = Arc<[Entry]>;

/// `currentTerm` and `votedFor` (Figure 2). They must be stored atomically.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HardState {
    /// `currentTerm`: the latest term this node has seen.
    #[doc(alias = "currentTerm")]
    pub term: Term,
    /// `votedFor`: the candidate that received this node's vote in that term.
    #[doc(alias = "votedFor")]
    pub vote: Option<NodeId>,
}

/// Describes a snapshot (paper 7). The host stores it with the snapshot's bytes.
// Part of the disk and wire formats. Read `engine/wire/src/snapshot.rs` before changing it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SnapshotMeta {
    /// `lastIncludedTerm` and `lastIncludedIndex` (Figure 13).
    #[doc(alias("lastIncludedIndex", "lastIncludedTerm"))]
    pub last: LogId,
    /// Membership in effect at that entry.
    pub membership: crate::membership::Membership,
    /// The snapshot's size, set by the host. A leader retains more log for a peer that is receiving
    /// a large snapshot.
    pub bytes: u64,
    /// A checksum for the host's own use. The core does not verify it, so 0 is fine.
    pub hash: u64,
}

impl SnapshotMeta {
    /// Whether the snapshot ends at a valid index, and has a membership from that index or earlier.
    pub(crate) fn is_valid(&self) -> bool {
        let last = self.last;
        let membership_id = self.membership.id;
        let is_valid_index = last.index > Index(0) && last.index <= Index::LAST;
        let has_voters = !self.membership.members.voters.is_empty();
        is_valid_index
            && has_voters
            && membership_id.index <= last.index
            && membership_id.term <= last.term
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Members;

    #[test]
    fn entry_size_includes_overhead() {
        let size = |body| {
            let id = LogId::new(1, 1);
            Entry { id, body }.size()
        };
        let members = Members::of_voters([1, 2, 3].map(NodeId));
        assert_eq!(size(EntryBody::Noop), 32);
        assert_eq!(size(EntryBody::Command([0; 5].into())), 37);
        assert_eq!(size(EntryBody::Membership(members.into())), 56);
    }

    #[test]
    fn cluster_id_prints_as_hex() {
        assert_eq!(ClusterId(0xab).to_string(), "0".repeat(30) + "ab");
    }
}
