//! The records of log formats 1 and 2, which 698b3da and e3c4c09 read.
//!
//! Such a log holds only `main`. Its records have no group, no padding and no seals. Instead, each
//! record of format 2 repeats the term, the vote and the end of the log. Files of format 1 do not say
//! where the log stood when they were begun, and their records remove no beginning.

use crate::wal::{MAIN, end_after};
use raftwerk_core::{HardState, Index};
use raftwerk_wire::record::{self, Change, Head, Opening, Start};

/// The format that both releases write.
pub const FORMAT: u16 = 2;

/// The body of the first record of a file of format 2: its owner, term and vote, and the last index.
type StartBody = (Opening, HardState, Index);

/// Reads the first record of a file, whose number this is. In format 1 it has no heads.
#[must_use]
pub fn read_start(number: u64, body: &[u8]) -> Option<Start> {
    let opening = record::read_opening(body)?;
    let heads = if opening.format == FORMAT {
        let (_, hard_state, end): StartBody = record::read_body(body)?;
        vec![main_head(number, hard_state, end)]
    } else {
        record::read_body::<Opening>(body)?;
        Vec::new()
    };
    Some(Start {
        opening,
        replaces: false,
        heads,
    })
}

/// Reads any other record in a file of this format.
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

/// Where `main` stands after the record with this number, if the record alone says so.
pub(crate) fn head_after(number: u64, change: &Change) -> Option<Head> {
    Some(main_head(number, change.hard_state?, end_after(change)?))
}

fn main_head(record: u64, hard_state: HardState, end: Index) -> Head {
    Head {
        group: MAIN,
        hard_state,
        end,
        record,
        ..Head::default()
    }
}

/// A log in format 2, as those releases wrote it.
#[cfg(test)]
pub(crate) fn fixture(
    owner: Opening,
    writes: &[raftwerk_core::Write],
) -> crate::wal::faulty::MemFiles {
    use crate::wal::{Files, Sizes, Wal, faulty::MemFiles, segment_name};
    let opening = Opening {
        format: FORMAT,
        ..owner
    };
    let (files, mut number) = (MemFiles::default(), 1);
    let (mut hard_state, mut end) = (HardState::default(), Index(0));
    for segment in writes.chunks(5) {
        let (name, mut bytes) = (segment_name(number), Vec::new());
        let start: StartBody = (opening, hard_state, end);
        record::push(&mut bytes, record::Kind::Open, number, number - 1, &start);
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
                record::Kind::Change,
                number,
                number - 1,
                &change,
            );
            number += 1;
        }
        files.create(&name).unwrap();
        files.set_bytes(&name, bytes);
    }
    // Opening only adds the watermark.
    Wal::open(files.clone(), owner, Sizes::default()).unwrap();
    files
}
