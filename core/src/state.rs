//! A node's role and the volatile state that belongs to it (paper 5.1; Figure 2).
//!
//! Candidate and leader state is stored inside the role, so a role change discards it.

use crate::autopilot::Autopilot;
use crate::lease::Lease;
use crate::peers::Peers;
use crate::reads::LeaderReads;
use crate::reconfigure::Change;
use crate::removal::RemovedPeer;
use crate::time::Time;
use crate::trace::Event;
use crate::transfer::Transfer;
use crate::types::{Index, Lane, NodeId, Round, Ticket};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum State {
    Follower,
    /// The pre-vote replies so far.
    PreCandidate(BTreeMap<NodeId, bool>),
    /// Votes of an election. The node's own vote is added once it is on disk.
    Candidate {
        votes: BTreeMap<NodeId, bool>,
        /// The leader asked for this election (thesis 3.10), and the vote requests say so.
        transfer: bool,
        /// When RequestVote was sent. A lease counts from here.
        asked_at: Time,
    },
    Leader(Box<LeaderState>),
}

/// Figure 2, "Volatile state on leaders". It is reinitialized after each election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LeaderState {
    /// `nextIndex[]` and `matchIndex[]` for all other members, and for removed peers that have not
    /// been notified yet.
    pub peers: Peers,
    /// Current heartbeat round.
    pub round: Round,
    /// The index of this term's no-op entry.
    pub noop: Index,
    /// The voters that elected it.
    pub votes: Vec<NodeId>,
    /// When it was elected or its members last changed. Check-quorum ignores earlier silence.
    pub silence_counts_from: Time,
    /// The log index and ticket of each proposal whose outcome is not reported yet, in log order.
    pub pending_proposals: VecDeque<(Index, Ticket)>,
    /// Bytes of entries above the commit index.
    pub uncommitted_bytes: u64,
    /// Last and next heartbeat.
    pub heartbeat: Deadline,
    /// The next drain sends a heartbeat to every peer that gets no entries.
    pub heartbeat_pending: bool,
    /// The last index that was traced as being on a majority but too old to commit (Figure 8).
    pub traced_withheld_index: Index,
    /// Reads that wait for a heartbeat round to confirm this leader.
    pub reads: LeaderReads,
    /// When a majority last confirmed this leader, or `Time(0)` if none has yet.
    pub confirmed_at: Time,
    /// The voters' promises on which the lease depends.
    pub lease: Lease,
    /// The running leadership transfer.
    pub transfer: Option<Transfer>,
    /// The running membership change.
    pub change: Option<Change>,
    /// The autopilot, if it is enabled.
    pub pilot: Option<Autopilot>,
    /// Removed peers that have not learned of their removal yet.
    pub removed_peers: BTreeMap<NodeId, RemovedPeer>,
    /// The `Lane::generation` last given to a non-member that requested votes (see `removal`).
    pub last_outsider_generation: u64,
}

/// The membership that was last reported to the host, so that each change is reported once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ReportedMembers {
    /// The index of the membership's log entry.
    pub index: Index,
    /// Whether it was reported as committed.
    pub committed: bool,
}

/// A deadline and when it was set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Deadline {
    /// When it was set.
    pub set: Time,
    /// When it fires.
    pub due: Time,
}

/// The replies that a follower still has to send to its leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct AckState {
    /// The replication session of the leader's last AppendEntries.
    pub lane: Lane,
    /// The highest heartbeat round seen in that session.
    pub round: Round,
    /// The next drain must send an AppendEntries result, without waiting for the disk.
    pub reply_due: bool,
    /// The next drain must reply to a snapshot offer, without waiting for the disk.
    pub offer_reply_due: bool,
    /// Highest durable index that was acknowledged.
    pub acknowledged: Index,
}

/// Buffers trace events. Equality and hashing ignore it, because it does not affect the protocol.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tracer {
    pub listening: bool,
    pub boot_traced: bool,
    pub events: VecDeque<Event>,
}

impl PartialEq for Tracer {
    fn eq(&self, _: &Tracer) -> bool {
        true
    }
}

impl Eq for Tracer {}

impl Hash for Tracer {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
