//! Turns writes into the bytes of records. It touches no file.

use super::content::Content;
use raftwerk_core::Entry;
use raftwerk_wire::record::{self, Change, Head, Kind, Opening, Record, Start};
use serde::Serialize;

/// Limit for the entries of one record, by [`Entry::size`]. A larger single entry still gets its
/// record.
const CHUNK_BYTES: u64 = 1 << 20;

/// A seal also has the heads of the groups that this many records before it have changed, so that it
/// can stand in for several damaged batches.
const SEAL_REACH: u64 = 64;

/// The end of a log, and the records that are about to be added to it.
pub(super) struct Encoder {
    /// The log after the last record.
    pub content: Content,
    /// The format of the current file.
    pub format: u16,
    /// The records of the batch.
    pub buffer: Vec<u8>,
    /// Where the last of them begins.
    last: usize,
    /// Number of the next record.
    pub next: u64,
    /// The last record that is on disk for good.
    pub synced: u64,
    /// The next seal must cover the records from this one on; 0 for all groups.
    unsealed: u64,
}

impl Encoder {
    /// Continues a log.
    pub fn new(content: Content, format: u16, next: u64) -> Encoder {
        Encoder {
            content,
            format,
            buffer: Vec::new(),
            last: 0,
            next,
            synced: next - 1,
            unsealed: 0,
        }
    }

    /// Whether the current file has groups and seals.
    pub fn is_sealed_format(&self) -> bool {
        self.format >= record::SHARED_FORMAT
    }

    /// Adds the first record of a file.
    pub fn start(&mut self, name: &str, start: &Start) {
        self.format = start.opening.format;
        self.push(Kind::Open, start);
        assert!(
            self.content.begin(name, &start.heads),
            "these are its heads"
        );
        // If this record is damaged, the next seal is all that knows of quiet groups.
        self.unsealed = 0;
    }

    /// Adds the first record of a file that continues the log.
    pub fn continue_in(&mut self, name: &str, opening: Opening) {
        let start = Start {
            opening,
            replaces: false,
            heads: self.content.heads().collect(),
        };
        self.start(name, &start);
    }

    /// Divides a change and its entries into records. Any number of its first records is a valid
    /// state, because nothing of it is acknowledged before all of it is on disk.
    pub fn change<'a>(
        &mut self,
        group: u32,
        mut change: Change,
        entries: impl Iterator<Item = &'a Entry>,
    ) {
        let mut entries = entries.peekable();
        loop {
            change.append = take_chunk(&mut entries);
            let change = std::mem::take(&mut change);
            self.record(Record::Change { group, change });
            if entries.peek().is_none() {
                return;
            }
        }
    }

    /// Writes the first entries of a group again. The newest go first, so that each record joins on
    /// to what a reader has, wherever it began to read.
    pub fn copy(&mut self, group: u32, entries: &[Entry]) {
        let mut newest_first = entries.iter().rev().peekable();
        while newest_first.peek().is_some() {
            let mut entries = take_chunk(&mut newest_first);
            entries.reverse();
            self.record(Record::Copy { group, entries });
        }
    }

    /// Adds a record.
    pub fn record(&mut self, record: Record) {
        let number = self.next;
        self.push(Kind::Record, &record);
        let follows = self.content.apply(number, record);
        assert!(follows, "the core writes a log without holes");
    }

    /// Ends the batch, which is written at `offset`: pads it to a multiple of `block`, and seals it.
    /// Returns the last record that no later write will touch.
    pub fn seal(&mut self, offset: u64, block: u64) -> u64 {
        if self.buffer.is_empty() {
            // Something has to carry the padding.
            self.record(self.heads_from(0));
        }
        let end = offset + self.buffer.len() as u64;
        let padding = u32::try_from(end.next_multiple_of(block) - end).expect("blocks are small");
        record::pad(&mut self.buffer, self.last, padding);
        let seal = self.heads_from(self.unsealed.min(self.next.saturating_sub(SEAL_REACH)));
        self.unsealed = self.next;
        self.record(seal);
        self.unsealed - 1
    }

    /// A seal with the groups that were changed by this record or a later one.
    fn heads_from(&self, first: u64) -> Record {
        let (mut from, mut heads) = (0, Vec::<Head>::new());
        for head in self.content.heads() {
            if head.record >= first {
                heads.push(head);
            } else {
                from = from.max(head.record + 1);
            }
        }
        Record::Seal { from, heads }
    }

    fn push<T: Serialize>(&mut self, kind: Kind, body: &T) {
        self.last = self.buffer.len();
        record::push(&mut self.buffer, kind, self.next, self.synced, body);
        self.next += 1;
    }
}

/// Takes the entries for one record.
fn take_chunk<'a>(
    entries: &mut std::iter::Peekable<impl Iterator<Item = &'a Entry>>,
) -> Vec<Entry> {
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while let Some(entry) = entries.next_if(|e| chunk.is_empty() || bytes + e.size() <= CHUNK_BYTES)
    {
        bytes += entry.size();
        chunk.push(entry.clone());
    }
    chunk
}
