//! Single-group runs replay from their actions, and failures shrink to playground links.

use raftwerk_lab::runner::{Outcome, Script};
use raftwerk_sim::{History, Run, Setup, World, heal};

/// How many shorter scripts the shrinker may try.
const MAX_SHRINK_RUNS: u64 = 600;

fn generate(setup: Setup) -> Outcome {
    Script::classic(setup).without("trace").generate(20_000)
}

/// Asserts that the web UI reaches the same state and violation from the run's link.
fn assert_link_replays(run: &Run) {
    let decoded = Run::from_token(&run.to_token()).expect("the link is valid");
    assert_eq!(&decoded, run);
    // The claim is the violation, event number and fingerprint that the link records.
    let claim = run.claim.as_ref().expect("the run has a violation");
    let mut history = History::of_run(&decoded);
    assert_eq!(
        (history.position(), history.fingerprint().into()),
        (claim.event, claim.fingerprint)
    );
    assert!(history.confirms(claim));
    // Most violations recur during the replay. One that is found only by the checks after a run does
    // not, and the replay must then have reached the end of the run.
    if let Some(violation) = history.world().main().violation() {
        let claimed = (claim.check.as_str(), &claim.detail);
        assert_eq!((violation.check, &violation.detail), claimed);
    } else {
        assert_eq!(history.position(), history.end());
    }
    // The lab must report the same violation when it runs the link, without trace validation as before.
    let second = Script::of_run(&decoded).without("trace").run();
    assert_eq!(
        second.playground_run().expect("a single group").claim,
        run.claim
    );
}

#[test]
fn checkers_do_not_change_a_run() {
    for setup in (0..10).map(Setup::random) {
        let mut world = World::new(&setup);
        while world.main().events() < 3_000 && world.step() {}
        heal(&mut world);
        assert_eq!(
            Script::classic(setup).generate(3_000).hash,
            world.main().hash()
        );
    }
}

/// The disks lose writes that they reported as synced, which fails a check.
#[test]
fn lost_synced_writes_shrink_to_a_few_actions() {
    let mut setup = Setup::random(4);
    // Each disk acknowledges its last eight fsyncs from a cache that a crash loses.
    setup.disk.volatile_syncs = 8;
    let failed = generate(setup);
    assert!(failed.script.actions.len() > 20);
    let run = failed
        .shrink(MAX_SHRINK_RUNS)
        .unwrap()
        .playground_run()
        .unwrap();
    assert!(run.fault_phase_len() <= 8, "{:?}", run.actions);
    assert_link_replays(&run);
}

#[cfg(feature = "mutants")]
#[test]
fn core_mutants_shrink_to_a_few_actions() {
    // Each mutant, with the maximum number of actions in its shrunk run.
    for (name, limit) in [
        ("e4-pre-vote", 3),
        ("e1-vote", 3),
        ("d1-ack-early", 3),
        ("r23-boot-commits", 12),
    ] {
        let mutant = raftwerk_lab::mutation::Mutant::named(name).unwrap();
        let mut outcomes = (0..50).map(|seed| {
            let (_, setup) = mutant.setup(seed).unwrap();
            generate(setup)
        });
        let failed = outcomes
            .find(|outcome| outcome.violation.is_some())
            .unwrap();
        let run = failed
            .shrink(MAX_SHRINK_RUNS)
            .unwrap()
            .playground_run()
            .unwrap();
        assert!(run.actions.len() <= limit, "{name}: {:?}", run.actions);
        assert_link_replays(&run);
    }
}

#[test]
fn playground_run_with_initial_sessions_passes_every_checker() {
    let mut setup = Setup::playground(5, 1);
    setup.initial_sessions = true;
    let outcome = Script::classic(setup).generate(500);
    let run = outcome.playground_run().expect("a single group");
    assert_eq!(run.claim, None);
}
