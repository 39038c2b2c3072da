//! A node's report of its own state.

use super::{LogView, StoreView};
use crate::text::t;
use raftwerk_core::trace::{Held, Pace, Role};
use serde::{Deserialize, Serialize};

/// Describes a message that waits for the disk.
#[must_use]
pub fn describe_held(held: Held) -> String {
    match held {
        Held::Vote(to) => t!("view.held_vote", to),
        Held::OwnVote => t!("view.held_own_vote").to_string(),
        Held::Acknowledgement {
            to,
            received,
            durable,
        } => {
            t!("view.held_ack", received, to, durable)
        }
    }
}

/// A node's Raft and store state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// Its ID.
    pub id: u64,
    /// Its role.
    pub role: Role,
    /// currentTerm in memory. See `disk` for the persisted value.
    pub term: u64,
    /// votedFor in memory.
    pub vote: Option<u64>,
    /// The known leader.
    pub leader: Option<u64>,
    /// The node's own clock at the time of the report.
    pub clock: u64,
    /// Election deadline; `None` for a leader.
    pub election: Option<TimerView>,
    /// Heartbeat deadline; leaders only.
    pub heartbeat: Option<TimerView>,
    /// Check-quorum deadline; leaders only.
    pub check_quorum: Option<TimerView>,
    /// The votes in the current election or pre-vote, including its own.
    pub votes: Vec<VoteView>,
    /// Votes needed to win.
    pub votes_needed: usize,
    /// The voters in the current membership.
    pub voters: Vec<u64>,
    /// The learners in the current membership.
    pub learners: Vec<u64>,
    /// The voters of the old membership during joint consensus, otherwise empty.
    #[serde(default)]
    pub outgoing: Vec<u64>,
    /// Outgoing voters that become learners when the joint change ends.
    #[serde(default)]
    pub demote_later: Vec<u64>,
    /// On a leader with an uncommitted membership: the nodes known to have persisted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<Vec<u64>>,
    /// A leader's membership change in progress.
    #[serde(default)]
    pub change: Option<ChangeView>,
    /// A leader's transfer in progress.
    #[serde(default)]
    pub transfer: Option<TransferView>,
    /// A leader's autopilot, if it is switched on.
    #[serde(default)]
    pub autopilot: Option<AutopilotView>,
    /// The log.
    pub log: LogView,
    /// The first index in the log. Earlier entries are in the snapshot.
    pub first: u64,
    /// The latest snapshot.
    pub snapshot: Option<SnapshotView>,
    /// commitIndex.
    pub commit: u64,
    /// lastApplied.
    pub applied: u64,
    /// What is on its disk.
    pub disk: DiskView,
    /// A leader's replication progress per peer.
    pub peers: Vec<PeerView>,
    /// Pending reads.
    pub reads: Vec<ReadView>,
    /// The end of the leader lease on the node's clock, which may have passed.
    #[serde(default)]
    pub lease: Option<u64>,
    /// The time until which this node must not vote, because a leader's lease may rely on that. Set
    /// only with lease reads enabled, and may be in the past.
    #[serde(default)]
    #[serde(rename = "quiet")]
    pub no_vote_until: Option<u64>,
    /// Descriptions of the actions that wait for an fsync.
    pub held: Vec<String>,
    /// The votes and acknowledgements that `held` describes, in the same order.
    /// Releases up to 0.4.0 do not report them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_messages: Vec<Held>,
    /// Why it has halted permanently.
    pub fenced: Option<String>,
    /// Describes the entries lost to log corruption. Until it recovers them, it neither votes nor
    /// confirms quorum reads.
    #[serde(default)]
    pub suspect: Option<String>,
    /// Why it does not participate in the cluster.
    #[serde(default)]
    #[serde(rename = "outside")]
    pub exclusion: Option<String>,
    /// Its state machine.
    pub store: StoreView,
    /// The enabled Raft extensions.
    pub switches: Vec<String>,
}

/// A deadline on the node's own clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimerView {
    /// When it was set.
    pub set: u64,
    /// When it fires.
    pub due: u64,
}

/// One voter's response in an election or pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteView {
    /// The voter.
    pub node: u64,
    /// Its vote, or `None` if it has not responded.
    pub granted: Option<bool>,
}

/// A membership change in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// Whether the autopilot started it, rather than a client.
    pub by_autopilot: bool,
    /// The voters after the change.
    pub voters: Vec<u64>,
    /// The learners after the change.
    pub learners: Vec<u64>,
    /// New voters that are catching up, as (node, round, target index).
    pub rounds: Vec<(u64, u64, u64)>,
}

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferView {
    /// The target node.
    pub to: u64,
    /// Whether TimeoutNow was sent.
    pub sent: bool,
    /// When the transfer times out.
    pub limit: TimerView,
}

/// The state of a leader's autopilot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotView {
    /// The target number of voters.
    pub wanted: u64,
    /// The time and description of its last decision in this term.
    pub last: Option<(u64, String)>,
}

/// A node's latest snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotView {
    /// lastIncludedIndex.
    pub last: u64,
    /// lastIncludedTerm.
    pub last_term: u64,
    /// Length in bytes.
    pub bytes: u64,
    /// It came from the leader and is not on disk yet.
    pub installing: bool,
}

/// What is on a node's disk.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DiskView {
    /// Term on disk.
    pub term: u64,
    /// Vote on disk.
    pub vote: Option<u64>,
    /// Last index on disk that agrees with memory.
    pub durable: u64,
    /// The number of writes in flight.
    pub writing: usize,
}

/// A leader's replication progress for one peer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PeerView {
    /// The peer.
    pub id: u64,
    /// The replication mode.
    pub pace: Pace,
    /// nextIndex.
    pub next: u64,
    /// matchIndex.
    pub matched: u64,
    /// The number of unacknowledged appends.
    pub in_flight: usize,
    /// Whether the limit on unacknowledged appends is reached.
    pub full: bool,
    /// The highest heartbeat round that it has acknowledged.
    pub round: u64,
    /// When the peer last responded in this term, on the leader's clock.
    #[serde(rename = "heard")]
    pub last_contact: Option<u64>,
    /// The last index of the snapshot being sent to the peer.
    pub snapshot: Option<u64>,
    /// The peer is recovering from log corruption.
    #[serde(default)]
    pub suspect: bool,
}

/// A batch of pending reads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReadView {
    /// What it waits for: `round`, `marks` (a quorum's last indexes), `leader` or `apply`.
    pub waits_for: String,
    /// The heartbeat round that it needs, if any.
    pub round: Option<u64>,
    /// The read index, if known.
    pub index: Option<u64>,
    /// The number of reads in the batch.
    pub count: usize,
}
