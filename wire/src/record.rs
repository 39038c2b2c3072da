//! The format of a node's log files. All groups of a node share one log.
//!
//! A file is named after the number of its first record, a [`Start`]. [`Record`]s follow:
//!
//! ```text
//! magic u32 | kind u8 | 0 u8 | 0 u16 | padding u32 | length u32 | number u64 | synced u64
//!           | crc32 of the body u32 | crc32 of the header u32 | body | zeros to 8 bytes | padding
//! ```
//!
//! Numbers are little-endian, and bodies are in postcard; a header has [`HEADER_BYTES`]. Header and
//! body have separate checksums, so that damage inside a record can be told from a record that is not
//! there. Records are numbered without gaps over all files; `synced` is the number of the last record
//! that was known to be on disk when this one was made. So a damaged record with a later one that
//! calls it synced was promised and rotted; one without may never have been finished (trap D3).
//!
//! The records of one sync are a batch. The last of them is padded to the end of its block, and a
//! [`Record::Seal`] in the next block repeats the terms and votes:
//!
//! ```text
//! | start, batch 1, padding | seal 1, batch 2, padding | seal 2, zeros |
//! ```
//!
//! A disk writes whole blocks, and may spoil the one that it is writing when the power fails. The next
//! batch shares its first block only with a seal, so that cannot destroy anything that was
//! acknowledged. And if a block rots, the seal after it still has the votes that were in it. A seal
//! counts as synced only with the batch after it.
//!
//! **To change the format** ([`Record`], [`Start`], or any type of the core inside them, such as
//! `Entry`, `EntryBody`, `Members`, `HardState`): postcard numbers variants and fields and knows no
//! defaults, so every change makes other bytes. Raise [`FORMAT`], keep the old types to read the old
//! files (`raftwerk_disk::older_versions`), and write the new format only when no node has to go back. The
//! header, and [`Opening`] as the first thing in a file, stay as they are for ever: by them an older
//! version knows that a newer one wrote the file.
//!
//! Guarantees: decoding never panics and allocates at most a fixed multiple of the record; no
//! length is trusted before the header's checksum holds (trap D6).

mod body;

pub use body::{Change, Head, Opening, Record, Replica, Start};

use serde::{Deserialize, Serialize};

/// Version of the log format.
pub const FORMAT: u16 = 3;

/// The first format in which all groups share one log. Readers compare with this, not with [`FORMAT`].
pub const SHARED_FORMAT: u16 = 3;

/// Length of a header.
pub const HEADER_BYTES: usize = 40;

/// Longest body. A write with more is cut into several records; an entry always fits.
/// Only one of request format 6 can make it longer than the 4 MiB that older versions read.
pub const MAX_BODY_BYTES: usize = crate::entries::MAX_COMMAND_BYTES + (2 << 20);

/// Longest padding: a block.
const MAX_PADDING_BYTES: u32 = 4 << 10;

/// First bytes of every record: "RWL1".
const MAGIC: [u8; 4] = *b"RWL1";

/// What a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The first record of a file.
    Open,
    /// A bare [`Change`], in a file of an older format.
    Change,
    /// A [`Record`].
    Record,
}

/// A header whose checksum holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// What the record is.
    pub kind: Kind,
    /// Zeros after the record, up to the end of a block.
    pub padding: u32,
    /// Length of the body.
    pub length: u32,
    /// Position in the sequence of records, from 1.
    pub number: u64,
    /// Last record known to be on disk when this one was made.
    pub synced: u64,
    body_sum: u32,
}

/// The checksum of records and of small files beside them.
#[must_use]
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}

/// Where a record starts, rounded up: records lie at multiples of 8, so that one can be found
/// again behind damage.
#[must_use]
pub fn aligned(length: usize) -> usize {
    length.next_multiple_of(8)
}

/// Adds one record to `out`.
///
/// # Panics
/// When the body is longer than [`MAX_BODY_BYTES`] or a value cannot be encoded, both of which
/// only a bug can cause.
pub fn push<T: Serialize>(out: &mut Vec<u8>, kind: Kind, number: u64, synced: u64, body: &T) {
    let start = out.len();
    out.resize(start + HEADER_BYTES, 0);
    let taken = std::mem::take(out);
    *out = postcard::to_extend(body, taken).expect("log records are always encodable");
    let length = out.len() - start - HEADER_BYTES;
    assert!(length <= MAX_BODY_BYTES, "a log record of {length} bytes");
    let body_sum = crc32fast::hash(&out[start + HEADER_BYTES..]);
    let length = u32::try_from(length).expect("checked above");
    let header = Header {
        kind,
        padding: 0,
        length,
        number,
        synced,
        body_sum,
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
            Kind::Open => 1,
            Kind::Change => 2,
            Kind::Record => 3,
        };
        bytes[8..12].copy_from_slice(&self.padding.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.length.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.number.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.synced.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.body_sum.to_le_bytes());
        let sum = crc32fast::hash(&bytes[..36]);
        bytes[36..40].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Reads the header at the start of `bytes`, if there is a good one.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Header> {
        let head: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        let word =
            |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let long = |at: usize| u64::from(word(at)) | (u64::from(word(at + 4)) << 32);
        if head[..4] != MAGIC || word(36) != crc32fast::hash(&head[..36]) || head[5..8] != [0; 3] {
            return None;
        }
        let kind = match head[4] {
            1 => Kind::Open,
            2 => Kind::Change,
            3 => Kind::Record,
            _ => return None,
        };
        let header = Header {
            kind,
            padding: word(8),
            length: word(12),
            number: long(16),
            synced: long(24),
            body_sum: word(32),
        };
        let padded = header.padding <= MAX_PADDING_BYTES && header.padding.is_multiple_of(8);
        (padded && header.length as usize <= MAX_BODY_BYTES).then_some(header)
    }

    /// Whether the bytes start with a header that is as it was written, but says something that this
    /// version does not know.
    #[must_use]
    pub fn is_newer(bytes: &[u8]) -> bool {
        let whole = bytes.first_chunk::<HEADER_BYTES>().is_some_and(|head| {
            head[..4] == MAGIC && head[36..] == crc32fast::hash(&head[..36]).to_le_bytes()
        });
        whole && Header::read(bytes).is_none()
    }

    /// Bytes the whole record takes, with the zeros that fill it up.
    #[must_use]
    pub fn record_bytes(&self) -> usize {
        aligned(HEADER_BYTES + self.length as usize) + self.padding as usize
    }

    /// The body, if `record` (which starts at the header) holds all of it undamaged.
    #[must_use]
    pub fn body<'a>(&self, record: &'a [u8]) -> Option<&'a [u8]> {
        let body = record.get(HEADER_BYTES..HEADER_BYTES + self.length as usize)?;
        (crc32fast::hash(body) == self.body_sum).then_some(body)
    }
}

/// Reads the beginning of the body of an `Open` record, which is the same in every format.
#[must_use]
pub fn read_opening(body: &[u8]) -> Option<Opening> {
    let read = postcard::take_from_bytes(body);
    read.ok().map(|(opening, _)| opening)
}

/// Reads a body that passed its checksum; it must be filled exactly.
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
    use proptest::prelude::*;
    use raftwerk_core::{ClusterId, Entry, EntryBody, HardState, Index, LogId, NodeId, Term};

    fn change() -> Change {
        let command = |index, text: &str| Entry {
            id: LogId::new(3, index),
            body: EntryBody::Command(text.as_bytes().into()),
        };
        Change {
            hard_state: Some(HardState {
                term: Term(3),
                vote: Some(NodeId(2)),
            }),
            after: Some(LogId::new(2, 7)),
            cut_from: Some(Index(8)),
            append: vec![command(8, "a"), command(9, "bc")],
        }
    }

    #[test]
    fn records_come_back() {
        let mut out = Vec::new();
        let opening = Opening {
            format: FORMAT,
            cluster: ClusterId(5),
            node: NodeId(1),
        };
        let start = Start {
            opening,
            replaces: false,
            heads: vec![Head::default()],
        };
        push(&mut out, Kind::Open, 1, 0, &start);
        pad(&mut out, 0, 64);
        let first = Header::read(&out).expect("the first record");
        assert_eq!((first.kind, first.number, first.synced), (Kind::Open, 1, 0));
        assert_eq!(first.body(&out).and_then(read_body), Some(start));
        let read = first.body(&out).and_then(read_opening);
        assert_eq!((read, first.padding), (Some(opening), 64));
        let at = first.record_bytes();
        assert_eq!((at, at % 8), (out.len(), 0));
        push(&mut out, Kind::Change, 2, 1, &change());
        let second = Header::read(&out[at..]).expect("the second record");
        assert_eq!(
            (second.kind, second.number, second.synced),
            (Kind::Change, 2, 1)
        );
        assert_eq!(second.body(&out[at..]).and_then(read_body), Some(change()));
        assert_eq!(at + second.record_bytes(), out.len());
    }

    #[test]
    fn damage_is_told_apart() {
        let mut good = Vec::new();
        push(&mut good, Kind::Change, 2, 1, &change());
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
    fn a_header_of_a_newer_version_is_told_from_damage() {
        let mut good = Vec::new();
        push(&mut good, Kind::Change, 2, 1, &change());
        assert!(!Header::is_newer(&good));
        for (at, value) in [(4, 4), (6, 1), (8, 1), (11, 1), (14, 0xff)] {
            let mut newer = good.clone();
            newer[at] = value;
            assert!(!Header::is_newer(&newer), "its checksum is wrong");
            let sum = checksum(&newer[..36]);
            newer[36..40].copy_from_slice(&sum.to_le_bytes());
            assert!(Header::is_newer(&newer) && Header::read(&newer).is_none());
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let found = Header::read(&bytes).and_then(|h| h.body(&bytes).map(<[u8]>::len));
            prop_assert_eq!(found, None);
            let _: Option<Change> = read_body(&bytes);
            let _: Option<Start> = read_body(&bytes);
            let _: Option<Record> = read_body(&bytes);
        }
    }
}
