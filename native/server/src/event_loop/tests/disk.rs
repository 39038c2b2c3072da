//! Tests a full disk, a failing disk, and restarting from a snapshot.

use super::harness::{start, view};
use super::*;
use raftwerk_core::{ClusterId, EntryBody};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_disk::snapshots::boot::{self, Lookup};
use raftwerk_disk::wal::{MAIN, Sizes, Wal};
use raftwerk_wire::record::{FORMAT, FileIdentity};

/// A node with a full disk rejects client writes, serves reads and takes a snapshot. It accepts
/// writes again once there is space.
#[test]
fn d7_a_node_without_space_refuses_writes_and_serves_reads() {
    let rig = start();
    rig.put("1");
    rig.inbox
        .push_event(PriorityEvent::Disk(DiskReport::LowSpace(true)));
    assert!(matches!(rig.put("2"), WriteOutcome::NoSpace));
    assert_eq!(rig.get().revision, 2);
    let deadline = std::time::Instant::now() + Duration::from_secs(20);
    while view(&rig).snapshot.is_none() {
        assert!(std::time::Instant::now() < deadline, "no snapshot");
        std::thread::sleep(Duration::from_millis(5));
    }
    rig.inbox
        .push_event(PriorityEvent::Disk(DiskReport::LowSpace(false)));
    assert!(matches!(rig.put("3"), WriteOutcome::Applied { .. }));
    rig.inbox.push_event(PriorityEvent::Stop);
    rig.end().expect("a clean shutdown");
}

/// After a failed write, the disk state is unknown: the node acknowledges nothing more and stops.
#[test]
fn disk_failure_stops_the_node() {
    let rig = start();
    rig.put("1");
    let progress = rig.inbox.progress();
    assert_eq!(progress.written(), progress.synced());
    rig.files.fail_after(0);
    assert!(matches!(rig.put("2"), WriteOutcome::Unknown));
    assert!(progress.written() > progress.synced());
    let end = rig.end();
    assert!(
        matches!(&end, Err(NodeError::Disk(reason)) if reason.contains("wants this call")),
        "{end:?}"
    );
}

/// Loading the snapshot and replaying the rest of the log reproduces the store.
#[test]
fn restart_from_snapshot_restores_the_store() {
    let rig = start();
    for value in 0..200 {
        assert!(matches!(
            rig.put(&value.to_string()),
            WriteOutcome::Applied { .. }
        ));
    }
    let before = view(&rig);
    // The snapshot is written in the background.
    let deadline = std::time::Instant::now() + Duration::from_secs(20);
    while view(&rig).snapshot.is_none() {
        assert!(std::time::Instant::now() < deadline, "no snapshot");
        std::thread::sleep(Duration::from_millis(5));
    }
    let files = rig.files.clone();
    let folder = rig.folder.clone();
    rig.inbox.push_event(PriorityEvent::Stop);
    rig.end().expect("a clean shutdown");
    let opening = FileIdentity {
        format: FORMAT,
        cluster: ClusterId(1),
        node: NodeId(1),
    };
    let (log, _) = Wal::open(files, opening, Sizes::default()).expect("the WAL opens");
    let (found, damaged) = boot::find(&folder, log.group(MAIN)).expect("the snapshot is readable");
    let Lookup::Snapshot(meta, mut store) = found else {
        panic!("{found:?}");
    };
    assert!(damaged.is_empty() && meta.last.index >= Index(50));
    for entry in &log.group(MAIN).entries {
        if entry.id.index > meta.last.index
            && let EntryBody::Command(bytes) = &entry.body
        {
            store.apply(entry.id.index.0, 0, bytes);
        }
    }
    assert_eq!(store.revision(), before.store.revision);
    let item = store.get(b"x").expect("the key exists");
    assert_eq!((&*item.value, item.version), (&b"199"[..], 200));
}
