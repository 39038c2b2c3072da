//! Permutes node IDs in the reference machine, for the model checker's symmetry reduction.
//!
//! `explore::validator` verifies that no rule favors a node ID: it compares this module's result with
//! a machine that has validated the permuted trace.

use super::state::{LeaderState, Node, State};
use raftwerk_core::{HardState, Members, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maps old node IDs to new IDs.
type Names<'a> = &'a dyn Fn(NodeId) -> NodeId;

/// The cluster state with node IDs permuted.
pub(super) fn state(state: &State, names: Names<'_>) -> State {
    let voted = |votes: &BTreeSet<_>| -> BTreeSet<_> {
        let votes = votes.iter();
        let votes = votes.map(|(term, voter, to)| (*term, names(*voter), names(*to)));
        votes.collect()
    };
    let named = state.memberships.iter();
    let named = named.map(|(entry, listed)| (*entry, members(listed, names)));
    let nodes = state.nodes.iter();
    let leader_states = state.leader_states.iter();
    State {
        first: Arc::new(members(&state.first, names)),
        quiet_period: state.quiet_period,
        nodes: nodes
            .map(|(id, one)| (names(*id), Arc::new(node(one, names))))
            .collect(),
        leader_states: leader_states
            .map(|(term, one)| (*term, Arc::new(leader_state(one, names))))
            .collect(),
        campaigns: by_term(&state.campaigns, names),
        pre_campaigns: by_term(&state.pre_campaigns, names),
        votes: Arc::new(voted(&state.votes)),
        pre_votes: Arc::new(voted(&state.pre_votes)),
        claims: by_term(&state.claims, names),
        committed: Arc::clone(&state.committed),
        memberships: Arc::new(named.collect()),
        corrupted: Arc::new(state.corrupted.iter().map(|id| names(*id)).collect()),
    }
}

fn node(node: &Node, names: Names<'_>) -> Node {
    let mut disk = node.disk.clone();
    disk.rename_votes(|hard| HardState {
        vote: hard.vote.map(names),
        ..hard
    });
    Node {
        vote: node.vote.map(names),
        disk,
        votes: by_name(&node.votes, names),
        matched: by_name(&node.matched, names),
        ..node.clone()
    }
}

fn leader_state(leader_state: &LeaderState, names: Names<'_>) -> LeaderState {
    let handed = leader_state.handed.iter();
    LeaderState {
        leader: names(leader_state.leader),
        transfer: leader_state.transfer.map(names),
        handed: handed.map(|(to, last)| (names(*to), *last)).collect(),
        ..leader_state.clone()
    }
}

fn members(members: &Members, names: Names<'_>) -> Members {
    let renamed = |list: &[NodeId]| {
        let mut list: Vec<NodeId> = list.iter().map(|id| names(*id)).collect();
        list.sort_unstable();
        list
    };
    Members {
        voters: renamed(&members.voters),
        outgoing: renamed(&members.outgoing),
        learners: renamed(&members.learners),
        demote_later: renamed(&members.demote_later),
    }
}

fn by_name<V: Copy>(map: &BTreeMap<NodeId, V>, names: Names<'_>) -> BTreeMap<NodeId, V> {
    map.iter().map(|(id, what)| (names(*id), *what)).collect()
}

/// A map by term and node.
type ByTerm<T, V> = BTreeMap<(T, NodeId), V>;

fn by_term<T: Copy + Ord, V: Clone>(map: &ByTerm<T, V>, names: Names<'_>) -> Arc<ByTerm<T, V>> {
    let map = map.iter();
    let map = map.map(|((term, id), what)| ((*term, names(*id)), what.clone()));
    Arc::new(map.collect())
}
