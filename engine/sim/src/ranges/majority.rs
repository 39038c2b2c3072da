//! Heals only a majority of each group, for liveness checks.

use super::{Cluster, Event};
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::KeyRange;

impl Cluster {
    /// Ends all faults, but keeps as many machines down as the groups' memberships allow, and
    /// returns them. Prefers machines that are already down, and then the leader of `main`.
    pub fn heal_majority(&mut self) -> Vec<NodeId> {
        let mut nodes = Vec::from_iter(self.nodes().map(|(id, _)| id));
        let leader = self.group(MAIN).newest_leader();
        nodes.sort_by_key(|id| (self.is_up(*id), leader != Some(id.0)));
        self.heal();
        // Crash each machine in turn, unless that would leave some Raft group without a quorum.
        let mut down = Vec::new();
        for node in nodes {
            down.push(node);
            if !self.has_quorums_without(&down) || self.act(Event::Crash(node)).is_err() {
                down.pop();
            }
        }
        down
    }

    /// Whether every group has a quorum without these machines.
    #[must_use]
    pub fn has_quorums_without(&self, down: &[NodeId]) -> bool {
        // A machine also cannot vote if it was removed.
        let is_down = |node| down.contains(&node) || self.machine(node).is_gone;
        let mut groups = self
            .groups()
            .map(|number| self.group(number))
            .filter(|group| !self.map().is_retired(group.number));
        // Each range of keys has its own Raft group. Until a new group has committed an entry, its
        // members may be known only from the routing table, which `has_quorum_without` below does
        // not read. So also require a majority of the initial replicas in that table.
        let has_initial_quorum = |range: &KeyRange| {
            let initial = range
                .replicas
                .iter()
                .filter(|replica| replica.id <= range.last_initial_replica);
            let running = initial.clone().filter(|replica| !is_down(replica.node));
            let has_committed_entries = self.group(range.group).committed() > 0;
            has_committed_entries || 2 * running.count() > initial.count()
        };
        self.map().groups().all(has_initial_quorum)
            && groups.all(|group| {
                let replicas = (1..).zip(&group.nodes);
                let down_replicas = replicas.filter(|(_, replica)| is_down(replica.machine_id));
                let down_ids = Vec::from_iter(down_replicas.map(|(id, _)| id));
                group.has_quorum_without(&down_ids)
            })
    }
}
