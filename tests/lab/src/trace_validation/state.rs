//! The reference machine's state: each node's Figure 2 state, each term's leader and its log, the committed
//! log, and the messages that may exist.

use super::disk::Disk;
use raftwerk_core::trace::{Role, Step};
use raftwerk_core::{Index, LogId, Members, NodeId, Span, Suspicion, Term, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The term of each entry, starting at index 1.
pub(super) type Log = Vec<Term>;

/// A node (paper figure 2, "State").
#[derive(Clone, Debug, Hash)]
pub(super) struct Node {
    /// Whether the node has started and is not fenced.
    pub is_running: bool,
    pub term: Term,
    pub vote: Option<NodeId>,

    pub log: Log,
    pub role: Role,
    pub commit: Index,
    /// The last index passed to the state machine.
    pub applied: Index,
    /// True from a restart until the trace reveals which snapshot the node has loaded. Until then,
    /// `commit` and `applied` may be too low, because both really start at the end of that snapshot.
    pub is_startup_snapshot_unknown: bool,
    /// The last index that the disk has reported as durable.
    pub durable: Index,
    pub disk: Disk,
    /// The vote responses in the node's current campaign.
    pub votes: BTreeMap<NodeId, bool>,
    /// Set when this node, as a learner, rejects a candidate for an outdated log. Holds the ID of the
    /// node's membership entry at that time. While that entry is active, the learner may campaign once.
    pub may_campaign_as_learner_under: Option<LogId>,
    /// Whether the learner has used that one campaign.
    pub has_campaigned_as_learner: bool,
    /// For a leader: how much each peer is known to have on disk (matchIndex).
    pub matched: BTreeMap<NodeId, Index>,
    /// The snapshots from which the node could restart, each given by its last index. There are several
    /// while a newer snapshot may not be on disk yet. Index 0 stands for a disk without a snapshot.
    pub snapshots: BTreeSet<Index>,
    /// Whether the host was asked for a snapshot in this incarnation.
    pub snapshot_requested: bool,
    /// An upper bound on the last index of a snapshot that the host had finished, but not reported, when the
    /// node stopped.
    pub unreported_snapshot: Index,
    /// The snapshot that replaced the log and was not handed to the state machine yet.
    pub installing: Option<LogId>,
    /// The highest term that the node ever had. In-flight messages may still carry it.
    pub highest_term: Term,
    /// The index range lost to log corruption. Until it is repaired, the node must not vote or campaign.
    pub suspect: Option<Suspicion>,
    /// Corruption that was detected, and takes effect at the next `Booted`.
    pub corruption: Option<Suspicion>,
    /// The end of the quiet period, in local time.
    pub quiet_until: Time,
}

/// The leader state of one term.
#[derive(Clone, Debug, Hash)]
pub(super) struct LeaderState {
    pub leader: NodeId,
    /// The leader's log, including every entry it appended. Its messages may carry any part of it.
    pub log: Log,
    /// The index of the term's no-op entry, once appended.
    pub noop: Option<Index>,
    /// The leader's highest commit index in this term. In-flight messages may still carry it.
    pub commit: Index,
    /// The leadership transfer target.
    pub transfer: Option<NodeId>,
    /// The nodes that were sent TimeoutNow, each with the last entry of both logs at that time.
    pub timeout_now_sent: BTreeSet<(NodeId, LogId)>,
    /// The membership entry that was just appended and its kind of change, until its members are
    /// reported.
    pub pending_membership: Option<(LogId, Step)>,
}

/// A candidate's campaign in one term.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Campaign {
    /// The candidate's last log entry.
    pub last: LogId,
    /// Whether the candidate's term and vote are on disk, so that RequestVote has been sent.
    pub requests_sent: bool,
    /// Whether the campaign is a leadership transfer.
    pub is_transfer: bool,
}

/// The state of the whole cluster. Clones share unchanged parts, because the model checker keeps
/// many that differ in only one node.
#[derive(Clone, Debug, Hash)]
pub(super) struct State {
    pub initial_members: Arc<Members>,
    /// The number of entries that follow the membership in an initial log.
    pub initial_commands: usize,
    /// The length of the quiet period, if it is checked.
    pub quiet_period: Option<Span>,
    pub nodes: BTreeMap<NodeId, Arc<Node>>,
    pub leader_states: BTreeMap<Term, Arc<LeaderState>>,
    pub campaigns: Arc<BTreeMap<(Term, NodeId), Campaign>>,
    /// Pre-vote requests: the last log entries that a node has advertised, by proposed term and node.
    pub pre_campaigns: Arc<BTreeMap<(Term, NodeId), BTreeSet<LogId>>>,
    /// Granted votes that have been sent: term, voter, candidate.
    pub votes: Arc<BTreeSet<(Term, NodeId, NodeId)>>,
    /// Granted pre-votes: proposed term, voter, candidate.
    pub pre_votes: Arc<BTreeSet<(Term, NodeId, NodeId)>>,
    /// For each term and node, the highest index that the node could have acknowledged to that
    /// term's leader.
    pub ack_bounds: Arc<BTreeMap<(Term, NodeId), Index>>,
    /// The committed log.
    pub committed: Arc<Log>,
    /// The membership in each membership entry.
    pub memberships: Arc<BTreeMap<LogId, Members>>,
    /// Nodes whose log was ever corrupt.
    pub corrupted: Arc<BTreeSet<NodeId>>,
}

impl State {
    pub fn new(initial_members: &Members) -> State {
        State {
            initial_members: Arc::new(initial_members.clone()),
            initial_commands: 0,
            quiet_period: None,
            nodes: BTreeMap::new(),
            leader_states: BTreeMap::new(),
            campaigns: Arc::default(),
            pre_campaigns: Arc::default(),
            votes: Arc::default(),
            pre_votes: Arc::default(),
            ack_bounds: Arc::default(),
            committed: Arc::default(),
            memberships: Arc::new(BTreeMap::from([(
                LogId::new(0, 1),
                initial_members.clone(),
            )])),
            corrupted: Arc::default(),
        }
    }

    /// A node that has started at least once.
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[&id]
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let node = self.nodes.get_mut(&id).expect("the node has started");
        Arc::make_mut(node)
    }

    /// This node's leader state, if it leads.
    pub fn leader_state_of(&self, id: NodeId) -> Option<&LeaderState> {
        let node = self.node(id);
        let leader_state = self.leader_states.get(&node.term)?;
        (node.role == Role::Leader && leader_state.leader == id).then_some(&**leader_state)
    }

    pub fn leader_state_of_mut(&mut self, id: NodeId) -> Option<&mut LeaderState> {
        self.leader_state_of(id)?;
        let term = self.node(id).term;
        self.leader_states.get_mut(&term).map(Arc::make_mut)
    }

    /// A node's active membership: the latest in its log (thesis 4.1).
    pub fn membership(&self, id: NodeId) -> Option<(LogId, &Members)> {
        let log = &self.node(id).log;
        let newest_first = self.memberships.iter().rev();
        let mut in_log = newest_first.filter(|(entry, _)| contains(log, **entry));
        in_log.next().map(|(entry, members)| (*entry, members))
    }

    /// The membership before the active one.
    pub fn membership_before(&self, id: NodeId) -> Option<&Members> {
        let log = &self.node(id).log;
        let newest_first = self.memberships.iter().rev();
        let mut in_log = newest_first.filter(|(entry, _)| contains(log, **entry));
        in_log.nth(1).map(|(_, members)| members)
    }

    /// Records the highest index that a node could have acknowledged to its current leader: the index up
    /// to which its disk matches the leader's log.
    ///
    /// An acknowledgment can reach the leader after its sender has changed terms, restarted or
    /// installed a snapshot. So call this before each of those, while the old state is still known.
    pub fn record_ack_bound(&mut self, id: NodeId) {
        let node = self.node(id);
        if let Some(leader_state) = self.leader_states.get(&node.term) {
            let agreed = last_matching_index(&node.log, &leader_state.log).min(node.durable);
            let key = (node.term, id);
            let ack_bound = Arc::make_mut(&mut self.ack_bounds).entry(key).or_default();
            *ack_bound = agreed.max(*ack_bound);
        }
    }
}

impl Node {
    /// The ID of the last entry.
    pub fn last(&self) -> LogId {
        last(&self.log)
    }

    /// An upper bound on the node's commit index.
    ///
    /// After a restart, the commit index starts at the end of the loaded snapshot. Until the trace
    /// reveals which snapshot that was, this assumes the newest that the disk could have held.
    pub fn highest_commit(&self) -> Index {
        if !self.is_startup_snapshot_unknown {
            return self.commit;
        }
        let newest = self.snapshots.last().copied().unwrap_or_default();
        newest.max(self.unreported_snapshot).max(self.commit)
    }

    /// An upper bound on the node's applied index.
    pub fn highest_applied(&self) -> Index {
        if self.is_startup_snapshot_unknown {
            self.highest_commit()
        } else {
            self.applied
        }
    }

    /// Records a snapshot that ends at `end`, and whose write may still be pending. After a crash, the
    /// node could start from this snapshot or from the previous state of its disk.
    pub fn add_possible_snapshot(&mut self, end: Index) {
        // Index 0 stands for the possibility that the disk has no snapshot at all.
        if self.snapshots.is_empty() {
            self.snapshots.insert(Index(0));
        }
        self.snapshots.insert(end);
    }

    /// Appends an entry, in memory now and on disk later.
    pub fn append(&mut self, term: Term) {
        self.log.push(term);
        self.disk.append(term);
    }

    pub fn truncate(&mut self, length: Index) {
        self.log.truncate(length.0 as usize);
        self.disk.truncate(length);
        self.durable = self.durable.min(length);
    }
}

/// The ID of a log's last entry.
pub(super) fn last(log: &Log) -> LogId {
    LogId {
        term: log.last().copied().unwrap_or_default(),
        index: Index(log.len() as u64),
    }
}

/// The term at an index; 0 at index 0.
pub(super) fn term_at(log: &Log, index: Index) -> Option<Term> {
    match index.0.checked_sub(1) {
        None => Some(Term(0)),
        Some(at) => log.get(usize::try_from(at).ok()?).copied(),
    }
}

/// Whether a log holds an entry.
pub(super) fn contains(log: &Log, id: LogId) -> bool {
    term_at(log, id.index) == Some(id.term)
}

/// The last index at which two logs match. Equal terms at an index imply equal prefixes (paper
/// 5.3).
pub(super) fn last_matching_index(a: &Log, b: &Log) -> Index {
    let mut index = a.len().min(b.len());
    while index > 0 && a[index - 1] != b[index - 1] {
        index -= 1;
    }
    Index(index as u64)
}

/// Whether the nodes selected by `is_counted` are a majority of each voter set (paper 5.2, paper
/// 6).
pub(super) fn is_majority(members: &Members, is_counted: impl Fn(NodeId) -> bool) -> bool {
    let voter_sets = [&members.voters, &members.outgoing];
    let mut voter_sets = voter_sets.into_iter().filter(|voters| !voters.is_empty());
    let has_majority = |voters: &Vec<NodeId>| {
        let count = voters.iter().filter(|node| is_counted(**node)).count();
        2 * count > voters.len()
    };
    !members.voters.is_empty() && voter_sets.all(has_majority)
}
