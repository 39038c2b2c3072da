//! Final checks: every node serves every key, and acknowledged writes survive a restart of all
//! nodes.

use super::{becomes_idle, report_timeout, run_until};
use crate::base::action::{Action, Op};
use crate::world::World;
use raftwerk_core::NodeId;
use raftwerk_wire::client::ReadMode;
use std::collections::VecDeque;

/// The maximum number of keys to read through each node.
const MAX_KEYS: usize = 16;

/// Through each node, reads every key, then reads one key in each of the other enabled modes and
/// writes it. The invariants verify the responses. This check only requires that they arrive, and
/// that they come from that node unless only the leader can respond.
pub(super) fn every_node_serves(world: &mut World) -> bool {
    let keys = world.main().keys(MAX_KEYS);
    let nodes: Vec<u64> = world.main().present().collect();
    for node in nodes {
        let read = |key: &String, mode| Op::Get {
            key: key.clone(),
            mode,
        };
        let reads = keys.iter().map(|key| read(key, ReadMode::Follower));
        let mut ops: VecDeque<Op> = reads.collect();
        // Also read one key in every other mode, and write it. The key varies with the node.
        if let Some(key) = keys.get(node as usize % keys.len().max(1)).cloned() {
            let modes = other_read_modes(world, node).into_iter();
            ops.extend(modes.map(|mode| read(&key, mode)));
            let value = format!("through S{node}");
            ops.push_back(Op::Put { key, value });
        }
        if !serves(world, node, ops) {
            report_timeout(world, &format!("not every key was served through S{node}"));
            return false;
        }
    }
    true
}

/// The enabled linearizable read modes other than `Follower`. Quorum reads are left out if `node`
/// is not a member, because only members can serve them.
fn other_read_modes(world: &World, node: u64) -> Vec<ReadMode> {
    let switches = world.main().setup().switches;
    let member = world.main().members().contains(NodeId(node));
    [
        (ReadMode::Leader, true),
        (ReadMode::Quorum, switches.quorum_reads && member),
        (ReadMode::Lease, switches.lease_reads),
    ]
    .into_iter()
    .filter_map(|(mode, is_enabled)| is_enabled.then_some(mode))
    .collect()
}

/// Sends all these operations to one node, using all clients concurrently.
fn serves(world: &mut World, node: u64, mut ops: VecDeque<Op>) -> bool {
    let clients = world.main().setup().clients;
    // Each client's operation in flight, indexed by client ID, which starts at 1.
    let mut pending: Vec<Option<Op>> = vec![None; clients as usize + 1];
    run_until(world, |world| {
        // Send at most one request, and then let the simulation run one event. Saved runs replay
        // correctly only with this order.
        for client in 1..=clients {
            if !world.main().is_idle(client) {
                continue;
            }
            // Retry an operation that got no response, or got it from the wrong node.
            if let Some(op) = pending[client as usize].take() {
                let must_be_served_here = matches!(
                    op,
                    Op::Get {
                        mode: ReadMode::Follower | ReadMode::Quorum,
                        ..
                    }
                );
                let responder = world.main().responder(client);
                if responder.is_none() || (must_be_served_here && responder != Some(node)) {
                    ops.push_back(op);
                }
            }
            if let Some(op) = ops.pop_front() {
                pending[client as usize] = Some(op.clone());
                let _ = world.main_mut().act(&Action::Request { client, node, op });
                return false;
            }
        }
        ops.is_empty() && pending.iter().all(Option::is_none)
    })
}

/// Crashes all nodes at once. Their disks alone must restore every committed entry.
pub(super) fn survives_restart(world: &mut World) -> bool {
    each_node(world, Action::Crash);
    world.main_mut().check_everything();
    each_node(world, Action::Restart);
    world.main().violation().is_none() && becomes_idle(world)
}

/// Waits until every node whose log was corrupted has received all the entries that it lost, and so
/// trusts its log again (pitfall D3).
pub(super) fn corrupt_logs_are_repaired(world: &mut World) -> bool {
    let trusted = |world: &World| world.main().nodes_with_corrupt_log().next().is_none();
    if trusted(world) {
        return true;
    }
    let done = run_until(world, |world| trusted(world));
    if !done {
        let suspects: Vec<String> = world
            .main()
            .nodes_with_corrupt_log()
            .map(|node| format!("S{node}"))
            .collect();
        let message = format!("the logs of {} were not trusted again", suspects.join(" "));
        report_timeout(world, &message);
    }
    done
}

fn each_node(world: &mut World, action: fn(u64) -> Action) {
    for node in 1..=world.main().setup().nodes {
        let _ = world.main_mut().act(&action(node));
    }
}
