//! Runs in which clocks drift: leases need the configured bound (trap L6), and clock faults replay.

use raftwerk_lab::profiles::Profile;
use raftwerk_lab::runner::Script;
use raftwerk_sim::{Action, Run, Setup};

/// The profile that passes with drift within the bound finds overlapping leases when drift exceeds it.
#[test]
fn l6_leases_are_unsafe_if_drift_exceeds_the_bound() {
    let profile = Profile::named("leases").unwrap();
    let setups = (0..60).map(profile.setup);
    let mut drifting = setups.filter(|setup| setup.faults.clocks.drift_ppm >= 400_000);
    let two = |setup: Setup| {
        let outcome = Script::new(profile, setup)
            .without("trace")
            .generate(20_000);
        outcome.violation.map(|violation| violation.check) == Some("One lease at a time")
    };
    assert!(drifting.any(|mut setup| {
        setup.timing.drift_ppm = 1_000;
        two(setup)
    }));
}

/// Clock changes are part of a run's record and have the same result when replayed.
#[test]
fn clock_faults_replay_as_actions() {
    let drifting = (0..)
        .map(Setup::random)
        .filter(|setup| setup.faults.clocks.is_on());
    for setup in drifting.take(3) {
        let outcome = Script::classic(setup.clone()).generate(3_000);
        assert_eq!(outcome.failure(), None);
        let run = outcome.playground_run().unwrap();
        let clocks = |run: &Run| {
            let is = |what: &Action| matches!(what, Action::RunClock { .. });
            run.actions.iter().filter(|act| is(&act.what)).count() as u64
        };
        assert!(clocks(&run) >= setup.nodes, "{run:?}");
        let run = Run::from_token(&run.to_token()).expect("it is a run");
        let replayed = Script::of_run(&run).run();
        for name in ["run.microseconds", "raft.commits"] {
            assert_eq!(replayed.counters.get(name), outcome.counters.get(name));
        }
    }
}
