//! Tests of writes, fsyncs and crash recovery.

use super::crash::{record_count, write_prefix};
use super::*;
use crate::base::rng::Purpose;
use crate::base::setup::{DiskModel, MILLION};
use proptest::prelude::*;
use raftwerk_core::{Entry, EntryBody, Term};
use std::collections::BTreeSet;

/// The ID of the trace event that caused a write, for tests that do not look at it.
const NO_CAUSE: u64 = 0;

const LOSES_UNSYNCED: DiskModel = DiskModel {
    sync_min: 0,
    sync_max: 0,
    keep_per_million: 0,
    tear_per_million: 0,
    reorder_per_million: 0,
    volatile_syncs: 0,
};
const TEARS_WRITES: DiskModel = DiskModel {
    keep_per_million: MILLION,
    tear_per_million: MILLION / 2,
    ..LOSES_UNSYNCED
};
const REORDERS_WRITES: DiskModel = DiskModel {
    reorder_per_million: MILLION,
    ..TEARS_WRITES
};

fn rng(seed: u64) -> Stream {
    Stream::new(seed, Purpose::Tear, 1)
}

fn noops(term: Term, indexes: impl Iterator<Item = u64>) -> Vec<Entry> {
    let noop = |index| Entry {
        id: LogId::new(term.0, index),
        body: EntryBody::Noop,
    };
    indexes.map(noop).collect()
}

/// A write that appends these entries, and sets currentTerm to its own sequence number.
fn append(seq: WriteSeq, entries: Vec<Entry>) -> Write {
    Write {
        seq,
        install: None,
        hard_state: Some(HardState {
            term: Term(seq.0),
            vote: None,
        }),
        cut_from: None,
        append: entries.into(),
        trim_to: None,
        must_sync: true,
    }
}

/// Like `append`, but first truncates the log from the index of the first new entry.
fn overwrite(seq: WriteSeq, entries: Vec<Entry>) -> Write {
    let cut_from = Some(entries[0].id.index);
    Write {
        cut_from,
        ..append(seq, entries)
    }
}

/// The first write is synced. The second, which would replace entry 2, is still syncing at the
/// crash.
#[test]
fn crash_loses_only_unsynced_writes() {
    let mut disk = Disk::default();
    disk.submit(append(WriteSeq(1), noops(Term(1), 1..=2)), NO_CAUSE);
    disk.start_sync();
    disk.submit(overwrite(WriteSeq(2), noops(Term(2), 2..=2)), NO_CAUSE);
    assert_eq!(
        disk.finish_sync().map(|synced| synced.seq),
        Some(WriteSeq(1))
    );
    disk.start_sync();
    disk.crash(&LOSES_UNSYNCED, &mut rng(1));
    let recovered = disk.open();
    assert_eq!(recovered.condition, Condition::Clean);
    assert_eq!(recovered.hard_state.term, Term(1));
    assert_eq!(
        recovered.entries.last().map(|entry| entry.id),
        Some(LogId::new(1, 2))
    );
    assert_eq!(disk.pending_count(), 0);
}

#[test]
fn pending_writes_share_one_fsync() {
    let mut disk = Disk::default();
    disk.submit(append(WriteSeq(1), noops(Term(1), 1..=2)), NO_CAUSE);
    // The ID of the trace event that issued write 2, which the result must report.
    let last_cause = 7;
    disk.submit(overwrite(WriteSeq(2), noops(Term(2), 2..=2)), last_cause);
    assert!(disk.wants_sync());
    disk.start_sync();
    let synced = disk.finish_sync().unwrap();
    assert_eq!((synced.seq, synced.cause), (WriteSeq(2), last_cause));
    assert_eq!(synced.truncated_from, Some(Index(2)));
    assert_eq!(disk.id_at(2), Some(LogId::new(2, 2)));
}

/// The term and the entry IDs, which are enough to tell the device states in these tests apart.
fn state(disk: &Disk) -> (u64, Vec<LogId>) {
    let ids = disk.device.entries.iter().map(|entry| entry.id).collect();
    (disk.device.hard_state.term.0, ids)
}

/// A disk with entries 1 to 3 synced, and three pending writes. The first appends entries 4 and 5,
/// the second replaces them with entries 4 to 6 of term 3, and the third only sets currentTerm.
fn disk_with_pending_writes() -> Disk {
    let mut disk = Disk::default();
    disk.submit(append(WriteSeq(1), noops(Term(1), 1..=3)), NO_CAUSE);
    disk.start_sync();
    disk.finish_sync();
    disk.submit(append(WriteSeq(2), noops(Term(1), 4..=5)), NO_CAUSE);
    disk.start_sync();
    disk.submit(overwrite(WriteSeq(3), noops(Term(3), 4..=6)), NO_CAUSE);
    disk.submit(append(WriteSeq(4), Vec::new()), NO_CAUSE);
    disk
}

/// Every state that the device can be in while those writes are persisted record by record.
fn prefix_states() -> BTreeSet<(u64, Vec<LogId>)> {
    let mut disk = disk_with_pending_writes();
    let mut states = BTreeSet::from([state(&disk)]);
    for (write, _) in std::mem::take(&mut disk.pending) {
        for kept in 1..=record_count(&write) {
            let mut partial = disk.clone();
            partial.device.perform(write_prefix(write.clone(), kept));
            states.insert(state(&partial));
        }
        disk.device.perform(write);
    }
    states
}

/// In whatever order the writes reach the device, a prefix of them is recovered.
#[test]
fn crash_leaves_a_prefix_of_the_writes() {
    let seeds = 2_000;
    assert_recovers_every_prefix(&TEARS_WRITES, seeds);
    assert_recovers_every_prefix(&REORDERS_WRITES, 4 * seeds);
}

/// Crashes the disk once per seed. Exactly the prefix states must occur, with clean and torn tails.
fn assert_recovers_every_prefix(model: &DiskModel, seeds: u64) {
    let mut seen = BTreeSet::new();
    let mut torn = 0;
    let mut clean = 0;
    for seed in 0..seeds {
        let mut disk = disk_with_pending_writes();
        disk.crash(model, &mut rng(seed));
        let after_crash = state(&disk);
        match disk.open().condition {
            Condition::TornTail { cut_at } => {
                torn += 1;
                let (_, entry_ids) = &after_crash;
                assert_eq!(cut_at.0, entry_ids.len() as u64 + 1);
            }
            condition => {
                clean += 1;
                assert_eq!(condition, Condition::Clean);
            }
        }
        assert_eq!(
            disk.open().condition,
            Condition::Clean,
            "a torn tail is reported only once"
        );
        assert_eq!((disk.pending_count(), disk.wants_sync()), (0, false));
        seen.insert(after_crash);
    }
    assert_eq!(seen, prefix_states());
    assert!(torn > 300 && clean > 300, "{torn} torn, {clean} clean");
}

/// A crash may persist any subset of the pending records, and this tries them all. Records after
/// the first gap are not recovered, even if intact, and do not reappear later.
#[test]
fn d3_entries_after_a_hole_are_discarded() {
    let all: Vec<Write> = disk_with_pending_writes()
        .pending
        .iter()
        .map(|(write, _)| write.clone())
        .collect();
    let count: u64 = all.iter().map(record_count).sum();
    let mut subsets_with_gap = 0;
    // Bit n of `subset` is set if record n has reached the device.
    for subset in 0..1_u64 << count {
        let persisted: Vec<bool> = (0..count).map(|record| subset >> record & 1 == 1).collect();
        let first_gap = subset.trailing_ones().min(count as u32) as u64;
        let mut disk = disk_with_pending_writes();
        disk.pending.clear();
        let mut expected = disk.clone();
        disk.recover_reordered(all.clone(), &persisted);
        // The expected state has exactly the records before the first gap.
        let mut remaining = first_gap;
        for write in all.clone() {
            let kept = remaining.min(record_count(&write));
            expected.device.perform(write_prefix(write, kept));
            remaining -= kept;
        }
        assert_eq!(state(&disk), state(&expected), "{subset:b}");
        let has_records_after_gap = subset >> first_gap != 0;
        subsets_with_gap += u64::from(has_records_after_gap);
        let is_torn = matches!(disk.open().condition, Condition::TornTail { .. });
        assert_eq!(is_torn, has_records_after_gap, "{subset:b}");
        // Replace the log from index 4 on with a single entry of term 9. No record that followed
        // the gap may reappear after that entry.
        disk.submit(overwrite(WriteSeq(9), noops(Term(9), 4..=4)), NO_CAUSE);
        disk.start_sync();
        disk.finish_sync();
        assert_eq!(disk.id_at(4), Some(LogId::new(9, 4)));
        assert_eq!(
            disk.device.end(),
            Index(5),
            "{subset:b}: discarded records must not reappear"
        );
    }
    let subset_count = 1_u64 << count;
    let prefix_count = count + 1;
    assert_eq!(
        subsets_with_gap,
        subset_count - prefix_count,
        "every subset except the prefixes has a gap"
    );
}

proptest! {
    /// A node can start after any crash: the log has no holes and no entry with a term above
    /// currentTerm.
    #[test]
    fn crash_leaves_valid_log(seed: u64, writes in 1..8u64, reorders: bool) {
        let mut disk = Disk::default();
        let mut draw = rng(seed.wrapping_add(1));
        // Submit random truncations and appends, and stop at the first write that stays unsynced.
        for seq in 1..=writes {
            let last = disk.device.entries.len() as u64;
            let cut = (last > 0 && draw.chance(MILLION / 3)).then(|| draw.within(1, last));
            let from = cut.unwrap_or(last + 1);
            let entries = noops(Term(seq), from..from + draw.below(4));
            let write = Write { cut_from: cut.map(Index), ..append(WriteSeq(seq), entries) };
            disk.submit(write, NO_CAUSE);
            if draw.chance(MILLION / 2) {
                disk.start_sync();
                disk.finish_sync();
            } else {
                break;
            }
        }
        let model = if reorders { &REORDERS_WRITES } else { &TEARS_WRITES };
        disk.crash(model, &mut rng(seed));
        let recovered = disk.open();
        let is_misplaced = |(at, entry): (usize, &Entry)| entry.id.index.0 != at as u64 + 1;
        prop_assert!(!recovered.entries.iter().enumerate().any(is_misplaced));
        prop_assert!(recovered.entries.iter().all(|entry| entry.id.term <= recovered.hard_state.term));
    }
}
