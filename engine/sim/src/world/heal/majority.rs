//! Liveness with only a majority healed.
//!
//! Restarting every node hides states that only one particular node can resolve. This phase keeps
//! as many nodes down as the memberships allow, and requires the others to commit a write.

use super::accepts_write;
use crate::base::action::Action;
use crate::world::World;
use crate::world::checks::Check;
use raftwerk_wire::view::NodeCondition;

/// Runs the phase on a copy of a world at the end of its fault phase. Returns the failure, if any.
pub(super) fn failure(mut world: World) -> Option<String> {
    // Prefer nodes that are already down, then the leader, whose log is the hardest to do without.
    let mut nodes: Vec<u64> = world.main().present().collect();
    nodes.sort_by_key(|id| {
        let is_up = world.main().nodes[*id as usize - 1].condition == NodeCondition::Up;
        (is_up, world.main().newest_leader() != Some(*id))
    });
    let _ = world.main_mut().act(&Action::StopFaults);
    // Crash each node in turn, unless that would leave no quorum.
    let mut down = Vec::new();
    for node in nodes {
        down.push(node);
        if !world.main().has_quorum_without(&down)
            || world.main_mut().act(&Action::Crash(node)).is_err()
        {
            down.pop();
        }
    }
    // Send the test write only to running nodes. A client that starts at a crashed node could time
    // out before it reaches a running node.
    let up = Vec::from_iter(world.main().present().filter(|node| !down.contains(node)));
    if down.is_empty() || accepts_write(&mut world, &up) {
        return None;
    }
    let violation = world.main().violation()?;
    // The write may be stuck for a valid reason. Automatic membership management may have promoted
    // one of the crashed nodes before it noticed the crash, so that the running nodes are no longer
    // a quorum.
    let is_excused =
        Check::named(violation.check) == Check::Progress && !world.main().has_quorum_without(&down);
    let check = violation.check;
    let detail = &violation.detail;
    (!is_excused).then(|| format!("if nodes {down:?} stay down, \"{check}\" fails: {detail}"))
}
