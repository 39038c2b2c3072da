//! Liveness of a sharded cluster with only a majority of each group healed.

use super::{Cluster, Event, TICK};
use raftwerk_wire::ranges::DNS_PREFIX;

impl Cluster {
    /// Keeps as many machines down as the memberships of all groups allow, and requires a client's write to
    /// succeed in each group. Returns how many stayed down, or 0 if the run has proved nothing.
    ///
    /// # Errors
    /// The violation.
    pub fn finish_with_majority(mut self) -> Result<usize, String> {
        let down = self.heal_majority();
        if down.is_empty() {
            return Ok(0);
        }
        let starts = self.map().ranges.iter().map(|range| &*range.from);
        let mut keys = Vec::from_iter(
            starts
                .chain([DNS_PREFIX])
                .map(|from| format!("{from}0-majority")),
        );
        for tick in 0..60_000_000 / TICK {
            keys.retain(|key| self.receipt(key).is_none());
            let Some(key) = keys.last().cloned() else {
                return Ok(down.len());
            };
            // A recovered range needs an operator to restore its keys.
            let view = self.view();
            if view.map.ranges.iter().any(|range| view.awaits_keys(range)) {
                return Ok(0);
            }
            // This fails if the node is down or all clients are busy.
            let node = tick % self.machines.len() as u64 + 1;
            let _ = self.act(Event::Write { node, key });
            self.tick();
            if let Some(violation) = &self.violation {
                return Err(format!("if nodes {down:?} stay down: {violation}"));
            }
        }
        // Another node may have stopped, or placement may have chosen one that it had not yet seen fail.
        let stopped = self.machines.iter().filter(|it| !it.is_up());
        if !self.has_quorums_without(&Vec::from_iter(stopped.map(|it| it.id))) {
            return Ok(0);
        }
        Err(format!(
            "if nodes {down:?} stay down, {keys:?} cannot be written: {:?}",
            self.view()
        ))
    }

    /// Prefers to leave down the machines that already are, and then the leader of `main`.
    fn heal_majority(&mut self) -> Vec<u64> {
        let mut nodes = Vec::from_iter(self.nodes().map(|(id, _)| id));
        let leader = self.world(0).newest_leader();
        nodes.sort_by_key(|id| (self.machine(*id).is_up(), leader != Some(*id)));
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

    fn has_quorums_without(&self, down: &[u64]) -> bool {
        let is_down = |node| down.contains(&node) || self.machine(node).is_gone;
        let mut groups = self
            .groups
            .iter()
            .filter(|it| !self.map().is_retired(it.number));
        groups.all(|group| {
            let lost = (1..)
                .zip(&group.seats)
                .filter(|(_, seat)| is_down(seat.node));
            group
                .world
                .has_quorum_without(&Vec::from_iter(lost.map(|(id, _)| id)))
        })
    }
}
