//! Clock jumps and drift. Views and traces must still use simulation time (pitfall L10).

use super::{act, node, run_micros};
use raftwerk_sim::{Action, Setup, World};
use raftwerk_wire::view::TimerView;

/// Three nodes with a leader. Also returns a follower's ID.
fn stable_cluster() -> (World, u64) {
    let mut world = World::traced(&Setup::playground(3, 1));
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    (world, leader % 3 + 1)
}

#[test]
fn clock_jump_fires_election_timer_once() {
    let (mut world, follower) = stable_cluster();
    act(&mut world, Action::Isolate(follower));
    let before = world.now();
    // Move the follower's clock 100 seconds ahead, far beyond its election timeout.
    let by = 100_000_000;
    let node = follower;
    act(&mut world, Action::JumpClock { node, by });
    assert_eq!(
        world.next_time(),
        Some(before),
        "the overdue timer fires at once"
    );
    let mut fired = 0;
    while world.next_time() == Some(before) {
        world.step();
        let follower_events = world
            .last_step_events()
            .iter()
            .filter(|event| event.event.node.0 == follower);
        for event in follower_events {
            assert_eq!(event.event.at.0, before, "traces use simulation time");
            fired += u32::from(format!("{:?}", event.event.kind).starts_with("ElectionTimedOut"));
        }
    }
    assert_eq!(fired, 1);
    let timer = self::node(&world, follower)
        .election
        .expect("the election timer is running");
    assert_eq!(timer.set, before, "views use simulation time");
    let timing = world.main().setup().timing;
    let timeout = timer.due - before;
    assert!((timing.election_min.0..timing.election_max.0).contains(&timeout));
}

/// The timeout is unchanged in local time, and twice as long in simulation time.
#[test]
fn slow_clock_stretches_election_timeout() {
    let (mut world, follower) = stable_cluster();
    let timeout = |timer: TimerView| timer.due - timer.set;
    let node = follower;
    // Half speed: the rate is in local microseconds per simulated second.
    let rate = 500_000;
    act(&mut world, Action::SetClockRate { node, rate });
    act(&mut world, Action::Isolate(follower));
    act(&mut world, Action::TimeOut(follower));
    let timer = self::node(&world, follower)
        .election
        .expect("the election timer is running");
    let timing = world.main().setup().timing;
    let slow = 2 * timing.election_min.0..2 * timing.election_max.0;
    assert!(slow.contains(&timeout(timer)), "{timer:?}");
    act(&mut world, Action::StopFaults);
    let timer = self::node(&world, follower)
        .election
        .expect("the election timer is running");
    let nominal = timing.election_min.0..timing.election_max.0;
    assert!(
        nominal.contains(&timeout(timer)),
        "stopping the faults restores the clock rate"
    );
}

#[test]
fn extreme_clock_rates_are_rejected() {
    let (mut world, node) = stable_cluster();
    for rate in [0, 20_000_000] {
        let message = world
            .main_mut()
            .act(&Action::SetClockRate { node, rate })
            .unwrap_err()
            .to_string();
        assert!(message.contains("parts of a million"), "{message}");
    }
    let by = u64::MAX;
    assert!(
        world
            .main_mut()
            .act(&Action::JumpClock { node, by })
            .is_err()
    );
}
