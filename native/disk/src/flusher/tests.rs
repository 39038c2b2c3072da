//! The log thread on a file system in memory.

use super::*;
use crate::wal::faulty::MemFiles;
use crate::wal::{MAIN, Sizes};
use raftwerk_core::{ClusterId, Entries, HardState, NodeId, Term};
use raftwerk_wire::record::{FORMAT, Opening, Replica};
use std::sync::Mutex;

const RANGE: u32 = 7;

const SIZES: Sizes = Sizes {
    segment: u64::MAX,
    growth: 0,
    block: 8,
};

/// A log with `main` and one range.
fn open(files: &MemFiles) -> Wal<MemFiles> {
    let opening = Opening {
        format: FORMAT,
        cluster: ClusterId(1),
        node: NodeId(1),
    };
    let (mut wal, _) = Wal::open(files.clone(), opening, SIZES).expect("a good log");
    let replica = Replica {
        id: 1,
        destroyed: false,
    };
    let made = wal.set_replica(RANGE, replica, Vec::new());
    made.expect("no fault");
    wal
}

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

fn queue(flusher: &Flusher<MemFiles>, group: u32) -> (GroupQueue<MemFiles>, Receiver<DiskReport>) {
    let (reports, received) = channel();
    let report = move |report| drop(reports.send(report));
    (flusher.queue(group, |_| Ok(()), report), received)
}

fn next(reports: &Receiver<DiskReport>) -> DiskReport {
    let report = reports.recv_timeout(Duration::from_secs(30));
    report.expect("a report")
}

#[test]
fn what_waits_shares_one_sync_whatever_its_group() {
    let (files, gate) = (MemFiles::default(), Arc::new(Mutex::new(())));
    let (wal, (stands, standing)) = (open(&files), channel());
    let calls = files.calls();
    let (held, in_thread) = (gate.lock().expect("free"), Arc::clone(&gate));
    let flusher = Flusher::start(wal, 0, move |_, writes| {
        stands.send(writes).expect("the test listens");
        drop(in_thread.lock());
    });
    let ((main, of_main), (range, of_range)) = (queue(&flusher, MAIN), queue(&flusher, RANGE));
    main.write(write(1));
    assert_eq!(standing.recv(), Ok(1));
    // The thread stands after its sync; all of these collect.
    (2..=40).for_each(|seq| main.write(write(seq)));
    (1..=5).for_each(|seq| range.write(write(seq)));
    drop(held);
    assert!(matches!(next(&of_main), DiskReport::Synced(WriteSeq(1))));
    assert!(matches!(next(&of_main), DiskReport::Synced(WriteSeq(40))));
    assert!(matches!(next(&of_range), DiskReport::Synced(WriteSeq(5))));
    drop((flusher, main, range));
    let calls = files.calls() - calls;
    assert_eq!(calls, 2 * 3, "write, sync and watermark, twice");
    let wal = open(&files);
    let terms = [MAIN, RANGE].map(|group| wal.group(group).hard_state.term);
    assert_eq!(terms, [Term(40), Term(5)]);
}

/// Trap D7: a full disk is reported, after the write that needed the reserve; and that there is space
/// again, without anything being written.
#[test]
fn d7_every_group_learns_of_a_full_disk_and_when_there_is_space_again() {
    let files = MemFiles::default();
    let wal = open(&files);
    files.set_space(Some(files.used() + 2_000));
    let flusher = Flusher::start(wal, 1_000, |_, _| ());
    let (main, reports) = queue(&flusher, MAIN);
    main.write(write(1));
    assert!(matches!(next(&reports), DiskReport::Synced(WriteSeq(1))));
    files.set_space(Some(files.used()));
    main.write(write(2));
    assert!(matches!(next(&reports), DiskReport::Synced(WriteSeq(2))));
    assert!(matches!(next(&reports), DiskReport::Low(true)));
    let (_range, of_range) = queue(&flusher, RANGE);
    assert!(matches!(next(&of_range), DiskReport::Low(true)));
    main.write(write(3));
    assert!(matches!(next(&reports), DiskReport::Synced(WriteSeq(3))));
    files.set_space(None);
    assert!(matches!(next(&reports), DiskReport::Low(false)));
    assert!(matches!(next(&of_range), DiskReport::Low(false)));
    main.write(write(4));
    assert!(matches!(next(&reports), DiskReport::Synced(WriteSeq(4))));
}

#[test]
fn a_failure_is_reported_to_every_group_and_nothing_is_tried_again() {
    let files = MemFiles::default();
    let wal = open(&files);
    files.fail_after(1);
    let flusher = Flusher::start(wal, 0, |_, _| ());
    let ((main, of_main), (_range, of_range)) = (queue(&flusher, MAIN), queue(&flusher, RANGE));
    main.write(write(1));
    let failed = next(&of_main);
    assert!(
        matches!(&failed, DiskReport::Failed { seq: WriteSeq(1), why } if why.contains("sync"))
    );
    assert!(matches!(next(&of_range), DiskReport::Failed { .. }));
    let calls = files.calls();
    main.write(write(2));
    assert!(of_main.recv().is_err(), "the thread has ended");
    assert!(matches!(flusher.call(|_| Ok(())), Err(WalError::Ended)));
    assert_eq!(files.calls(), calls, "nothing was written any more");
}
