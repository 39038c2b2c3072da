//! Single-group runs replay from their actions, and failures shrink to playground links.

use raftwerk_lab::runner::{Outcome, Script};
use raftwerk_sim::{Action, History, Run, Setup, World, heal};

/// How many shorter scripts the shrinker may try.
const MAX_SHRINK_RUNS: u64 = 600;

fn generate(setup: Setup) -> Outcome {
    Script::classic(setup).without("trace").generate(20_000)
}

/// Asserts that the web UI reaches the same state and violation from the run's link.
fn assert_link_replays(run: &Run) {
    let decoded = Run::from_token(&run.to_token()).expect("the link is valid");
    assert_eq!(&decoded, run);
    // The claim is the violation, event number and state hash that the link records.
    let claim = run.claim.as_ref().expect("the run has a violation");
    let history = History::of_run(&decoded);
    assert_eq!(
        (history.position(), history.hash()),
        (claim.event, claim.hash)
    );
    // Most violations recur during the replay. One that is found only by the checks after a run does
    // not, and the replay must then have reached the end of the run.
    if let Some(violation) = history.world().violation() {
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
        while world.events() < 3_000 && world.step() {}
        heal(&mut world);
        assert_eq!(Script::classic(setup).generate(3_000).hash, world.hash());
    }
}

/// Replaying a random run's recorded actions gives the same counters and actions.
#[test]
fn random_faults_replay_as_actions() {
    // Counts of replayed faults and client requests, to show that the test is not vacuous.
    let mut faults = 0;
    let mut requests = 0;
    for seed in 0..60 {
        let first = Script::classic(Setup::random(seed))
            .without("trace")
            .generate(3_000);
        assert_eq!(first.failure(), None);
        let second = first.script.run();
        for name in [
            "raft.elections",
            "raft.commits",
            "clients.responses",
            "clients.unknown_outcomes",
            "run.microseconds",
        ] {
            assert_eq!(
                second.counters.get(name),
                first.counters.get(name),
                "seed {seed}: {name}"
            );
        }
        let [run, replayed] = [&first, &second].map(|outcome| outcome.playground_run().unwrap());
        // The replay must perform the original actions in the same order. It may skip only the kinds
        // below, which a node can reject or which can already be in effect.
        let mut replayed_actions = replayed.actions.iter().peekable();
        for timed in &run.actions {
            let is_admin_request = matches!(
                timed.action,
                Action::Transfer { .. } | Action::Reconfigure { .. }
            );
            let is_timeout = matches!(timed.action, Action::TimeOut(_));
            let is_stall = matches!(timed.action, Action::StallDisk(_) | Action::ResumeDisk(_));
            let is_disk_failure = matches!(timed.action, Action::FailDisk(_));
            let may_be_skipped = is_admin_request || is_timeout || is_stall || is_disk_failure;
            let is_replayed = replayed_actions.next_if_eq(&timed).is_some();
            assert!(
                is_replayed || may_be_skipped,
                "seed {seed}: {timed:?} {:?}",
                replayed_actions.peek()
            );
        }
        assert_eq!(replayed_actions.next(), None, "seed {seed}");
        // The web UI's player (`History`) must end in the same state, after the actions that end all
        // faults.
        let history = History::of_run(&replayed);
        assert_eq!(history.hash(), second.hash, "seed {seed}");
        let is_request = |action: &Action| matches!(action, Action::Request { .. });
        let client_requests = run
            .actions
            .iter()
            .filter(|timed| is_request(&timed.action))
            .count();
        faults = faults + run.actions.len() - client_requests;
        requests += client_requests;
    }
    assert!(faults > 500 && requests > 1_000, "{faults} {requests}");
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
