//! Trace events: one per state transition, with the values that decided it and the input that
//! caused it.
//!
//! Enable them with [`Raft::listen`](crate::Raft::listen). They never affect the protocol, and cost
//! one predictable branch per site while disabled. [`Kind::section`] names the rule in the paper or
//! thesis.

mod kind;
mod reasons;
mod section;

pub use kind::Kind;
pub use reasons::{
    CommitReason, ElectionReason, FallBack, FollowerReason, Held, IgnoreReason, InstallReason,
    ReadProof, SendEnd, Silence, SnapshotUseless, Step, TransferReason, TrustReason, VoteRefusal,
};

use crate::time::Time;
use crate::types::{Index, LogId, NodeId, Term, Ticket, WriteSeq};

/// One transition of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Event {
    /// The node on which it happened.
    pub node: NodeId,
    /// When, on the host's clock.
    pub at: Time,
    /// The node's term after it.
    pub term: Term,
    /// The input that led to it.
    pub cause: Cause,
    /// The transition and its details.
    pub kind: Kind,
}

/// The input that led to an event. The host knows more, such as which message it was and when it
/// was sent, and adds that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Cause {
    /// The node started.
    #[default]
    Boot,
    /// A deadline passed.
    Timer(Timer),
    /// A message arrived.
    Message {
        /// Its sender.
        from: NodeId,
    },
    /// A client request arrived.
    Client(Ticket),
    /// A write completed or failed.
    Disk(WriteSeq),
    /// The state machine applied entries.
    Applied(Index),
    /// A connection or snapshot transfer to this peer changed state.
    Link(NodeId),
    /// A snapshot that ends at this entry was taken or received.
    Snapshot(LogId),
}

/// The deadlines of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// No message from a leader has arrived for an election timeout (paper 5.2).
    Election,
    /// The leader must send a heartbeat (paper 5.2).
    Heartbeat,
    /// The leader checks whether it still hears a majority (thesis 6.2).
    CheckQuorum,
    /// A follower's request for a read index goes unanswered.
    ReadRetry,
    /// A quorum read is retried or times out.
    ReadMark,
    /// A leadership transfer takes too long (thesis 3.10).
    Transfer,
    /// A joining or leaving member is unresponsive (thesis 4.2.1).
    Member,
}

/// Roles of a node (paper 5.1, thesis 9.6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Role {
    /// Responds to leaders and candidates.
    #[default]
    Follower,
    /// Runs a pre-vote, without having incremented its term.
    PreCandidate,
    /// Requests votes for its term.
    Candidate,
    /// Accepts proposals and replicates the log.
    Leader,
}

/// The leader's replication mode for a peer, like etcd's progress state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Pace {
    /// One AppendEntries at a time, until the logs match.
    Probe,
    /// Pipelined AppendEntries, up to the flow control window.
    Replicate,
    /// The peer needs a snapshot, which is in flight.
    Snapshot,
}
