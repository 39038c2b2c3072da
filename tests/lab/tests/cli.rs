//! Tests the `sim` binary: its JSON output, exit status and argument errors.

use std::process::{Command, Output};

fn run_binary(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(args)
        .output()
        .expect("the binary runs")
}

/// Some fields keep their older names for compatibility. They count:
///
/// - `operations_ordered`: operations checked for linearizability
/// - `searches_cut_off`: inconclusive linearizability checks
/// - `seeds_refined` and `trace_events_judged`: runs and events checked by trace validation
#[test]
fn last_line_is_json() {
    let output = run_binary(&["--seeds", "4", "--steps", "3000", "--json"]);
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap();
    let last: serde_json::Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    assert_eq!(last["seeds"], 4);
    assert_eq!(last["violations"], 0);
    assert!(last["steps"].as_u64().unwrap() >= 12_000);
    assert!(last["steps_per_second"].as_u64().unwrap() > 0);
    assert!(last["commits"].as_u64().unwrap() > 0);
    assert!(last["acknowledged"].as_u64().unwrap() > 0);
    assert!(last["operations_ordered"].as_u64().unwrap() > 0);
    assert_eq!(last["searches_cut_off"], 0);
    assert_eq!(last["seeds_refined"], 4);
    assert!(last["trace_events_judged"].as_u64().unwrap() > 1_000);
}

/// `--refine 0` disables trace validation, so the count of validated runs (`seeds_refined`) is zero.
#[test]
fn one_seed_runs_alone() {
    let output = run_binary(&["--seed", "7", "--steps", "2000", "--refine", "0", "--json"]);
    let text = String::from_utf8(output.stdout).unwrap();
    let last: serde_json::Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    assert_eq!(last["seeds"], 1);
    assert_eq!(last["seeds_refined"], 0);
}

#[test]
fn zero_steps_are_rejected() {
    let output = run_binary(&["--seed", "7", "--steps", "0"]);
    assert_eq!(output.status.code(), Some(2));
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(message.contains("invalid value '0' for '--steps"));
}

#[test]
fn a_run_without_commits_fails() {
    let output = run_binary(&["--seed", "7", "--steps", "5"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        String::from_utf8(output.stdout)
            .unwrap()
            .contains("no run committed anything")
    );
}

#[test]
fn invalid_arguments_are_named() {
    for (args, message) in [
        (vec!["--sedes", "4"], "unexpected argument '--sedes'"),
        (vec!["--seeds"], "a value is required for '--seeds"),
        (vec!["--seeds", "many"], "invalid value 'many' for '--seeds"),
        (vec!["--profile", "calm"], "possible values: mixed, ranges"),
        (vec!["--duration", "soon"], "such as 90s"),
        (vec!["--script", "missing.sim"], "cannot read missing.sim"),
    ] {
        let output = run_binary(&args);
        assert_eq!(output.status.code(), Some(2));
        assert!(String::from_utf8(output.stderr).unwrap().contains(message));
    }
}

#[test]
fn a_timed_search_uses_fresh_seeds() {
    let run_and_get_first_seed = || {
        let output = run_binary(&["--profile", "log-gap", "--duration", "1s", "--seeds", "1"]);
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.starts_with("log-gap: 1 seeds from "), "{text}");
        // The text up to the first comma ends with the seed.
        text.split(',').next().unwrap().to_string()
    };
    let first = run_and_get_first_seed();
    let second = run_and_get_first_seed();
    assert_ne!(first, second);
}

#[test]
fn flags_select_profiles() {
    // Without a named profile, `ranges` and `classic` run. `--linearizability` does not change that.
    for (flags, profiles) in [
        ("--linearizability 0", vec!["ranges", "classic"]),
        ("--ranges 0 --migrations 1", vec!["migrations", "classic"]),
        ("--profile log-gap", vec!["log-gap"]),
    ] {
        let line = format!("--seed 7 --steps 2000 {flags}");
        let output = run_binary(&Vec::from_iter(line.split(' ')));
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{text}");
        // Each profile that has run prints a summary line, which starts with its name.
        let ran = text
            .lines()
            .filter_map(|line| line.split_once(": 1 seeds from 7"));
        assert_eq!(Vec::from_iter(ran.map(|(name, _)| name)), profiles);
    }
}

#[test]
fn a_script_reports_skipped_actions_and_unmet_expectations() {
    let out = env!("CARGO_TARGET_TMPDIR");
    let file = format!("{out}/unmet.sim");
    // There is no node 99, so the crash is skipped, and the expected `crash` counter stays at zero.
    std::fs::write(&file, "profile ranges\nat 50ms Crash 99\nexpect crash").unwrap();
    let output = run_binary(&["--script", &file, "--shrink", "--out", out]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stdout).unwrap();
    let end = "already in effect:\n    50.000 ms: Crash(99)\nthe script does not reach `crash`\n";
    assert!(text.ends_with(end), "{text}");
}
