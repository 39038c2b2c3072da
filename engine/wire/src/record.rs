//! The WAL file format. All groups on a node share one log.
//!
//! A file is named after the number of its first record, a [`FileStart`]. [`Record`]s follow:
//!
//! ```text
//! magic u32 | kind u8 | 0 u8 | 0 u16 | padding u32 | length u32 | number u64 | synced u64
//!           | crc32 of the body u32 | crc32 of the header u32 | body | zeros to 8 bytes | padding
//! ```
//!
//! Numbers are little-endian, bodies are postcard, and a header has [`HEADER_BYTES`]. Header and
//! body have separate checksums, to distinguish a corrupt record from a missing one. Records are
//! numbered consecutively across files, and `synced` is the last record known to be durable when
//! this one was written. If a later record reports a corrupt one as synced, acknowledged data was
//! lost. Otherwise it may be a torn write.
//!
//! The records that one fsync makes durable form a *batch*. The batch's last record is padded to
//! the end of its disk block. The next block starts with a *seal* ([`Record::Seal`]), a record that
//! repeats the terms and votes:
//!
//! ```text
//! | start, batch 1, padding | seal 1, batch 2, padding | seal 2, zeros |
//! ```
//!
//! A power failure may destroy the whole block being written. Writing batch 2 can thus destroy seal
//! 1, but never the acknowledged batch 1. If batch 1 is corrupted later, seal 1 still has its terms
//! and votes. Because it shares a block with batch 2, seal 1 counts as synced only once batch 2 is.
//!
//! **To change the format** ([`Record`], [`FileStart`], or the core types inside them, such as `Entry`,
//! `EntryBody`, `Members` and `HardState`): postcard is positional and has no defaults, so any
//! change alters the bytes. Raise [`FORMAT`], keep the old types for reading old files
//! (`raftwerk_disk::wal::older_versions`), and write the new format only when no node needs to
//! downgrade. The header and the leading [`FileIdentity`] must never change, because older versions use
//! them to recognize a newer file.
//!
//! Decoding never panics and allocates at most a fixed multiple of the record. No length is trusted
//! before the header's checksum is verified.

mod body;

pub use body::{Change, FileIdentity, FileStart, GroupState, Record, Replica};

use serde::{Deserialize, Serialize};

/// Version of the log format.
pub const FORMAT: u16 = 3;

/// The first format in which all Raft groups share one log. It stays the same when [`FORMAT`]
/// rises.
pub const SHARED_FORMAT: u16 = 3;

/// Length of a header.
pub const HEADER_BYTES: usize = 40;

/// Where a header's own checksum starts. It covers all bytes before it.
const HEADER_CRC_OFFSET: usize = HEADER_BYTES - 4;

/// The maximum body size. A larger write is split into several records, and one entry always fits.
///
/// Older versions read at most 4 MiB. Only entries in request format 6 or later exceed that, and
/// those versions could not decode such entries anyway.
pub const MAX_BODY_BYTES: usize = crate::entries::MAX_COMMAND_BYTES + (2 << 20);

/// Padding is at most one block.
const MAX_PADDING_BYTES: u32 = 4 << 10;

/// First bytes of every record: "RWL1".
const MAGIC: [u8; 4] = *b"RWL1";

/// The record type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// The first record of a file.
    Open,
    /// A bare [`Change`], in a file of an older format.
    Change,
    /// A [`Record`].
    Record,
}

/// A record header with a valid checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The record type.
    pub kind: RecordKind,
    /// Zeros after the record, up to the end of a block.
    pub padding: u32,
    /// Length of the body.
    pub length: u32,
    /// Position in the sequence of records, from 1.
    pub number: u64,
    /// The last record known to be durable when this one was written.
    pub synced: u64,
    body_crc: u32,
}

/// The checksum for records and small metadata files.
#[must_use]
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}

/// Rounds up to the record alignment of 8 bytes, which lets recovery find records after a corrupt
/// region.
#[must_use]
pub fn aligned(length: usize) -> usize {
    length.next_multiple_of(8)
}

/// Appends a record to `out`. `number` and `synced` are the fields of its [`Header`].
///
/// # Panics
///
/// If the body exceeds [`MAX_BODY_BYTES`] or cannot be encoded, which is a bug.
pub fn push<T: Serialize>(out: &mut Vec<u8>, kind: RecordKind, number: u64, synced: u64, body: &T) {
    let start = out.len();
    out.resize(start + HEADER_BYTES, 0);
    // The header needs the body's length and checksum, so it is filled in afterward.
    postcard::to_extend(body, out).expect("log records are always encodable");
    let length = out.len() - start - HEADER_BYTES;
    assert!(length <= MAX_BODY_BYTES, "a log record of {length} bytes");
    let body_crc = crc32fast::hash(&out[start + HEADER_BYTES..]);
    let length = u32::try_from(length).expect("checked above");
    let header = Header {
        kind,
        padding: 0,
        length,
        number,
        synced,
        body_crc,
    };
    out[start..start + HEADER_BYTES].copy_from_slice(&header.bytes());
    out.resize(start + aligned(out.len() - start), 0);
}

/// Adds padding, a multiple of 8, to the last record in `out`, which begins at `start`.
///
/// # Panics
/// If no record begins there.
pub fn pad(out: &mut Vec<u8>, start: usize, padding: u32) {
    let header = Header::read(&out[start..]).expect("a record begins there");
    out[start..start + HEADER_BYTES].copy_from_slice(&Header { padding, ..header }.bytes());
    out.resize(out.len() + padding as usize, 0);
}

impl Header {
    fn bytes(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[0..4].copy_from_slice(&MAGIC);
        bytes[4] = match self.kind {
            RecordKind::Open => 1,
            RecordKind::Change => 2,
            RecordKind::Record => 3,
        };
        bytes[8..12].copy_from_slice(&self.padding.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.length.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.number.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.synced.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.body_crc.to_le_bytes());
        let sum = crc32fast::hash(&bytes[..HEADER_CRC_OFFSET]);
        bytes[HEADER_CRC_OFFSET..HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Parses the header at the start of `bytes`, if it is valid.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Header> {
        let head: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        let u32_at =
            |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let u64_at = |at: usize| u64::from(u32_at(at)) | (u64::from(u32_at(at + 4)) << 32);
        // The header starts with the magic number (4 bytes), the kind (1), and 3 reserved zeros.
        let is_intact = head[..4] == MAGIC
            && u32_at(HEADER_CRC_OFFSET) == crc32fast::hash(&head[..HEADER_CRC_OFFSET]);
        if !is_intact || head[5..8] != [0; 3] {
            return None;
        }
        let kind = match head[4] {
            1 => RecordKind::Open,
            2 => RecordKind::Change,
            3 => RecordKind::Record,
            _ => return None,
        };
        let header = Header {
            kind,
            padding: u32_at(8),
            length: u32_at(12),
            number: u64_at(16),
            synced: u64_at(24),
            body_crc: u32_at(32),
        };
        let has_valid_padding =
            header.padding <= MAX_PADDING_BYTES && header.padding.is_multiple_of(8);
        (has_valid_padding && header.length as usize <= MAX_BODY_BYTES).then_some(header)
    }

    /// Whether `bytes` starts with an intact header that this version does not understand.
    #[must_use]
    pub fn is_newer(bytes: &[u8]) -> bool {
        let is_intact = bytes.first_chunk::<HEADER_BYTES>().is_some_and(|head| {
            head[..4] == MAGIC
                && head[HEADER_CRC_OFFSET..]
                    == crc32fast::hash(&head[..HEADER_CRC_OFFSET]).to_le_bytes()
        });
        is_intact && Header::read(bytes).is_none()
    }

    /// The record's total size, including alignment and padding.
    #[must_use]
    pub fn record_bytes(&self) -> usize {
        aligned(HEADER_BYTES + self.length as usize) + self.padding as usize
    }

    /// The body, if it is complete and passes its checksum. `record` starts at the header.
    #[must_use]
    pub fn body<'a>(&self, record: &'a [u8]) -> Option<&'a [u8]> {
        let body = record.get(HEADER_BYTES..HEADER_BYTES + self.length as usize)?;
        (crc32fast::hash(body) == self.body_crc).then_some(body)
    }
}

/// Decodes the prefix of an `Open` record's body, which is the same in every format.
#[must_use]
pub fn read_identity(body: &[u8]) -> Option<FileIdentity> {
    let read = postcard::take_from_bytes(body);
    read.ok().map(|(identity, _)| identity)
}

/// Decodes a verified body. Trailing bytes are an error.
#[must_use]
pub fn read_body<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Option<T> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Some(value),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{NodeId, ReplicaId};
    use proptest::prelude::*;
    use raftwerk_core::{ClusterId, Entry, EntryBody, HardState, Index, LogId, Term};

    fn change() -> Change {
        let command = |index, text: &str| Entry {
            id: LogId::new(3, index),
            body: EntryBody::Command(text.as_bytes().into()),
        };
        Change {
            hard_state: Some(HardState {
                term: Term(3),
                vote: Some(ReplicaId(2)),
            }),
            after: Some(LogId::new(2, 7)),
            cut_from: Some(Index(8)),
            append: vec![command(8, "a"), command(9, "bc")],
        }
    }

    /// Appends `change()` as record 2, with record 1 as the last one synced.
    fn push_change(out: &mut Vec<u8>) {
        let number = 2;
        let synced = 1;
        push(out, RecordKind::Change, number, synced, &change());
    }

    /// Two records are written and read back: a padded file start, and a log change.
    #[test]
    fn records_round_trip() {
        let mut out = Vec::new();
        let identity = FileIdentity {
            format: FORMAT,
            cluster: ClusterId(5),
            node: NodeId(1),
        };
        let start = FileStart {
            identity,
            replaces: false,
            heads: vec![GroupState::default()],
        };
        let number = 1;
        let synced = 0;
        push(&mut out, RecordKind::Open, number, synced, &start);
        let record_offset = 0;
        let padding = 64;
        pad(&mut out, record_offset, padding);
        let first = Header::read(&out).expect("the first record");
        assert_eq!(
            (first.kind, first.number, first.synced),
            (RecordKind::Open, number, synced)
        );
        assert_eq!(first.body(&out).and_then(read_body), Some(start));
        let read = first.body(&out).and_then(read_identity);
        assert_eq!((read, first.padding), (Some(identity), padding));
        let at = first.record_bytes();
        assert_eq!((at, at % 8), (out.len(), 0));
        // Append record 2, which says that record 1 has been synced.
        push_change(&mut out);
        let second = Header::read(&out[at..]).expect("the second record");
        assert_eq!(
            (second.kind, second.number, second.synced),
            (RecordKind::Change, 2, 1)
        );
        assert_eq!(second.body(&out[at..]).and_then(read_body), Some(change()));
        assert_eq!(at + second.record_bytes(), out.len());
    }

    /// A bit flip fails either the header's checksum or the body's, so recovery knows which part is
    /// corrupt.
    #[test]
    fn header_and_body_corruption_are_distinguished() {
        let mut good = Vec::new();
        push_change(&mut good);
        let length = Header::read(&good).expect("good").length as usize;
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 0x10;
            let header = Header::read(&bad);
            if at < HEADER_BYTES {
                assert_eq!(header, None, "byte {at}");
            } else if at < HEADER_BYTES + length {
                assert_eq!(
                    header.expect("the header is good").body(&bad),
                    None,
                    "byte {at}"
                );
            }
        }
    }

    #[test]
    fn newer_header_is_not_mistaken_for_corruption() {
        let mut good = Vec::new();
        push_change(&mut good);
        assert!(!Header::is_newer(&good));
        // Each case overwrites the header byte at an offset with a value.
        let unknown_kind = (4, 4);
        let reserved_byte_set = (6, 1);
        let unaligned_padding = (8, 1);
        let too_much_padding = (11, 1);
        let oversized_body = (14, 0xff);
        for (at, value) in [
            unknown_kind,
            reserved_byte_set,
            unaligned_padding,
            too_much_padding,
            oversized_body,
        ] {
            let mut newer = good.clone();
            newer[at] = value;
            assert!(!Header::is_newer(&newer), "its checksum is wrong");
            // With a valid checksum, the header must come from a newer version.
            let sum = checksum(&newer[..HEADER_CRC_OFFSET]);
            newer[HEADER_CRC_OFFSET..HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
            assert!(Header::is_newer(&newer) && Header::read(&newer).is_none());
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_rejected(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let found = Header::read(&bytes).and_then(|header| header.body(&bytes).map(<[u8]>::len));
            prop_assert_eq!(found, None);
            let _: Option<Change> = read_body(&bytes);
            let _: Option<FileStart> = read_body(&bytes);
            let _: Option<Record> = read_body(&bytes);
        }
    }
}
