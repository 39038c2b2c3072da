//! The kinds of trace events, each with the values that decided it.

use super::{
    CommitReason, ElectionReason, FallBack, FollowerReason, Held, IgnoreReason, InstallReason,
    Pace, ReadProof, Role, SendEnd, Silence, SnapshotUseless, Step, TransferReason, TrustReason,
    VoteRefusal,
};
use crate::autopilot::Decision;
use crate::io::{Abort, Fence, ReadPath, Refusal, Suspicion};
use crate::membership::Members;
use crate::time::{Span, Time};
use crate::types::{Index, LogId, NodeId, Term, Ticket, WriteSeq};

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Kind {
    /// The node started from its disk.
    Booted {
        /// Term on disk.
        term: Term,
        /// Vote on disk.
        vote: Option<NodeId>,
        /// Last entry on disk.
        last: LogId,
    },
    /// The node converted to follower.
    BecameFollower {
        /// Role before.
        was: Role,
        /// The reason.
        reason: FollowerReason,
    },
    /// The election timeout elapsed without a message from a leader.
    ElectionTimedOut {
        /// How long it waited.
        waited: Span,
        /// The leader it had followed.
        leader: Option<NodeId>,
    },
    /// The election timer fired during a promise not to vote, so the election is postponed.
    ElectionPutOff {
        /// The reason.
        why: Silence,
        /// The remaining time.
        left: Span,
    },
    /// The node started a pre-vote.
    StartedPreVote {
        /// The term it would take.
        proposed: Term,
        /// Its last entry.
        last: LogId,
    },
    /// The node became a candidate.
    StartedElection {
        /// The reason.
        reason: ElectionReason,
        /// Its last entry.
        last: LogId,
    },
    /// The node granted a vote.
    GrantedVote {
        /// The receiver.
        to: NodeId,
        /// Whether this is only a pre-vote.
        pre: bool,
        /// The term of the election.
        proposed: Term,
        /// The candidate's last entry.
        theirs: LogId,
        /// This node's last entry.
        mine: LogId,
    },
    /// The node rejected a vote request.
    RefusedVote {
        /// The receiver.
        to: NodeId,
        /// Whether this is only a pre-vote.
        pre: bool,
        /// The term of the election.
        proposed: Term,
        /// The reason.
        reason: VoteRefusal,
    },
    /// A candidate counted a reply.
    CountedVote {
        /// The voter, which may be this node.
        from: NodeId,
        /// Whether this is only a pre-vote.
        pre: bool,
        /// Whether the vote was granted.
        granted: bool,
        /// The votes granted so far.
        yes: usize,
        /// The votes needed for a majority.
        need: usize,
    },
    /// The node won the election.
    BecameLeader {
        /// The voters that elected it.
        votes: Vec<NodeId>,
    },
    /// The new leader appended its no-op entry.
    AppendedNoop {
        /// The entry.
        id: LogId,
    },
    /// The leader appended a client's command.
    AppendedCommand {
        /// The request's ticket.
        ticket: Ticket,
        /// The entry.
        id: LogId,
    },
    /// The node learned who the leader is.
    FoundLeader {
        /// The leader.
        leader: NodeId,
    },
    /// The follower accepted an AppendEntries.
    AcceptedAppend {
        /// The sender.
        leader: NodeId,
        /// `prevLogTerm` and `prevLogIndex`, which matched.
        prev: LogId,
        /// The last index that is now known to match the leader's log.
        last: Index,
        /// How many entries were not in the log yet.
        new: usize,
    },
    /// An AppendEntries failed the consistency check.
    RefusedAppend {
        /// The sender.
        leader: NodeId,
        /// The entry that should have matched.
        prev: LogId,
        /// Its own term at that index, if there is an entry.
        mine: Option<Term>,
        /// The last entry that may still match.
        hint: LogId,
    },
    /// The follower deleted entries that conflict with the leader's.
    CutLog {
        /// First removed index.
        at: Index,
        /// The follower's term at that index.
        mine: Term,
        /// The leader's term at that index.
        theirs: Term,
        /// How many were removed.
        removed: u64,
    },
    /// The leader decreased a peer's `nextIndex` after a rejection.
    Backtracked {
        /// The peer.
        peer: NodeId,
        /// The rejected `prevLogTerm` and `prevLogIndex`.
        probe: LogId,
        /// The peer's hint.
        hint: LogId,
        /// The new `nextIndex`.
        next: Index,
    },
    /// The leader changed a peer's replication mode.
    ChangedPace {
        /// The peer.
        peer: NodeId,
        /// The new mode.
        pace: Pace,
        /// The peer's `nextIndex`.
        next: Index,
    },
    /// A peer's `matchIndex` advanced.
    Matched {
        /// The peer.
        peer: NodeId,
        /// The new `matchIndex`.
        to: Index,
    },
    /// `commitIndex` advanced.
    Committed {
        /// The previous value.
        from: Index,
        /// The new value.
        to: Index,
        /// The evidence for the commit.
        reason: CommitReason,
    },
    /// A majority holds an entry of an older term: that alone does not commit it.
    CommitWithheld {
        /// The last entry on a majority.
        at: LogId,
        /// The index of the leader's no-op, whose commit also commits all earlier entries.
        own: Index,
    },
    /// A message is withheld until a write completes.
    HeldForDisk {
        /// The message that depends on the write.
        what: Held,
    },
    /// A message that was waiting for a disk write has been sent.
    Released {
        /// The message that depends on the write.
        what: Held,
    },
    /// A write completed.
    Persisted {
        /// The write.
        seq: WriteSeq,
        /// Last index now on disk and in agreement with memory.
        durable: Index,
    },
    /// Entries were delivered to the state machine.
    Applying {
        /// The first index.
        from: Index,
        /// The last index, inclusive.
        to: Index,
    },
    /// A read was accepted.
    ReadQueued {
        /// The request's ticket.
        ticket: Ticket,
        /// Its path.
        path: ReadPath,
    },
    /// A leader has a lease: no other node can lead for a while.
    LeaseTaken {
        /// Until when, by its own clock.
        until: Time,
    },
    /// A leader gives up its lease before it asks another node to campaign.
    LeaseSurrendered {
        /// The node that it asks.
        to: NodeId,
        /// When the lease would have ended.
        until: Time,
    },
    /// The node requested the voters' last indexes for quorum reads.
    AskedMarks {
        /// Number of the round.
        request: u64,
        /// The latest membership it knows to be committed.
        membership: LogId,
        /// How many reads share the round.
        reads: usize,
    },
    /// The node reported its last index for a quorum read.
    ToldMark {
        /// The receiver.
        to: NodeId,
        /// Last index.
        last: Index,
        /// Newest membership in its log.
        membership: LogId,
    },
    /// Reads fall back to the leader.
    ReadFellBack {
        /// The number of reads.
        reads: usize,
        /// The reason.
        why: FallBack,
    },
    /// A read index was confirmed: it covers every write that completed before these reads arrived.
    ReadConfirmed {
        /// The evidence for the read index.
        proof: ReadProof,
        /// Read index.
        index: Index,
        /// How many reads or follower batches it serves.
        reads: usize,
    },
    /// A read may be served.
    ReadServed {
        /// The request's ticket.
        ticket: Ticket,
        /// Read index.
        index: Index,
    },
    /// A read failed.
    ReadFailed {
        /// The request's ticket.
        ticket: Ticket,
        /// The reason.
        why: Refusal,
    },
    /// A membership took effect.
    MembershipInForce {
        /// The entry.
        id: LogId,
        /// The members.
        members: Members,
        /// Whether it was restored by truncating a later membership entry.
        rolled_back: bool,
    },
    /// A leader begins to transfer leadership.
    TransferStarted {
        /// The receiver.
        to: NodeId,
        /// The reason.
        why: TransferReason,
        /// The target's `matchIndex`.
        matched: Index,
        /// The index that the target must reach.
        last: Index,
    },
    /// The target is up to date, and the leader sent TimeoutNow.
    SentTimeoutNow {
        /// The target.
        to: NodeId,
        /// Where both logs end.
        last: LogId,
    },
    /// The transfer was aborted.
    TransferAborted {
        /// The target.
        to: NodeId,
        /// The reason.
        why: Abort,
    },
    /// The leader's autopilot decides to change the members.
    Decided {
        /// The new members, and why.
        decision: Decision,
    },
    /// A leader begins to change the members.
    ChangeStarted {
        /// The request's ticket, or `None` for the autopilot.
        ticket: Option<Ticket>,
        /// The new members.
        target: Members,
        /// Voters of the target that do not vote yet.
        new_voters: Vec<NodeId>,
    },
    /// A new voter keeps up with the leader.
    LearnerCaughtUp {
        /// The new voter.
        peer: NodeId,
        /// After how many rounds.
        round: u64,
        /// How long the last one took.
        took: Span,
    },
    /// A leader put a membership into its log.
    AppendedMembership {
        /// The entry.
        id: LogId,
        /// The entry's step in the change.
        step: Step,
    },
    /// The change was aborted.
    ChangeAborted {
        /// The reason.
        why: Abort,
    },
    /// The membership in effect is committed.
    MembershipCommitted {
        /// Its entry.
        id: LogId,
    },
    /// A non-member requested a vote. The leader replicates to it until it learns of its removal.
    MetOutsider {
        /// The node.
        peer: NodeId,
    },
    /// The leader has stopped replicating to a peer that was removed.
    Parted {
        /// The peer.
        peer: NodeId,
        /// Whether the peer is known to have learned of its removal.
        told: bool,
    },
    /// A message had no effect.
    Ignored {
        /// Its sender.
        from: NodeId,
        /// The reason.
        reason: IgnoreReason,
    },
    /// The node stopped, until it is restarted.
    Fenced {
        /// The reason.
        why: Fence,
    },
    /// A snapshot of the node's state machine is on disk.
    SnapshotTaken {
        /// The snapshot's last entry.
        last: LogId,
        /// The snapshot's size.
        bytes: u64,
    },
    /// A snapshot had no effect.
    SnapshotIgnored {
        /// The snapshot's last entry.
        last: LogId,
        /// The reason.
        why: SnapshotUseless,
    },
    /// Entries that a snapshot covers were dropped from the log.
    Trimmed {
        /// The last of those entries.
        base: LogId,
        /// The number of entries dropped.
        removed: u64,
        /// The peer for which entries were retained, because it is catching up from a snapshot.
        kept_for: Option<NodeId>,
    },
    /// The log has grown past a limit: the host is asked for a snapshot.
    SnapshotDue {
        /// The snapshot should include this index.
        at_least: Index,
        /// The number of entries applied since the last snapshot.
        entries: u64,
        /// Their bytes.
        bytes: u64,
    },
    /// The leader sends a snapshot.
    SnapshotSent {
        /// The receiver.
        peer: NodeId,
        /// The snapshot's last entry.
        last: LogId,
        /// The first index still in the leader's log. The peer lacks the entry before it.
        first: Index,
    },
    /// The leader gives up sending a snapshot.
    SnapshotUnsent {
        /// The receiver.
        peer: NodeId,
        /// The snapshot's last entry.
        last: LogId,
        /// The reason.
        why: SendEnd,
    },
    /// A received snapshot takes the place of the log in memory, and soon on disk.
    InstallingSnapshot {
        /// The snapshot's last entry.
        last: LogId,
        /// The reason.
        reason: InstallReason,
        /// How many entries were in the log.
        removed: u64,
    },
    /// A received snapshot is durable, and the state machine loads it.
    SnapshotInstalled {
        /// The snapshot's last entry.
        last: LogId,
    },
    /// The node starts although its log is corrupt. It is suspect: it neither votes nor answers
    /// quorum reads.
    FoundRot {
        /// The entries that the node may have lost.
        suspicion: Suspicion,
        /// It is the only voter, so no other node can restore its log.
        alone: bool,
    },
    /// The election timer fired, but the node does not campaign because its log is corrupt.
    ElectionForgone {
        /// The entries that the node may have lost.
        suspicion: Suspicion,
    },
    /// The node has recovered its corrupt log.
    Trusted {
        /// The reason.
        reason: TrustReason,
        /// The last durable index.
        durable: Index,
    },
    /// The leader learned that the log of a peer is corrupt, and starts a new session with it.
    PeerSuspect {
        /// The peer.
        peer: NodeId,
        /// The highest index that the peer acknowledged in this term.
        promised: Index,
    },
    /// The leader learned that a peer has restored its corrupt log.
    PeerTrusted {
        /// The peer.
        peer: NodeId,
    },
}
