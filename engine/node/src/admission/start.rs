//! A new node's initial log, and what a node's log implies at startup.

use raftwerk_core::{Condition, Durable, HardState, Members, Raft, Term};
use raftwerk_wire::ids::NodeId;

/// The log of a new node. Initial members all start with the same membership entry. A joining node
/// starts with only a term, which distinguishes a new log from a deleted one.
#[must_use]
pub fn initial_log(joins: bool, initial_members: &[NodeId]) -> Durable {
    if joins {
        let term = Term(1);
        let vote = None;
        return Durable {
            hard_state: HardState { term, vote },
            ..Durable::default()
        };
    }
    Durable::bootstrap(&Members::of_voters(
        initial_members.iter().copied().map(NodeId::main_replica),
    ))
}

/// What the log of a starting node says about its past. A node that seems never to have run may
/// really be new, or may have lost its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartState {
    /// The node has no term, vote or snapshot. An initial member starts like this. A joining node
    /// does not, because its log is created with term 1.
    pub is_new: bool,
    /// Nothing shows that the node has ever taken part in Raft. This holds if it `is_new`, and also
    /// for a joining node that has not received an entry yet.
    pub has_no_history: bool,
    /// The peers that must accept the node's handshake before it takes part in Raft: all other
    /// initial members if it `is_new`, and otherwise none.
    pub required_peers: Vec<NodeId>,
}

impl StartState {
    /// Whether the node is new to a cluster that exists already.
    #[must_use]
    pub fn is_joining(&self) -> bool {
        self.has_no_history && !self.is_new
    }

    /// Inspects the log of node `me`.
    #[must_use]
    pub fn of(me: NodeId, initial_members: &[NodeId], log: &Durable) -> StartState {
        let is_new = log.hard_state == HardState::default() && log.snapshot.is_none();
        let has_no_entries = log.snapshot.is_none() && log.entries.is_empty();
        // A "suspect" log has lost entries to corruption, so it may have had some although it is
        // empty now.
        let has_lost_entries = matches!(log.condition, Condition::Suspect(_));
        let initial_members = initial_members.iter().copied();
        StartState {
            is_new,
            has_no_history: is_new || (has_no_entries && !has_lost_entries),
            required_peers: initial_members.filter(|id| is_new && *id != me).collect(),
        }
    }
}

/// Why a node requests to be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinRequest {
    /// The node's log does not list it as a member. If the cluster rejects its ID, it can never
    /// join.
    New,
    /// The node has restarted, and its log lists it as a learner in an entry that may be
    /// uncommitted. If a new leader has dropped that entry, nobody will contact the node, so it
    /// requests to be added again. A rejection of its ID as already used then means that the entry
    /// did commit.
    Unconfirmed,
}

/// Whether a node that has just booted with `--join` requests to be added. A removed node does not.
#[must_use]
pub fn join_request(raft: &Raft, removed: bool) -> Option<JoinRequest> {
    let view = raft.view();
    if removed || view.is_leaving() {
        return None;
    }
    let Some(membership) = view
        .membership()
        .filter(|membership| membership.members.contains(view.id()))
    else {
        return Some(JoinRequest::New);
    };
    // If the node is a voter, the entry that added it as a learner is committed, because a
    // promotion waits for that.
    let is_committed =
        membership.members.is_voter(view.id()) || membership.index() <= view.commit();
    (!is_committed).then_some(JoinRequest::Unconfirmed)
}
