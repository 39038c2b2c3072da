//! Simulated client histories are linearizable, unless all nodes lose acknowledged writes.

use raftwerk_lab::linear::{Limit, Outcome, Recorder, Verdict, check};
use raftwerk_sim::{Action, Op, Setup, World};
use raftwerk_wire::client::ReadMode;

/// Also requires enough operations, some with an unknown outcome, so that the test is not vacuous.
#[test]
fn random_histories_are_linearizable() {
    let mut operations = 0;
    let mut unknown = 0;
    for seed in 1..=40 {
        let mut world = World::new(&Setup::random(seed));
        let mut recorder = Recorder::default();
        while world.main().events() < 10_000 && world.step() {
            recorder.after_event(world.main());
        }
        let history = recorder.history(world.main());
        operations += history.len();
        let is_unknown = |outcome: &Outcome| *outcome == Outcome::Unknown;
        unknown += history
            .iter()
            .filter(|operation| is_unknown(&operation.outcome))
            .count();
        match check(&history, Limit::default()) {
            Verdict::Linearizable => {}
            Verdict::NotLinearizable(violation) => panic!("seed {seed}: {violation}"),
            Verdict::GaveUp { key, states } => {
                panic!("seed {seed}: gave up on {key:?} after {states} states")
            }
        }
    }
    assert!(
        operations > 1_000 && unknown > 10,
        "too few operations to check: {operations}, of which {unknown} have an unknown outcome"
    );
}

fn run_for(world: &mut World, recorder: &mut Recorder, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
        recorder.after_event(world.main());
    }
}

/// Sends an operation to the leader, and runs until it completes.
fn execute(world: &mut World, recorder: &mut Recorder, op: Op) {
    let node = world.main().newest_leader().expect("a leader is elected");
    let request = Action::Request {
        client: 1,
        node,
        op,
    };
    world.main_mut().act(&request).expect("the client is idle");
    while !world.main().is_idle(1) && world.step() {
        recorder.after_event(world.main());
    }
}

/// All nodes restart and lose an acknowledged write, so the following read finds nothing.
#[test]
fn a_write_lost_by_lying_disks_is_detected() {
    let nodes = 3;
    let seed = 11;
    let mut setup = Setup::playground(nodes, seed);
    // Each disk acknowledges its last two fsyncs from a cache that a crash loses.
    setup.disk.volatile_syncs = 2;
    let mut world = World::new(&setup);
    let mut recorder = Recorder::default();
    run_for(&mut world, &mut recorder, 2_000_000);
    let put = Op::Put {
        key: "x".into(),
        value: "1".into(),
    };
    execute(&mut world, &mut recorder, put);
    for node in 1..=3 {
        world
            .main_mut()
            .act(&Action::Crash(node))
            .expect("the node is running");
        world
            .main_mut()
            .act(&Action::Restart(node))
            .expect("the node is down");
    }
    run_for(&mut world, &mut recorder, 3_000_000);
    let get = Op::Get {
        key: "x".into(),
        mode: ReadMode::Leader,
    };
    execute(&mut world, &mut recorder, get);
    match check(&recorder.history(world.main()), Limit::default()) {
        Verdict::NotLinearizable(violation) => {
            assert_eq!(violation.operation, 1);
            let report = "read nothing. But the longest order that explains the other responses leaves x at 1";
            assert!(violation.report.contains(report), "{violation}");
        }
        other => panic!("expected a violation: {other:?}"),
    }
}
