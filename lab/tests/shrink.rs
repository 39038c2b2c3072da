//! A failing run becomes a few interventions that fail in the same way, in a word that a page can
//! open. What it opens ends in the same state with the same violation.

use raftwerk_lab::{CheckOptions, replay};
use raftwerk_sim::{History, Intervention, Run, Setup, SmallerRun, World, shrink};

const STEPS: u64 = 20_000;

fn checks(check: &str) -> CheckOptions {
    CheckOptions {
        order: check == "Linearizable history",
        refine: check == "Refinement of Figure 2",
        ..CheckOptions::default()
    }
}

/// The interventions that really happened, if this check fails in the run.
fn again(run: &Run, check: &str) -> Option<Run> {
    let checks = checks(check);
    let mut world = World::recorded(&run.setup, checks.refine);
    let report = replay(&mut world, run, &checks);
    let same = report.violation.is_some_and(|seen| seen.check == check);
    same.then(|| Run::of(&world))
}

fn shrunk(setup: &Setup, most: u64) -> (Run, SmallerRun) {
    let mut world = World::recorded(setup, false);
    let checks = CheckOptions::default();
    let report = raftwerk_lab::run_world(&mut world, STEPS, &checks);
    let violation = report.violation.expect("this storm fails");
    let whole = Run::of(&world);
    let shrunk = shrink(&whole, most, &|run| again(run, violation.check));
    (whole, shrunk.expect("what happened happens again"))
}

/// The word of a run, opened as the page does, ends in the same state as the run.
fn opens(run: &Run) {
    let read = Run::from_word(&run.to_word()).expect("a word is read");
    assert_eq!(&read, run);
    let claim = run.claim.as_ref().expect("it fails");
    let history = History::of_run(&read);
    assert_eq!(
        (history.position(), history.hash()),
        (claim.event, claim.hash)
    );
    // Violations found by the final check of everything are not visible before.
    if let Some(seen) = history.world().violation() {
        let claimed = (claim.check.as_str(), &claim.detail);
        assert_eq!((seen.check, &seen.detail), claimed);
    } else {
        assert_eq!(history.position(), history.end());
    }
    let second = again(&read, &claim.check).expect("it fails again");
    assert_eq!(second.claim, run.claim);
}

#[test]
fn what_was_done_by_dice_can_be_done_by_hand() {
    let (mut faults, mut asked) = (0, 0);
    for seed in 0..60 {
        let mut world = World::recorded(&Setup::storm(seed), false);
        let checks = CheckOptions::default();
        let report = raftwerk_lab::run_world(&mut world, 3_000, &checks);
        assert_eq!(report.violation, None);
        let run = Run::of(&world);
        let mut same = World::recorded(&run.setup, false);
        let second = replay(&mut same, &run, &checks);
        let counts = |report: &raftwerk_lab::Report| {
            let counts = report.counts;
            (
                counts.elections,
                counts.commits,
                counts.answered,
                counts.unknown,
            )
        };
        assert_eq!(counts(&second), counts(&report), "seed {seed}");
        assert_eq!(second.time, report.time, "seed {seed}");
        // Only interventions that no node would accept are skipped.
        let mut done = same.journal().iter().peekable();
        for act in &run.acts {
            let asks = matches!(
                act.what,
                Intervention::Transfer { .. } | Intervention::Reconfigure { .. }
            );
            let fires = matches!(act.what, Intervention::TimeOut(_));
            let stalls = matches!(
                act.what,
                Intervention::StallDisk(_) | Intervention::ResumeDisk(_)
            );
            let fails = matches!(act.what, Intervention::FailDisk(_));
            let may_go = asks || fires || stalls || fails;
            let same = done.next_if_eq(&act).is_some();
            assert!(same || may_go, "seed {seed}: {act:?} {:?}", done.peek());
        }
        assert_eq!(done.next(), None, "seed {seed}");
        // The same as a history, including the interventions of the healing.
        let history = History::of_run(&Run::of(&same));
        assert_eq!(history.hash(), same.hash(), "seed {seed}");
        let is_ask = |what: &Intervention| matches!(what, Intervention::Ask { .. });
        let asks = run.acts.iter().filter(|act| is_ask(&act.what)).count();
        (faults, asked) = (faults + run.acts.len() - asks, asked + asks);
    }
    assert!(faults > 500 && asked > 1_000, "{faults} {asked}");
}

#[test]
fn a_storm_on_lying_disks_becomes_small() {
    let mut setup = Setup::storm(4);
    setup.disk.lies = 8;
    let (whole, SmallerRun { run, tries }) = shrunk(&setup, 600);
    assert!(tries <= 600);
    assert!(whole.deeds() > 20, "{}", whole.deeds());
    assert!(run.deeds() <= 8, "{:?}", run.acts);
    opens(&run);
}

#[cfg(feature = "sabotage")]
mod broken_rules {
    use super::*;
    use raftwerk_lab::sabotage::Mutant;

    #[test]
    fn broken_rules_become_a_handful_of_interventions() {
        for (rule, most) in [
            ("e4-pre-vote", 3),
            ("e1-vote", 3),
            ("d1-ack-early", 3),
            ("r23-boot-commits", 12),
        ] {
            let mutant = Mutant::named(rule).expect("it is in the manifest");
            let setup = |seed| mutant.setup(seed).expect("a single group").1;
            let fails = |seed: &u64| {
                let mut world = raftwerk_sim::World::new(&setup(*seed));
                let report = raftwerk_lab::run_world(&mut world, STEPS, &CheckOptions::default());
                report.violation.is_some()
            };
            let seed = (0..50).find(fails).expect("some seed shows it");
            let (whole, SmallerRun { run, tries }) = shrunk(&setup(seed), 600);
            let label = format!(
                "{rule}: {} of {} in {tries}",
                run.acts.len(),
                whole.acts.len()
            );
            println!("{label}: {:?}", run.claim);
            run.acts
                .iter()
                .for_each(|act| println!("  {} {}", act.at, act.what));
            assert!(run.acts.len() <= most, "{label}: {:?}", run.acts);
            opens(&run);
        }
    }
}
