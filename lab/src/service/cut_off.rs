//! The last phase of the storm: every node is cut off from the others.
//!
//! Silence at such a node would look as if nothing changed. So the server ends a quiet watch when
//! its replica has said that it knows no leader, and each replica must come to say that.
//!
//! The partition also cuts off the response to a write, and outlasts its retries, as few random faults do.

use super::Clients;
use super::abandoned::{act, play_until};
use raftwerk_core::trace::Role;
use raftwerk_node::forward::ELECTION;
use raftwerk_sim::{Intervention, World};

/// A leader steps down within two election timeouts. The rest is for slow hosts and clocks.
const ELECTION_TIMEOUTS: u64 = 4;

pub(super) fn play(world: &mut World, clients: &mut Clients) {
    let timing = world.setup().config(1, 0).timing;
    let time = ELECTION_TIMEOUTS * timing.election_max.0 + 2 * world.setup().host.apply_max;
    clients.writers.write(world, &mut clients.requests);
    play_until(world, clients, time, |_, it| it.writers.is_latest_applied());
    for node in 1..=world.setup().nodes {
        act(world, clients, Intervention::Isolate(node));
    }
    let all_end = |world: &World, clients: &Clients| silent_node(world, clients).is_none();
    play_until(world, clients, time, all_end);
    if world.violation().is_none()
        && let Some(node) = silent_node(world, clients)
    {
        world.report_watch(format!(
            "a watch at S{node} stays open, although that node has been cut off for {time} µs"
        ));
    }
    play_until(world, clients, ELECTION.0, |_, it| it.requests.is_idle());
}

/// A running node that would keep a watch open, and must not.
fn silent_node(world: &World, clients: &Clients) -> Option<u64> {
    (1..=world.setup().nodes).find(|node| {
        let Some(view) = world.raft(*node).map(|raft| raft.view()) else {
            return false;
        };
        let is_only_voter = view
            .membership()
            .is_some_and(|now| now.members.voters == [view.id()]);
        // The server always checks the quorum, but some storms do not.
        let may_lead = is_only_voter || !world.setup().switches.check_quorum;
        clients.watchers.knows_leader(*node) && !(may_lead && view.role() == Role::Leader)
    })
}
