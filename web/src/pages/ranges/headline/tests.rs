//! Checks the headline's claims by continuing the simulation.

use super::*;
use crate::source::ranges::link::Link;
use crate::source::ranges::requests::client_request;
use crate::source::simulated::{Driver, Sharded};
use raftwerk_sim::Op;
use raftwerk_sim::ranges::Event;

/// Long enough for an election, but too short for the cluster to replace a node.
const ELECTION_TICKS: u64 = 30;

fn run(events: impl IntoIterator<Item = Event>) -> Driver<Sharded> {
    let mut driver = Driver::of_link(&Link::free_play());
    for event in events {
        driver.change(event).unwrap();
    }
    (0..ELECTION_TICKS).for_each(|_| assert!(driver.forward()));
    driver
}

#[test]
fn exactly_the_groups_without_a_majority_stop_committing() {
    let mut stuck_count = 0;
    for pair in [[1, 2], [2, 3], [3, 4], [4, 5], [5, 1]].map(|pair| pair.map(NodeId)) {
        for driver in [
            run(pair.map(Event::Crash)),
            run([Event::CutOff(pair.into())]),
        ] {
            let scene = driver.scene();
            for group in &scene.groups {
                let range = scene.view.map.group(group.id);
                let key = range.map_or("zoo", |range| &range.from).to_string();
                let write = client_request(Op::Put {
                    key,
                    value: "1".into(),
                });
                let mut state = driver.state().clone();
                state.apply(&write).unwrap();
                let committed = state.cluster.group(group.id).committed();
                (0..2 * ELECTION_TICKS).for_each(|_| state.cluster.tick());
                let has_stopped = state.cluster.group(group.id).committed() == committed;
                let is_stuck = scene.availability(group) == Availability::NoMajority;
                assert_eq!(is_stuck, has_stopped, "{} without {pair:?}", group.name);
                stuck_count += usize::from(is_stuck);
            }
        }
    }
    assert!(stuck_count > 0);
}

#[test]
fn the_suggested_crash_stops_some_keys() {
    let mut driver = run([Event::Crash(NodeId(5))]);
    let (title, detail) = situation(&driver.scene(), true);
    assert_eq!(title, "S5 is down, but every group has a leader");
    let node = critical_node(&driver.scene()).unwrap();
    assert!(
        detail.contains(&format!("Select S{node} and crash it")),
        "{detail}"
    );
    driver.change(Event::Crash(node)).unwrap();
    let (title, _) = situation(&driver.scene(), true);
    assert!(
        title.ends_with("no majority") && !title.contains(MAIN),
        "{title}"
    );
}
