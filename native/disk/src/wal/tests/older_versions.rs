//! Logs in older formats are read and repaired like any other.

use super::*;
use crate::wal::inspect::{Ending, inspect_log};
use crate::wal::older_versions::suspect_file::{SUSPECT_FILE, SuspectRecord};
use crate::wal::segment_name;
use raftwerk_core::Suspicion;
use raftwerk_wire::record::{self, Header, RecordKind};
use std::assert_matches;

fn written(writes: &[Write]) -> MemFiles {
    crate::wal::older_versions::records::fixture(OWNER, writes)
}

/// The formats of the segments, oldest first and without consecutive repeats.
fn formats(files: &MemFiles) -> Vec<u16> {
    let format = |name: &String| {
        let bytes = files.bytes(name);
        record::read_identity(Header::read(&bytes)?.body(&bytes)?).map(|found| found.format)
    };
    let mut formats: Vec<u16> = log_files(files).iter().filter_map(format).collect();
    formats.dedup();
    formats
}

// Values for the `is_truncated` argument of `suspect_record`.
const TRUNCATED: bool = true;
const NOT_TRUNCATED: bool = false;

fn write_file(files: &MemFiles, name: &str, bytes: &[u8]) {
    files.create(name).unwrap();
    files.set_bytes(name, bytes.to_vec());
    files.sync_dir().unwrap();
}

#[test]
fn format_2_continues_in_current_format() {
    let writes = script(30);
    let files = written(&writes[..20]);
    let (mut wal, _) = open(&files, SMALL).unwrap();
    assert_eq!(formats(&files), [2]);
    append(&mut wal, &writes[20..]).unwrap();
    assert_eq!(formats(&files), [2, FORMAT]);
    let (_, found) = open(&files, SMALL).unwrap();
    assert_eq!(Some(&found.state), states_after_each(&writes).last());
}

/// Format 2 does not repeat the vote after a batch, so corruption of its last record cannot be
/// repaired.
#[test]
fn d3_format_2_bit_flip_is_repaired_except_in_last_record() {
    let writes = script(14);
    let all = states_after_each(&writes);
    let files = written(&writes);
    let names = log_files(&files);
    for name in &names {
        let original = files.bytes(name);
        let (last_record_offset, _) = records(&original).pop().unwrap();
        for offset in 0..original.len() {
            let copy = files.duplicate();
            let mut corrupt = original.clone();
            corrupt[offset] ^= 1 << (offset % 8);
            copy.set_bytes(name, corrupt);
            match open(&copy, SMALL) {
                Ok((_, found)) if found.state.suspicion.is_some() => {
                    corruption::assert_loss_reported(&found, &all)
                }
                Ok((_, found)) => assert_eq!(Some(&found.state), all.last()),
                Err(err) => assert!(
                    Some(name) == names.last() && offset >= last_record_offset,
                    "{name}, {offset}: {err}"
                ),
            }
        }
    }
}

/// The `suspect` file, in which version 0.1.0 saves its vote in `term` and the range of lost
/// entries before it truncates a corrupt log. `is_truncated` says whether it finished that repair.
fn suspect_record(term: u64, is_truncated: bool) -> SuspectRecord {
    SuspectRecord {
        suspicion: Suspicion {
            from: Index(1),
            to: Some(Index(9)),
            since: Term(term),
        },
        hard_state: vote_in(term).hard_state.unwrap(),
        is_truncated,
    }
}

/// Version 0.1.0 truncated a corrupt log, and crashed before lowering the watermark (the number of
/// the last synced record). Acknowledged records therefore seem to be missing, and only the
/// `suspect` file has the vote. It must be merged into the WAL even if any file operation fails.
#[test]
fn d3_suspect_file_is_merged_crash_safely() {
    let files = written(&[vote_in(4), vote_in(5)]);
    let name = segment_name(1);
    let bytes = files.bytes(&segment_name(1));
    // Keep only the segment's first record.
    let (second_record_offset, _) = records(&bytes)[1];
    files.set_bytes(&name, bytes[..second_record_offset].to_vec());
    let is_repairable = |files| match inspect_log(files).unwrap().end {
        Ending::Corruption { repairable, .. } => repairable,
        other => panic!("{other:?}"),
    };
    assert!(!is_repairable(&files) && open(&files, SMALL).is_err());
    write_file(
        &files,
        SUSPECT_FILE,
        &suspect_record(6, NOT_TRUNCATED).encode(),
    );
    assert!(is_repairable(&files));
    let expected = inspect_log(&files).unwrap().main().clone();
    assert_eq!(
        expected.hard_state,
        suspect_record(6, NOT_TRUNCATED).hard_state
    );
    assert_eq!(
        expected.suspicion,
        Some(suspect_record(6, NOT_TRUNCATED).suspicion)
    );
    for call in 0..30 {
        for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
            let copy = files.duplicate();
            copy.fail_after(call);
            // The last round must succeed, which shows that the loop covers every operation.
            assert!(open(&copy, SMALL).is_ok() || call < 29);
            let after = copy.crash(mode);
            let (_, found) = open(&after, SMALL).unwrap();
            assert_eq!(found.state, expected, "call {call}, {mode:?}");
            assert!(!after.names().unwrap().contains(&SUSPECT_FILE.to_string()));
        }
    }
}

/// An unfinished repair's `suspect` file with a lower term than the log belongs to another log. An
/// unreadable file means that an unknown number of entries was lost.
#[test]
fn d3_suspect_file_is_used_unless_corrupt_or_foreign() {
    // Opens a log in term 5 that has this `suspect` file, and returns the range of lost entries.
    let open_with_suspect_file = |bytes: &[u8]| {
        let files = written(&[vote_in(5)]);
        write_file(&files, SUSPECT_FILE, bytes);
        let inspect_reports_error = inspect_log(&files).unwrap().suspect_file_error.is_some();
        let opened = open(&files, SMALL).map(|(_, found)| found.state.suspicion.unwrap());
        assert_eq!(inspect_reports_error, opened.is_err());
        opened
    };
    // After a finished repair, the log may have moved on to a later term than the file's.
    assert_eq!(
        open_with_suspect_file(&suspect_record(4, TRUNCATED).encode()).ok(),
        Some(suspect_record(4, TRUNCATED).suspicion)
    );
    // During a repair nothing else is written, so the file's term cannot be behind the log's.
    assert!(open_with_suspect_file(&suspect_record(5, NOT_TRUNCATED).encode()).is_ok());
    let foreign = open_with_suspect_file(&suspect_record(4, NOT_TRUNCATED).encode());
    assert_matches!(foreign, Err(WalError::ForeignSuspectFile { .. }));
    // If the file is unreadable, the end of the lost range is unknown.
    let unknown = open_with_suspect_file(b"damaged").unwrap();
    assert_eq!((unknown.to, unknown.since), (None, Term(5)));
}

#[test]
fn format_1_continues_in_current_format() {
    let all = script(20);
    let files = MemFiles::default();
    // Build a format 1 segment by hand from the first ten writes.
    let mut bytes = Vec::new();
    let identity = FileIdentity { format: 1, ..OWNER };
    // `push` takes the record's number, and the number of the last synced record.
    record::push(&mut bytes, RecordKind::Open, 1, 0, &identity);
    for (number, write) in (2..).zip(&all[..10]) {
        let body = (write.hard_state, write.cut_from, write.append.to_vec());
        record::push(&mut bytes, RecordKind::Change, number, number - 1, &body);
    }
    let first = "log-0000000000000001.rwl";
    files.create(first).unwrap();
    files.set_bytes(first, bytes.clone());
    let (mut wal, found) = open(&files, SMALL).unwrap();
    let expected = states_after_each(&all);
    assert_eq!((&found.state, found.torn), (&expected[10], None));
    append(&mut wal, &all[10..]).unwrap();
    drop(wal);
    assert_eq!(
        files.bytes(first),
        bytes,
        "the old segment must be unchanged"
    );
    let (mut wal, found) = open(&files, SMALL).unwrap();
    assert_eq!(Some(&found.state), expected.last());
    // Once compacted, the old segment is deleted.
    let end = found.state.last_index();
    let trim = Write {
        trim_to: Some(end),
        ..empty_write()
    };
    append(&mut wal, &[trim]).unwrap();
    assert!(!files.names().unwrap().contains(&first.to_string()));
    // A format 1 log starts at record 7, because its first segment is lost. Recovery reports a
    // loss.
    let lost = MemFiles::default();
    let second = "log-0000000000000007.rwl";
    lost.create(second).unwrap();
    let mut bytes = Vec::new();
    record::push(&mut bytes, RecordKind::Open, 7, 6, &identity);
    let cut_from = Some(Index(1));
    let vote_and_empty_log = (all[0].hard_state, cut_from, Vec::<Entry>::new());
    record::push(&mut bytes, RecordKind::Change, 8, 7, &vote_and_empty_log);
    lost.set_bytes(second, bytes);
    let (_, found) = open(&lost, SMALL).unwrap();
    assert!(found.state.suspicion.is_some());
}
