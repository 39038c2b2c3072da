//! Tests the `mutation` binary: its output, its exit status, and that a surviving mutant fails it.

#![cfg(feature = "mutants")]

use crate::late_pre_vote;
use raftwerk_core::Rule;
use raftwerk_lab::explore::{Scope, explore, scopes};
use raftwerk_lab::runner::Script;
use raftwerk_sim::{CoreMutant, Run};
use std::process::{Command, Output};

fn run_binary(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_mutation"))
        .args(args)
        .output()
        .expect("the binary runs")
}

/// The JSON object that `--json` prints as the last line. Its `rules` has one row per mutant.
fn json_summary(output: &Output) -> serde_json::Value {
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().last().expect("the output is not empty");
    serde_json::from_str(line).expect("the last line is JSON")
}

#[test]
fn a_mutant_is_caught_and_the_last_line_is_json() {
    let output = run_binary(&["--only", "e4-pre-vote", "--json"]);
    assert!(output.status.success());
    let summary = json_summary(&output);
    // `switches` is the number of mutants.
    assert_eq!(summary["switches"], 1);
    assert_eq!(summary["killed"], 1);
    assert_eq!(summary["survivors"], 0);
    assert_eq!(summary["rules"][0]["caught_by"], "Elected by a majority");
}

#[test]
fn json_output_keeps_the_legacy_check_names() {
    let summary = json_summary(&run_binary(&["--only", "c1-no-sessions", "--json"]));
    for field in ["caught_by", "harm"] {
        assert_eq!(summary["rules"][0][field], "Session answers identical");
    }
}

/// The printed link includes the mutant, so it reproduces the failure.
#[test]
fn a_link_opens_the_run_with_its_mutant() {
    let output = run_binary(&["--only", "e4-pre-vote"]);
    let text = String::from_utf8(output.stdout).unwrap();
    let line = "  +        if granted && matches!(self.state, State::Candidate { .. }) {";
    assert!(text.lines().any(|printed| printed == line), "{text}");
    let link = text
        .lines()
        .find_map(|line| line.trim().strip_prefix("see it: "));
    let run = Run::from_token(link.expect("there is a link")).unwrap();
    let description = run
        .setup
        .describe_mutant()
        .expect("the link names its mutant");
    assert!(
        description.starts_with("A rule is switched off on S"),
        "{description}"
    );
    // A `claim` is the violation that the link promises to reproduce.
    let claim = run.claim.clone().expect("the link records its violation");
    assert_eq!(claim.check, "Elected by a majority");
    let replayed = Script::of_run(&run)
        .without("trace")
        .run()
        .playground_run()
        .unwrap();
    assert_eq!(replayed.claim, Some(claim));
    // The same actions pass without the mutant.
    let mut unmutated = run.clone();
    unmutated.setup.core_mutant = None;
    assert_eq!(Script::of_run(&unmutated).run().failure(), None);
}

#[test]
fn surviving_mutant_fails_the_run() {
    // One seed is too few to catch this mutant, so it survives.
    let run_one_seed = |mutant: &str| run_binary(&["--max-seeds", "1", "--json", "--only", mutant]);
    let output = run_one_seed("r8-too-large");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(json_summary(&output)["survivors"], 1);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("r8-too-large: not caught by"));
    // In contrast, one seed is enough for a mutant that the model checker (`explore`) catches. The
    // report then names the model checker's scenario (scope) and check instead of a seed.
    let output = run_one_seed("m10-speaks");
    assert!(output.status.success());
    let summary = json_summary(&output);
    assert_eq!(
        (&summary["killed"], &summary["survivors"]),
        (&1.into(), &0.into())
    );
    let row = &summary["rules"][0];
    assert_eq!(row["caught_by"], "explore, lost-disk: ElectionSafety");
    assert_eq!(
        (&row["scope"], &row["scope_check"]),
        (&"lost-disk".into(), &"ElectionSafety".into())
    );
    assert!(row["scope_steps"].as_u64().unwrap() > 0 && row["seed"].is_null());
}

/// `--control` runs the simulations without any mutant.
#[test]
fn the_control_run_finds_nothing() {
    let output = run_binary(&["--control", "--max-seeds", "2", "--steps", "2000", "--json"]);
    assert!(output.status.success());
    assert_eq!(json_summary(&output)["violations"], 0);
}

#[test]
fn invalid_arguments_are_reported() {
    for (args, text) in [
        (vec!["--only", "e99"], "no such mutant"),
        (
            vec!["--max-seeds", "0"],
            "invalid value '0' for '--max-seeds",
        ),
        (vec!["--sedes", "4"], "unexpected argument '--sedes'"),
        (vec!["--profile", "none"], "no mutant has this profile"),
        (vec!["--check", "--update"], "cannot be used with"),
    ] {
        let output = run_binary(&args);
        assert_eq!(output.status.code(), Some(2));
        assert!(String::from_utf8(output.stderr).unwrap().contains(text));
    }
}

/// With the mutant, the `late_pre_vote` schedule violates both the quiet period and lease exclusivity.
#[test]
fn voting_and_then_campaigning_creates_two_leases() {
    let mut setup = late_pre_vote::setup();
    let rule = Rule::L9Campaigns;
    let all_nodes = u16::MAX;
    setup.core_mutant = Some(CoreMutant {
        rule,
        nodes: all_nodes,
    });
    let failed = late_pre_vote::play(&setup).main().failed_checks();
    // "Silence kept" is the name of the quiet period check.
    for check in ["Silence kept", "One lease at a time"] {
        assert!(failed.contains(&check), "{check} holds; broken: {failed:?}");
    }
}

/// Trace validation on a random walk finds a bug beyond the search limit: a leader that commits too
/// early (paper 5.4.2). `--check` covers the mutants that the search itself finds.
#[test]
fn trace_validation_catches_a_mutant_on_a_random_walk() {
    let scope = scopes().into_iter().find(|scope| scope.name == "old-terms");
    let scope = Scope {
        walks: 500,
        ..scope
            .expect("the scope exists")
            .with_mutant(Rule::R13OldTerm)
    };
    let violation = explore(&scope, 10, &mut |_| true).violation;
    let violation = violation.expect("a walk finds the violation");
    assert_eq!(violation.finding.check, "Refinement");
    assert!(violation.rejected.is_some());
}
