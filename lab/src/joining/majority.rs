//! Liveness with only a majority healed, while nodes are joining and leaving.

use super::machine::{Machine, Process};
use super::{Check, MACHINES, PHASES, Storm, Violation};
use raftwerk_core::{Members, NodeId};

/// Runs a seed's fault phase, isolates as many nodes as the memberships allow, and requires the others to
/// commit. Returns the number of isolated nodes, which is zero if the seed leaves none to spare.
///
/// # Errors
/// The first check that failed.
pub fn play_with_majority(seed: u64) -> Result<usize, Violation> {
    let mut run = Storm::new(seed);
    run.run_fault_phase()?;
    run.stormy = false;
    run.cuts.clear();
    let isolated = run.isolate_minority();
    if isolated.is_empty() {
        return Ok(0);
    }
    // No existing log reaches this index, so only a new entry can satisfy the check.
    let target = run.nodes().map(|node| node.status().last).max();
    for tick in 0..PHASES[1] {
        if tick % 10 == 0 {
            run.write();
        }
        run.tick()?;
        if Some(run.judge.log.len() as u64) > target {
            return Ok(isolated.len());
        }
    }
    let nodes: Vec<String> = run.nodes().map(|node| node.describe()).collect();
    Err(Violation {
        check: Check::MajorityCommits,
        detail: format!("without nodes {isolated:?}: {}", nodes.join("; ")),
    })
}

impl Storm {
    fn nodes(&mut self) -> impl Iterator<Item = &mut super::node::Node> {
        self.machines.iter_mut().filter_map(Machine::node)
    }

    /// Returns the IDs of the isolated nodes.
    fn isolate_minority(&mut self) -> Vec<u64> {
        // Start with the leader, whose log is the hardest to do without.
        let first = self.leader().unwrap_or(0);
        for at in 0..MACHINES {
            self.upgrade(at);
            if matches!(self.machines[at].process, Process::Down) {
                self.start(at);
            }
        }
        let mut isolated = Vec::new();
        for at in (first..MACHINES).chain(0..first) {
            let Some(id) = self.machines[at].id() else {
                continue;
            };
            isolated.push(id);
            if self.has_quorum_without(&isolated) {
                self.crash(at);
                let others = (0..MACHINES).filter(|other| *other != at);
                self.cuts
                    .extend(others.flat_map(|other| [(at, other), (other, at)]));
            } else {
                isolated.pop();
            }
        }
        isolated
    }

    /// Whether the other intact nodes are a quorum of every membership that one of them may use.
    fn has_quorum_without(&mut self, isolated: &[u64]) -> bool {
        let admitted = self
            .nodes()
            .filter(|node| node.process.admission().takes_part());
        let mut nodes: Vec<(u64, Members)> = admitted
            .map(|node| (node.status().node, node.members()))
            .collect();
        nodes.retain(|(id, _)| !isolated.contains(id) && !self.judge.lost.contains(id));
        let is_quorum = |voters: &[NodeId]| {
            let present = nodes.iter().filter(|(id, _)| voters.contains(&NodeId(*id)));
            voters.is_empty() || 2 * present.count() > voters.len()
        };
        let committed = &self.judge.members;
        let mut memberships = nodes.iter().map(|(_, members)| members).chain([committed]);
        !committed.is_empty()
            && memberships.all(|members| is_quorum(&members.voters) && is_quorum(&members.outgoing))
    }
}
