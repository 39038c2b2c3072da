//! A new node's initial log, and what a node's log implies at startup.

use raftwerk_core::{Condition, Durable, HardState, Members, NodeId, Raft, Term};

/// The log of a new node. Initial members all start with the same membership entry. A joining node
/// starts with only a term, which distinguishes a new log from a deleted one.
#[must_use]
pub fn initial_log(joins: bool, initial_members: &[u64]) -> Durable {
    if joins {
        let term = Term(1);
        let vote = None;
        return Durable {
            hard_state: HardState { term, vote },
            ..Durable::default()
        };
    }
    Durable::bootstrap(&Members::of_voters(
        initial_members.iter().copied().map(NodeId),
    ))
}

/// What the log says about whether a starting node may have lost its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartState {
    /// It is an initial member that has never voted or stored a term.
    pub is_new: bool,
    /// It has made no Raft promises that it knows of. This also holds for a joining node.
    pub is_blank: bool,
    /// The peers that must accept its handshake first: all other initial members, if it is new.
    pub required_peers: Vec<u64>,
}

impl StartState {
    /// Inspects the log of node `me`.
    #[must_use]
    pub fn of(me: u64, initial_members: &[u64], log: &Durable) -> StartState {
        let is_new = log.hard_state == HardState::default() && log.snapshot.is_none();
        let is_empty = log.snapshot.is_none() && log.entries.is_empty();
        // A suspect log lost entries to corruption, so being empty does not make it blank.
        let is_suspect = matches!(log.condition, Condition::Suspect(_));
        let initial_members = initial_members.iter().copied();
        StartState {
            is_new,
            is_blank: is_new || (is_empty && !is_suspect),
            required_peers: initial_members.filter(|id| is_new && *id != me).collect(),
        }
    }
}

/// Why a node requests to be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinRequest {
    /// Its log has never listed it as a member. If its ID is rejected, it can never join.
    New,
    /// Its log lists it as a learner, but that entry may have been lost with its leader, and then
    /// no node would contact it. If its ID is rejected as used, it was added after all.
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
    // A node is promoted only after the entry that added it is committed.
    let is_committed =
        membership.members.is_voter(view.id()) || membership.index() <= view.commit();
    (!is_committed).then_some(JoinRequest::Unconfirmed)
}
