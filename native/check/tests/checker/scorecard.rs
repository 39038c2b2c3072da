//! The per-case results, as text and as JSON.

use crate::quirks::Quirk::*;
use crate::verdicts::{only, report, run};
use raftwerk_check::{Case, Options, Report, Scenario};
use serde_json::{Value, json};

fn entry<'a>(json: &'a Value, scenario: &str) -> &'a Value {
    let mut entries = json["scenarios"].as_array().unwrap().iter();
    entries.find(|entry| entry["scenario"] == scenario).unwrap()
}

#[test]
fn keep_going_gives_every_case_a_result() {
    let options = Options {
        runs: Some(4),
        keep_going: true,
        ..Options::default()
    };
    let report = report(run(&[LogNotSaved], &options), &options);
    let json = report.json();
    assert_eq!(report.exit_code(), 1);
    let stages = json["stages"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(stages.iter().map(|stage| &stage["passed"])),
        [true, true, true, false]
    );
    assert_eq!(
        json["scenarios"].as_array().unwrap().len(),
        Case::scenarios().count()
    );
    assert_eq!(entry(&json, "figure-8")["result"], "passed");
    let failed = entry(&json, "full-restart");
    assert_eq!(failed["rule"], "Persistent state");
    assert!(
        failed["watch"]
            .as_str()
            .unwrap()
            .contains("--scenario full-restart --seed 0")
    );
    assert_eq!(json["failure"]["stage"], "restarts");
    assert_eq!(json["not_run"], json!([]));
    assert!(
        report
            .to_string()
            .contains("optional; add --with snapshots")
    );
}

#[test]
fn the_first_failure_stops_a_normal_check() {
    let options = Options::default();
    let json = report(run(&[NoSelfVote], &options), &options).json();
    assert_eq!(json["stages"].as_array().unwrap().len(), 1);
    assert_eq!(json["scenarios"], json!([]));
    assert_eq!(json["not_run"][0], "replication");
}

#[test]
fn an_unreached_scenario_neither_passes_nor_fails() {
    // A leader that always sends its whole log is never rejected.
    let options = only([Case::Scenario(
        Scenario::named("repeated-rejection").unwrap(),
    )]);
    let outcome = run(&[SendsWholeLog], &options);
    let (case, status) = &outcome.results[0];
    assert!(Report::line(*case, status).contains("not reached: S2 sent no request"));
    let report = report(outcome, &options);
    assert_eq!(report.exit_code(), 0);
    assert!(report.to_string().contains("neither passed nor failed"));
    let json = report.json();
    assert_eq!(json["scenarios"][0]["result"], "not_reached");
    assert_eq!(json["scenarios"][0]["passed"], false);
}
