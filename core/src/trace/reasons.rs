//! The reasons that trace events carry.

use crate::time::{Span, Time};
use crate::types::{Index, LogId, NodeId, Round, Term};

/// Why a node became a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum FollowerReason {
    /// The node started.
    Started,
    /// A message carried a higher term.
    HigherTerm {
        /// Its sender.
        from: NodeId,
        /// Term before.
        mine: Term,
        /// Term in the message.
        theirs: Term,
    },
    /// A message arrived from the leader of the current term.
    LeaderSpoke {
        /// The leader.
        leader: NodeId,
    },
    /// The election or pre-vote can no longer be won.
    VoteLost,
    /// The node voted for another candidate during its own pre-vote.
    Voted {
        /// The candidate.
        to: NodeId,
    },
    /// The leader had no contact with a quorum for an election timeout.
    QuorumSilent {
        /// Voters heard in time, itself included.
        heard: usize,
        /// Voters needed.
        need: usize,
    },
    /// A write of the leader took longer than an election timeout.
    DiskStalled {
        /// The age of that write.
        waited: Span,
    },
    /// The leader is no longer a voter, and no other node could take over.
    Removed,
    /// The node was campaigning, and a received snapshot is replacing its log.
    InstallsSnapshot,
}

/// Why an election was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ElectionReason {
    /// The election timeout elapsed, and pre-vote is disabled.
    Timeout,
    /// The pre-vote succeeded.
    PreVoteWon,
    /// The leader is transferring leadership to this node (thesis 3.10).
    TimeoutNow,
}

/// Why a leader transfers leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum TransferReason {
    /// A client asked for it.
    Asked,
    /// The leader's disk has stalled.
    DiskStalled,
    /// The leader is no longer a voter (thesis 4.2.2).
    Removed,
}

/// The role of a membership entry in a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Step {
    /// New voters become learners first (thesis 4.2.1).
    Learners,
    /// The target membership, when at most one voter changes (thesis 4.1).
    Direct,
    /// Both sets of voters decide together (paper 6, thesis 4.3).
    Joint,
    /// The final membership after joint consensus.
    Leave,
}

/// Why a vote was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum VoteRefusal {
    /// This node heard from a leader less than an election timeout ago (thesis 4.2.3).
    LeaderAlive {
        /// The leader.
        leader: NodeId,
        /// How long ago.
        heard: Span,
    },
    /// The request's term is stale.
    OlderTerm {
        /// The request's term.
        theirs: Term,
        /// This node's term.
        mine: Term,
    },
    /// This node has already voted for another candidate in this term.
    VotedFor(NodeId),
    /// The candidate's log is less up to date (paper 5.4.1).
    LogBehind {
        /// The candidate's last entry.
        theirs: LogId,
        /// This node's last entry.
        mine: LogId,
    },
    /// This node is the leader of the term.
    Leading,
    /// This node has no membership yet, and may be a voter that lost its data.
    NoMembership,
    /// This node has promised not to vote, because a lease may depend on it (thesis 6.4.1).
    Silent {
        /// What caused the promise.
        why: Silence,
        /// The remaining time.
        left: Span,
    },
    /// This node's log is corrupt, so it cannot be compared with the candidate's.
    Suspect,
}

/// Why a node has promised not to vote, with lease reads enabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Silence {
    /// The node restarted, and may have made a promise before.
    #[default]
    Started,
    /// The node received a message from its leader.
    HeardLeader,
    /// The node granted a vote.
    Voted,
}

/// Why a message had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum IgnoreReason {
    /// The message's term is stale.
    StaleTerm {
        /// Term of the message.
        theirs: Term,
        /// This node's term.
        mine: Term,
    },
    /// The message belongs to an earlier replication session.
    StaleLane,
    /// The message is for another cluster or node.
    WrongAddress,
    /// The sender is not a member.
    NotMember,
    /// The term exceeds `Limits::term_jump`.
    TermJump {
        /// Term of the message.
        theirs: Term,
    },
    /// The reply is to a request that is no longer pending.
    TooLate,
    /// The sender rejected an entry that it had acknowledged, so it has lost data.
    BrokenPromise,
    /// Entries are not contiguous or not of a possible term.
    Malformed,
    /// TimeoutNow names a different last entry than this node's.
    LogDiffers {
        /// Last entry of the leader.
        theirs: LogId,
        /// This node's last entry.
        mine: LogId,
    },
    /// TimeoutNow arrived, but this node may not campaign.
    MayNotCampaign,
    /// This node has no membership yet, and may be a voter that lost its data.
    NoMembership,
    /// This node's log is corrupt, so it must not act on the request.
    Suspect,
}

/// Why a node whose log was corrupt is trusted again; see `suspect` for the proofs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum TrustReason {
    /// The log matches a leader's up to the last index that may have been acknowledged.
    Covered {
        /// The last index that may have been acknowledged before the corruption.
        to: Index,
    },
    /// The log has an entry of a term that began after the corruption was found.
    NewerTerm {
        /// The stored term when the corruption was found.
        since: Term,
    },
}

/// What proves that a read index covers every write that was completed before the read came in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ReadProof {
    /// A majority answered this heartbeat round.
    Round(Round),
    /// The leader holds a lease, during which no other node can lead (thesis 6.4.1).
    Lease {
        /// When the lease expires, by the leader's clock.
        until: Time,
    },
    /// A quorum reported its last indexes.
    Marks {
        /// The latest membership known to be committed, whose voters were asked.
        membership: LogId,
        /// The voters that replied, with their last indexes.
        marks: Vec<(NodeId, Index)>,
    },
}

/// Why a read falls back to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum FallBack {
    /// There is no lease, or it is over.
    NoLease,
    /// Some node has a membership newer than the reader's committed one, or the reader does not
    /// know of any committed membership.
    NewerMembership {
        /// The node whose log has the newer membership, which may be the reader.
        named_by: NodeId,
        /// Its entry.
        membership: Option<LogId>,
    },
    /// The highest reported index is still uncommitted after a heartbeat interval, and may never
    /// commit.
    NotCommitted {
        /// This node's commit index.
        commit: Index,
    },
}

/// A message that is withheld until a write completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Held {
    /// A vote for this candidate.
    Vote(NodeId),
    /// The candidate's own vote.
    OwnVote,
    /// An acknowledgement to this leader, up to this index.
    Acknowledgement {
        /// The leader.
        to: NodeId,
        /// The last matching index in memory.
        received: Index,
        /// The last durable index.
        durable: Index,
    },
}

/// Why a snapshot had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum SnapshotUseless {
    /// A newer snapshot is already in effect.
    Older {
        /// The newer snapshot's last entry.
        newest: LogId,
    },
    /// The snapshot ends at or before this node's commit index.
    Committed {
        /// This node's commit index.
        commit: Index,
    },
    /// The log contains the snapshot's last entry, and so everything that the snapshot covers.
    InLog,
    /// This node leads: it has everything that was ever committed.
    Leading,
}

/// Why a snapshot takes the place of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum InstallReason {
    /// The log ends before the snapshot's last entry.
    Ahead {
        /// Last entry of the log.
        end: LogId,
    },
    /// The log has a different entry at the snapshot's last index.
    Conflict {
        /// Term of that entry.
        mine: Term,
    },
}

/// Why a leader stopped sending a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum SendEnd {
    /// The host could not deliver all bytes.
    Failed,
    /// The bytes were delivered, but the peer does not report that the snapshot is in effect.
    Unanswered,
}

/// Why `commitIndex` advanced.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum CommitReason {
    /// An entry of the leader's current term is durable on a majority.
    Quorum {
        /// Each voter with its `matchIndex`.
        matched: Vec<(NodeId, Index)>,
    },
    /// This leader sent it as `leaderCommit`.
    Leader(NodeId),
    /// A snapshot ends at this entry, and snapshots contain only committed entries.
    Snapshot(LogId),
}
