//! A commit notice that overtakes the entries it is about (pitfall R20).
//!
//! A leader that keeps rule R5 never sends a commit index beyond what its messages have proven.
//! Then a follower has nothing to forget, and rule R5 hides this one; so the mutant
//! `r20-forget-commit` breaks both. A leader that breaks only the first is still correct, since
//! followers remember the index. Heartbeats are rare here, because each would repeat it.

use super::availability;
use raftwerk_core::{Body, Message, NodeId, Span, Timing};
use raftwerk_sim::{Action, Setup, World};

/// Much longer than any wait in this profile.
const HEARTBEAT: Span = Span::millis(1_000);

/// A fault-free world with rare heartbeats, in which clients write nothing by themselves.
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

/// An entry is held on its way to a follower until the leader has committed it with the others and
/// a heartbeat has arrived. Then it arrives, and the follower must apply it before the next
/// heartbeat.
pub(super) fn play(world: &mut World) {
    let Some((leader, node, _)) = availability::started(world) else {
        return;
    };
    // The first write also opens the client's session, which is one more entry.
    availability::put(world, leader, "early");
    availability::play(world, 2 * HEARTBEAT.0);
    let before = world.committed();
    availability::put(world, leader, "late");
    let sent = |world: &World| !appends(world, leader, node).is_empty();
    availability::until(world, 200_000, sent);
    let late = appends(world, leader, node);
    for message in &late {
        availability::act(world, Action::Hold(*message));
    }
    availability::until(world, 200_000, |world| world.committed() > before);
    availability::act(world, Action::Heartbeat(leader));
    let longest = world.setup().network.delay_max;
    availability::play(world, 2 * longest);
    for message in late {
        availability::act(world, Action::Release(message));
    }
    availability::play(world, HEARTBEAT.0 / 2);
    let (index, applied) = (
        world.committed(),
        world.applied_everywhere(world.committed()),
    );
    if index <= before || !applied {
        let detail = format!("S{node} heard that {index} is committed before it had the entry");
        world.report_unavailable(format!("{detail}, and has not applied it"));
    }
}

/// Appends with entries that are in flight.
fn appends(world: &World, from: u64, to: u64) -> Vec<u64> {
    let with_entries = |message: &Message| {
        let link = (message.from, message.to) == (NodeId(from), NodeId(to));
        link && matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty())
    };
    let messages = world.messages();
    let appends = messages.filter(|(.., message)| with_entries(message));
    appends.map(|(id, ..)| id).collect()
}
