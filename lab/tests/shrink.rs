//! Single-group runs replay from their actions, and failures shrink to playground links.

use raftwerk_lab::runner::{Outcome, Script};
use raftwerk_sim::{Action, History, Run, Setup, World, heal};

fn generate(setup: Setup) -> Outcome {
    Script::classic(setup).without("trace").generate(20_000)
}

/// The web UI reaches the same state and violation from the run's link.
fn assert_opens(run: &Run) {
    let read = Run::from_token(&run.to_token()).expect("the link is valid");
    assert_eq!(&read, run);
    let claim = run.claim.as_ref().expect("it fails");
    let history = History::of_run(&read);
    assert_eq!(
        (history.position(), history.hash()),
        (claim.event, claim.hash)
    );
    // A violation found by the final full check is not visible during the replay.
    if let Some(seen) = history.world().violation() {
        let claimed = (claim.check.as_str(), &claim.detail);
        assert_eq!((seen.check, &seen.detail), claimed);
    } else {
        assert_eq!(history.position(), history.end());
    }
    let second = Script::of_run(&read).without("trace").run();
    assert_eq!(
        second.playground_run().expect("a single group").claim,
        run.claim
    );
}

#[test]
fn the_runner_and_its_checkers_do_not_change_a_classic_run() {
    for setup in (0..10).map(Setup::random) {
        let mut world = World::new(&setup);
        while world.events() < 3_000 && world.step() {}
        heal(&mut world);
        assert_eq!(Script::classic(setup).generate(3_000).hash, world.hash());
    }
}

#[test]
fn random_faults_replay_as_actions() {
    let (mut faults, mut asked) = (0, 0);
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
        let [run, replayed] = [&first, &second].map(|it| it.playground_run().unwrap());
        // Only actions that no node would accept are skipped.
        let mut done = replayed.actions.iter().peekable();
        for act in &run.actions {
            let asks = matches!(
                act.what,
                Action::Transfer { .. } | Action::Reconfigure { .. }
            );
            let fires = matches!(act.what, Action::TimeOut(_));
            let stalls = matches!(act.what, Action::StallDisk(_) | Action::ResumeDisk(_));
            let fails = matches!(act.what, Action::FailDisk(_));
            let may_go = asks || fires || stalls || fails;
            let same = done.next_if_eq(&act).is_some();
            assert!(same || may_go, "seed {seed}: {act:?} {:?}", done.peek());
        }
        assert_eq!(done.next(), None, "seed {seed}");
        // The web UI replays the healing actions too.
        let history = History::of_run(&replayed);
        assert_eq!(history.hash(), second.hash, "seed {seed}");
        let is_ask = |what: &Action| matches!(what, Action::Ask { .. });
        let asks = run.actions.iter().filter(|act| is_ask(&act.what)).count();
        (faults, asked) = (faults + run.actions.len() - asks, asked + asks);
    }
    assert!(faults > 500 && asked > 1_000, "{faults} {asked}");
}

#[test]
fn lost_synced_writes_shrink_to_a_few_actions() {
    let mut setup = Setup::random(4);
    setup.disk.lies = 8;
    let failed = generate(setup);
    assert!(failed.script.actions.len() > 20);
    let run = failed.shrink(600).unwrap().playground_run().unwrap();
    assert!(run.fault_phase_len() <= 8, "{:?}", run.actions);
    assert_opens(&run);
}

#[cfg(feature = "sabotage")]
#[test]
fn core_mutants_shrink_to_a_few_actions() {
    for (name, limit) in [
        ("e4-pre-vote", 3),
        ("e1-vote", 3),
        ("d1-ack-early", 3),
        ("r23-boot-commits", 12),
    ] {
        let mutant = raftwerk_lab::mutation::Mutant::named(name).unwrap();
        let mut outcomes = (0..50).map(|seed| generate(mutant.setup(seed).unwrap().1));
        let failed = outcomes.find(|it| it.violation.is_some()).unwrap();
        let run = failed.shrink(600).unwrap().playground_run().unwrap();
        assert!(run.actions.len() <= limit, "{name}: {:?}", run.actions);
        assert_opens(&run);
    }
}
