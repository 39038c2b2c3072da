//! Queries: numbers, roles, members, hash. They change nothing.

use super::World;
use crate::faults::FaultCounts;
use crate::node::NodeRef;
use raftwerk_core::NodeId;
use raftwerk_wire::view::{EventView, NodeCondition};

/// Totals of a run so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events played.
    pub events: u64,
    /// Elections won.
    pub elections: u64,
    /// Entries committed.
    pub commits: u64,
    /// Operations of clients that ended with an answer.
    pub answered: u64,
    /// Operations of clients that ended without knowing the outcome.
    pub unknown: u64,
    /// Snapshots taken of different states.
    pub snapshots: u64,
    /// How often a node loaded a snapshot in place of its state machine.
    pub installs: u64,
}

impl World {
    /// Time of the last event, microseconds.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Time of the next event; `None` if there are no more.
    #[must_use]
    pub fn next_time(&self) -> Option<u64> {
        self.queue.peek().map(|(time, _)| time.max(self.now))
    }

    /// Trace events of the last step; empty unless the world is traced.
    #[must_use]
    pub fn fresh_events(&self) -> &[EventView] {
        &self.fresh
    }

    /// How often each class of faults has struck so far.
    #[must_use]
    pub fn struck(&self) -> FaultCounts {
        let mut struck = self.struck;
        struck.add(&self.network.struck);
        for node in &self.nodes {
            struck.add(&node.struck);
            struck.add(&node.disk.struck);
        }
        struck
    }

    /// Nodes whose log was found damaged and is not trusted again.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = u64> {
        let suspect = |node: &NodeRef| {
            let raft = node.raft();
            raft.is_some_and(|raft| raft.view().suspect().is_some())
        };
        self.replicas().filter(suspect).map(|node| node.id)
    }

    /// Whether every existing node runs, and every member has applied everything up to an index.
    #[must_use]
    pub fn applied_everywhere(&self, index: u64) -> bool {
        let members = self.checks.members();
        let is_member = |id| members.is_none_or(|members| members.contains(NodeId(id)));
        let has = |node: NodeRef| {
            let up = node.condition == NodeCondition::Up;
            !node.is_here() || up && (node.applied() >= index || !is_member(node.id))
        };
        self.replicas().all(has)
    }

    /// How many committed entries the slowest node, member or not, has not applied.
    pub(crate) fn behind(&self) -> u64 {
        let here = self.replicas().filter(|node| node.is_here());
        let applied = here.map(|node| node.applied()).min();
        self.committed().saturating_sub(applied.unwrap_or(0))
    }

    /// The first keys in the store of the node that has applied most.
    #[must_use]
    pub fn keys(&self, most: usize) -> Vec<String> {
        self.selected().keys(most)
    }

    /// Hash over everything that determines the future; equal on every platform.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.selected().hash()
    }

    /// Approximate bytes of memory of another copy.
    #[must_use]
    pub fn memory_estimate(&self) -> u64 {
        self.selected().memory_estimate()
    }
}
