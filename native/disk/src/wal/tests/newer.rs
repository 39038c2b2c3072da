//! A WAL that a newer version has written must be reported as such and left unchanged, not
//! repaired.

use super::*;
use crate::wal::inspect::inspect_log;
use raftwerk_wire::record::{self, FileStart, RecordKind, checksum};
use serde::Serialize;

/// Writes two entries to a new WAL. Returns the files, the name of the only segment, and the number
/// of the next record.
fn written() -> (MemFiles, String, u64) {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).unwrap();
    for index in 1..=2 {
        let entries = vec![entry(1, index, "known")];
        append(&mut wal, &[vote_and_append(1, entries)]).unwrap();
    }
    // The segment's header and the two writes are one record each. Each of them is followed by a
    // seal, the record that ends a batch, so there are six records.
    let next_record = 7;
    (files, super::super::segment_name(1), next_record)
}

/// `EntryBody` with an extra variant, as a newer version might define it.
#[derive(Serialize)]
enum Body {
    _Noop,
    _Command(Vec<u8>),
    _Membership,
    Unknown(u8),
}

/// `Change` with an extra field, as a newer version might define it.
#[derive(Serialize)]
struct Change<T> {
    hard_state: Option<HardState>,
    after: Option<LogId>,
    cut_from: Option<Index>,
    append: Vec<(LogId, Body)>,
    extra: T,
}

fn change<T>(append: Vec<(LogId, Body)>, extra: T) -> Change<T> {
    Change {
        hard_state: None,
        after: None,
        cut_from: None,
        append,
        extra,
    }
}

/// An intact record with this number and body.
fn record_with_body(number: u64, body: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let last_synced = number - 1;
    record::push(&mut bytes, RecordKind::Record, number, last_synced, body);
    bytes
}

/// An intact record of an unknown kind.
fn unknown_kind(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    record::push(&mut bytes, RecordKind::Change, number, number - 1, &0u8);
    // Set the kind (byte 4) to an unused value, and recompute the header checksum (bytes 36..40).
    bytes[4] = 9;
    let sum = checksum(&bytes[..36]);
    bytes[36..40].copy_from_slice(&sum.to_le_bytes());
    assert!(Header::read(&bytes).is_none());
    bytes
}

#[test]
fn unknown_records_are_not_treated_as_corruption() {
    let (_, _, next_record) = written();
    let unknown_entry = change(vec![(LogId::new(1, 3), Body::Unknown(7))], ());
    let extra_field = 5u8;
    let more_fields = change(vec![], extra_field);
    // A record's body starts with the number of its `Record` variant.
    let change_variant = 0u8;
    let unknown_variant = 9u8;
    let records = [
        unknown_kind(next_record),
        record_with_body(next_record, &(change_variant, MAIN, &unknown_entry)),
        record_with_body(next_record, &(change_variant, MAIN, &more_fields)),
        record_with_body(next_record, &unknown_variant),
    ];
    for record in records {
        let (files, name, _) = written();
        files.set_bytes(&name, [files.bytes(&name), record].concat());
        assert_rejected_unchanged(&files, &name);
    }
}

/// Only the last segment has the newer format. Corrupting the first one must not trigger a repair.
#[test]
fn wal_with_newer_segment_is_not_repaired() {
    let (files, name, next) = written();
    let identity = FileIdentity {
        format: FORMAT + 1,
        ..OWNER
    };
    let start = FileStart {
        identity,
        replaces: false,
        heads: Vec::new(),
    };
    // Add a segment whose header record has a newer format, and an extra field.
    let mut file = Vec::new();
    record::push(
        &mut file,
        RecordKind::Open,
        next,
        next - 1,
        &(start, "more"),
    );
    let newer = super::super::segment_name(next);
    drop(files.create(&newer).unwrap());
    files.set_bytes(&newer, file);
    assert_rejected_unchanged(&files, &newer);
    let mut corrupt = files.bytes(&name);
    let middle = corrupt.len() / 2;
    corrupt[middle] ^= 1;
    files.set_bytes(&name, corrupt);
    assert_rejected_unchanged(&files, &newer);
}

/// Asserts that opening and inspecting both blame a newer version, and change no file.
fn assert_rejected_unchanged(files: &MemFiles, file_name: &str) {
    let content = || -> Vec<(String, Vec<u8>)> {
        let names = files.names().unwrap().into_iter();
        names
            .map(|name| (name.clone(), files.bytes(&name)))
            .collect()
    };
    let before = content();
    let opened = Wal::open(files.clone(), OWNER, ONE_FILE).err();
    for error in [opened, inspect_log(files).err()] {
        let error = error.expect("this version cannot read it").to_string();
        let is_explained =
            error.contains("was written by a newer version") && error.contains(file_name);
        assert!(is_explained, "{error}");
    }
    assert_eq!(content(), before);
}
