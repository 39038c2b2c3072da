//! Autopilot liveness (thesis 4.4): it replaces a permanently failed voter if there is a spare, and
//! reaches its target number of voters.

use super::{report_timeout, run_until};
use crate::base::action::Action;
use crate::world::World;
use raftwerk_core::autopilot::Policy;
use raftwerk_core::{Members, NodeId};
use raftwerk_wire::view::NodeCondition;

/// Ends all faults except a node's permanent failure, and waits for the target number of running
/// voters. Returns true if there is nothing to check.
pub(super) fn replaces_failed_voter(world: &mut World) -> bool {
    let Some(policy) = world.main().setup().autopilot else {
        return true;
    };
    // There is nothing to check unless a node has failed permanently. Also skip runs with random
    // membership requests (`churn`): those may have made the failed node the only voter, and then
    // no leader can be elected to replace it.
    if world.faults.failed_node().is_none()
        || world.main().setup().faults.churn.changes_membership()
    {
        return true;
    }
    let _ = world.main_mut().act(&Action::StopTransientFaults);
    let are_voters_running = |world: &World, members: &Members| {
        let mut voters = members.voters.iter();
        voters.all(|node| {
            matches!(
                world.main().node_status(node.0),
                Some((_, _, NodeCondition::Up))
            )
        })
    };
    let done = run_until(world, |world| {
        let members = world.main().members();
        has_target_voters(&policy, &members) && are_voters_running(world, &members)
    });
    if !done {
        let message = format!(
            "a permanently failed node is still a voter: {:?}",
            world.main().members()
        );
        report_timeout(world, &message);
    }
    done
}

/// Waits until automatic membership management (the *autopilot*) has reached its target number of
/// voters.
///
/// Nodes that were removed during the run are still running. Unless leader stickiness is enabled,
/// their elections would depose every leader (thesis 4.2.3). So this function adds them back as
/// learners, which stops those elections.
pub(super) fn reaches_target(world: &mut World) -> bool {
    let Some(policy) = world.main().setup().autopilot else {
        return true;
    };
    let mut retry_at = world.now();
    let done = run_until(world, |world| {
        let non_members = non_members(world);
        // Add the non-members as learners, at most once per heartbeat interval.
        let leader = world.main().leaders().next();
        if let Some(NodeId(node)) = leader
            && world.now() >= retry_at
            && !non_members.is_empty()
        {
            retry_at = world.now() + world.main().setup().timing.heartbeat.0;
            let members = world.main().members();
            let ids = |list: &[NodeId]| list.iter().map(|node| node.0).collect::<Vec<u64>>();
            let learners = [ids(&members.learners), non_members.clone()].concat();
            let voters = ids(&members.voters);
            let change = Action::Reconfigure {
                node,
                voters,
                learners,
            };
            // The leader rejects the request while another change is in progress. It is then sent
            // again at `retry_at`.
            let _ = world.main_mut().act(&change);
        }
        let members = world.main().members();
        let is_present = |node: &NodeId| world.main().present().any(|present| present == node.0);
        // A voter whose disk was wiped is not present, and must have been removed.
        let all_present = members.voters.iter().all(is_present);
        non_members.is_empty() && all_present && has_target_voters(&policy, &members)
    });
    if !done {
        let members = world.main().members();
        let target = policy.target;
        report_timeout(
            world,
            &format!("{target} voters are wanted, but the members are {members:?}"),
        );
    }
    done
}

/// Nodes that are not members; empty before anything is committed.
fn non_members(world: &World) -> Vec<u64> {
    let members = world.main().members();
    if members.is_empty() {
        return Vec::new();
    }
    world
        .main()
        .present()
        .filter(|node| !members.contains(NodeId(*node)))
        .collect()
}

fn has_target_voters(policy: &Policy, members: &Members) -> bool {
    let target = usize::try_from(policy.target).unwrap_or(usize::MAX);
    !members.is_joint() && members.voters.len() == target
}
