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
pub type StartBody = (Opening, HardState, Index);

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

/// Adds to a change what every record of format 2 repeats: the state after it.
pub(crate) fn complete(mut change: Change, hard_state: HardState, end: Index) -> Change {
    change.hard_state = Some(hard_state);
    // A record without entries marks the end of the log by cutting there.
    if change.append.is_empty() {
        change.cut_from = Some(end.next());
    }
    change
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
