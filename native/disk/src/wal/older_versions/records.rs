//! Decodes WAL formats 1 and 2, which version 0.1.0 uses.
//!
//! These formats hold only `main`, and have no group IDs, padding or seals. Instead, every format 2
//! record repeats the term, the vote and the log's last index. Format 1 segment headers hold only
//! the owner, and its records cannot install a snapshot.

use crate::wal::{MAIN, end_after};
use raftwerk_core::{HardState, Index};
use raftwerk_wire::record::{self, Change, FileIdentity, FileStart, GroupState};

/// The format that version 0.1.0 writes.
pub const FORMAT: u16 = 2;

/// The body of a format 2 segment header: the owner, the term and vote, and the last log index.
type StartBody = (FileIdentity, HardState, Index);

/// Decodes a segment's header record in format 1 or 2. `number` is its record number. Format 2 also
/// stores the term, vote and last index of `main` there (its head), but format 1 does not.
#[must_use]
pub fn read_start(number: u64, body: &[u8]) -> Option<FileStart> {
    let identity = record::read_identity(body)?;
    let heads = if identity.format == FORMAT {
        let (_, hard_state, end): StartBody = record::read_body(body)?;
        vec![main_head(number, hard_state, end)]
    } else {
        record::read_body::<FileIdentity>(body)?;
        Vec::new()
    };
    Some(FileStart {
        identity,
        replaces: false,
        heads,
    })
}

/// Decodes a record other than the segment header, in format 1 or 2.
#[must_use]
pub fn read_change(format: u16, body: &[u8]) -> Option<Change> {
    if format != 1 {
        return record::read_body(body);
    }
    let (hard_state, cut_from, append) = record::read_body(body)?;
    Some(Change {
        hard_state,
        after: None,
        cut_from,
        append,
    })
}

/// The term, vote and last index of `main` after this record, if the record alone determines them.
pub(crate) fn head_after(number: u64, change: &Change) -> Option<GroupState> {
    Some(main_head(number, change.hard_state?, end_after(change)?))
}

fn main_head(record: u64, hard_state: HardState, end: Index) -> GroupState {
    GroupState {
        group: MAIN,
        hard_state,
        end,
        record,
        ..GroupState::default()
    }
}

/// Builds a format 2 WAL from these writes as version 0.1.0 would, with five writes per segment.
#[cfg(test)]
pub(crate) fn fixture(
    owner: FileIdentity,
    writes: &[raftwerk_core::Write],
) -> crate::wal::faulty::MemFiles {
    use crate::wal::{Files, Sizes, Wal, faulty::MemFiles, segment_name};
    let identity = FileIdentity {
        format: FORMAT,
        ..owner
    };
    let files = MemFiles::default();
    let mut number = 1;
    let mut hard_state = HardState::default();
    let mut end = Index(0);
    for segment in writes.chunks(5) {
        let name = segment_name(number);
        let mut bytes = Vec::new();
        let start: StartBody = (identity, hard_state, end);
        record::push(
            &mut bytes,
            record::RecordKind::Open,
            number,
            number - 1,
            &start,
        );
        number += 1;
        for write in segment {
            hard_state = write.hard_state.unwrap_or(hard_state);
            let change = Change {
                hard_state: Some(hard_state),
                after: None,
                // A record without entries marks the end of the log by truncating there.
                cut_from: write
                    .cut_from
                    .or(write.append.is_empty().then(|| end.next())),
                append: write.append.to_vec(),
            };
            end = end_after(&change).unwrap();
            record::push(
                &mut bytes,
                record::RecordKind::Change,
                number,
                number - 1,
                &change,
            );
            number += 1;
        }
        files.create(&name).unwrap();
        files.set_bytes(&name, bytes);
    }
    // Open the WAL once, to create its watermark file.
    Wal::open(files.clone(), owner, Sizes::default()).unwrap();
    files
}
