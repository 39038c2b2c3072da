//! What a new log begins with, and what the log says about a node at its start.

use raftwerk_core::{Condition, Durable, HardState, Members, NodeId, Raft, Term};

/// The log of a new node. A first member starts with the list of first members, which is the same on
/// all of them. A node that joins starts with only a term, which distinguishes a new log from a
/// deleted one.
#[must_use]
pub fn first_log(joins: bool, founders: &[u64]) -> Durable {
    if joins {
        let (term, vote) = (Term(1), None);
        return Durable {
            hard_state: HardState { term, vote },
            ..Durable::default()
        };
    }
    Durable::bootstrap(&Members::of_voters(founders.iter().copied().map(NodeId)))
}

/// Whether a node that starts may have lost an earlier life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// It is a first member that has taken part in nothing.
    pub is_new: bool,
    /// It has promised nothing yet, as far as it knows. That also holds for a node that joins.
    pub is_blank: bool,
    /// Nodes that must greet it before it takes part: all other first members, if it is new.
    pub asks: Vec<u64>,
}

impl Start {
    /// The start of node `me` with this log.
    #[must_use]
    pub fn of(me: u64, founders: &[u64], log: &Durable) -> Start {
        let is_new = log.hard_state == HardState::default() && log.snapshot.is_none();
        let is_empty = log.snapshot.is_none() && log.entries.is_empty();
        let is_suspect = matches!(log.condition, Condition::Suspect(_));
        let founders = founders.iter().copied();
        Start {
            is_new,
            is_blank: is_new || (is_empty && !is_suspect),
            asks: founders.filter(|id| is_new && *id != me).collect(),
        }
    }
}

/// Why a node asks to be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joining {
    /// Its log has never named it. If its id is refused, it can never be a member.
    New,
    /// Its log names it as a learner, but that entry may have been lost with its leader, and then no
    /// other node would ever contact this one. If its id is refused, it was added after all.
    Unconfirmed,
}

/// Whether a node with `--join` that has just booted asks to be added. One that was removed on
/// purpose does not ask again.
#[must_use]
pub fn asks_to_join(raft: &Raft, removed: bool) -> Option<Joining> {
    let view = raft.view();
    if removed || view.is_leaving() {
        return None;
    }
    let Some(now) = view
        .membership()
        .filter(|now| now.members.contains(view.id()))
    else {
        return Some(Joining::New);
    };
    // A node is promoted only after the entry that added it is committed.
    let is_certain = now.members.is_voter(view.id()) || now.index() <= view.commit();
    (!is_certain).then_some(Joining::Unconfirmed)
}
