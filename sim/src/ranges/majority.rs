//! Heals only a majority of each group, for liveness checks.

use super::{Cluster, Event};
use raftwerk_wire::ranges::KeyRange;

impl Cluster {
    /// Ends all faults, but keeps as many machines down as the groups' memberships allow, and
    /// returns them. Prefers machines that are already down, and then the leader of `main`.
    pub fn heal_majority(&mut self) -> Vec<u64> {
        let mut nodes = Vec::from_iter(self.nodes().map(|(id, _)| id));
        let leader = self.group(0).newest_leader();
        nodes.sort_by_key(|id| (self.is_up(*id), leader != Some(*id)));
        self.heal();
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
    pub fn has_quorums_without(&self, down: &[u64]) -> bool {
        let is_down = |node| {
            down.contains(&node)
                || self.machine(node).is_gone
                || self.world.is_excluded(node)
                || self.world.main_host(node).has_lost_disk
        };
        let mut groups = self
            .groups()
            .map(|number| self.group(number))
            .filter(|group| !self.map().is_retired(group.number));
        // Before its first commit, only the map may know a range's members.
        let can_start = |range: &KeyRange| {
            let initial = range
                .replicas
                .iter()
                .filter(|replica| replica.id <= range.last_initial_replica);
            let running = initial.clone().filter(|replica| !is_down(replica.node));
            self.group(range.group).committed() > 0 || 2 * running.count() > initial.count()
        };
        self.map().groups().all(can_start)
            && groups.all(|group| {
                let lost = (1..)
                    .zip(&group.nodes)
                    .filter(|(_, host)| is_down(host.machine));
                group.has_quorum_without(&Vec::from_iter(lost.map(|(id, _)| id)))
            })
    }
}
