//! Log compaction and snapshot installation.

use super::*;
use raftwerk_core::SnapshotMeta;

/// Adds permission to compact the log up to index `to`.
fn trimmed(mut write: Write, to: u64) -> Write {
    write.trim_to = Some(Index(to));
    write
}

/// A write that replaces all entries with a snapshot.
fn install(term: u64, index: u64, append: Vec<Entry>) -> Write {
    let meta = SnapshotMeta {
        last: LogId::new(term, index),
        ..SnapshotMeta::default()
    };
    Write {
        install: Some(meta.into()),
        ..vote_and_append(term, append)
    }
}

/// The writes of a node that compacts its log regularly, installs two snapshots, and occasionally
/// truncates.
fn writes() -> Vec<Write> {
    let mut writes = vec![vote_in(1)];
    let mut last = 0;
    let mut term = 1;
    let mut covered = 0;
    for step in 1..60u64 {
        if step % 23 == 0 {
            // Install a snapshot 40 entries ahead, from a new leader.
            last += 40;
            term += 1;
            covered = last;
            writes.push(install(term, last, vec![entry(term, last + 1, "behind")]));
            last += 1;
            continue;
        }
        // Every seventh step, a new leader truncates two entries, unless a snapshot is too close.
        let cut = (step % 7 == 5 && last > covered + 2).then(|| last - 1);
        if cut.is_some() {
            last -= 2;
            term += 1;
        }
        let append: Vec<Entry> = (1..=step % 4)
            .map(|n| entry(term, last + n, &format!("value {step}.{n}")))
            .collect();
        last += append.len() as u64;
        let new_term = cut.is_some().then_some(term);
        let mut next = write(new_term, cut, append);
        // Every fifth step, take a snapshot four entries behind the end, and compact the log.
        if step % 5 == 0 && last > covered + 6 {
            covered = last - 4;
            next = trimmed(next, covered - 1);
        }
        writes.push(next);
    }
    writes.push(trimmed(empty_write(), covered));
    writes
}

/// The highest index up to which these writes allow compaction.
fn covered(writes: &[Write]) -> Index {
    let installed = |write: &Write| write.install.as_ref().map(|meta| meta.last.index);
    let indexes = writes
        .iter()
        .flat_map(|write| [write.trim_to, installed(write)]);
    indexes.flatten().max().unwrap_or_default()
}

/// Whether `found` equals `expected`, apart from a prefix that snapshots cover.
fn is_suffix(found: &State, expected: &State, covered: Index) -> bool {
    let is_after_base = |entry: &&Entry| entry.id.index > found.base;
    let remaining = expected.entries.iter().filter(is_after_base);
    let same = found.entries.iter().eq(remaining);
    let ends =
        (found.hard_state, found.last_index()) == (expected.hard_state, expected.last_index());
    same && ends && found.base >= expected.base && found.base <= covered.max(expected.base)
}

/// Reopens the WAL after every batch. Old segments are deleted, but only entries that a snapshot
/// covers may be missing.
#[test]
fn compaction_deletes_only_covered_entries() {
    let script = writes();
    let expected = states_after_each(&script);
    for batch in [1, 3] {
        let files = MemFiles::default();
        let (mut wal, _) = open(&files, SMALL).unwrap();
        let mut max_files = 0;
        for (number, chunk) in script.chunks(batch).enumerate() {
            append(&mut wal, chunk).unwrap();
            drop(wal);
            let written = (batch * (number + 1)).min(script.len());
            let (reopened, found) = open(&files, SMALL).unwrap();
            assert_eq!(found.torn, None);
            let covered = covered(&script[..written]);
            assert!(
                is_suffix(&found.state, &expected[written], covered),
                "after {written}: {found:?}"
            );
            max_files = max_files.max(files.names().unwrap().len());
            wal = reopened;
        }
        let left = files.names().unwrap();
        // Old segments were deleted, so the directory never had more than a few files.
        assert!(max_files <= 8 && left.len() <= 5, "{max_files}, {left:?}");
        assert!(!left.contains(&"log-0000000000000001.rwl".to_string()));
    }
}

/// A snapshot installation is atomic, whichever operation fails and whatever a crash loses. No
/// segment is deleted before the write that makes it obsolete is durable.
#[test]
fn s3_install_and_compaction_are_crash_safe() {
    let script = writes();
    let expected = states_after_each(&script);
    for_each_fault(&script, |case, acknowledged, after, (mut wal, found)| {
        let attempted = (acknowledged + FAULT_BATCH_SIZE).min(script.len());
        let covered = covered(&script[..attempted]);
        let fits = |expected: &State| is_suffix(&found.state, expected, covered);
        let kept = (acknowledged..=attempted).find(|count| fits(&expected[*count]));
        let Some(kept) = kept else {
            panic!("{case}, {acknowledged}: {found:?}");
        };
        // The recovered WAL must accept the next write.
        if let Some(next) = script.get(kept) {
            append(&mut wal, std::slice::from_ref(next)).unwrap();
            let (_, found) = open(after, SMALL).unwrap();
            assert_eq!(found.state.last_index(), expected[kept + 1].last_index());
        }
    });
}

/// Corrupts the header record of the oldest remaining segment. Earlier segments were deleted, so it
/// cannot be a torn write. All entries are lost, but later records preserve the term and vote.
#[test]
fn d3_corrupt_start_of_compacted_log_is_detected() {
    let script = writes();
    let last = states_after_each(&script).pop().unwrap();
    let in_record_header = 0;
    let in_record_body = 44;
    for (offset, erase_watermark) in [
        (in_record_header, false),
        (in_record_header, true),
        (in_record_body, false),
        (in_record_body, true),
    ] {
        let files = MemFiles::default();
        let batch_size = 2;
        assert_eq!(
            append_in_batches(&files, SMALL, &script, batch_size),
            script.len()
        );
        let names = files.names().unwrap().into_iter();
        let first = names.filter(|name| name.starts_with("log-")).min();
        let first = first.unwrap();
        let mut corrupt = files.bytes(&first);
        corrupt[offset] ^= 1;
        files.set_bytes(&first, corrupt);
        if erase_watermark {
            files.set_bytes(WATERMARK, Vec::new());
        }
        let Ok((mut wal, found)) = open(&files, SMALL) else {
            // Without the watermark (the number of the last synced record), recovery cannot tell
            // later records from bytes in a client's value that look like records, so it may refuse
            // to start.
            assert!(erase_watermark);
            continue;
        };
        let Some(suspicion) = found.state.suspicion else {
            panic!("{offset}: {found:?}");
        };
        assert_eq!(suspicion.from, Index(1));
        assert_eq!(suspicion.to, Some(last.last_index()));
        assert_eq!(found.state.hard_state, last.hard_state);
        assert_eq!((found.state.base, found.state.entries.len()), (Index(0), 0));
        // The lost range stays recorded across a snapshot installation and a restart.
        let term = last.hard_state.term.0;
        append(
            &mut wal,
            &[install(term, 400, vec![entry(term, 401, "again")])],
        )
        .unwrap();
        drop(wal);
        let (_, reopened) = open(&files, SMALL).unwrap();
        assert_eq!(reopened.state.suspicion, found.state.suspicion);
        assert_eq!(reopened.state.last_index(), Index(401));
        assert_eq!(reopened.state.installed, Some(LogId::new(term, 400)));
    }
}

/// A log whose snapshot is lost is emptied and marked as suspect in one atomic record.
#[test]
fn d3_log_without_snapshot_is_emptied_and_suspect() {
    let script = writes();
    let last = states_after_each(&script).pop().unwrap();
    let discard_all = |files: &MemFiles| -> Result<(), WalError> {
        let (mut wal, _) = open(files, SMALL)?;
        wal.repair(MAIN, crate::wal::Repair::DiscardAll).map(drop)
    };
    let start = MemFiles::default();
    let batch_size = 2;
    assert_eq!(
        append_in_batches(&start, SMALL, &script, batch_size),
        script.len()
    );
    let fault_free = start.duplicate();
    discard_all(&fault_free).unwrap();
    for call in 0..fault_free.calls() {
        for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
            let files = start.duplicate();
            files.fail_after(call);
            let failed = discard_all(&files).is_err();
            let after = files.crash(mode);
            if failed {
                discard_all(&after)
                    .unwrap_or_else(|error| panic!("call {call}, {mode:?}: {error}"));
            }
            let (_, found) = open(&after, SMALL).unwrap();
            let Some(suspicion) = found.state.suspicion else {
                panic!("call {call}, {mode:?}: {found:?}");
            };
            assert_eq!(found.state.hard_state, last.hard_state);
            assert_eq!(
                (found.state.last_index(), suspicion.from),
                (Index(0), Index(1))
            );
            assert_eq!(suspicion.to, Some(last.last_index()));
        }
    }
}
