//! Encodes writes as WAL records. It performs no I/O.

use super::content::Content;
use raftwerk_core::Entry;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{
    self, Change, FileIdentity, FileStart, GroupState, Record, RecordKind,
};
use serde::Serialize;

/// A number below that of the first record. A seal of the changes since then lists every group.
pub(super) const ALL_RECORDS: u64 = 0;

/// The maximum total [`Entry::size`] per record. A larger entry gets a record of its own.
const CHUNK_BYTES: u64 = 1 << 20;

/// A seal, the record that ends a batch, repeats the term, vote and last index of all groups that
/// this many preceding records changed. Votes thus survive the corruption of several consecutive
/// batches.
const SEAL_REACH: u64 = 64;

/// Builds the next batch of records.
pub(super) struct Encoder {
    /// The WAL's state after the last encoded record.
    pub content: Content,
    /// The format of the active segment.
    pub format: u16,
    /// The encoded records of the current batch.
    pub buffer: Vec<u8>,
    /// The offset of the last record in `buffer`.
    last_offset: usize,
    /// The number of the next record.
    pub next_record: u64,
    /// The number of the last durable record.
    pub synced: u64,
    /// A seal is the record that ends a batch and repeats terms and votes. The next one must list
    /// every group that this record number or a later one has changed.
    next_seal_since: u64,
}

impl Encoder {
    /// Creates an encoder whose first record will have the number `next_record`.
    pub fn new(content: Content, format: u16, next_record: u64) -> Encoder {
        Encoder {
            content,
            format,
            buffer: Vec::new(),
            last_offset: 0,
            next_record,
            synced: next_record - 1,
            next_seal_since: ALL_RECORDS,
        }
    }

    /// Whether the active segment's format supports multiple groups and seals.
    pub fn format_has_seals(&self) -> bool {
        self.format >= record::SHARED_FORMAT
    }

    /// Encodes the header record of a new segment.
    pub fn start(&mut self, name: &str, start: &FileStart) {
        self.format = start.identity.format;
        self.push(RecordKind::Open, start);
        assert!(
            self.content.add_segment(name, &start.heads),
            "a segment header must match the current state"
        );
        // Make the next seal list all groups. Once older segments are deleted, an idle group's vote
        // would otherwise be stored only in this header, which could get corrupted.
        self.next_seal_since = ALL_RECORDS;
    }

    /// Encodes the header of a segment that continues the existing WAL.
    pub fn continue_in(&mut self, name: &str, identity: FileIdentity) {
        let start = FileStart {
            identity,
            replaces: false,
            heads: self.content.heads().collect(),
        };
        self.start(name, &start);
    }

    /// Encodes a change and its entries, split into records of bounded size. A crash may keep any
    /// prefix of them, which is safe because the write is acknowledged only when all are durable.
    pub fn change<'a>(
        &mut self,
        group: GroupId,
        mut change: Change,
        entries: impl Iterator<Item = &'a Entry>,
    ) {
        let mut entries = entries.peekable();
        loop {
            change.append = take_chunk(&mut entries);
            // Only the first record gets the vote, snapshot and truncation. The rest only append.
            let change = std::mem::take(&mut change);
            self.record(Record::Change { group, change });
            if entries.peek().is_none() {
                return;
            }
        }
    }

    /// Encodes a copy of a group's oldest entries, so that the segments that hold them can be
    /// deleted.
    ///
    /// Replay prepends each chunk to the entries that it already has, and rejects gaps. So the
    /// chunks are written newest first: entries 1 to 6 may become the records `[5, 6]`, `[3, 4]`,
    /// `[1, 2]`.
    pub fn copy(&mut self, group: GroupId, entries: &[Entry]) {
        let mut newest_first = entries.iter().rev().peekable();
        while newest_first.peek().is_some() {
            let mut entries = take_chunk(&mut newest_first);
            entries.reverse();
            self.record(Record::Copy { group, entries });
        }
    }

    /// Encodes a record, and applies it to `content` just as recovery would.
    pub fn record(&mut self, record: Record) {
        let number = self.next_record;
        self.push(RecordKind::Record, &record);
        let is_consistent = self.content.apply(number, record);
        assert!(is_consistent, "the core must not leave gaps in the log");
    }

    /// Finishes a batch that will be written at `offset`: pads it to a multiple of `block`, and
    /// appends a seal that repeats recent terms and votes.
    ///
    /// Returns the number of the last record before the seal. The seal itself is not safe from torn
    /// writes yet, because the next batch rewrites its block.
    pub fn seal(&mut self, offset: u64, block: u64) -> u64 {
        if self.buffer.is_empty() {
            // Padding belongs to the last record, so an empty batch needs a record to pad. A seal
            // of all groups serves, because it changes nothing.
            self.record(self.seal_since(ALL_RECORDS));
        }
        let end = offset + self.buffer.len() as u64;
        let padding = u32::try_from(end.next_multiple_of(block) - end).expect("blocks are small");
        record::pad(&mut self.buffer, self.last_offset, padding);
        // List the groups that have changed since the previous seal, and also those that the last
        // `SEAL_REACH` records have changed. A vote is then repeated even if its own seal is lost.
        let first_record = self
            .next_seal_since
            .min(self.next_record.saturating_sub(SEAL_REACH));
        let seal = self.seal_since(first_record);
        let seal_number = self.next_record;
        self.next_seal_since = seal_number;
        self.record(seal);
        seal_number - 1
    }

    /// Builds a seal with the term, vote and last index (the head) of each group that record number
    /// `first_record` or a later one changed. If such a record is corrupted later, recovery takes
    /// the term and vote from the seal instead.
    ///
    /// The seal's `from` says which records it can stand in for. For example, if the seal omits
    /// only a group that was last changed by record 3, then `from` is 4.
    fn seal_since(&self, first_record: u64) -> Record {
        let mut complete_from = 0;
        let mut heads = Vec::<GroupState>::new();
        for head in self.content.heads() {
            // `head.record` is the last record that changed the group.
            if head.record >= first_record {
                heads.push(head);
            } else {
                complete_from = complete_from.max(head.record + 1);
            }
        }
        Record::Seal {
            from: complete_from,
            heads,
        }
    }

    fn push<T: Serialize>(&mut self, kind: RecordKind, body: &T) {
        self.last_offset = self.buffer.len();
        record::push(&mut self.buffer, kind, self.next_record, self.synced, body);
        self.next_record += 1;
    }
}

/// Takes up to [`CHUNK_BYTES`] of entries, but at least one.
fn take_chunk<'a>(
    entries: &mut std::iter::Peekable<impl Iterator<Item = &'a Entry>>,
) -> Vec<Entry> {
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while let Some(entry) =
        entries.next_if(|entry| chunk.is_empty() || bytes + entry.size() <= CHUNK_BYTES)
    {
        bytes += entry.size();
        chunk.push(entry.clone());
    }
    chunk
}
