//! Model checker tests: exhaustiveness, fault detection and command-line output.

use raftwerk_core::Body;
use raftwerk_lab::explore::{Budgets, Scope, Validation, broken_scopes, scopes};
use std::process::{Command, Output};

use crate::search::{scope_named, search};

/// With trace validation enabled, a rejected event is a violation with a shortest path. The reference machine
/// detects the host and network faults that make a node forget its vote or count a forged vote; other checks
/// detect the rest.
#[test]
fn rejected_trace_is_a_violation() {
    let violations = |validation| {
        let all = broken_scopes().into_iter();
        let all = all.map(|scope| Scope {
            validation,
            ..scope
        });
        let violations = all.map(|scope| {
            let violation = search(&scope, 200_000).violation.expect(scope.name);
            let steps = violation.path.len();
            let check = violation.finding.check;
            // The check named "Refinement" fails when the reference machine rejects an event. The path
            // is also replayed on fresh nodes, and that replay (`rejected`) must give the same message.
            let refinement_message = (check == "Refinement").then_some(violation.finding.detail);
            assert!(
                refinement_message.is_none() || refinement_message == violation.rejected,
                "{}",
                scope.name
            );
            (scope.name, check, steps)
        });
        violations.collect::<Vec<_>>()
    };
    let with_paths = violations(Validation::Paths);
    // Each scope, with the check that fails and the length of the shortest path.
    let expected = [
        ("promises-early", "PromisesAreDurable", 1),
        ("votes-twice", "Refinement", 2),
        ("forgets-vote", "Refinement", 2),
        ("keeps-later-writes", "Boots", 8),
        ("same-seed", "ReadCovers", 8),
        ("forges-votes", "Refinement", 3),
    ];
    assert_eq!(with_paths, expected);
    assert_eq!(violations(Validation::Steps), expected);
}

/// A scope that is small enough to exhaust repeatedly with different options.
fn two_candidates() -> Scope {
    Scope {
        max_term: 2,
        slow_disk: true,
        budgets: Budgets {
            election_timeouts: 2,
            ..Budgets::default()
        },
        drop_if: |body| matches!(body, Body::Append { .. }),
        ..Scope::new("small", "two candidates")
    }
}

/// Trace validation can be off, cover each step once, or cover every path to each state. All three
/// modes must find the same cluster states. Symmetry reduction must also reduce the number of paths.
#[test]
fn validating_every_path_does_not_change_the_states() {
    let small = two_candidates();
    let search = |validation, symmetric| {
        let scope = Scope {
            validation,
            symmetric,
            ..small.clone()
        };
        let report = search(&scope, 1_000_000);
        assert!(report.exhausted() && report.violation.is_none());
        report
    };
    let symmetric = true;
    let unvalidated = search(Validation::Nothing, symmetric);
    let each_step = search(Validation::Steps, symmetric);
    let every_path = search(Validation::Paths, symmetric);
    let without_symmetry = search(Validation::Paths, !symmetric);
    assert_eq!(
        (unvalidated.states, unvalidated.steps),
        (each_step.states, each_step.steps)
    );
    assert_eq!(
        (every_path.states, every_path.reached),
        (each_step.states, each_step.reached)
    );
    // The cheaper modes keep no reference machine states and no paths, respectively.
    assert_eq!(unvalidated.validated.machines, 0);
    assert_eq!(each_step.validated.paths_visited, 0);
    // Some states are reached on several paths, so validating every path takes more steps.
    assert!(
        every_path.validated.paths_visited > every_path.states
            && every_path.validated.steps > each_step.validated.steps
    );
    // Three nodes have six permutations, so symmetry reduction saves at most a factor of six.
    let reduced = every_path.validated.paths_visited;
    let all = without_symmetry.validated.paths_visited;
    assert!(
        5 * reduced < all && all <= 6 * reduced,
        "{reduced} of {all}"
    );
}

/// The path to every violation is also checked against the reference machine (the paper's rules). The
/// machine sees only the nodes' trace events, so it misses a host fault that leaves those events valid.
#[test]
fn the_path_to_a_violation_is_validated() {
    let rejected: Vec<(&str, Option<&str>)> = broken_scopes()
        .iter()
        .map(|scope| {
            let violation = search(scope, 200_000).violation.expect(scope.name);
            let reason = violation.rejected.as_deref();
            let rules = [
                "term and vote survive a crash once another node relies on them",
                "a counted vote was granted, and was on disk before it was sent",
            ];
            let rule = reason.map(|reason| rules.into_iter().find(|rule| reason.contains(rule)));
            (
                scope.name,
                rule.map(|rule| rule.expect("one of these rules")),
            )
        })
        .collect();
    // Each scope, with the rule that its path breaks, or `None` if the machine accepts the path.
    let expected = [
        ("promises-early", None),
        (
            "votes-twice",
            Some("term and vote survive a crash once another node relies on them"),
        ),
        (
            "forgets-vote",
            Some("term and vote survive a crash once another node relies on them"),
        ),
        ("keeps-later-writes", None),
        ("same-seed", None),
        (
            "forges-votes",
            Some("a counted vote was granted, and was on disk before it was sent"),
        ),
    ];
    assert_eq!(rejected, expected);
}

#[test]
fn state_limit_is_enforced() {
    let report = search(&scope_named("votes"), 1_000);
    assert!(!report.complete && !report.exhausted());
    assert!((1_000..1_100).contains(&report.states));
}

/// Each injected host or network fault is found on a shortest path.
#[test]
fn faulty_hosts_and_networks_are_detected() {
    // Each scope, with the check that fails and the length of the shortest path.
    let expected = [
        ("promises-early", "PromisesAreDurable", 1),
        ("votes-twice", "ElectionSafety", 7),
        ("forgets-vote", "ElectionSafety", 11),
        ("keeps-later-writes", "Boots", 8),
        ("same-seed", "ReadCovers", 8),
        ("forges-votes", "ElectionSafety", 9),
    ];
    let found: Vec<(&str, &str, usize)> = broken_scopes()
        .iter()
        .map(|scope| {
            let violation = search(scope, 200_000).violation.expect(scope.name);
            (scope.name, violation.finding.check, violation.path.len())
        })
        .collect();
    assert_eq!(found, expected);
}

/// Control: the same scopes pass without the injected fault.
#[test]
fn correct_hosts_pass() {
    for scope in broken_scopes() {
        let mut correct = Scope {
            fault: None,
            ..scope
        };
        correct.budgets.forgeries = 0;
        assert!(
            search(&correct, 20_000).violation.is_none(),
            "{}",
            correct.name
        );
    }
}

/// A reduced search finds the same as a full search, with symmetry reduction, reply pruning, or both.
#[test]
fn reductions_preserve_coverage() {
    let small = two_candidates();
    let search = |symmetric, prune_replies| {
        let scope = Scope {
            symmetric,
            prune_replies,
            ..small.clone()
        };
        let report = search(&scope, 1_000_000);
        assert!(report.exhausted() && report.violation.is_none());
        (report.states, report.reached)
    };
    // The arguments enable symmetry reduction and reply pruning.
    let (full, reached) = search(false, false);
    for (symmetric, prune_replies) in [(true, true), (true, false), (false, true)] {
        let (states, maxima) = search(symmetric, prune_replies);
        assert_eq!(maxima, reached);
        assert!(states < full, "{states} of {full}");
        // Three nodes have six permutations, so symmetry reduction alone saves at most that factor.
        assert!(prune_replies || full <= 6 * states, "{states} of {full}");
    }
}

/// Uses the `forgets-vote` scope, in which a crash loses a vote and a term gets two leaders.
#[test]
fn counterexample_explains_every_step() {
    let scope = broken_scopes()
        .into_iter()
        .find(|scope| scope.name == "forgets-vote")
        .expect("the scope exists");
    let message = search(&scope, 100_000)
        .violation
        .expect("the scope has a violation")
        .to_string();
    for expected in [
        "ElectionSafety: term 1 has two leaders, S1 and S3",
        "the path to it, 11 steps:",
        "   1. S1's election timer fires\n",
        "   3. arrives: Vote of term 1 from S1 to S2: last entry 0:1\n",
        "   6. S1 crashes and starts; 0 waiting writes survive\n",
        "S1 wins term 1 with the votes of S1 and S2. [P5.2]\n",
        "S3 wins term 1 with the votes of S1 and S3. [P5.2]\n",
    ] {
        assert!(message.contains(expected), "{expected:?} in\n{message}");
    }
}

fn run_binary(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_explore"))
        .args(args)
        .output()
        .expect("the binary runs")
}

fn last_line(output: &Output) -> serde_json::Value {
    let text = String::from_utf8(output.stdout.clone()).expect("the output is UTF-8");
    serde_json::from_str(text.lines().last().expect("the output is not empty"))
        .expect("the last line is JSON")
}

#[test]
fn last_line_is_json() {
    let output = run_binary(&[
        "--scope", "sticky", "--scope", "votes", "--states", "2000", "--json",
    ]);
    assert!(output.status.success());
    let last = last_line(&output);
    assert_eq!(last["violations"], 0);
    assert_eq!(last["scopes"].as_array().unwrap().len(), 2);
    assert_eq!(
        last["scopes"][0]["name"], "votes",
        "scopes keep their defined order"
    );
    assert_eq!(last["scopes"][0]["exhausted"], false);
    let text = String::from_utf8(output.stdout).expect("the output is UTF-8");
    let message = "votes: incomplete: stopped at the requested limit of 2000 states";
    assert!(text.contains(message), "a requested limit is reported");
    // The total covers both scopes, each with at least 2,000 states.
    assert!(last["states"].as_u64().unwrap() >= 4_000);
    // The `judged` fields hold the trace validation totals. A scope has 500 random walks by default.
    assert_eq!(last["scopes"][0]["judged"]["walks"], 500);
    assert!(last["judged"].as_u64().unwrap() > 20_000);
}

#[test]
fn broken_scope_passes_only_if_its_violation_is_found() {
    let output = run_binary(&["--broken", "--scope", "votes-twice", "--json"]);
    assert!(output.status.success(), "--broken expects a violation");
    let last = last_line(&output);
    assert_eq!(last["violations"], 1);
    assert_eq!(last["scopes"][0]["violation"]["check"], "ElectionSafety");
    let path = last["scopes"][0]["violation"]["path"].as_array().unwrap();
    assert_eq!(path.len(), 7);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("votes-twice: ElectionSafety: term 1 has two leaders"));
    let missed = run_binary(&["--broken", "--scope", "votes-twice", "--states", "10"]);
    assert_eq!(missed.status.code(), Some(1));
}

#[test]
fn an_inconclusive_search_is_a_failure() {
    let output = run_binary(&["--scope", "votes", "--states", "5"]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("votes: no node became leader"));
}

#[test]
fn scopes_are_listed_and_invalid_arguments_are_reported() {
    let listed = String::from_utf8(run_binary(&["--list"]).stdout).unwrap();
    for scope in scopes() {
        assert!(listed.contains(scope.name) && listed.contains(scope.about));
    }
    for (args, message) in [
        (vec!["--scopes"], "unexpected argument '--scopes'"),
        (vec!["--scope", "all"], "unknown scope all"),
        (vec!["--states", "0"], "invalid value '0' for '--states"),
        (
            vec!["--states", "many"],
            "invalid value 'many' for '--states",
        ),
        (vec!["--delays", "16"], "16 is not in 1..16"),
    ] {
        let output = run_binary(&args);
        assert_eq!(output.status.code(), Some(2));
        assert!(String::from_utf8(output.stderr).unwrap().contains(message));
    }
}
