//! Nodes of a simulated world and their faults: hosts, clocks and disks.

mod clocks;
mod clogs;
mod corruption;
mod faults;
mod healing;
mod host;
mod settings;
mod wiped;

use raftwerk_sim::{Action, World};
use raftwerk_wire::view::NodeView;

/// The ID of the client that sends a test's requests.
const CLIENT_1: u64 = 1;

/// A view takes the time that the web UI displays (the playhead). This is for tests to which that
/// time does not matter.
const ANY_PLAYHEAD: u64 = 0;

fn node(world: &World, id: u64) -> NodeView {
    let view = world.main().view(world.now());
    let card = view.nodes.into_iter().find(|card| card.id == id);
    card.and_then(|card| card.view).expect("the node exists")
}

fn run_micros(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
    assert_eq!(world.main().violation(), None);
}

fn act(world: &mut World, action: Action) {
    world.main_mut().act(&action).expect("the action is valid");
}
