//! A log that a newer version has written to is neither damaged nor that of another node, and stays
//! as it is.

use super::*;
use crate::wal::inspect::inspect_log;
use raftwerk_wire::record::{self, Kind, Start, checksum};
use serde::Serialize;

/// A log of three batches in one file, and the number of the next one.
fn written() -> (MemFiles, String, u64) {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).expect("a new log");
    for index in 1..=2 {
        let entries = vec![entry(1, index, "known")];
        append(&mut wal, &[write(Some(1), None, entries)]).expect("no fault");
    }
    (files, super::super::segment_name(1), 7)
}

/// The bodies of entries as a newer version may define them.
#[derive(Serialize)]
enum Body {
    _Noop,
    _Command(Vec<u8>),
    _Membership,
    Unknown(u8),
}

#[derive(Serialize)]
struct Change<T> {
    hard_state: Option<HardState>,
    after: Option<LogId>,
    cut_from: Option<Index>,
    append: Vec<(LogId, Body)>,
    more: T,
}

fn change<T>(append: Vec<(LogId, Body)>, more: T) -> Change<T> {
    Change {
        hard_state: None,
        after: None,
        cut_from: None,
        append,
        more,
    }
}

/// An intact record of an unknown kind.
fn unknown_kind(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    record::push(&mut bytes, Kind::Change, number, number - 1, &0u8);
    bytes[4] = 9;
    let sum = checksum(&bytes[..36]);
    bytes[36..40].copy_from_slice(&sum.to_le_bytes());
    assert!(Header::read(&bytes).is_none());
    bytes
}

#[test]
fn what_a_newer_version_wrote_is_not_taken_for_damage() {
    let record = |body: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = Vec::new();
        body(&mut bytes);
        bytes
    };
    let (_, _, next) = written();
    let unknown_entry = change(vec![(LogId::new(1, 3), Body::Unknown(7))], ());
    let more_fields = change(vec![], 5u8);
    let records = [
        unknown_kind(next),
        record(&|out| {
            record::push(
                out,
                Kind::Record,
                next,
                next - 1,
                &(0u8, MAIN, &unknown_entry),
            )
        }),
        record(&|out| {
            record::push(
                out,
                Kind::Record,
                next,
                next - 1,
                &(0u8, MAIN, &more_fields),
            )
        }),
        record(&|out| record::push(out, Kind::Record, next, next - 1, &9u8)),
    ];
    for record in records {
        let (files, name, _) = written();
        files.set_bytes(&name, [files.bytes(&name), record].concat());
        stays_as_it_is(&files, &name);
    }
}

/// Only the last file has the newer format, and the one before it is damaged too.
#[test]
fn a_log_that_a_newer_version_went_on_with_is_not_repaired() {
    let (files, name, next) = written();
    let opening = Opening {
        format: FORMAT + 1,
        ..OPENING
    };
    let start = Start {
        opening,
        replaces: false,
        heads: Vec::new(),
    };
    let mut file = Vec::new();
    record::push(&mut file, Kind::Open, next, next - 1, &(start, "more"));
    let newer = super::super::segment_name(next);
    drop(files.create(&newer).expect("no fault"));
    files.set_bytes(&newer, file);
    stays_as_it_is(&files, &newer);
    let mut damaged = files.bytes(&name);
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    files.set_bytes(&name, damaged);
    stays_as_it_is(&files, &newer);
}

fn stays_as_it_is(files: &MemFiles, place: &str) {
    let content = || -> Vec<(String, Vec<u8>)> {
        let names = files.names().expect("no fault").into_iter();
        names
            .map(|name| (name.clone(), files.bytes(&name)))
            .collect()
    };
    let before = content();
    let opened = Wal::open(files.clone(), OPENING, ONE_FILE).err();
    for error in [opened, inspect_log(files).err()] {
        let error = error.expect("this version cannot read it").to_string();
        let says = error.contains("was written by a newer version") && error.contains(place);
        assert!(says, "{error}");
    }
    assert_eq!(content(), before);
}
