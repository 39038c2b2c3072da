//! Legal variants pass, and each bug is attributed to the right rule.

use crate::model::Model;
use crate::quirks::Quirk::{self, *};
use crate::quirks::{BUGS, VARIANTS};
use raftwerk_check::{Failure, Options, Outcome, Processes, Report, Rule, Stage, check};
use raftwerk_core::rng::Rng;
use std::path::Path;

fn run(quirks: &[Quirk], options: &Options) -> Outcome {
    check(&mut Model::new(quirks), options, &mut |_, _| {})
}

fn report(outcome: Outcome) -> Report {
    Report::new(
        outcome,
        &Options::default(),
        Processes::new(&[], None, &false.into()),
    )
}

/// Runs plain Raft, each variant, all of them and a random subset, `runs` times each.
fn sweep(runs: u64) {
    use Stage::*;
    let mut rng = Rng::new(0);
    let stages = [
        Faults,
        Restarts,
        Election,
        Faults,
        Restarts,
        Replication,
        Restarts,
    ];
    for (seed, stage) in (0..runs).zip(stages.into_iter().cycle()) {
        let options = Options {
            stage: Some(stage),
            seed: Some(seed),
            ..Options::default()
        };
        let subset = Vec::from_iter(VARIANTS.iter().copied().filter(|_| rng.below(2) == 0));
        for quirks in VARIANTS.chunks(1).chain([&[], VARIANTS, &subset]) {
            let outcome = run(quirks, &options);
            assert!(outcome.failed.is_none(), "{quirks:?}\n{}", report(outcome));
        }
    }
}

#[test]
fn legal_variants_pass() {
    sweep(56);
}

#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn legal_variants_pass_a_thousand_runs() {
    sweep(1_000);
}

#[test]
fn each_bug_breaks_its_rule_and_shrinks() {
    let (mut lengths, mut wrong) = (Vec::new(), Vec::new());
    for &(bug, expected) in BUGS {
        let outcome = run(&[bug], &Options::default());
        let verdict = outcome.failed.as_ref().and_then(|run| run.failure.rule());
        if verdict.map(Rule::name) != Some(expected) {
            wrong.push((bug, verdict));
        }
        if let Some(run) = &outcome.failed {
            assert!(!run.flaky, "{bug:?}");
            if matches!(&run.failure, Failure::Rule(violation) if !violation.liveness) {
                lengths.push(run.steps());
            }
        }
        println!("{bug:?}: {}", report(outcome));
    }
    assert_eq!(wrong, []);
    lengths.sort_unstable();
    println!("steps after shrinking: {lengths:?}");
    assert!(lengths[lengths.len() / 2] <= 10);
    assert!(lengths.iter().all(|steps| *steps <= 40));
}

#[test]
fn a_seed_reproduces_the_report() {
    let first = run(&[CommitsOldTerms], &Options::default());
    let failed = first.failed.as_ref().unwrap();
    let options = Options {
        stage: Some(failed.stage),
        seed: Some(failed.seed),
        ..Options::default()
    };
    let second = run(&[CommitsOldTerms], &options);
    let [first, second] = [first, second].map(|outcome| report(outcome).json());
    for field in ["rule", "detail", "original_steps", "steps", "states"] {
        assert_eq!(first["failure"][field], second["failure"][field]);
    }
}

#[test]
fn allowing_a_rule_shows_the_harm() {
    let cases: [(Quirk, &[&str], Rule); 4] = [
        (
            VotesTwice,
            &["Figure 2, RequestVote 2"],
            Rule::ElectionSafety,
        ),
        (
            SkipsLogComparison,
            &["requestvote"],
            Rule::LeaderCompleteness,
        ),
        (
            IgnoresPrevTerm,
            &["append-entries-2", "State Machine Safety"],
            Rule::LogMatching,
        ),
        (
            SkipsLogComparison,
            &["Figure 2", "Leader Completeness", "Fresh reads"],
            Rule::StateMachineSafety,
        ),
    ];
    for (bug, names, harm) in cases {
        let allowed = names
            .iter()
            .flat_map(|name| Rule::matching(name).unwrap())
            .collect();
        let outcome = run(
            &[bug],
            &Options {
                allowed,
                ..Options::default()
            },
        );
        let rule = outcome.failed.as_ref().and_then(|run| run.failure.rule());
        assert_eq!(rule, Some(harm), "{bug:?}\n{}", report(outcome));
    }
    assert!(
        Rule::matching("Leaders 5")
            .unwrap_err()
            .contains("Leaders 4")
    );
}

#[test]
fn every_rule_has_a_lesson_and_is_documented() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manual = std::fs::read_to_string(root.join("docs/reference/check.md")).unwrap();
    for rule in Rule::ALL {
        let file = rule
            .lesson()
            .replace("lesson=", "scenarios/")
            .replace("break=", "rules/");
        assert!(root.join(format!("static/{file}.json")).exists(), "{file}");
        assert!(manual.contains(&format!("| {} |", rule.name())), "{rule:?}");
    }
}
