//! Read-only queries: counters, progress and the state hash.

use super::{GroupView, World};
use crate::base::fault_counts::FaultCounts;
use crate::world::node::NodeRef;
use raftwerk_core::NodeId;
use raftwerk_wire::view::{EventView, NodeCondition};

/// Totals of a run so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events processed.
    pub events: u64,
    /// Elections won.
    pub elections: u64,
    /// Campaigns of learners whose log blocked an election.
    pub learner_campaigns: u64,
    /// Entries committed.
    pub commits: u64,
    /// Client operations that got a response.
    pub answered: u64,
    /// Client operations that ended with an unknown outcome.
    pub unknown: u64,
    /// Distinct snapshots taken.
    pub snapshots: u64,
    /// Snapshots installed.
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
    pub fn last_step_events(&self) -> &[EventView] {
        &self.step_events
    }
}

impl GroupView<'_> {
    /// The number of faults injected so far, by class.
    #[must_use]
    pub fn injected(self) -> FaultCounts {
        let mut injected = self.world.injected;
        injected.add(&self.world.network.injected);
        for node in &self.nodes {
            injected.add(&node.injected);
            injected.add(&node.disk.injected);
        }
        injected
    }

    /// Nodes that detected log corruption and have not yet recovered from it.
    pub(crate) fn nodes_with_corrupt_log(self) -> impl Iterator<Item = u64> {
        let suspect = |node: &NodeRef| {
            let raft = node.raft();
            raft.is_some_and(|raft| raft.view().suspect().is_some())
        };
        self.replicas().filter(suspect).map(|node| node.id)
    }

    /// Whether every existing node runs, and every member has applied everything up to an index.
    #[must_use]
    pub fn applied_everywhere(self, index: u64) -> bool {
        let members = self.checks.members();
        let is_member = |id| members.is_none_or(|members| members.contains(NodeId(id)));
        let is_caught_up = |node: NodeRef| {
            let up = node.condition == NodeCondition::Up;
            let is_behind = is_member(node.id) && node.applied() < index;
            !node.is_present() || (up && !is_behind)
        };
        self.replicas().all(is_caught_up)
    }

    /// How many committed entries the slowest node, member or not, has not applied.
    pub(crate) fn max_apply_lag(self) -> u64 {
        let present = self.replicas().filter(|node| node.is_present());
        let applied = present.map(|node| node.applied()).min();
        self.committed().saturating_sub(applied.unwrap_or(0))
    }
}
