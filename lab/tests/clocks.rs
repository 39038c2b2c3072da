//! Runs in which clocks drift: leases need the configured bound (trap L6), and a record repeats them.

use raftwerk_lab::{CheckOptions, GROUP_PROFILES, replay, run_setup, run_world};
use raftwerk_sim::{Intervention, Run, Setup, World};

/// The profile that finds no violation with clocks inside the bound finds two leases with clocks
/// outside it.
#[test]
fn l6_leases_told_of_less_drift_than_there_is_do_harm() {
    let profile = GROUP_PROFILES
        .iter()
        .find(|profile| profile.name == "leases");
    let profile = profile.expect("there is one");
    let setups = (0..60).map(profile.setup);
    let mut drifting = setups.filter(|setup| setup.faults.clocks.drift_ppm >= 400_000);
    let two = |setup: Setup| {
        let mut world = World::new(&setup);
        (profile.play)(&mut world, 20_000);
        world.violation().map(|violation| violation.check) == Some("One lease at a time")
    };
    assert!(drifting.any(|mut setup| {
        setup.timing.drift_ppm = 1_000;
        two(setup)
    }));
}

/// Clock changes are part of a run's record and have the same result when replayed.
#[test]
fn a_run_with_wrong_clocks_is_done_again_by_hand() {
    let drifting = (0..)
        .map(Setup::storm)
        .filter(|setup| setup.faults.clocks.is_on());
    for setup in drifting.take(3) {
        let mut world = World::recorded(&setup, false);
        let checks = CheckOptions::default();
        let report = run_world(&mut world, 3_000, &checks);
        assert_eq!(report.violation, None);
        assert_eq!(report, run_setup(&setup, 3_000, &checks));
        let run = Run::of(&world);
        let clocks = |run: &Run| {
            let is = |what: &Intervention| matches!(what, Intervention::RunClock { .. });
            run.acts.iter().filter(|act| is(&act.what)).count() as u64
        };
        assert!(clocks(&run) >= setup.nodes, "{run:?}");
        let run = Run::from_word(&run.to_word()).expect("it is a run");
        let mut same = World::recorded(&run.setup, false);
        let again = replay(&mut same, &run, &checks);
        assert_eq!(again.time, report.time);
        assert_eq!(again.counts.commits, report.counts.commits);
    }
}
