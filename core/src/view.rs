//! Read-only access to a node's state, for hosts, metrics and checkers.

mod waiting;

use crate::autopilot::Autopilot;
use crate::config::Config;
use crate::io::{Fence, Suspicion};
use crate::membership::{Members, Membership};
use crate::raft::Raft;
use crate::reconfigure::Stage;
use crate::state::{Deadline, State};
use crate::time::Time;
use crate::trace::{Pace, Role};
use crate::types::{Entry, HardState, Index, LogId, NodeId, Round, SnapshotMeta, Term, Ticket};

pub use waiting::{PendingReads, QuorumReadRound};

/// A read-only view of a [`Raft`].
#[derive(Clone, Copy)]
pub struct View<'a>(&'a Raft);

/// What a leader knows about one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The peer.
    pub id: NodeId,
    /// Whether the leader is probing, pipelining or sending a snapshot.
    pub pace: Pace,
    /// `nextIndex`: the next entry to send.
    #[doc(alias = "nextIndex")]
    pub next: Index,
    /// `matchIndex`: the highest entry known to be durable on the peer.
    #[doc(alias = "matchIndex")]
    pub matched: Index,
    /// The number of unacknowledged AppendEntries with entries.
    pub in_flight: usize,
    /// Whether the flow control window is full.
    pub full: bool,
    /// Highest round it echoed.
    pub echoed: Round,
    /// When the peer last replied in this term.
    pub heard: Option<Time>,
    /// The peer was removed and does not know it yet.
    pub leaving: bool,
    /// Last entry of the snapshot that is in flight to it.
    pub snapshot: Option<LogId>,
    /// The peer is unreliable: its log is corrupt, or it has lost what it acknowledged.
    pub suspect: bool,
    /// The highest index that the peer acknowledged in this term before its log was corrupted.
    pub promised: Index,
}

/// A leadership transfer that is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferStatus {
    /// The next leader.
    pub to: NodeId,
    /// Whether TimeoutNow has been sent.
    pub sent: bool,
    /// When the transfer is aborted.
    pub limit: Deadline,
}

/// A membership change that is running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeStatus<'a> {
    /// The caller's ticket, or `None` for the autopilot.
    pub ticket: Option<Ticket>,
    /// The new members.
    pub target: &'a Members,
    /// Each new voter that is catching up, with its round number and that round's target index.
    pub rounds: Vec<(NodeId, u64, Index)>,
}

impl Raft {
    /// A read-only view of this node.
    #[must_use]
    pub fn view(&self) -> View<'_> {
        View(self)
    }
}

impl<'a> View<'a> {
    /// This node's ID.
    #[must_use]
    pub fn id(self) -> NodeId {
        self.0.config.id
    }
    /// The configuration passed to `boot`.
    #[must_use]
    pub fn config(self) -> &'a Config {
        &self.0.config
    }
    /// Whether this node is a follower, pre-candidate, candidate or leader.
    #[must_use]
    pub fn role(self) -> Role {
        self.0.role()
    }
    /// `currentTerm`, which may not be durable yet.
    #[must_use]
    #[doc(alias = "currentTerm")]
    pub fn term(self) -> Term {
        self.0.hard_state.term
    }
    /// `votedFor`, which may not be durable yet.
    #[must_use]
    #[doc(alias = "votedFor")]
    pub fn vote(self) -> Option<NodeId> {
        self.0.hard_state.vote
    }
    /// Term and vote on disk.
    #[must_use]
    pub fn hard_state_on_disk(self) -> HardState {
        self.0.durability.hard_state
    }
    /// The current leader, if known. A leader returns its own ID.
    #[must_use]
    pub fn leader(self) -> Option<NodeId> {
        self.0.leader
    }
    /// When this follower last received a message from its leader.
    #[must_use]
    pub fn leader_heard(self) -> Option<Time> {
        self.0.leader_heard
    }
    /// `commitIndex`: the highest entry known to be committed.
    #[must_use]
    #[doc(alias = "commitIndex")]
    pub fn commit(self) -> Index {
        self.0.commit_index
    }
    /// `lastApplied`: the highest index passed to [`Raft::applied`].
    #[must_use]
    #[doc(alias = "lastApplied")]
    pub fn applied(self) -> Index {
        self.0.last_applied
    }
    /// The highest index delivered in an `Apply` or `Install`.
    #[must_use]
    pub fn applying(self) -> Index {
        self.0.last_delivered
    }
    /// Last entry in memory.
    #[must_use]
    pub fn last(self) -> LogId {
        self.0.log.last()
    }
    /// First index still in the log.
    #[must_use]
    pub fn first(self) -> Index {
        self.0.log.first()
    }
    /// The last compacted entry, or [`LogId::ORIGIN`].
    #[must_use]
    pub fn base(self) -> LogId {
        self.0.log.base()
    }
    /// The latest local or installed snapshot.
    #[must_use]
    pub fn snapshot(self) -> Option<&'a SnapshotMeta> {
        self.0.snapshots.latest.as_ref()
    }
    /// Whether this leader needs a new snapshot for a peer, after [`Raft::evict_applied`].
    #[must_use]
    pub fn needs_snapshot(self) -> bool {
        self.0.snapshots.peer_needs_newer && self.role() == Role::Leader
    }
    /// Whether a received snapshot has replaced the log in memory and not yet on disk.
    #[must_use]
    pub fn installing(self) -> bool {
        self.0.is_installing()
    }
    /// A received snapshot that is neither installed nor discarded yet.
    #[must_use]
    pub fn staged(self) -> Option<&'a SnapshotMeta> {
        self.0.snapshots.staged.as_ref().map(|staged| &staged.meta)
    }
    /// The last index at which the log on disk matches the log in memory.
    #[must_use]
    pub fn durable(self) -> Index {
        self.0.durability.index
    }
    /// The number of writes not yet reported as persisted.
    #[must_use]
    pub fn writing(self) -> usize {
        self.0.durability.in_flight()
    }
    /// Term at an index, if it is in the log.
    #[must_use]
    pub fn term_at(self, index: Index) -> Option<Term> {
        self.0.log.term_at(index)
    }
    /// The last `count` entries. They share their commands with the log.
    #[must_use]
    pub fn tail(self, count: usize) -> Vec<Entry> {
        let first = self.0.log.first();
        let last = self.0.log.last().index;
        let from = Index(last.0.saturating_sub(count as u64) + 1).max(first);
        self.0.log.range(from, last).cloned().collect()
    }
    /// The latest membership in the log, committed or not. It is `None` on a node that has not
    /// joined yet.
    #[must_use]
    pub fn membership(self) -> Option<&'a Membership> {
        self.0.log.membership()
    }
    /// The entries that this node may have lost to corruption, until it has recovered them.
    #[must_use]
    pub fn suspect(self) -> Option<Suspicion> {
        self.0.suspect
    }
    /// Whether the log is corrupt and no other voter exists to restore it.
    #[must_use]
    pub fn suspect_alone(self) -> bool {
        self.0.suspect.is_some() && self.0.is_only_voter()
    }
    /// Whether it is a leader that still notifies nodes of their removal.
    #[must_use]
    pub fn sends_removal_notices(self) -> bool {
        match &self.0.state {
            State::Leader(leading) => !leading.removed_peers.is_empty(),
            _ => false,
        }
    }
    /// Whether the latest membership excludes this node, but
    /// [`Output::Removed`](crate::Output::Removed) has not been reported yet.
    #[must_use]
    pub fn is_leaving(self) -> bool {
        let newest = self.membership();
        let outside = newest.is_some_and(|latest| !latest.members.contains(self.0.id()));
        outside && self.0.was_member
    }
    /// Why this node has halted, if it has.
    #[must_use]
    pub fn fenced(self) -> Option<Fence> {
        self.0.fenced
    }
    /// Election timer; leaders and fenced nodes have none.
    #[must_use]
    pub fn election(self) -> Option<Deadline> {
        let runs = self.role() != Role::Leader && self.0.fenced.is_none();
        runs.then_some(self.0.election)
    }
    /// When the leader's lease expires, by its own clock (thesis 6.4.1). This may be in the past.
    #[must_use]
    pub fn lease(self) -> Option<Time> {
        self.0.lease_end()
    }
    /// For a leader with lease reads, when each voter's promise not to vote began, in microseconds.
    #[must_use]
    pub fn contacts(self) -> Vec<(NodeId, u64)> {
        match &self.0.state {
            State::Leader(leading) => leading.lease.contacts(),
            _ => Vec::new(),
        }
    }
    /// The times from which a read lease can be counted. For a leader, these are the starts of its
    /// recent heartbeat rounds, oldest first. For a candidate, it is when RequestVote was sent.
    #[must_use]
    pub fn sent(self) -> Vec<Time> {
        match &self.0.state {
            State::Leader(leading) => leading.lease.round_starts().collect(),
            State::Candidate { asked_at, .. } => vec![*asked_at],
            _ => Vec::new(),
        }
    }
    /// With lease reads, until when this node has promised not to vote, so that a leader's lease
    /// stays valid. This may be in the past.
    #[must_use]
    pub fn quiet(self) -> Option<Time> {
        let until = self.0.no_vote_period.until;
        (until > Time(0)).then_some(until)
    }
    /// Whether [adaptive timeouts](Raft::set_adaptive_timeouts) are on.
    #[must_use]
    pub fn has_adaptive_timeouts(self) -> bool {
        self.0.adaptive.enabled
    }
    /// Heartbeat timer of a leader.
    #[must_use]
    pub fn heartbeat(self) -> Option<Deadline> {
        match &self.0.state {
            State::Leader(leading) => Some(leading.heartbeat),
            _ => None,
        }
    }
    /// When the leader steps down unless it hears from a majority.
    #[must_use]
    pub fn check_quorum(self) -> Option<Deadline> {
        let due = self.0.check_quorum_due()?;
        Some(Deadline {
            set: due - self.0.config.timing.election_max,
            due,
        })
    }
    /// The replies in a running (pre-)election, and the votes that elected a leader.
    #[must_use]
    pub fn votes(self) -> Vec<(NodeId, bool)> {
        match &self.0.state {
            State::PreCandidate(votes) | State::Candidate { votes, .. } => votes
                .iter()
                .map(|(node, granted)| (*node, *granted))
                .collect(),
            State::Leader(leading) => leading.votes.iter().map(|node| (*node, true)).collect(),
            State::Follower => Vec::new(),
        }
    }
    /// Index of the no-op entry of a leader's term.
    #[must_use]
    pub fn noop(self) -> Option<Index> {
        match &self.0.state {
            State::Leader(leading) => Some(leading.noop),
            _ => None,
        }
    }
    /// A leader's peers, in order of ID.
    #[must_use]
    pub fn peers(self) -> Vec<Peer> {
        let State::Leader(leading) = &self.0.state else {
            return Vec::new();
        };
        let limits = &self.0.config.limits;
        let peer = |(id, progress): (&NodeId, &crate::progress::Progress)| Peer {
            id: *id,
            pace: progress.pace,
            next: progress.next_index,
            matched: progress.match_index,
            in_flight: progress.in_flight.len() + usize::from(progress.probe_in_flight),
            full: !progress.may_send(limits.window_messages, limits.window_bytes),
            echoed: progress.echoed,
            heard: progress.last_reply_at,
            leaving: leading.removed_peers.contains_key(id),
            snapshot: progress
                .snapshot
                .as_ref()
                .map(|snapshot| snapshot.meta.last),
            suspect: progress.is_suspect(),
            promised: progress.match_before_corruption,
        };
        leading.peers.iter().map(peer).collect()
    }
    /// Peers that have lost entries that they had acknowledged to this leader.
    #[must_use]
    pub fn broken(self) -> Vec<NodeId> {
        let State::Leader(leading) = &self.0.state else {
            return Vec::new();
        };
        let peers = leading
            .peers
            .iter()
            .filter(|(_, peer)| peer.lost_acked_entries);
        peers.map(|(id, _)| *id).collect()
    }
    /// A leader's running transfer (thesis 3.10).
    #[must_use]
    pub fn transfer(self) -> Option<TransferStatus> {
        self.0.transferring().map(|transfer| TransferStatus {
            to: transfer.to,
            sent: transfer.sent_timeout_now,
            limit: transfer.deadline,
        })
    }
    /// A leader's running membership change, as it was asked for.
    #[must_use]
    pub fn change(self) -> Option<ChangeStatus<'a>> {
        let State::Leader(leading) = &self.0.state else {
            return None;
        };
        let change = leading.change.as_ref()?;
        let rounds = match &change.stage {
            Stage::CatchingUp(rounds) => rounds
                .iter()
                .map(|(node, round)| (*node, round.number, round.goal))
                .collect(),
            Stage::Joint | Stage::Final(_) => Vec::new(),
        };
        Some(ChangeStatus {
            ticket: change.ticket,
            target: &change.target,
            rounds,
        })
    }
    /// A leader's autopilot, if it is enabled.
    #[must_use]
    pub fn autopilot(self) -> Option<&'a Autopilot> {
        match &self.0.state {
            State::Leader(leading) => leading.pilot.as_ref(),
            _ => None,
        }
    }
}
