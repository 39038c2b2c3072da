//! A report's advice, lesson and recording fit the evidence.

use crate::quirks::Quirk::{self, *};
use crate::verdicts::{only, report, run, scenario};
use raftwerk_check::protocol::Role;
use raftwerk_check::{Case, Options, Stage};
use raftwerk_wire::observe::{ReportKind, SupervisorEvent};
use raftwerk_wire::recording::ClusterRecording;
use std::path::Path;

const READ_PATH_ADVICE: &str = "send reads through the log";

/// Each row is a scenario, a bug with its variants, part of the advice, and the lesson.
const EXPLANATIONS: &[(&str, &[Quirk], &str, &str)] = &[
    (
        "deposed-leader-read",
        &[ReadsLocally],
        READ_PATH_ADVICE,
        "break=l4-no-round",
    ),
    (
        "restart-after-install",
        &[SnapshotDataNotRestored],
        "load that snapshot's data",
        "lesson=slow-follower",
    ),
    (
        "restart-after-install",
        &[SnapshotDataNotRestored, ReadIndex, NoOp],
        "load that snapshot's data",
        "lesson=slow-follower",
    ),
    (
        "conflicting-snapshot",
        &[InstallSkipsNextEntry],
        "is applied next",
        "lesson=slow-follower",
    ),
    (
        "conflicting-snapshot",
        &[InstallKeepsConflicts],
        "yours [snapshot(index 1, term 2) 1]",
        "lesson=conflicting-snapshot",
    ),
    (
        "late-snapshot",
        &[LateSnapshotRollsBack],
        "must not roll back the state machine",
        "lesson=slow-follower",
    ),
    (
        "late-snapshot-response",
        &[CreditsCurrentSnapshot],
        "the snapshot that was sent",
        "lesson=slow-follower",
    ),
    (
        "late-snapshot-response",
        &[CreditsCurrentSnapshot, RetriesOnHeartbeat],
        "the snapshot that was sent",
        "lesson=slow-follower",
    ),
    (
        "old-term-snapshot",
        &[AcknowledgesRejectedSnapshot],
        "a snapshot from an earlier term",
        "lesson=slow-follower",
    ),
    (
        "retry-after-install",
        &[SnapshotOmitsSessions],
        "Copy the state machine deeply",
        "break=s11-no-sessions",
    ),
    (
        "late-snapshot-response",
        &[SilentOnOldSnapshot],
        "Respond even to a snapshot",
        "lesson=slow-follower",
    ),
    (
        "compacted-prev-entry",
        &[RejectsCompactedPrev],
        "a lower nextIndex cannot help",
        "lesson=slow-follower",
    ),
    (
        "retry-after-failover",
        &[OnlyLeaderKeepsSessions],
        "was applied twice",
        "break=c1-no-sessions",
    ),
    (
        "retry-after-install",
        &[SnapshotOmitsSessions],
        "was applied twice",
        "break=s11-no-sessions",
    ),
];

#[test]
fn advice_and_lesson_point_at_the_bug() {
    let static_files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../static");
    for &(name, quirks, advice, lesson) in EXPLANATIONS {
        let options = scenario(name);
        let report = report(run(quirks, &options), &options);
        let text = report.to_string();
        assert!(text.contains(advice), "{quirks:?}: {text}");
        assert!(text.contains(&format!("?{lesson} ")), "{quirks:?}: {text}");
        assert_eq!(
            text.contains(READ_PATH_ADVICE),
            advice == READ_PATH_ADVICE,
            "{quirks:?}: {text}"
        );
        let file = lesson
            .replace("lesson=", "scenarios/")
            .replace("break=", "rules/");
        assert!(static_files.join(file + ".json").exists(), "{lesson}");
    }
}

/// The number that follows `prefix` in a report.
fn number_after(text: &str, prefix: &str) -> Option<usize> {
    let (_, rest) = text.split_once(prefix)?;
    rest.split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// The listed step whose number follows `prefix` in a report.
fn cited_step<'a>(text: &'a str, prefix: &str) -> &'a str {
    let start = format!("{:>3}  ", number_after(text, prefix).expect(text));
    text.lines()
        .find(|line| line.starts_with(&start))
        .expect(text)
}

#[test]
fn a_stale_read_expects_the_value_of_the_missed_write() {
    let mut compared = 0;
    for seed in 0..60 {
        let options = Options {
            seed: Some(seed),
            ..only([Case::Stage(Stage::Snapshots)])
        };
        let text = report(run(&[SnapshotDataNotRestored], &options), &options).to_string();
        if let Some(missed) = number_after(&text, ", a write of ") {
            assert_eq!(number_after(&text, ": expected "), Some(missed), "{text}");
            compared += 1;
        }
    }
    assert!(compared > 0);
}

#[test]
fn lost_state_points_at_the_last_save() {
    for (bug, advice) in [
        (SavesDefaultsOnInit, "before you send `save`"),
        (VoteSavedOnlyWithTerm, "Send `save` in every step"),
        (VoteNotSaved, "does not restore all three"),
    ] {
        let options = only(Stage::Restarts.cases());
        let text = report(run(&[bug], &options), &options).to_string();
        assert!(text.contains(advice), "{text}");
        let step = cited_step(&text, "last `save` was in step ");
        assert_eq!(
            step.contains("restarts"),
            bug == SavesDefaultsOnInit,
            "{text}"
        );
    }
}

#[test]
fn an_overwritten_write_points_at_both_steps() {
    let options = scenario("overwritten-write");
    let text = report(run(&[KeepsPendingRequests], &options), &options).to_string();
    assert!(
        cited_step(&text, "appended it in step ").contains("appends"),
        "{text}"
    );
    assert!(
        cited_step(&text, "overwritten in step ").contains("accepts"),
        "{text}"
    );
    assert!(
        text.contains("`msg_id`") && !text.contains("malformed"),
        "{text}"
    );
}

/// The skipped entry is the request that the progress check waits for.
#[test]
fn a_missing_response_points_at_the_entry_after_the_snapshot() {
    let options = only([Case::Stage(Stage::Snapshots)]);
    let text = report(run(&[InstallSkipsNextEntry], &options), &options).to_string();
    assert!(
        text.contains("no `write_ok`") && text.contains("the first entry after"),
        "{text}"
    );
}

#[test]
fn a_recording_shows_snapshots_and_reads() {
    let options = scenario("restart-after-install");
    let mut report = report(run(&[SnapshotDataNotRestored], &options), &options);
    let directory = tempfile::tempdir().unwrap();
    let recording: ClusterRecording =
        serde_json::from_slice(&report.save(directory.path()).unwrap()).unwrap();
    let views = recording.items.iter().filter_map(|item| match &item.item {
        SupervisorEvent::Node(report) => match &report.kind {
            ReportKind::View(view) => Some(view),
            _ => None,
        },
        _ => None,
    });
    let leader = views.rev().find(|view| view.role == Role::Leader).unwrap();
    let snapshot = leader.snapshot.unwrap();
    assert_eq!(leader.first, snapshot.last + 1);
    assert_eq!(leader.log.entries[0].index, leader.first);
    assert!(leader.log.entries.last().unwrap().text.starts_with("read "));
}
