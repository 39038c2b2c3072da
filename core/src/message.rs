//! The messages between nodes (Figure 2; thesis 3 to 6 and 9.6).
//!
//! | Request         | Paper's name    | From      | To      | Section          |
//! |-----------------|-----------------|-----------|---------|------------------|
//! | `PreVote`       |                 | candidate | voters  | thesis 9.6       |
//! | `Vote`          | RequestVote     | candidate | voters  | paper 5.2, 5.4.1 |
//! | `Append`        | AppendEntries   | leader    | members | paper 5.3        |
//! | `ReadIndex`     |                 | follower  | leader  | thesis 6.4       |
//! | `SnapshotOffer` | InstallSnapshot | leader    | member  | paper 7          |
//! | `TimeoutNow`    |                 | leader    | voter   | thesis 3.10      |
//! | `ReadMark`      |                 | reader    | voters  | HotCloud 2017    |
//!
//! Each request except `TimeoutNow` has a `...Reply`. The network may lose, duplicate, delay and
//! reorder messages, but must not forge them.

use crate::hash::hash_timing;
use crate::time::Span;
use crate::types::{ClusterId, Entries, Index, Lane, LogId, NodeId, Round, SnapshotMeta, Term};
use std::hash::{Hash, Hasher};

/// A message between two nodes. The host delivers it to `to`, and need not inspect the rest.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// Cluster of the sender.
    pub cluster: ClusterId,
    /// The sender: `candidateId` or `leaderId` in a request.
    #[doc(alias("candidateId", "leaderId"))]
    pub from: NodeId,
    /// Receiver.
    pub to: NodeId,
    /// The sender's `currentTerm`. A pre-vote carries its proposed term in the body.
    pub term: Term,
    /// The request or reply.
    pub body: Body,
}

/// The content of a message.
// Part of the wire format. Read `engine/wire/src/frame.rs` before changing it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
// The tag fills a word, so that a message is copied in whole words.
#[repr(u64)]
pub enum Body {
    /// Asks whether the receiver would grant a vote. It changes no persistent state (thesis 9.6).
    PreVote {
        /// The sender's `currentTerm` plus one.
        proposed: Term,
        /// The sender's `lastLogTerm` and `lastLogIndex`.
        last: LogId,
    },
    /// The reply to `PreVote`.
    PreVoteReply {
        /// The term from the request.
        proposed: Term,
        /// `voteGranted`
        granted: bool,
    },
    /// RequestVote (Figure 2).
    #[doc(alias("RequestVote", "lastLogIndex", "lastLogTerm"))]
    Vote {
        /// `lastLogTerm` and `lastLogIndex`.
        last: LogId,
        /// The election is part of a leadership transfer (thesis 3.10), so voters must not reject
        /// it because the leader is alive.
        transfer: bool,
    },
    /// The result of RequestVote.
    #[doc(alias = "voteGranted")]
    VoteReply {
        /// `voteGranted`
        granted: bool,
    },
    /// AppendEntries (Figure 2). A heartbeat has no entries.
    #[doc(alias("AppendEntries", "prevLogIndex", "prevLogTerm", "leaderCommit"))]
    Append {
        /// Replication session, echoed in the reply.
        lane: Lane,
        /// Heartbeat round, echoed in the reply.
        round: Round,
        /// `prevLogTerm` and `prevLogIndex`.
        prev: LogId,
        /// `entries[]`, which follow `prev` without a gap.
        entries: Entries,
        /// `leaderCommit`, capped at the peer's `matchIndex` unless
        /// [`Raft::set_uncapped_leader_commit`](crate::Raft::set_uncapped_leader_commit) is on.
        commit: Index,
        /// When a majority last confirmed this leader. A follower uses it to bound the age of its
        /// stale reads. It is empty unless it has changed since the previous request.
        standing: Standing,
    },
    /// The result of AppendEntries.
    AppendReply {
        /// Copied from the request.
        lane: Lane,
        /// Highest round seen from this leader.
        round: Round,
        /// `success`, with the details that the leader needs.
        result: AppendResult,
        /// A number that the leader echoes in a later `Append`, to refer to the time of this reply
        /// without a shared clock.
        token: AgeToken,
    },
    /// A follower asks for a read index on behalf of all its waiting reads.
    ReadIndex {
        /// The follower's number for this batch.
        request: u64,
    },
    /// The index at or after which the batch may be read.
    ReadIndexReply {
        /// Copied from the request.
        request: u64,
        /// `None` if the receiver is not the leader or is overloaded. The follower retries.
        index: Option<Index>,
    },
    /// InstallSnapshot (Figure 13) without the data, which the host streams separately. It replaces
    /// heartbeats during the transfer.
    #[doc(alias = "InstallSnapshot")]
    SnapshotOffer {
        /// Replication session.
        lane: Lane,
        /// Heartbeat round.
        round: Round,
        /// The snapshot's metadata. Boxing it halves the size of all other messages.
        meta: Box<SnapshotMeta>,
    },
    /// The reply to `SnapshotOffer`. It is sent again once the snapshot is installed.
    SnapshotReply {
        /// Copied from the request.
        lane: Lane,
        /// Highest round seen.
        round: Round,
        /// The last durable index that matches the leader's log.
        matched: Index,
    },
    /// Tells the target of a leadership transfer to start an election at once (thesis 3.10).
    TimeoutNow {
        /// The leader's last entry, which must also be the target's.
        last: LogId,
        /// The replication session, which lets the target detect a stale request.
        lane: Lane,
    },
    /// Requests a voter's last log index, its *mark*, for a quorum read. It does not affect terms.
    ReadMark {
        /// The reader's number for this batch.
        request: u64,
    },
    /// The reply to `ReadMark`. It is valid in any term.
    ReadMarkReply {
        /// Copied from the request.
        request: u64,
        /// Last index in the voter's log.
        last: Index,
        /// Newest membership entry in the voter's log.
        membership: LogId,
    },
}

/// A number on a follower's replies that the leader echoes, so that the follower can compute its
/// [`staleness`](crate::Raft::staleness) without synchronized clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AgeToken(pub u64);

impl Hash for AgeToken {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hash_timing(self.0, hasher);
    }
}

/// An optional [`Proof`] of recent leadership, sent at most once per heartbeat round. Boxing it
/// makes other messages a quarter smaller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Standing(pub Option<Box<Proof>>);

impl Hash for Standing {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if let Some(proof) = &self.0 {
            (proof.heard, proof.before).hash(hasher);
            hash_timing(proof.covers.0, hasher);
        }
    }
}

/// Tells a follower when a majority last confirmed the leader, and which index the follower must
/// apply to be up to date as of that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Proof {
    /// The latest token received from the follower.
    pub heard: AgeToken,
    /// How long before that token arrived a majority last confirmed the leader, by the leader's
    /// clock. It is zero if the confirmation came later.
    pub before: Span,
    /// An index that covers every operation completed before the confirmation.
    pub covers: Index,
}

/// The result of AppendEntries. `Accepted` and `Regaining` correspond to `success = true`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum AppendResult {
    /// The log agrees with the leader's.
    Accepted {
        /// The last matching index on disk. It becomes the peer's `matchIndex`.
        durable: Index,
        /// The last matching index in memory. The leader need not resend entries up to here.
        received: Index,
    },
    /// The log has no entry that matches `prevLogIndex` and `prevLogTerm`.
    Refused {
        /// The rejected `prev`, which identifies the request.
        probe: LogId,
        /// The last entry that may still match, so that the leader can skip whole terms (end of
        /// paper 5.3).
        hint: LogId,
    },
    /// The request's term was stale. The reply carries the newer term.
    Outdated,
    /// As `Accepted`, from a node whose corrupt log is not restored yet.
    Regaining {
        /// The last matching index on disk, verified since the node restarted.
        durable: Index,
        /// The last matching index in memory.
        received: Index,
    },
    /// Like `Refused`, from a node with a corrupt log. It may have acknowledged the entry earlier.
    Lacking {
        /// The `prev` that was rejected.
        probe: LogId,
        /// The last entry that may still match.
        hint: LogId,
    },
}

impl Body {
    /// The variant's name, for display.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Body::PreVote { .. } => "PreVote",
            Body::PreVoteReply { .. } => "PreVoteReply",
            Body::Vote { .. } => "Vote",
            Body::VoteReply { .. } => "VoteReply",
            Body::Append { .. } => "Append",
            Body::AppendReply { .. } => "AppendReply",
            Body::ReadIndex { .. } => "ReadIndex",
            Body::ReadIndexReply { .. } => "ReadIndexReply",
            Body::SnapshotOffer { .. } => "SnapshotOffer",
            Body::SnapshotReply { .. } => "SnapshotReply",
            Body::TimeoutNow { .. } => "TimeoutNow",
            Body::ReadMark { .. } => "ReadMark",
            Body::ReadMarkReply { .. } => "ReadMarkReply",
        }
    }

    /// Whether this is the reply to a request.
    #[must_use]
    pub fn is_reply(&self) -> bool {
        matches!(
            self,
            Body::PreVoteReply { .. }
                | Body::VoteReply { .. }
                | Body::AppendReply { .. }
                | Body::ReadIndexReply { .. }
                | Body::SnapshotReply { .. }
                | Body::ReadMarkReply { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The compiler moves a value of up to 128 bytes without calling `memcpy`. That call would add
    /// about a tenth to the time that the core spends on a command.
    #[test]
    fn a_message_is_small() {
        assert_eq!(size_of::<Message>(), 128);
    }
}
