//! Legal variants pass, and each bug is attributed to the right rule.

use crate::model::Model;
use crate::quirks::Quirk::{self, *};
use crate::quirks::{ADVISORIES, BUGS, OPTIONAL_BUGS, VARIANTS};
use raftwerk_check::{
    Case, Failure, Options, Outcome, Processes, Report, Rule, Scenario, Stage, Status, check,
};
use raftwerk_core::rng::Rng;
use std::path::Path;

pub fn run(quirks: &[Quirk], options: &Options) -> Outcome {
    check(&mut Model::new(quirks), options, &mut |_, _| {})
}

pub fn report(outcome: Outcome, options: &Options) -> Report {
    // The model runs in this process, so the report gets an empty command.
    Report::new(outcome, options, Processes::new(&[], None, &false.into()))
}

pub fn only(cases: impl IntoIterator<Item = Case>) -> Options {
    Options {
        cases: cases.into_iter().collect(),
        ..Options::default()
    }
}

fn broken_rule(outcome: &Outcome) -> Option<&'static str> {
    Some(outcome.failed()?.failure.rule()?.name())
}

/// Sets of quirks that are all correct Raft: each legal quirk alone, then none, all of them, and a
/// random subset.
fn legal_designs(rng: &mut Rng) -> Vec<Vec<Quirk>> {
    let all = Vec::from_iter(
        VARIANTS
            .iter()
            .copied()
            .chain(ADVISORIES.iter().map(|(quirk, _)| *quirk)),
    );
    let subset = all.iter().copied().filter(|_| rng.below(2) == 0).collect();
    let mut designs = Vec::from_iter(all.iter().map(|quirk| vec![*quirk]));
    designs.extend([Vec::new(), all, subset]);
    designs
}

/// Asserts that no correct design fails. Runs each with the seeds `0..seeds`, on the cases that
/// `select` chooses for the seed.
fn assert_no_false_alarms(seeds: u64, select: impl Fn(u64) -> Vec<Case>) {
    let mut rng = Rng::new(0);
    let mut false_alarms = 0;
    for seed in 0..seeds {
        for quirks in legal_designs(&mut rng) {
            let options = Options {
                seed: Some(seed),
                // Use `--strict`, unless the design is expected to get a warning.
                strict: quirks.iter().all(|quirk| VARIANTS.contains(quirk)),
                ..only(select(seed))
            };
            let outcome = run(&quirks, &options);
            if outcome.failed().is_some() {
                println!("{quirks:?}\n{}", report(outcome, &options));
                false_alarms += 1;
            }
        }
    }
    assert_eq!(false_alarms, 0);
}

/// Gives every legal design `runs` runs, spread over `stages`.
fn assert_stages_pass(stages: &[Stage], runs: u64) {
    assert_no_false_alarms(runs, |seed| {
        vec![Case::Stage(stages[seed as usize % stages.len()])]
    });
}

fn all_scenarios() -> Vec<Case> {
    Vec::from_iter(Scenario::ALL.iter().copied().map(Case::Scenario))
}

fn assert_scenarios_pass(seeds: u64) {
    assert_no_false_alarms(seeds, |_| all_scenarios());
}

/// The stages that consecutive seeds cycle through. The cluster size cycles every four seeds, so an
/// odd length lets every stage run with every size.
const DEFAULT_MIX: [Stage; 7] = {
    use Stage::*;
    [
        Faults,
        Restarts,
        Election,
        Faults,
        Restarts,
        Replication,
        Restarts,
    ]
};
const OPTIONAL_MIX: [Stage; 5] = {
    use Stage::*;
    [Snapshots, Retries, SnapshotRetries, SingleNode, Snapshots]
};

#[test]
fn legal_variants_pass_the_default_stages() {
    // 56 runs cover each of the mix's 7 entries with every cluster size.
    assert_stages_pass(&DEFAULT_MIX, 56);
}

#[test]
fn legal_variants_pass_the_optional_stages() {
    assert_stages_pass(&OPTIONAL_MIX, 40);
}

#[test]
fn legal_variants_pass_the_scenarios() {
    assert_scenarios_pass(4);
}

#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn legal_variants_pass_a_thousand_runs() {
    assert_stages_pass(&DEFAULT_MIX, 1_000);
}

#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn legal_variants_pass_a_thousand_optional_runs() {
    assert_stages_pass(&OPTIONAL_MIX, 1_000);
}

#[test]
#[ignore = "run by `cargo xtask test checker-all`"]
fn legal_variants_pass_many_scenario_runs() {
    assert_scenarios_pass(40);
}

#[test]
fn a_leader_may_append_send_and_step_down_in_one_step() {
    let options = Options {
        runs: Some(20),
        ..only([Case::Stage(Stage::Faults)])
    };
    assert_eq!(
        broken_rule(&run(&[AppendsOnHeartbeat, CheckQuorum], &options)),
        None
    );
}

/// No legal design may keep a scenario from reaching the situation that it tests.
#[test]
fn legal_variants_reach_every_scenario() {
    let mut unreached = Vec::new();
    // Each variant alone, then plain Raft, then a typical production design.
    let combinations: [&[Quirk]; 2] = [&[], &[PreVote, StickyLeader, CheckQuorum, NoOp]];
    for quirks in VARIANTS.chunks(1).chain(combinations) {
        for (case, status) in run(quirks, &only(all_scenarios())).results {
            if !matches!(status, Status::Passed { .. }) {
                unreached.push(format!("{quirks:?}: {}", Report::line(case, &status)));
            }
        }
    }
    assert!(unreached.is_empty(), "{unreached:#?}");
}

/// A design with a warning or a safe deviation passes by default, and fails with `--strict`.
#[test]
fn advisories_fail_only_with_strict() {
    for &(quirk, advisory) in ADVISORIES {
        let options = Options {
            runs: Some(4),
            ..Options::default()
        };
        let outcome = run(&[quirk], &options);
        assert_eq!(broken_rule(&outcome), None, "{quirk:?}");
        assert_eq!(Vec::from_iter(outcome.advisories.keys()), [&advisory]);
        let heading = if advisory.is_warning() {
            "Warning"
        } else {
            "Safe, but not Figure 2"
        };
        assert!(report(outcome, &options).to_string().contains(heading));

        let strict = Options {
            strict: true,
            ..options
        };
        let outcome = run(&[quirk], &strict);
        assert_eq!(
            broken_rule(&outcome),
            Some(advisory.rule().name()),
            "{quirk:?}"
        );
        assert!(
            report(outcome, &strict)
                .to_string()
                .contains("--strict --open")
        );
    }
}

/// Each bug is blamed on its rule. Shrunk runs have a median of at most 10 steps, and none has
/// more than 40.
#[test]
fn each_bug_breaks_its_rule_and_shrinks() {
    let mut lengths = Vec::new();
    let mut wrong_verdicts = Vec::new();
    for &(bug, expected) in BUGS {
        let outcome = run(&[bug], &Options::default());
        if broken_rule(&outcome) != Some(expected) {
            wrong_verdicts.push((bug, broken_rule(&outcome)));
        }
        if let Some(run) = outcome.failed() {
            assert!(!run.flaky, "{bug:?}");
            // A liveness failure is not shrunk.
            if matches!(&run.failure, Failure::Rule(violation) if !violation.liveness) {
                lengths.push(run.steps());
            }
        }
        println!("{bug:?}: {}", report(outcome, &Options::default()));
    }
    assert_eq!(wrong_verdicts, []);
    lengths.sort_unstable();
    let median_steps = lengths[lengths.len() / 2];
    assert!(median_steps <= 10, "{lengths:?}");
    assert!(lengths.iter().all(|steps| *steps <= 40), "{lengths:?}");
}

#[test]
fn optional_stages_find_their_bugs() {
    let mut wrong_verdicts = Vec::new();
    for &(bug, stage, expected) in OPTIONAL_BUGS {
        let outcome = run(&[bug], &only(stage.cases()));
        if broken_rule(&outcome) != Some(expected) {
            wrong_verdicts.push((bug, broken_rule(&outcome)));
        }
        println!("{bug:?}: {}", report(outcome, &Options::default()));
    }
    assert_eq!(wrong_verdicts, []);
}

#[test]
fn the_default_check_needs_no_optional_feature() {
    let bugs = Vec::from_iter(OPTIONAL_BUGS.iter().map(|(bug, ..)| *bug));
    let outcome = run(
        &bugs,
        &Options {
            runs: Some(4),
            ..Options::default()
        },
    );
    assert_eq!(broken_rule(&outcome), None);
}

/// Each row names a scenario, a bug with the variants that it needs, and the rule that must fail.
const SCENARIO_BUGS: &[(&str, &[Quirk], &str)] = &[
    ("split-vote", &[VotesTwice], "RequestVote 2"),
    ("duplicate-vote", &[CountsDuplicateVotes], "Candidates 2"),
    ("old-term-vote", &[CountsOldVotes], "Candidates 2"),
    ("old-term-vote", &[KeepsOldVotes], "Candidates 2"),
    ("late-candidate", &[ClearsVoteOnAppend], "State"),
    ("old-leader", &[CandidateYieldsToOldLeader], "Candidates 3"),
    (
        "election-restriction",
        &[ComparesLogsByLength],
        "RequestVote 2",
    ),
    ("figure-7", &[IgnoresPrevTerm], "AppendEntries 2"),
    ("figure-8", &[CommitsOldTerms], "Leaders 4"),
    ("figure-8", &[CommitsOldTerms, NoOp, Batching], "Leaders 4"),
    ("long-divergence", &[NeverTruncates], "AppendEntries 3"),
    (
        "lagging-follower",
        &[AcceptsHeartbeatsUnchecked],
        "AppendEntries 2",
    ),
    ("reordered-appends", &[AlwaysTruncates], "AppendEntries 3"),
    ("stale-suffix-ack", &[AcknowledgesWholeLog], "Match index"),
    (
        "stale-suffix-ack",
        &[AcknowledgesWholeLog, NoMatchIndexField],
        "Leaders 4",
    ),
    (
        "stale-suffix-commit",
        &[CommitsUpToOwnLength, OneEntryPerRequest, EmptyHeartbeats],
        "AppendEntries 5",
    ),
    (
        "old-term-ack",
        &[CountsOldAcknowledgmentsWithinLog],
        "Leaders 4",
    ),
    ("old-term-ack", &[KeepsMatchIndex], "Leaders 4"),
    (
        "old-term-ack",
        &[CountsOldAcknowledgmentsInSequence],
        "Leaders 4",
    ),
    ("old-term-read", &[ReadIndexCountsOldTerms], "Fresh reads"),
    ("delayed-ack", &[MatchesOwnLength], "Leaders 4"),
    ("minority-ack", &[HalfIsMajority], "Candidates 2"),
    ("repeated-rejection", &[NeverLowersNextIndex], "Leaders 3"),
    ("overwritten-write", &[KeepsPendingRequests], "Leaders 2"),
    (
        "deposed-leader-read",
        &[ReadIndexCountsDuplicates],
        "Fresh reads",
    ),
    (
        "delayed-heartbeat-read",
        &[ReadIndexCountsOldResponses],
        "Fresh reads",
    ),
    ("new-leader-read", &[ReadIndexBeforeCommit], "Fresh reads"),
    (
        "vote-after-restart",
        &[VoteSavedOnlyWithTerm],
        "Persistent state",
    ),
    (
        "log-after-restart",
        &[LogSavedOnlyIfResized],
        "Persistent state",
    ),
    ("full-restart", &[LogNotSaved], "Persistent state"),
    (
        "stale-suffix-resend",
        &[BacksUpOnOldRejection, AcknowledgesWholeLogWithEntries],
        "Match index",
    ),
    (
        "stale-suffix-resend",
        &[
            BacksUpOnOldRejection,
            AcknowledgesWholeLogWithEntries,
            NoMatchIndexField,
        ],
        "Leaders 4",
    ),
    (
        "stale-suffix-partial",
        &[CommitsUpToOwnLength, Batching, FastBacktracking],
        "AppendEntries 5",
    ),
    (
        "stale-suffix-partial",
        &[
            AcknowledgesWholeLogWithEntries,
            NoMatchIndexField,
            OneEntryPerRequest,
            FastBacktracking,
            NoOp,
        ],
        "Leaders 4",
    ),
    (
        "retry-after-failover",
        &[OnlyLeaderKeepsSessions],
        "Exactly once",
    ),
    (
        "uncommitted-retry",
        &[DeduplicatesWhenAppending],
        "Exactly once",
    ),
    ("late-snapshot", &[LateSnapshotRollsBack], "Fresh reads"),
    ("snapshot-of-prefix", &[InstallSkipsData], "Fresh reads"),
    (
        "late-snapshot-response",
        &[CreditsCurrentSnapshot],
        "Leaders 3",
    ),
    (
        "late-snapshot-response",
        &[SilentOnOldSnapshot],
        "Leaders 3",
    ),
    (
        "old-term-snapshot",
        &[AcknowledgesRejectedSnapshot],
        "Leaders 3",
    ),
    ("compacted-prev-entry", &[RejectsCompactedPrev], "Leaders 3"),
    (
        "snapshot-of-prefix",
        &[InstallDiscardsLog],
        "InstallSnapshot",
    ),
    (
        "conflicting-snapshot",
        &[InstallKeepsConflicts],
        "InstallSnapshot",
    ),
    (
        "conflicting-snapshot",
        &[InstallSkipsNextEntry],
        "Fresh reads",
    ),
    (
        "stale-suffix-snapshot",
        &[BacksUpOnOldRejection, AcknowledgesLogAfterSnapshot],
        "Leaders 4",
    ),
    (
        "restart-after-install",
        &[SnapshotDataNotRestored],
        "Fresh reads",
    ),
    (
        "restart-after-install",
        &[SnapshotDataNotSavedAgain],
        "Fresh reads",
    ),
    ("relayed-snapshot", &[InstalledDataNotKept], "Fresh reads"),
    (
        "retry-late-snapshot",
        &[LateSnapshotRollsBackSessions],
        "Exactly once",
    ),
    (
        "retry-after-install",
        &[SnapshotOmitsSessions],
        "Exactly once",
    ),
    (
        "retry-relayed-snapshot",
        &[SnapshotOmitsSessions],
        "Exactly once",
    ),
];

pub fn scenario(name: &str) -> Options {
    only([Case::Scenario(Scenario::named(name).unwrap())])
}

#[test]
fn each_scenario_finds_its_bug() {
    let mut missed = Vec::new();
    for &(name, quirks, expected) in SCENARIO_BUGS {
        let rule = broken_rule(&run(quirks, &scenario(name)));
        if rule != Some(expected) {
            missed.push((name, quirks, rule));
        }
    }
    assert!(missed.is_empty(), "{missed:?}");
    for scenario in Scenario::ALL {
        assert!(
            SCENARIO_BUGS
                .iter()
                .any(|(name, ..)| *name == scenario.name),
            "{}",
            scenario.name
        );
    }
}

/// Scenarios must find the bugs that random runs tend to miss, whichever legal variant the buggy
/// program also uses.
#[test]
fn scenarios_find_rare_bugs_in_other_designs() {
    let bugs: [(&str, &[Quirk]); 6] = [
        (
            "stale-suffix-resend",
            &[
                BacksUpOnOldRejection,
                AcknowledgesWholeLogWithEntries,
                NoMatchIndexField,
            ],
        ),
        ("late-snapshot", &[LateSnapshotRollsBack]),
        ("late-snapshot-response", &[CreditsCurrentSnapshot]),
        (
            "stale-suffix-ack",
            &[AcknowledgesWholeLog, NoMatchIndexField],
        ),
        ("delayed-heartbeat-read", &[ReadIndexCountsOldResponses]),
        ("old-term-ack", &[CountsOldAcknowledgmentsWithinLog]),
    ];
    let mut missed = Vec::new();
    for (name, bug) in bugs {
        for &variant in VARIANTS {
            // Some legal variants make the bug impossible to trigger, so there is nothing to find.
            let is_harmless = match name {
                // Every request carries the no-op, which overwrites the stale suffix.
                "stale-suffix-ack" | "stale-suffix-resend" => {
                    matches!(variant, NoOp | RejectsUntilNoOpCommits)
                }
                // The follower's own snapshot is always newer than the late one.
                "late-snapshot" => variant == CompactsUnprompted,
                // The new leader's log cannot grow to the old index before its no-op commits.
                "old-term-ack" => variant == RejectsUntilNoOpCommits,
                _ => false,
            };
            if !is_harmless
                && run(&[bug, &[variant]].concat(), &scenario(name))
                    .failed()
                    .is_none()
            {
                missed.push((name, variant));
            }
        }
    }
    assert_eq!(missed, []);
}

/// Running only the failing seed again gives the same report, for a stage and for a scenario.
#[test]
fn a_seed_reproduces_the_report() {
    for selection in [Options::default(), scenario("figure-8")] {
        let first = run(&[CommitsOldTerms], &selection);
        let failed = first.failed().unwrap();
        let options = Options {
            seed: Some(failed.seed),
            ..only([failed.case])
        };
        let second = run(&[CommitsOldTerms], &options);
        let [first, second] = [first, second].map(|outcome| report(outcome, &options).json());
        for field in [
            "rule",
            "detail",
            "original_steps",
            "steps",
            "states",
            "watch",
        ] {
            assert_eq!(first["failure"][field], second["failure"][field]);
        }
    }
}

#[test]
fn allowing_a_rule_exposes_the_safety_violation() {
    // Each case is a bug, the rules to skip, and the safety property that then fails.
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
    for (bug, names, safety_rule) in cases {
        let allowed = names
            .iter()
            .flat_map(|name| Rule::matching(name).unwrap())
            .collect();
        let options = Options {
            allowed,
            ..Options::default()
        };
        let outcome = run(&[bug], &options);
        assert_eq!(
            broken_rule(&outcome),
            Some(safety_rule.name()),
            "{bug:?}\n{}",
            report(outcome, &options)
        );
    }
    let unknown = Rule::matching("Leaders 5").unwrap_err();
    assert!(unknown.to_string().contains("Leaders 4"));
}

#[test]
fn rules_have_lessons_and_everything_is_documented() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let manual = std::fs::read_to_string(root.join("docs/reference/check.md")).unwrap();
    for rule in Rule::ALL {
        // A lesson is a URL query. `lesson=X` opens scenarios/X.json, and `break=X` rules/X.json.
        let file = rule
            .lesson()
            .replace("lesson=", "scenarios/")
            .replace("break=", "rules/");
        assert!(root.join(format!("static/{file}.json")).exists(), "{file}");
        assert!(manual.contains(&format!("| {} |", rule.name())), "{rule:?}");
    }
    let cases = Case::defaults()
        .into_iter()
        .chain(Stage::OPTIONAL.into_iter().flat_map(Stage::cases));
    for name in cases
        .map(Case::name)
        .chain(ADVISORIES.iter().map(|(_, advisory)| advisory.name()))
    {
        assert!(manual.contains(&format!("| `{name}` |")), "{name}");
    }
}
