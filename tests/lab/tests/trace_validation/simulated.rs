//! Traces of simulated clusters are accepted, unless their disks lose synced writes.

use raftwerk_core::NodeId;
use raftwerk_core::trace::{Event, Kind, VoteRefusal};
use raftwerk_lab::profiles::GROUP_PROFILES;
use raftwerk_lab::trace_validation::{Machine, Rejection};
use raftwerk_sim::{Action, Op, Setup, World};
use std::assert_matches;

/// Runs a new world for this many events, and returns its trace.
pub fn trace(world: &mut World, events: u64) -> Vec<Event> {
    let mut trace: Vec<Event> = Vec::new();
    collect_events(world, &mut trace);
    while world.main().events() < events && world.step() {
        collect_events(world, &mut trace);
    }
    trace
}

fn collect_events(world: &World, trace: &mut Vec<Event>) {
    trace.extend(
        world
            .last_step_events()
            .iter()
            .map(|traced| traced.event.clone()),
    );
}

/// The reference machine for a setup. Traces use simulation time, but quiet periods use local time,
/// so they are not checked here if clocks are faulty.
pub fn machine(setup: &Setup) -> Machine {
    let quiet_period = setup
        .quiet_period()
        .filter(|_| !setup.faults.clocks.is_on());
    Machine::new(&setup.initial_members()).with_quiet_period(quiet_period)
}

fn validate(setup: &Setup, trace: &[Event]) -> Result<Machine, Box<Rejection>> {
    let mut machine = machine(setup);
    for event in trace {
        machine.accept(event)?;
    }
    Ok(machine)
}

#[test]
fn random_traces_are_accepted() {
    let mut accepted = 0;
    let mut restarts = 0;
    let mut truncations = 0;
    let mut membership_changes = 0;
    let mut transfers = 0;
    let mut snapshots_taken = 0;
    let mut compactions = 0;
    let mut snapshots_installed = 0;
    for seed in 1..=80 {
        let setup = Setup::random(seed);
        let trace = trace(&mut World::traced(&setup), 4_000);
        match validate(&setup, &trace) {
            Ok(machine) => accepted += machine.accepted(),
            Err(rejection) => panic!("seed {seed}: {rejection}"),
        }
        for event in &trace {
            match event.kind {
                Kind::Booted { .. } => restarts += 1,
                Kind::CutLog { .. } => truncations += 1,
                Kind::AppendedMembership { .. } => membership_changes += 1,
                Kind::SentTimeoutNow { .. } => transfers += 1,
                Kind::SnapshotTaken { .. } => snapshots_taken += 1,
                Kind::Trimmed { .. } => compactions += 1,
                Kind::SnapshotInstalled { .. } => snapshots_installed += 1,
                _ => {}
            }
        }
    }
    // The runs must contain enough events of each kind, or the test would prove little.
    let counts_and_minimums: [(usize, usize); 8] = [
        (accepted, 100_000),
        (restarts, 400),
        (truncations, 60),
        (membership_changes, 100),
        (transfers, 20),
        (snapshots_taken, 1_000),
        (compactions, 500),
        (snapshots_installed, 40),
    ];
    let enough = counts_and_minimums
        .iter()
        .all(|(count, minimum)| count >= minimum);
    let seen = counts_and_minimums.map(|(count, _)| count);
    assert!(enough, "too few events to validate: {seen:?}");
}

/// Uses the `leases` profile, in which nodes restart and transfer leadership frequently.
#[test]
fn quiet_periods_are_respected() {
    let profile = GROUP_PROFILES
        .iter()
        .find(|profile| profile.name == "leases");
    let setups = (0..).map(profile.expect("the profile exists").setup);
    let exact_clocks = setups.filter(|setup| !setup.faults.clocks.is_on());
    let mut quiet_rejections = 0;
    let mut transfers = 0;
    for setup in exact_clocks.take(12) {
        let trace = trace(&mut World::traced(&setup), 6_000);
        if let Err(rejection) = validate(&setup, &trace) {
            panic!("seed {}: {rejection}", setup.seed);
        }
        for event in &trace {
            match event.kind {
                Kind::RefusedVote {
                    reason: VoteRefusal::Silent { .. },
                    ..
                } => quiet_rejections += 1,
                Kind::SentTimeoutNow { .. } => transfers += 1,
                _ => {}
            }
        }
    }
    assert!(
        quiet_rejections > 100 && transfers > 10,
        "{quiet_rejections}, {transfers}"
    );
}

/// The leader's disk loses an entry that it reported as synced. The restart event must be rejected.
#[test]
fn restart_without_synced_entries_is_rejected() {
    for nodes in [1, 3, 5] {
        let mut setup = Setup::playground(nodes, 11);
        // Each disk acknowledges its last two fsyncs from a cache that a crash loses.
        setup.disk.volatile_syncs = 2;
        let mut world = World::traced(&setup);
        let mut trace = trace(&mut world, 400);
        let node = world.main().newest_leader().expect("a leader is elected");
        let op = Op::Put {
            key: "x".into(),
            value: "1".into(),
        };
        let mut act = |world: &mut World, action| {
            world
                .main_mut()
                .act(&action)
                .expect("the action is possible");
            collect_events(world, &mut trace);
        };
        act(
            &mut world,
            Action::Request {
                client: 1,
                node,
                op,
            },
        );
        while !world.main().is_idle(1) && world.step() {
            trace.extend(
                world
                    .last_step_events()
                    .iter()
                    .map(|traced| traced.event.clone()),
            );
        }
        world
            .main_mut()
            .act(&Action::Crash(node))
            .expect("the node is running");
        world
            .main_mut()
            .act(&Action::Restart(node))
            .expect("the node is down");
        collect_events(&world, &mut trace);
        let rejection = validate(&setup, &trace).expect_err("a synced entry was lost");
        assert_eq!(rejection.number, trace.len() - 1, "{rejection}");
        assert_eq!(rejection.event.node, NodeId(node));
        assert_matches!(rejection.event.kind, Kind::Booted { .. });
        assert!(
            rejection.rule.text.contains("survives a crash"),
            "{rejection}"
        );
    }
}
