//! The contract between the core and its host, on one page.
//!
//! **Feed inputs, then call [`Raft::poll`](crate::Raft::poll) until it returns `None`. Once a drain
//! has begun, finish it before the next input.** Then sleep until
//! [`Raft::deadline`](crate::Raft::deadline) or the next input.
//!
//! - Inputs only change state; outputs are built while draining. Any number of inputs may be
//!   fed before one drain: five hundred proposals make one write and one append per peer.
//! - [`Output::Send`] always means *now, in any order, may be lost*. A message that depends on the
//!   disk is not created before the disk has what it needs, so the host cannot send it too early.
//! - Writes are numbered and reported cumulatively: `persisted(n)` means that every write up to `n`
//!   is on disk. Hard state and log share one stream (trap R19).
//! - Order inside one drain: write, sends, streams, install, apply, answers, notices.
//! - A host may answer from its state machine without asking for a read point.
//!   [`staleness`](crate::Raft::staleness) returns how old that state is at most.
//!
//! **Snapshots** (paper 7): the core handles what they cover, the host their bytes.
//! - Taking: at [`Output::TakeSnapshot`], or at any other time, the host calls
//!   [`snapshot_meta`](crate::Raft::snapshot_meta), writes the state to disk, syncs, and calls
//!   [`snapshotted`](crate::Raft::snapshotted). The next `Write` may trim the log.
//! - Sending: at [`Output::Stream`] the host sends the bytes, with meta and lane, and calls
//!   [`streamed`](crate::Raft::streamed) once, at the end.
//! - Receiving: when all bytes have arrived and are verified and synced *beside* the log, the host
//!   calls [`staged`](crate::Raft::staged). This changes nothing yet. The core answers with a
//!   `Write` whose `install` replaces the log by the snapshot, and with [`Output::Install`] when
//!   that is on disk; or with [`Output::Discard`].
//! - [`entries`](crate::Raft::entries) returns the entries that an `Apply` names until they are
//!   reported as `applied`.

use crate::membership::{BadMembers, Membership};
use crate::message::Message;
use crate::time::Time;
use crate::types::{
    Entries, Entry, HardState, Index, Lane, LogId, NodeId, SnapshotMeta, Term, Ticket, WriteSeq,
};

/// What the host read from its disk at start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Durable {
    /// Term and vote.
    pub hard_state: HardState,
    /// The newest snapshot in force, if any: the node's own, or one that was installed (not one
    /// that was only staged). The host has loaded it into the state machine.
    pub snapshot: Option<SnapshotMeta>,
    /// Contiguous entries. The first one follows the snapshot, or comes earlier: entries kept from
    /// before its end help peers that are slightly behind.
    pub entries: Vec<Entry>,
    /// Whether the log is damaged.
    pub condition: Condition,
}

/// Whether the log is damaged, according to its checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Condition {
    /// It is intact.
    #[default]
    Clean,
    /// The power failed during the last write. Its entries were never acknowledged.
    TornTail {
        /// First position that is gone.
        cut_at: Index,
    },
    /// Entries that may have been acknowledged cannot be read (trap D3).
    Suspect(Suspicion),
}

/// What a node with a damaged log may have lost; see `suspect` for what it may do until that is
/// restored.
///
/// **Term and vote must be certain**: a host that cannot vouch for them must not start the node.
/// The host removes its log from the first damaged entry on, and passes in only what comes before.
/// **Before it removes anything** it stores the suspicion where a crash cannot destroy it, and
/// keeps it until [`Output::Trusted`]. Entries that the node writes after that are passed in as
/// usual. If more damage is found meanwhile, the suspicion grows: the lower `from`, the higher
/// `to`, the current term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Suspicion {
    /// First position that could not be read.
    pub from: Index,
    /// The log may have been acknowledged up to here; `None`: unknown. Too high a value costs time,
    /// too low a value can lose committed entries.
    pub to: Option<Index>,
    /// The term on disk when the damage was found, however often the node has started since.
    pub since: Term,
}

/// How a read is proven to be linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ReadPath {
    /// ReadIndex at the leader (thesis 6.4).
    Leader,
    /// ReadIndex through a follower; at the leader the same as `Leader`.
    Follower,
    /// From a lease (thesis 6.4.1), at the leader; the same as `Leader` while it has none.
    Lease,
    /// From a quorum, without the leader (HotCloud 2017), at any member; falls back to
    /// `Follower` while members change.
    Quorum,
}

/// Why a request was refused or given up. It had no effect, unless a variant says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// Only the leader can do this. The hint names the node that may be the leader (trap C6).
    NotLeader {
        /// The leader that this node follows, if any.
        hint: Option<NodeId>,
        /// The current term of this node.
        term: Term,
    },
    /// A limit is reached; try again later.
    Overloaded,
    /// The command is larger than `Limits::command_bytes`.
    TooLarge,
    /// Leadership is being handed over.
    Transferring,
    /// Another membership change is under way.
    ChangePending,
    /// This node has stopped until it is restarted.
    Fenced,
    /// The named node is not a member.
    UnknownMember,
    /// The read path is switched off.
    Disabled,
    /// Leadership or the term changed while the read was waiting.
    LeaderLost,
    /// A quorum read took too long: no majority answered, or the entries it must wait for are not
    /// committed.
    TimedOut,
    /// The named node does not vote, so it cannot lead.
    NotVoter,
    /// No other voter has been heard from recently, so none can take over.
    NoTarget,
    /// The leader has not committed an entry of its own term yet; try again shortly (trap M1).
    NotReady,
    /// The requested members are not valid.
    BadMembers(BadMembers),
    /// The log of the named node is damaged. It may not lead until that is restored.
    Suspect,
}

/// How a proposal, a change of members or a transfer ended. Each ticket ends exactly once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome {
    /// Committed; its `Apply` came earlier in the same drain or before.
    Committed(LogId),
    /// It will certainly never be committed.
    Lost,
    /// Leadership was lost while it was in the log: it may or may not be committed (trap C3).
    Unknown,
    /// A transfer succeeded: the named node is the leader.
    HandedOver(NodeId),
    /// A transfer or a change of members was given up.
    Aborted(Abort),
}

/// Why a transfer or a change of members was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Abort {
    /// It took too long; this node still leads.
    TimeLimit,
    /// The target is not a voter any more; this node still leads.
    TargetGone,
    /// This node does not lead any more, and the transfer or change is not known to have succeeded.
    LeadershipLost,
    /// A change of members: this new voter is too slow or silent. It stays a learner.
    NotCaughtUp(NodeId),
    /// The log of the target is damaged; this node still leads.
    TargetSuspect,
    /// A change of members was called off for this new voter. It stays a learner.
    CalledOff(NodeId),
}

/// One write for the log device. Perform in order of `seq`; several may share one sync.
///
/// Perform its parts in this order: term and vote, install, cut, append, trim. A crash may leave
/// only the first of them done, but never part of an install.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Write {
    /// Its number.
    pub seq: WriteSeq,
    /// Put this staged snapshot in force and remove every entry. After a crash the disk must hold
    /// either the old log or the snapshot, nothing in between (trap S3).
    pub install: Option<Box<SnapshotMeta>>,
    /// New term and vote.
    pub hard_state: Option<HardState>,
    /// Remove this position and all after it, before appending.
    pub cut_from: Option<Index>,
    /// Entries to append.
    pub append: Entries,
    /// Entries up to here may be dropped: a snapshot that is on disk covers them.
    pub trim_to: Option<Index>,
    /// False only when the write does nothing but trim.
    pub must_sync: bool,
}

/// What the core asks of its host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Output {
    /// Write, then call `persisted`.
    Write(Write),
    /// Send now, best effort.
    Send(Message),
    /// Send the bytes of this snapshot to a peer, together with meta and lane and with lower
    /// priority than anything else; then call `streamed`. Keep the file until then.
    Stream {
        /// The peer.
        to: NodeId,
        /// The snapshot.
        meta: Box<SnapshotMeta>,
        /// The session it belongs to.
        lane: Lane,
    },
    /// A staged snapshot is in force on disk: load it in place of the state machine, after
    /// every `Apply` given before; then call `applied` with its last position.
    Install {
        /// The snapshot.
        meta: Box<SnapshotMeta>,
    },
    /// Apply entries `from..=to` in order, once per life; then call `applied`.
    Apply {
        /// First.
        from: Index,
        /// Last.
        to: Index,
    },
    /// A proposal, a change of members or a transfer ended.
    Settled {
        /// Which.
        ticket: Ticket,
        /// How.
        outcome: Outcome,
    },
    /// A read may be served from the state machine as soon as it has applied `index`; the
    /// `Apply` that covers it has been given before.
    ReadAt {
        /// Which.
        ticket: Ticket,
        /// Read point.
        index: Index,
        /// The lease that proves it ends at this time. **After reading the value the host must look
        /// at its clock again: at `until` or later it must discard the value and ask again.** The
        /// process may have been suspended after it last passed in the time (trap L6).
        until: Option<Time>,
    },
    /// A read ended without an answer.
    ReadFailed {
        /// Which.
        ticket: Ticket,
        /// Why.
        why: Refusal,
    },
    /// This node follows another leader, or none.
    Leader {
        /// The current term of this node.
        term: Term,
        /// The leader; `None` when none is known.
        id: Option<NodeId>,
    },
    /// The membership in force changed.
    Members {
        /// The new one.
        membership: Box<Membership>,
        /// Whether its entry is known to be committed.
        committed: bool,
    },
    /// The newest committed membership no longer names this node. Sent once. A node that is added
    /// again continues as before.
    Removed,
    /// The log on disk again has everything that this node may have acknowledged: the host may
    /// delete the suspicion. Sent at most once after a start.
    Trusted,
    /// This node has stopped until it is restarted.
    Fenced(Fence),
    /// The log has grown: the host should take a snapshot, now or later.
    TakeSnapshot {
        /// It should cover at least this.
        at_least: Index,
    },
    /// A staged snapshot is not needed: the host may delete it.
    Discard {
        /// The snapshot.
        meta: Box<SnapshotMeta>,
    },
}

/// How a stream of snapshot bytes ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Streamed {
    /// The receiving host has all of them.
    Delivered,
    /// It does not have all of them, and nothing more is being sent.
    Failed,
}

/// Why a node stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Fence {
    /// The disk failed; a later success would prove nothing (trap D2).
    Storage,
    /// Two leaders in one term were seen (trap E19).
    TwoLeaders,
    /// A number overflowed (trap E18).
    Overflow,
    /// A committed entry was about to be cut.
    CommittedCut,
    /// Other nodes know this node with another disk: its votes and entries are lost (trap D9).
    Forgot,
}
