//! The types that pass between the core and its host. The crate documentation describes the
//! contract.

use crate::membership::{BadMembers, Membership};
use crate::message::Message;
use crate::time::Time;
use crate::types::{
    Entries, Entry, HardState, Index, Lane, LogId, NodeId, SnapshotMeta, Term, Ticket, WriteSeq,
};

/// A node's persistent state, as the host loads it at startup (Figure 2, "Persistent state").
///
/// See [Storage](crate#storage).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Durable {
    /// `currentTerm` and `votedFor`.
    pub hard_state: HardState,
    /// The latest local or installed snapshot, but never one that was only staged. The host must
    /// load it into the state machine before `boot`.
    pub snapshot: Option<SnapshotMeta>,
    /// `log[]`, without gaps. It starts right after the snapshot or earlier: retained entries let a
    /// slightly lagging follower catch up without a snapshot.
    pub entries: Vec<Entry>,
    /// Whether the log is corrupt. Hosts without checksums leave it at the default.
    pub condition: Condition,
}

/// Whether the log is corrupt, according to its checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Condition {
    /// The log is intact.
    #[default]
    Clean,
    /// The power failed during the last write. Its entries were never acknowledged. The host
    /// truncates the incomplete record, and the core treats this like `Clean`.
    TornTail {
        /// The first index that was lost.
        cut_at: Index,
    },
    /// Entries that may have been acknowledged cannot be read.
    Suspect(Suspicion),
}

/// The entries that a node with a corrupt log may have lost.
///
/// Such a node is *suspect*. It accepts entries from a leader, but does not vote, campaign or
/// respond to quorum reads until it has recovered everything that it may have acknowledged.
///
/// On finding corruption, the host must:
///
/// 1. Refuse to start if the term or vote is affected.
/// 2. Durably store the suspicion **before deleting anything**.
/// 3. Truncate the log at the first corrupt entry.
/// 4. Pass the suspicion in [`Durable::condition`] at every start, until [`Output::Trusted`].
///
/// If more corruption is found meanwhile, use the lower `from`, the higher `to` and the current
/// term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Suspicion {
    /// The first unreadable index.
    pub from: Index,
    /// The highest index that may have been acknowledged, or `None` if unknown. Too high a value
    /// delays recovery, and too low a value can lose committed entries.
    pub to: Option<Index>,
    /// The stored term when the corruption was found. Restarts do not change it.
    pub since: Term,
}

/// How a read is made linearizable. See [Reads](crate#reads).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ReadPath {
    /// ReadIndex at the leader (thesis 6.4).
    Leader,
    /// ReadIndex on any node that knows the leader. On the leader, it is the same as `Leader`.
    Follower,
    /// From the leader's lease (thesis 6.4.1). Falls back to `Leader` while there is no lease.
    Lease,
    /// From a quorum, without the leader (HotCloud 2017), at any member; falls back to
    /// `Follower` while members change.
    Quorum,
}

/// Why a request was rejected or a read failed. The request had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// Only the leader can do this. The hint names the node that may be the leader.
    NotLeader {
        /// The leader that this node follows, if any.
        hint: Option<NodeId>,
        /// The current term of this node.
        term: Term,
    },
    /// Too many entries are uncommitted, or too many reads are pending. Retry later.
    Overloaded,
    /// The command is larger than `Limits::command_bytes`.
    TooLarge,
    /// A leadership transfer is in progress.
    Transferring,
    /// Another membership change is in progress.
    ChangePending,
    /// This node has halted and must be restarted.
    Fenced,
    /// The named node is not a member.
    UnknownMember,
    /// The read path is disabled in [`Switches`](crate::Switches).
    Disabled,
    /// Leadership or the term changed while the read was waiting.
    LeaderLost,
    /// A quorum read timed out: no majority responded, or its read index was never committed.
    TimedOut,
    /// The transfer target is a learner.
    NotVoter,
    /// No other voter has been heard from recently, so none can take over.
    NoTarget,
    /// The leader has not committed an entry of its own term yet; try again shortly.
    NotReady,
    /// The requested members are not valid.
    BadMembers(BadMembers),
    /// The transfer target is recovering from log corruption.
    Suspect,
}

/// The result of a proposal, membership change or leadership transfer. Each ticket gets exactly
/// one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome {
    /// The entry is committed. The `Apply` that contains it was returned earlier.
    Committed(LogId),
    /// The entry will never be committed. Reserved: the core currently reports `Unknown` instead.
    Lost,
    /// Leadership was lost after the entry was appended. It may or may not be committed.
    Unknown,
    /// The leadership transfer succeeded, with the given node as the new leader.
    HandedOver(NodeId),
    /// A transfer or a membership change was aborted.
    Aborted(Abort),
}

/// Why a transfer or a membership change was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Abort {
    /// The transfer timed out. This node is still the leader.
    TimeLimit,
    /// The transfer target is no longer a voter. This node is still the leader.
    TargetGone,
    /// This node lost leadership, and the transfer or change is not known to have succeeded.
    LeadershipLost,
    /// This new voter was too slow or unreachable. It remains a learner.
    NotCaughtUp(NodeId),
    /// The log of the target is corrupt; this node still leads.
    TargetSuspect,
    /// [`Raft::call_off`](crate::Raft::call_off) canceled the promotion of this node. It remains a
    /// learner.
    CalledOff(NodeId),
}

/// One update to persistent state. Perform writes in order of `seq`. Several may share one fsync.
///
/// Apply the fields in this order: `hard_state`, `install`, `cut_from`, `append`, `trim_to`. A
/// crash may leave a prefix of these steps done, but never part of an install. [`Durable::perform`]
/// is the reference implementation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Write {
    /// The number to pass to [`Raft::persisted`](crate::Raft::persisted). It restarts with every
    /// `boot`.
    pub seq: WriteSeq,
    /// Make this staged snapshot the current one, and delete all entries. This must be atomic:
    /// after a crash, storage holds either the old log or the snapshot.
    pub install: Option<Box<SnapshotMeta>>,
    /// The new `currentTerm` and `votedFor`, if they changed.
    pub hard_state: Option<HardState>,
    /// Delete the entries from this index on, before appending.
    pub cut_from: Option<Index>,
    /// Entries to append.
    pub append: Entries,
    /// The entries up to and including this index may be deleted, because a stored snapshot covers
    /// them.
    pub trim_to: Option<Index>,
    /// Whether an fsync is required. It is false only if the write does nothing but trim.
    pub must_sync: bool,
}

/// Work for the host, or a notification. See [the driving loop](crate#the-driving-loop).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Output {
    /// Store this, then call [`Raft::persisted`](crate::Raft::persisted).
    Write(Write),
    /// Send this message now. It may be lost or reordered.
    Send(Message),
    /// Send this snapshot to a peer, with `meta` and `lane`, at a lower priority than messages.
    /// Keep its file until you call [`Raft::streamed`](crate::Raft::streamed).
    Stream {
        /// The receiver.
        to: NodeId,
        /// Identifies the snapshot.
        meta: Box<SnapshotMeta>,
        /// The replication session, which the receiver passes to
        /// [`Raft::staged`](crate::Raft::staged).
        lane: Lane,
    },
    /// A received snapshot is now durable. After all earlier `Apply` outputs, replace the state
    /// machine with it, and call [`Raft::applied`](crate::Raft::applied) with `meta.last.index`.
    Install {
        /// Identifies the snapshot.
        meta: Box<SnapshotMeta>,
    },
    /// Apply the committed [`entries`](crate::Raft::entries) `from..=to` in order, then call
    /// [`Raft::applied`](crate::Raft::applied). Each entry is delivered once between restarts.
    Apply {
        /// The first index.
        from: Index,
        /// The last index, inclusive.
        to: Index,
    },
    /// A proposal, a membership change or a transfer ended.
    Settled {
        /// The request's ticket.
        ticket: Ticket,
        /// The request's result.
        outcome: Outcome,
    },
    /// Serve a read once the state machine has applied `index`. The `Apply` that covers it was
    /// returned earlier.
    ReadAt {
        /// The request's ticket.
        ticket: Ticket,
        /// The read index.
        index: Index,
        /// For a lease read, when the lease expires. **Check the clock after reading the value. At
        /// `until` or later, discard the value and retry**, because the process may have been
        /// suspended.
        until: Option<Time>,
    },
    /// A read failed. It is safe to retry.
    ReadFailed {
        /// The request's ticket.
        ticket: Ticket,
        /// The cause of the failure.
        why: Refusal,
    },
    /// The term or the known leader changed.
    Leader {
        /// The current term of this node.
        term: Term,
        /// The leader; `None` when none is known.
        id: Option<NodeId>,
    },
    /// The membership in effect changed.
    Members {
        /// The new membership.
        membership: Box<Membership>,
        /// Whether its entry is known to be committed.
        committed: bool,
    },
    /// This node's removal is committed. It is reported once, and the node can be added again.
    Removed,
    /// The corrupt log is fully recovered, so the host may delete its [`Suspicion`]. Reported at
    /// most once per start.
    Trusted,
    /// This node has halted and must be restarted.
    Fenced(Fence),
    /// The log has grown past a limit. Take a [snapshot](crate#snapshots), now or later.
    TakeSnapshot {
        /// The snapshot should include this index.
        at_least: Index,
    },
    /// A staged snapshot is not needed: the host may delete it.
    Discard {
        /// Identifies the snapshot.
        meta: Box<SnapshotMeta>,
    },
}

/// The result of a snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Streamed {
    /// All bytes were sent. The host needs no acknowledgement of its own: if the receiver does not
    /// confirm the snapshot within an election timeout, the leader retries. With a slow receiver,
    /// wait until it has stored the bytes, to avoid repeated transfers.
    Delivered,
    /// The transfer failed and has stopped. The leader retries later.
    Failed,
}

/// Why a node halted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Fence {
    /// A write failed. The state on disk is unknown, even if a retry succeeds.
    Storage,
    /// Two leaders in one term were seen.
    TwoLeaders,
    /// A term, index or sequence number overflowed.
    Overflow,
    /// A leader sent an entry that conflicts with a committed one.
    CommittedCut,
    /// The host reported that this node has lost its votes and entries.
    Forgot,
}
