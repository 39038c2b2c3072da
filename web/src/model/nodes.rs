//! Finds the leaders, node conditions and cut links in a cluster view.

use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCondition, NodeView};

/// The running nodes that consider themselves leader, highest term first.
#[must_use]
pub fn leaders(view: &ClusterView) -> Vec<&NodeView> {
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let nodes = running.filter_map(|card| card.view.as_ref());
    let mut leaders = Vec::from_iter(nodes.filter(|node| node.role == Role::Leader));
    leaders.sort_by_key(|node| std::cmp::Reverse(node.term));
    leaders
}

/// The running leader with the highest term.
#[must_use]
pub fn newest_leader(view: &ClusterView) -> Option<&NodeView> {
    leaders(view).first().copied()
}

/// The newest leader, otherwise the first running node, otherwise the first node.
#[must_use]
pub fn likely_leader(view: &ClusterView) -> Option<u64> {
    let running = view
        .nodes
        .iter()
        .find(|card| card.condition == NodeCondition::Up);
    let fallback = running.or(view.nodes.first()).map(|card| card.id);
    newest_leader(view).map(|node| node.id).or(fallback)
}

pub fn condition(view: &ClusterView, id: u64) -> NodeCondition {
    view.nodes
        .iter()
        .find(|card| card.id == id)
        .map_or(NodeCondition::Unknown, |card| card.condition)
}

/// Whether this direction is cut.
#[must_use]
pub fn is_cut(view: &ClusterView, from: u64, to: u64) -> bool {
    view.cuts.contains(&(from, to))
}
