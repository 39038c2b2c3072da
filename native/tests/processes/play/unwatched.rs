//! Without a viewer, the supervisor receives only what its recording needs.

use super::supervisor::Supervisor;
use crate::common::wait_for;
use raftwerk_channels::limits::ELECTION_ITEMS;
use raftwerk_core::trace::Kind;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::ClusterRecording;
use raftwerk_wire::view::{NodeView, SHOWN_ENTRIES, SHOWN_KEYS};

/// All reports that the supervisor has kept, oldest first, including the messages.
async fn recording(play: &Supervisor) -> Vec<Report> {
    let response = play.client().get("/v1/past?max_age_ms=600000").await;
    let recording: ClusterRecording = serde_json::from_slice(&response.body).unwrap();
    let reports = recording.items.into_iter().filter_map(|it| match it.item {
        SupervisorEvent::Node(report) => Some(*report),
        _ => None,
    });
    reports.collect()
}

fn last_view(reports: &[Report], node: u64) -> Option<&NodeView> {
    reports.iter().rev().find_map(|report| match &report.kind {
        ReportKind::View(view) if report.node == node => Some(&**view),
        _ => None,
    })
}

/// Writes a key, and waits until the supervisor has a state of `node` that has applied the write.
/// Returns the write's log index.
async fn put_and_record(play: &Supervisor, node: u64, key: &str, value: &str) -> u64 {
    play.cli_ok(&["put", key, value]);
    let index = async || {
        let reports = recording(play).await;
        let view = last_view(&reports, node)?;
        let text = format!("put {key}={value}");
        let entry = view.log.entries.iter().find(|entry| entry.text == text)?;
        (entry.index <= view.applied).then_some(entry.index)
    };
    wait_for("the write is recorded", async || index().await.is_some()).await;
    index().await.unwrap()
}

fn has_trace_of_write(reports: &[Report], written: u64) -> bool {
    reports.iter().any(|report| {
        matches!(&report.kind, ReportKind::Event(view)
            if matches!(view.event.kind, Kind::Committed { to, .. } if to.0 >= written))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_traced_only_while_someone_watches() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 1);
    let (leader, _) = play.wait_for_leader_from_term(0).await;
    // Use up the items that are recorded after an election. A write has several.
    for _ in 0..ELECTION_ITEMS {
        assert_eq!(play.client().put("/v1/kv/k", "v").await.status, 200);
    }
    let unwatched = put_and_record(&play, leader, "unwatched", "1").await;
    assert!(!has_trace_of_write(&recording(&play).await, unwatched));

    let mut attempt = 0;
    let mut is_write_traced = async || {
        attempt += 1;
        let index = put_and_record(&play, leader, "later", &attempt.to_string()).await;
        has_trace_of_write(&recording(&play).await, index)
    };
    let viewer = play.client().websocket("/v1/observe").await;
    wait_for("the stream is full", async || is_write_traced().await).await;
    drop(viewer);
    wait_for("the stream is thin", async || !is_write_traced().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unwatched_failover_is_recorded_with_the_killed_leader() {
    let dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(dir.path(), 3);
    for key in 0..SHOWN_ENTRIES {
        play.cli_ok(&["put", &format!("key{key}"), "v"]);
    }
    let (killed, term) = play.wait_for_leader_from_term(0).await;
    put_and_record(&play, killed, "password", "hunter2").await;
    let last_write = put_and_record(&play, killed, "password", "changed").await;
    play.fault("crash", killed).await;
    let (winner, term) = play.wait_for_leader_from_term(term + 1).await;
    wait_for("the election is recorded", async || {
        let reports = recording(&play).await;
        let was_received = |sender: &Report, sent: u64| {
            reports.iter().any(|report| {
                matches!(report.kind, ReportKind::Received { serial, from, boot }
                    if (serial, from, boot) == (sent, sender.node, sender.boot))
            })
        };
        let is_delivered = |kind: &&str| {
            reports.iter().any(|report| {
                matches!(&report.kind, ReportKind::Sent { serial, content, .. }
                    if content.kind == *kind && content.term == term && was_received(report, *serial))
            })
        };
        ["Vote", "VoteReply", "Append"].iter().all(is_delivered)
            && last_view(&reports, winner).is_some_and(|view| view.term >= term)
    })
    .await;

    let reports = recording(&play).await;
    let view = last_view(&reports, killed).unwrap();
    assert!(view.applied >= last_write);
    let indexes = view.log.entries.iter().map(|entry| entry.index);
    assert!(indexes.eq(view.log.last + 1 - SHOWN_ENTRIES as u64..=view.log.last));
    assert_eq!(view.store.items.len(), SHOWN_KEYS);
    assert!(format!("{view:?}").contains("hunter2"));

    // The killed node never learns of the compaction.
    play.cli_ok(&["put", "after", "1"]);
    assert_eq!(play.client().post("/v1/compact", "").await.status, 200);
    wait_for("the value is hidden", async || {
        !format!("{:?}", recording(&play).await).contains("hunter2")
    })
    .await;
}
