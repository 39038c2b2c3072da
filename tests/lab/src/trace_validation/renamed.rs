//! Permutes node IDs in the reference machine, for the model checker's symmetry reduction.
//!
//! `explore::validator` verifies that no rule favors a node ID: it compares this module's result with
//! a machine that has validated the permuted trace.

use super::state::{LeaderState, Node, State};
use raftwerk_core::{HardState, Members, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maps old node IDs to new IDs.
type IdMap<'a> = &'a dyn Fn(NodeId) -> NodeId;

/// The cluster state with node IDs permuted.
pub(super) fn state(state: &State, map_id: IdMap<'_>) -> State {
    let map_votes = |votes: &BTreeSet<_>| -> BTreeSet<_> {
        let votes = votes.iter();
        let votes = votes.map(|(term, voter, to)| (*term, map_id(*voter), map_id(*to)));
        votes.collect()
    };
    let memberships = state.memberships.iter();
    let memberships = memberships.map(|(entry, config)| (*entry, members(config, map_id)));
    let nodes = state.nodes.iter();
    let leader_states = state.leader_states.iter();
    State {
        initial_members: Arc::new(members(&state.initial_members, map_id)),
        initial_commands: state.initial_commands,
        quiet_period: state.quiet_period,
        nodes: nodes
            .map(|(id, old)| (map_id(*id), Arc::new(node(old, map_id))))
            .collect(),
        leader_states: leader_states
            .map(|(term, old)| (*term, Arc::new(leader_state(old, map_id))))
            .collect(),
        campaigns: map_term_keys(&state.campaigns, map_id),
        pre_campaigns: map_term_keys(&state.pre_campaigns, map_id),
        votes: Arc::new(map_votes(&state.votes)),
        pre_votes: Arc::new(map_votes(&state.pre_votes)),
        ack_bounds: map_term_keys(&state.ack_bounds, map_id),
        committed: Arc::clone(&state.committed),
        memberships: Arc::new(memberships.collect()),
        corrupted: Arc::new(state.corrupted.iter().map(|id| map_id(*id)).collect()),
    }
}

/// Copies a node's state, with `map_id` applied to every node ID in it.
fn node(node: &Node, map_id: IdMap<'_>) -> Node {
    let mut disk = node.disk.clone();
    disk.rename_votes(|hard| HardState {
        vote: hard.vote.map(map_id),
        ..hard
    });
    Node {
        vote: node.vote.map(map_id),
        disk,
        votes: map_keys(&node.votes, map_id),
        matched: map_keys(&node.matched, map_id),
        ..node.clone()
    }
}

fn leader_state(leader_state: &LeaderState, map_id: IdMap<'_>) -> LeaderState {
    let timeout_now_sent = leader_state.timeout_now_sent.iter();
    LeaderState {
        leader: map_id(leader_state.leader),
        transfer: leader_state.transfer.map(map_id),
        timeout_now_sent: timeout_now_sent
            .map(|(to, last)| (map_id(*to), *last))
            .collect(),
        ..leader_state.clone()
    }
}

fn members(members: &Members, map_id: IdMap<'_>) -> Members {
    let renamed = |list: &[NodeId]| {
        let mut list: Vec<NodeId> = list.iter().map(|id| map_id(*id)).collect();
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

fn map_keys<V: Copy>(map: &BTreeMap<NodeId, V>, map_id: IdMap<'_>) -> BTreeMap<NodeId, V> {
    map.iter()
        .map(|(id, value)| (map_id(*id), *value))
        .collect()
}

/// A map by term and node.
type TermMap<T, V> = BTreeMap<(T, NodeId), V>;

fn map_term_keys<T: Copy + Ord, V: Clone>(
    map: &TermMap<T, V>,
    map_id: IdMap<'_>,
) -> Arc<TermMap<T, V>> {
    let map = map.iter();
    let map = map.map(|((term, id), value)| ((*term, map_id(*id)), value.clone()));
    Arc::new(map.collect())
}
