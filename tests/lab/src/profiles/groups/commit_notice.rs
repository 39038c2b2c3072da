//! A commit index that reaches a follower before its entry does. The follower must remember it.
//!
//! A correct leader caps the commit index in a heartbeat at the follower's matchIndex, which hides
//! this case. So the mutant `r20-forget-commit` removes that cap too. Removing only the cap is
//! harmless, because followers remember the index. Heartbeats are rare here, because each would
//! repeat the index.

use super::availability;
use raftwerk_core::{Body, Message, NodeId, Span, Timing};
use raftwerk_sim::{Action, Setup, World};

/// Much longer than any wait in this profile.
const HEARTBEAT: Span = Span::millis(1_000);

/// A fault-free cluster with rare heartbeats and no background workload.
pub(super) fn setup(seed: u64) -> Setup {
    let base = availability::idle(seed);
    Setup {
        clients: 1,
        timing: Timing {
            heartbeat: HEARTBEAT,
            election_min: Span(3 * HEARTBEAT.0),
            election_max: Span(6 * HEARTBEAT.0),
            ..base.timing
        },
        ..base
    }
}

/// Holds an AppendEntries to one follower until the others have committed its entry and a heartbeat
/// has arrived. After its release, the follower must apply the entry before the next heartbeat.
pub(super) fn notice_before_entry(world: &mut World) {
    let Some((leader, node, _)) = availability::await_leader(world) else {
        return;
    };
    // The first write also opens the client's session, which is one more entry.
    availability::put(world, leader, "early");
    availability::run_for(world, 2 * HEARTBEAT.0);
    let before = world.main().committed();
    availability::put(world, leader, "late");
    let sent = |world: &World| !appends(world, leader, node).is_empty();
    availability::run_until(world, 200_000, sent);
    let delayed = appends(world, leader, node);
    for message in &delayed {
        availability::act(world, Action::Hold(*message));
    }
    availability::run_until(world, 200_000, |world| world.main().committed() > before);
    availability::act(world, Action::Heartbeat(leader));
    let max_delay = world.main().setup().network.delay_max;
    availability::run_for(world, 2 * max_delay);
    for message in delayed {
        availability::act(world, Action::Release(message));
    }
    availability::run_for(world, HEARTBEAT.0 / 2);
    let index = world.main().committed();
    let applied = world.main().applied_everywhere(world.main().committed());
    if index <= before || !applied {
        let detail =
            format!("S{node} learned that index {index} is committed before it had the entry");
        world
            .main_mut()
            .report_unavailable(format!("{detail}, and has not applied it"));
    }
}

/// The IDs of the non-empty AppendEntries messages in flight on a link.
fn appends(world: &World, from: u64, to: u64) -> Vec<u64> {
    let with_entries = |message: &Message| {
        let is_on_link = (message.from, message.to) == (NodeId(from), NodeId(to));
        is_on_link && matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty())
    };
    let messages = world.main().messages();
    let appends = messages.filter(|(.., message)| with_entries(message));
    appends.map(|(id, ..)| id).collect()
}
