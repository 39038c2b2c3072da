//! The WAL thread on an in-memory file system.

use super::*;
use crate::wal::faulty::MemFiles;
use crate::wal::{MAIN, Sizes};
use raftwerk_core::{ClusterId, Entries, HardState, Term};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::record::{FORMAT, FileIdentity, Replica};
use std::assert_matches;
use std::sync::Mutex;

const RANGE: GroupId = GroupId(7);
const NO_RESERVE: u64 = 0;

const SIZES: Sizes = Sizes {
    segment: u64::MAX,
    growth: 0,
    block: 8,
};

/// Opens a WAL with `main` and one range.
fn open(files: &MemFiles) -> Wal<MemFiles> {
    let owner = FileIdentity {
        format: FORMAT,
        cluster: ClusterId(1),
        node: NodeId(1),
    };
    let (mut wal, _) = Wal::open(files.clone(), owner, SIZES).unwrap();
    let replica = Replica {
        id: ReplicaId(1),
        destroyed: false,
    };
    let created = wal.set_replica(RANGE, replica, Vec::new());
    created.unwrap();
    wal
}

/// A write with this sequence number, which sets the term to the same number.
fn write(seq: u64) -> Write {
    Write {
        seq: WriteSeq(seq),
        install: None,
        hard_state: Some(HardState {
            term: Term(seq),
            vote: None,
        }),
        cut_from: None,
        append: Entries::default(),
        trim_to: None,
        must_sync: true,
    }
}

fn queue(
    flusher: &Flusher<MemFiles>,
    group: GroupId,
) -> (GroupQueue<MemFiles>, Receiver<DiskReport>) {
    let (reports, received) = channel();
    let report = move |report| drop(reports.send(report));
    (flusher.queue(group, |_| Ok(None), report), received)
}

fn next(reports: &Receiver<DiskReport>) -> DiskReport {
    let report = reports.recv_timeout(Duration::from_secs(30));
    report.expect("a report")
}

#[test]
fn queued_writes_of_all_groups_share_one_sync() {
    let files = MemFiles::default();
    let gate = Arc::new(Mutex::new(()));
    let wal = open(&files);
    let (batch_sender, batch_sizes) = channel();
    let calls = files.calls();
    let held = gate.lock().unwrap();
    let thread_gate = Arc::clone(&gate);
    // The sync callback blocks on `gate`, which pauses the thread after its first batch.
    let flusher = Flusher::start(wal, NO_RESERVE, move |_, writes| {
        batch_sender.send(writes).unwrap();
        drop(thread_gate.lock());
    });
    let (main, main_reports) = queue(&flusher, MAIN);
    let (range, range_reports) = queue(&flusher, RANGE);
    main.write(write(1));
    assert_eq!(batch_sizes.recv(), Ok(1));
    // These writes accumulate while the thread is paused.
    (2..=40).for_each(|seq| main.write(write(seq)));
    (1..=5).for_each(|seq| range.write(write(seq)));
    drop(held);
    assert_matches!(next(&main_reports), DiskReport::Synced(WriteSeq(1)));
    assert_matches!(next(&main_reports), DiskReport::Synced(WriteSeq(40)));
    assert_matches!(next(&range_reports), DiskReport::Synced(WriteSeq(5)));
    drop((flusher, main, range));
    let calls = files.calls() - calls;
    assert_eq!(calls, 2 * 3, "write, sync and watermark, twice");
    let wal = open(&files);
    // Each write has set its group's term to its sequence number.
    let terms = [MAIN, RANGE].map(|group| wal.group(group).hard_state.term);
    assert_eq!(terms, [Term(40), Term(5)]);
}

/// A full disk is reported after the write that needed the reserve. Freed space is reported even
/// without further writes.
#[test]
fn d7_every_group_is_told_about_disk_space() {
    let files = MemFiles::default();
    let wal = open(&files);
    // The reserve is created only if twice its size is free.
    let reserve_bytes = 1_000;
    files.set_space(Some(files.used() + 2 * reserve_bytes));
    let flusher = Flusher::start(wal, reserve_bytes, |_, _| ());
    let (main, reports) = queue(&flusher, MAIN);
    main.write(write(1));
    assert_matches!(next(&reports), DiskReport::Synced(WriteSeq(1)));
    // The disk fills up, so the next write uses the reserve.
    files.set_space(Some(files.used()));
    main.write(write(2));
    assert_matches!(next(&reports), DiskReport::Synced(WriteSeq(2)));
    assert_matches!(next(&reports), DiskReport::LowSpace(true));
    // A group that starts later is told too.
    let (_range, range_reports) = queue(&flusher, RANGE);
    assert_matches!(next(&range_reports), DiskReport::LowSpace(true));
    main.write(write(3));
    assert_matches!(next(&reports), DiskReport::Synced(WriteSeq(3)));
    // Space is freed.
    files.set_space(None);
    assert_matches!(next(&reports), DiskReport::LowSpace(false));
    assert_matches!(next(&range_reports), DiskReport::LowSpace(false));
    main.write(write(4));
    assert_matches!(next(&reports), DiskReport::Synced(WriteSeq(4)));
}

#[test]
fn failure_is_reported_to_every_group_and_not_retried() {
    let files = MemFiles::default();
    let wal = open(&files);
    // The write succeeds, and the fsync after it fails.
    files.fail_after(1);
    let flusher = Flusher::start(wal, NO_RESERVE, |_, _| ());
    let (main, main_reports) = queue(&flusher, MAIN);
    let (_range, range_reports) = queue(&flusher, RANGE);
    main.write(write(1));
    let failed = next(&main_reports);
    assert_matches!(
        &failed, DiskReport::Failed { seq: WriteSeq(1), error } if error.contains("sync")
    );
    assert_matches!(next(&range_reports), DiskReport::Failed { .. });
    let calls = files.calls();
    main.write(write(2));
    assert!(main_reports.recv().is_err(), "the thread has ended");
    assert_matches!(flusher.call(|_| Ok(())), Err(WalError::Closed));
    assert_eq!(
        files.calls(),
        calls,
        "nothing may be written after a failure"
    );
}
