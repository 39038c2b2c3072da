//! The majorities that the newest change of members needs, and who has confirmed it; and those on the
//! sides of a partition.

use super::in_force;
use crate::text::t;
use raftwerk_wire::view::{ClusterView, Group, NodeCondition};
use std::fmt;

/// Voters of whom a majority must have the change on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Half {
    /// `old` and `new` while both decide; `voters` if there is only one such set.
    pub name: &'static str,
    /// The voters.
    pub nodes: Vec<u64>,
    /// Those of them that have it.
    pub confirmed: Vec<u64>,
}

impl Half {
    /// Whether a majority has it.
    #[must_use]
    pub fn is_reached(&self) -> bool {
        self.confirmed.len() > self.nodes.len() / 2
    }
}

impl fmt::Display for Half {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.name {
            "old" => t!("members.old"),
            "new" => t!("members.new"),
            _ => t!("members.voters"),
        };
        let (yes, all) = (self.confirmed.len(), self.nodes.len());
        f.write_str(&t!("members.confirmed", name, yes, all))
    }
}

/// The majorities that the newest change of members still needs, as its leader knows; none, if it is
/// committed.
#[must_use]
pub fn halves(view: &ClusterView) -> Vec<Half> {
    let leader = in_force(view);
    let Some((leader, has)) = leader.and_then(|node| Some((node, node.confirmed.as_ref()?))) else {
        return Vec::new();
    };
    let half = |name, nodes: &Vec<u64>| Half {
        name,
        nodes: nodes.clone(),
        confirmed: nodes
            .iter()
            .copied()
            .filter(|id| has.contains(id))
            .collect(),
    };
    if leader.outgoing.is_empty() {
        return vec![half("voters", &leader.voters)];
    }
    vec![half("old", &leader.outgoing), half("new", &leader.voters)]
}

/// All nodes that have confirmed it, each once.
#[must_use]
pub fn confirmed(halves: &[Half]) -> Vec<u64> {
    let mut all: Vec<u64> = halves
        .iter()
        .flat_map(|half| half.confirmed.clone())
        .collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// The groups that cannot hear each other, each counted by the members in its own newest log: a change
/// that has reached only another group decides nothing here.
#[must_use]
pub fn sides(view: &ClusterView) -> Vec<Group> {
    let mut groups = view.groups.clone();
    for group in &mut groups {
        let running = view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up && group.nodes.contains(&card.id));
        let nodes = running.clone().filter_map(|card| card.view.as_ref());
        let knowing = nodes.filter(|node| !node.voters.is_empty());
        let Some(newest) = knowing.max_by_key(|node| (node.log.last_term, node.log.last)) else {
            continue;
        };
        let among = |ids: &[u64]| {
            running
                .clone()
                .filter(|card| ids.contains(&card.id))
                .count()
        };
        let decides = |ids: &[u64]| ids.is_empty() || among(ids) > ids.len() / 2;
        let quorum = decides(&newest.voters) && decides(&newest.outgoing);
        (group.voters, group.of, group.quorum) =
            (among(&newest.voters), newest.voters.len(), quorum);
    }
    groups
}
