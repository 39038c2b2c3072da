//! Tests a full disk, a failing disk, and restarting from a snapshot.

use super::harness::{start, view};
use super::*;
use raftwerk_core::{ClusterId, EntryBody};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_disk::snapshots::boot::{self, Lookup};
use raftwerk_disk::wal::{MAIN, Sizes, Wal};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::record::{FORMAT, FileIdentity};
use std::assert_matches;

/// A node with a full disk rejects client writes, serves reads and takes a snapshot. It accepts
/// writes again once there is space.
#[test]
fn d7_a_node_without_space_refuses_writes_and_serves_reads() {
    let harness = start();
    harness.put("1");
    harness
        .inbox
        .push_event(PriorityEvent::Disk(DiskReport::LowSpace(true)));
    assert_matches!(harness.put("2"), WriteOutcome::NoSpace);
    // Reads still work. The empty store had revision 1, and only the first put has added one.
    assert_eq!(harness.get().revision, 2);
    let deadline = std::time::Instant::now() + Duration::from_secs(20);
    while view(&harness).snapshot.is_none() {
        assert!(std::time::Instant::now() < deadline, "no snapshot");
        std::thread::sleep(Duration::from_millis(5));
    }
    harness
        .inbox
        .push_event(PriorityEvent::Disk(DiskReport::LowSpace(false)));
    assert_matches!(harness.put("3"), WriteOutcome::Applied { .. });
    harness.inbox.push_event(PriorityEvent::Stop);
    harness.end().expect("a clean shutdown");
}

/// After a failed write, the disk state is unknown: the node acknowledges nothing more and stops.
#[test]
fn disk_failure_stops_the_node() {
    let harness = start();
    harness.put("1");
    let progress = harness.inbox.progress();
    assert_eq!(progress.written(), progress.synced());
    // The next file operation fails with the message "the test wants this call to fail".
    harness.files.fail_after(0);
    assert_matches!(harness.put("2"), WriteOutcome::Unknown);
    assert!(progress.written() > progress.synced());
    let end = harness.end();
    assert_matches!(&end, Err(NodeError::Disk(reason)) if reason.contains("wants this call"));
}

/// Loading the snapshot and replaying the rest of the log reproduces the store.
#[test]
fn restart_from_snapshot_restores_the_store() {
    let harness = start();
    for value in 0..200 {
        assert_matches!(
            harness.put(&value.to_string()),
            WriteOutcome::Applied { .. }
        );
    }
    let before = view(&harness);
    // The snapshot is written in the background.
    let deadline = std::time::Instant::now() + Duration::from_secs(20);
    while view(&harness).snapshot.is_none() {
        assert!(std::time::Instant::now() < deadline, "no snapshot");
        std::thread::sleep(Duration::from_millis(5));
    }
    let files = harness.files.clone();
    let snapshot_dir = harness.snapshot_dir.clone();
    harness.inbox.push_event(PriorityEvent::Stop);
    harness.end().expect("a clean shutdown");
    // Recover as a restart would: open the WAL, load the snapshot, and apply the later entries.
    let file_identity = FileIdentity {
        format: FORMAT,
        cluster: ClusterId(1),
        node: NodeId(1),
    };
    let (log, _) = Wal::open(files, file_identity, Sizes::default()).expect("the WAL opens");
    let (found, corrupt_snapshots) =
        boot::find(&snapshot_dir, log.group(MAIN)).expect("the snapshot is readable");
    let Lookup::Snapshot(meta, mut store) = found else {
        panic!("{found:?}");
    };
    assert!(corrupt_snapshots.is_empty());
    // The test configuration takes a snapshot after 50 entries.
    assert!(meta.last.index >= Index(50));
    for entry in &log.group(MAIN).entries {
        if entry.id.index > meta.last.index
            && let EntryBody::Command(bytes) = &entry.body
        {
            let timestamp = 0;
            store.apply(entry.id.index.0, timestamp, bytes);
        }
    }
    assert_eq!(store.revision(), before.store.revision);
    // The test has put the values 0 to 199.
    let item = store.get(b"x").expect("the key exists");
    assert_eq!((&*item.value, item.version), (&b"199"[..], 200));
}
