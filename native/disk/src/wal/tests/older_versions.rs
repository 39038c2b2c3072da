//! Logs in older formats are read and repaired like any other.

use super::*;
use crate::older_versions::note::{NOTE, Note};
use crate::wal::inspect::{Ending, inspect_log};
use crate::wal::segment_name;
use raftwerk_core::Suspicion;
use raftwerk_wire::record::{self, Header, Kind};

fn written(writes: &[Write]) -> MemFiles {
    crate::older_versions::records::fixture(OPENING, writes)
}

fn formats(files: &MemFiles) -> Vec<u16> {
    let format = |name: &String| {
        let bytes = files.bytes(name);
        record::read_opening(Header::read(&bytes)?.body(&bytes)?).map(|found| found.format)
    };
    let mut formats: Vec<u16> = log_files(files).iter().filter_map(format).collect();
    formats.dedup();
    formats
}

fn put(files: &MemFiles, name: &str, bytes: &[u8]) {
    files.create(name).expect("no fault");
    files.set_bytes(name, bytes.to_vec());
    files.sync_dir().expect("no fault");
}

#[test]
fn a_log_of_format_2_continues_in_the_current_format() {
    let writes = script(30);
    let files = written(&writes[..20]);
    let (mut wal, _) = open(&files, SMALL).expect("a good log");
    assert_eq!(formats(&files), [2]);
    append(&mut wal, &writes[20..]).expect("no fault");
    assert_eq!(formats(&files), [2, FORMAT]);
    let (_, found) = open(&files, SMALL).expect("a good log");
    assert_eq!(Some(&found.state), states(&writes).last());
}

/// Without a seal, nothing stands in for the last record.
#[test]
fn d3_each_byte_of_format_2_but_those_of_the_last_record_may_be_flipped() {
    let writes = script(14);
    let (all, files) = (states(&writes), written(&writes));
    let names = log_files(&files);
    for name in &names {
        let good = files.bytes(name);
        let last = records(&good).last().expect("not empty").0;
        for at in 0..good.len() {
            let (copy, mut bad) = (files.crash(Crash::Process), good.clone());
            bad[at] ^= 1 << (at % 8);
            copy.set_bytes(name, bad);
            match open(&copy, SMALL) {
                Ok((_, found)) if found.state.suspicion.is_some() => {
                    corruption::is_honest(&found, &all)
                }
                Ok((_, found)) => assert_eq!(Some(&found.state), all.last()),
                Err(why) => assert!(
                    Some(name) == names.last() && at >= last,
                    "{name}, {at}: {why}"
                ),
            }
        }
    }
}

fn note(term: u64, cut: bool) -> Note {
    Note {
        suspicion: Suspicion {
            from: Index(1),
            to: Some(Index(9)),
            since: Term(term),
        },
        hard_state: write(Some(term), None, vec![]).hard_state.expect("given"),
        cut,
    }
}

/// The older version has cut the log, and was interrupted before it had lowered the watermark.
#[test]
fn d3_the_note_of_an_unfinished_repair_moves_into_the_log_whatever_call_fails() {
    let files = written(&[write(Some(4), None, vec![]), write(Some(5), None, vec![])]);
    let (name, bytes) = (segment_name(1), files.bytes(&segment_name(1)));
    files.set_bytes(&name, bytes[..records(&bytes)[1].0].to_vec());
    let is_repairable = |files| match inspect_log(files).expect("readable").end {
        Ending::Rot { repairable, .. } => repairable,
        other => panic!("{other:?}"),
    };
    assert!(!is_repairable(&files) && open(&files, SMALL).is_err());
    put(&files, NOTE, &note(6, false).bytes());
    assert!(is_repairable(&files));
    let expected = inspect_log(&files).expect("readable").main().clone();
    assert_eq!(expected.hard_state, note(6, false).hard_state);
    assert_eq!(expected.suspicion, Some(note(6, false).suspicion));
    for call in 0..30 {
        for how in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
            let copy = files.crash(Crash::Process);
            copy.fail_after(call);
            assert!(open(&copy, SMALL).is_ok() || call < 29);
            let after = copy.crash(how);
            let (_, found) = open(&after, SMALL).expect("it starts, suspect");
            assert_eq!(found.state, expected, "call {call}, {how:?}");
            assert!(!after.names().expect("no fault").contains(&NOTE.to_string()));
        }
    }
}

#[test]
fn d3_a_note_is_believed_unless_it_is_damaged_or_of_another_log() {
    let beside = |bytes: &[u8]| {
        let files = written(&[write(Some(5), None, vec![])]);
        put(&files, NOTE, bytes);
        let seen = inspect_log(&files).expect("readable").wrong_note.is_some();
        let opened = open(&files, SMALL).map(|(_, found)| found.state.suspicion.expect("suspect"));
        assert_eq!(seen, opened.is_err());
        opened
    };
    assert_eq!(
        beside(&note(4, true).bytes()).ok(),
        Some(note(4, true).suspicion)
    );
    assert!(beside(&note(5, false).bytes()).is_ok());
    let foreign = beside(&note(4, false).bytes());
    assert!(matches!(foreign, Err(WalError::ForeignNote { .. })));
    let unknown = beside(b"damaged").expect("it starts");
    assert_eq!((unknown.to, unknown.since), (None, Term(5)));
}

/// A log of the first format can be read, and continues in files of the current one.
#[test]
fn a_log_of_format_1_goes_on_in_the_present_one() {
    let (all, files) = (script(20), MemFiles::default());
    let mut bytes = Vec::new();
    let opening = Opening {
        format: 1,
        ..OPENING
    };
    record::push(&mut bytes, Kind::Open, 1, 0, &opening);
    for (number, write) in (2..).zip(&all[..10]) {
        let body = (write.hard_state, write.cut_from, write.append.to_vec());
        record::push(&mut bytes, Kind::Change, number, number - 1, &body);
    }
    let first = "log-0000000000000001.rwl";
    files.create(first).expect("no fault");
    files.set_bytes(first, bytes.clone());
    let (mut wal, found) = open(&files, SMALL).expect("it can be read");
    let whole = states(&all);
    assert_eq!((&found.state, found.torn), (&whole[10], None));
    append(&mut wal, &all[10..]).expect("no fault");
    drop(wal);
    assert_eq!(files.bytes(first), bytes, "nothing is added to it");
    let (mut wal, found) = open(&files, SMALL).expect("a good log");
    assert_eq!(Some(&found.state), whole.last());
    let end = found.state.end();
    let trim = Write {
        trim_to: Some(end),
        ..write(None, None, Vec::new())
    };
    append(&mut wal, &[trim]).expect("no fault");
    assert!(
        !files
            .names()
            .expect("no fault")
            .contains(&first.to_string())
    );
    // A log of format 1 is not usable without its first file.
    let lost = MemFiles::default();
    let second = "log-0000000000000007.rwl";
    lost.create(second).expect("no fault");
    let mut bytes = Vec::new();
    record::push(&mut bytes, Kind::Open, 7, 6, &opening);
    let term = (all[0].hard_state, Some(Index(1)), Vec::<Entry>::new());
    record::push(&mut bytes, Kind::Change, 8, 7, &term);
    lost.set_bytes(second, bytes);
    let (_, found) = open(&lost, SMALL).expect("it starts, suspect");
    assert!(found.state.suspicion.is_some());
}
