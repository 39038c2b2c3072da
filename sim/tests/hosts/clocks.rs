//! Clock jumps and drift. Views and traces must still use simulation time (pitfall L10).

use super::{act, node, run};
use raftwerk_sim::{Action, Setup, World};
use raftwerk_wire::view::TimerView;

/// Three nodes with a leader. Also returns a follower's ID.
fn settled() -> (World, u64) {
    let mut world = World::traced(&Setup::playground(3, 1));
    run(&mut world, 3_000_000);
    let leader = world.newest_leader().expect("three seconds are enough");
    (world, leader % 3 + 1)
}

#[test]
fn a_clock_that_jumps_ahead_makes_a_node_campaign_at_once_and_only_once() {
    let (mut world, follower) = settled();
    act(&mut world, Action::Isolate(follower));
    let (before, by) = (world.now(), 100_000_000);
    let node = follower;
    act(&mut world, Action::JumpClock { node, by });
    assert_eq!(world.next_time(), Some(before), "what was due is due now");
    let mut fired = 0;
    while world.next_time() == Some(before) {
        world.step();
        let own = world
            .fresh_events()
            .iter()
            .filter(|event| event.event.node.0 == follower);
        for event in own {
            assert_eq!(event.event.at.0, before, "traces tell the world's time");
            fired += u32::from(format!("{:?}", event.event.kind).starts_with("ElectionTimedOut"));
        }
    }
    assert_eq!(fired, 1);
    let timer = self::node(&world, follower)
        .election
        .expect("it waits again");
    assert_eq!(timer.set, before, "and so do pictures");
    let timing = world.setup().timing;
    let waits = timer.due - before;
    assert!((timing.election_min.0..timing.election_max.0).contains(&waits));
}

/// The timeout is unchanged in local time, and twice as long in simulation time.
#[test]
fn a_slow_clock_makes_a_node_wait() {
    let (mut world, follower) = settled();
    let waits = |timer: TimerView| timer.due - timer.set;
    let (node, rate) = (follower, 500_000);
    act(&mut world, Action::RunClock { node, rate });
    act(&mut world, Action::Isolate(follower));
    act(&mut world, Action::TimeOut(follower));
    let timer = self::node(&world, follower)
        .election
        .expect("it waits again");
    let timing = world.setup().timing;
    let slow = 2 * timing.election_min.0..2 * timing.election_max.0;
    assert!(slow.contains(&waits(timer)), "{timer:?}");
    act(&mut world, Action::StopFaults);
    let timer = self::node(&world, follower)
        .election
        .expect("it still waits");
    let right = timing.election_min.0..timing.election_max.0;
    assert!(
        right.contains(&waits(timer)),
        "when faults end clocks run right"
    );
}

#[test]
fn extreme_clock_rates_are_rejected() {
    let (mut world, node) = settled();
    for rate in [0, 20_000_000] {
        let message = world
            .act(&Action::RunClock { node, rate })
            .unwrap_err()
            .to_string();
        assert!(message.contains("parts of a million"), "{message}");
    }
    let by = u64::MAX;
    assert!(world.act(&Action::JumpClock { node, by }).is_err());
}
