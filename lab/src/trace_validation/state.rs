//! The reference machine's state: each node's Figure 2 state, each term's leader and its log, the committed
//! log, and the messages that may exist.

use super::disk::Disk;
use raftwerk_core::trace::{Role, Step};
use raftwerk_core::{Index, LogId, Members, NodeId, Span, Suspicion, Term, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The term of each entry, starting at index 1.
pub(super) type Log = Vec<Term>;

/// A node (P figure 2, "State").
#[derive(Clone, Debug, Hash)]
pub(super) struct Node {
    /// Whether the node has started and is not fenced.
    pub runs: bool,
    pub term: Term,
    pub vote: Option<NodeId>,
    pub log: Log,
    pub role: Role,
    pub commit: Index,
    /// The last index passed to the state machine.
    pub applied: Index,
    /// Whether commit and applied depend on a startup snapshot that the trace has not yet revealed.
    pub starting: bool,
    /// The last index that the disk has reported as durable.
    pub durable: Index,
    pub disk: Disk,
    /// The vote responses in its current campaign.
    pub votes: BTreeMap<NodeId, bool>,
    /// The membership under which this node, as a learner, has blocked a candidate by having a newer log.
    pub blocked_under: Option<LogId>,
    /// Whether it has campaigned since then.
    pub has_campaigned: bool,
    /// For a leader: how much each peer is known to have on disk (matchIndex).
    pub matched: BTreeMap<NodeId, Index>,
    /// The last indexes of the snapshots that may be active on disk; 0 if there may be none. The node cannot
    /// restart from a snapshot older than the first.
    pub snapshots: BTreeSet<Index>,
    /// Whether its host was asked for a snapshot in this incarnation.
    pub asked: bool,
    /// An upper bound on the last index of a snapshot that the host had finished, but not reported, when the
    /// node stopped.
    pub untold: Index,
    /// The snapshot that replaced the log and was not handed to the state machine yet.
    pub installing: Option<LogId>,
    /// The highest term that the node ever had. In-flight messages may still carry it.
    pub highest: Term,
    /// The range lost to log corruption, until the node is trusted again.
    pub suspect: Option<Suspicion>,
    /// Corruption that was detected, and takes effect at the next `Booted`.
    pub rot: Option<Suspicion>,
    /// The end of the quiet period, in local time.
    pub quiet: Time,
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
    pub handed: BTreeSet<(NodeId, LogId)>,
    /// The purpose of the membership entry that was just announced.
    pub announced: Option<(LogId, Step)>,
}

/// A campaign that asked for votes, or is about to.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Campaign {
    pub last: LogId,
    /// Whether the candidate's term and vote are on disk, so that RequestVote has been sent.
    pub asks: bool,
    /// Whether the campaign is a leadership transfer.
    pub handed: bool,
}

/// The cluster. Copies share unchanged parts, because the explorer keeps many that differ in one
/// node.
#[derive(Clone, Debug, Hash)]
pub(super) struct State {
    pub first: Arc<Members>,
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
    /// For each term and node, the highest index up to which its disk matched that term's leader during the term.
    pub claims: Arc<BTreeMap<(Term, NodeId), Index>>,
    /// The committed log.
    pub committed: Arc<Log>,
    /// The memberships named by entries.
    pub memberships: Arc<BTreeMap<LogId, Members>>,
    /// Nodes whose log was ever corrupt.
    pub corrupted: Arc<BTreeSet<NodeId>>,
}

impl State {
    pub fn new(first: &Members) -> State {
        State {
            first: Arc::new(first.clone()),
            quiet_period: None,
            nodes: BTreeMap::new(),
            leader_states: BTreeMap::new(),
            campaigns: Arc::default(),
            pre_campaigns: Arc::default(),
            votes: Arc::default(),
            pre_votes: Arc::default(),
            claims: Arc::default(),
            committed: Arc::default(),
            memberships: Arc::new(BTreeMap::from([(LogId::new(0, 1), first.clone())])),
            corrupted: Arc::default(),
        }
    }

    /// A node that is known to run.
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[&id]
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut Node {
        let node = self.nodes.get_mut(&id).expect("it is known to run");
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

    /// A node's active membership: the latest in its log (T4.1).
    pub fn membership(&self, id: NodeId) -> Option<(LogId, &Members)> {
        let log = &self.node(id).log;
        let named = self.memberships.iter().rev();
        let mut here = named.filter(|(entry, _)| has(log, **entry));
        here.next().map(|(entry, members)| (*entry, members))
    }

    /// The membership before the active one.
    pub fn membership_before(&self, id: NodeId) -> Option<&Members> {
        let log = &self.node(id).log;
        let named = self.memberships.iter().rev();
        let mut here = named.filter(|(entry, _)| has(log, **entry));
        here.nth(1).map(|(_, members)| members)
    }

    /// Records how far a node's disk matches the log of its term's leader, because the node may have
    /// acknowledged that much. This index only grows within a term, unless a snapshot replaces the log. So it
    /// must be recorded before such a replacement, and at the end of a term.
    pub fn note_claim(&mut self, id: NodeId) {
        let node = self.node(id);
        if let Some(leader_state) = self.leader_states.get(&node.term) {
            let agreed = agreement(&node.log, &leader_state.log).min(node.durable);
            let at = (node.term, id);
            let claim = Arc::make_mut(&mut self.claims).entry(at).or_default();
            *claim = agreed.max(*claim);
        }
    }
}

impl Node {
    /// Id of the last entry.
    pub fn last(&self) -> LogId {
        last(&self.log)
    }

    /// An upper bound on the node's commit index.
    pub fn highest_commit(&self) -> Index {
        if !self.starting {
            return self.commit;
        }
        let newest = self.snapshots.last().copied().unwrap_or_default();
        newest.max(self.untold).max(self.commit)
    }

    /// An upper bound on the node's applied index.
    pub fn highest_applied(&self) -> Index {
        if self.starting {
            self.highest_commit()
        } else {
            self.applied
        }
    }

    /// Records a snapshot that may or may not be active on disk yet.
    pub fn may_be_in_force(&mut self, end: Index) {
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

    pub fn cut_to(&mut self, length: Index) {
        self.log.truncate(length.0 as usize);
        self.disk.cut_to(length);
        self.durable = self.durable.min(length);
    }
}

/// Id of the last entry of a log.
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
pub(super) fn has(log: &Log, id: LogId) -> bool {
    term_at(log, id.index) == Some(id.term)
}

/// The last index at which two logs match. Equal terms at an index imply equal prefixes (P5.3).
pub(super) fn agreement(one: &Log, other: &Log) -> Index {
    let mut index = one.len().min(other.len());
    while index > 0 && one[index - 1] != other[index - 1] {
        index -= 1;
    }
    Index(index as u64)
}

/// Whether the nodes selected by `yes` are a majority of each voter set (P5.2, P6).
pub(super) fn is_majority(members: &Members, yes: impl Fn(NodeId) -> bool) -> bool {
    let halves = [&members.voters, &members.outgoing];
    let mut halves = halves.into_iter().filter(|half| !half.is_empty());
    let more_than_half = |half: &Vec<NodeId>| {
        let count = half.iter().filter(|node| yes(**node)).count();
        2 * count > half.len()
    };
    !members.voters.is_empty() && halves.all(more_than_half)
}
