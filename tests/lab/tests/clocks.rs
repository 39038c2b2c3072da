//! Runs with clock drift: leases are safe only within the configured bound, and clock faults replay.

use raftwerk_lab::profiles::Profile;
use raftwerk_lab::runner::Script;
use raftwerk_sim::{Action, Run, Setup};

/// The simulated clocks may drift by 40% or more (`faults.clocks`), but the nodes are configured to
/// tolerate only 0.1% (`timing`). Then at least one run must have two leader leases at once.
#[test]
fn leases_are_unsafe_if_drift_exceeds_the_bound() {
    let profile = Profile::named("leases").unwrap();
    let setups = (0..60).map(profile.setup);
    let mut drifting = setups.filter(|setup| setup.faults.clocks.drift_ppm >= 400_000);
    let has_overlapping_leases = |setup: Setup| {
        let outcome = Script::new(profile, setup)
            .without("trace")
            .generate(20_000);
        outcome.violation.map(|violation| violation.check) == Some("One lease at a time")
    };
    assert!(drifting.any(|mut setup| {
        setup.timing.drift_ppm = 1_000;
        has_overlapping_leases(setup)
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
        let clock_changes = |run: &Run| {
            let is_clock_change = |action: &Action| matches!(action, Action::SetClockRate { .. });
            run.actions
                .iter()
                .filter(|timed| is_clock_change(&timed.action))
                .count() as u64
        };
        assert!(clock_changes(&run) >= setup.nodes, "{run:?}");
        let run = Run::from_token(&run.to_token()).expect("the link is valid");
        let replayed = Script::of_run(&run).run();
        for name in ["run.microseconds", "raft.commits"] {
            assert_eq!(replayed.counters.get(name), outcome.counters.get(name));
        }
    }
}
