//! The backup file format: the keys, leases and users at one revision. Every later version can read
//! it.
//!
//! ```text
//! "RWBACKUP" | format u16 | header length u32 | header: JSON
//! users length u32 | users: JSON
//! lease count u64 | for each lease, by ID: id i64 | seconds u64
//! | if the top bit of seconds is set: mark u64 | anchor count u32 | each: length u32 | key
//! for each key, in byte order:
//!   1 u8 | create revision u64 | mod revision u64 | version u64
//! | key length u32 | value length u32 | lease i64 | key | value
//! 0 u8 | SHA-256 of everything before
//! ```
//!
//! In a backup of a cluster with ranges, this is the store of `main`, and its header lists the
//! ranges. Their stores follow in that order, each in the same form.
//!
//! Format 1, which is only read, has no users or leases.
//!
//! Numbers are little-endian. New fields go into the header, where readers skip unknown ones.
//! [`FORMAT`] is raised only when the records change, and older formats stay readable. Client
//! sessions are not backed up, because they belong to the log in which they were opened.
//!
//! [`Reader`] reports the end of a store only after verifying its checksum, so a file is intact
//! once all its stores have been read to the end. It holds the leases and one key at a time in
//! memory.

pub mod bolt;
mod chunks;
mod copy_progress;
mod partial;
mod revisions;
mod source;
#[cfg(test)]
mod tests;
mod write;

pub use chunks::import_chunks;
pub use copy_progress::CopyProgress;
pub use partial::{PartialBackup, SaveError};
pub use revisions::{LOST_REVISIONS, RevisionClock};
pub use source::{ApplyLogError, BackupSource, keep_owned_keys, min_revision};
pub use write::{StoreBackup, Writer};
// For `tests/decoders`, which makes corrupt backups with a valid checksum.
#[doc(hidden)]
pub use sha2::{Digest, Sha256};

use raftwerk_kv::{Copies, KeyValue, Lease, Limits, MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, Payload};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{KeyRange, MAX_RANGES, RangeMap};
use serde::{Deserialize, Serialize};
use std::io::{self, Read, Seek};

/// The current format version.
pub const FORMAT: u16 = 2;

/// First bytes of every backup.
const MAGIC: [u8; 8] = *b"RWBACKUP";

/// The magic and the format field of a backup in format 1.
pub const FORMAT_1_START: [u8; 10] = *b"RWBACKUP\x01\0";

/// The size of the magic, format and header length fields.
const PREFIX_BYTES: usize = 14;

/// The maximum header size. JSON escapes can make a prefix or range bound six times larger.
const MAX_HEADER_BYTES: usize = 2 << 20;

/// The size of a key record without its key and value.
const RECORD_BYTES: usize = 41;

/// Set in a lease's `seconds` field if it is shared with other groups, so its [`Copies`] follow.
const HAS_COPIES: u64 = 1 << 63;

/// The byte before each key record.
const KEY_TAG: u8 = 1;

/// The byte that marks the end of a store. The checksum follows it.
const END_TAG: u8 = 0;

/// The size of the end marker and checksum.
const TRAILER_BYTES: usize = 33;

/// Among the backups of a group's surviving replicas, returns the one with the most up-to-date log.
/// The revision is no guide: a deposed leader may have a higher one, yet lack acknowledged writes.
pub fn best_survivor<T>(saved: &[(BackupHeader, T)]) -> Option<&(BackupHeader, T)> {
    let last = |(header, _): &&(BackupHeader, T)| (header.last_term, header.last_index);
    saved.iter().max_by_key(last)
}

/// Everything that precedes the keys in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preamble {
    /// The header.
    pub header: BackupHeader,
    /// The JSON of `raftwerk_node::access::Access`; empty if there are no users and roles.
    pub users: Vec<u8>,
    /// The leases, in order of their IDs.
    pub leases: Vec<Lease>,
}

impl Preamble {
    /// Whether the backup contains the lease with this ID.
    #[must_use]
    pub fn has_lease(&self, id: i64) -> bool {
        self.leases
            .binary_search_by_key(&id, |lease| lease.id)
            .is_ok()
    }
}

/// The header of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupHeader {
    /// The cluster ID in hexadecimal.
    pub cluster: String,
    /// The node that created the backup.
    pub node: NodeId,
    /// The revision of the store.
    pub revision: u64,
    /// The key prefix that was backed up, or empty for all keys.
    pub prefix: String,
    /// Number of keys.
    pub keys: u64,
    /// The Raftwerk version that created the backup.
    pub version: String,
    /// Creation time in Unix seconds, or 0 if it was not recorded.
    #[serde(skip_serializing_if = "is_zero")]
    pub created: u64,
    /// How far the cluster's revision is ahead of the [`RevisionClock`], because of an earlier
    /// restore. The next restore adds this to the clock.
    #[serde(skip_serializing_if = "is_zero")]
    pub lead: u64,
    /// Whether authentication was enabled. A backup of a prefix or range omits the users, so only
    /// this flag tells.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
    /// For a stale backup, which one replica makes without contacting a quorum: the number of its
    /// log entries that the backup does not include.
    #[serde(skip_serializing_if = "is_zero")]
    pub omitted_entries: u64,
    /// For a stale backup: the term of the node's last log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_term: Option<u64>,
    /// For a stale backup: the index of the node's last log entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_index: Option<u64>,
    /// For a stale backup: a description of the entries that the node lost to corruption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspect: Option<String>,
    /// The name of the range. Empty for `main`, and in older versions' backups.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub range: String,
    /// For one group of a cluster with ranges: the key intervals in which the saved store is
    /// complete. A recovery treats the group's keys outside them as possibly missing, because they
    /// may have migrated into the group later.
    #[serde(rename = "holds", skip_serializing_if = "Option::is_none")]
    pub complete_intervals: Option<Vec<(String, String)>>,
    /// For the target of an unfinished key migration: how far the copy had got. Releases up to 0.5.0
    /// do not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_progress: Option<CopyProgress>,
    /// The ranges whose stores follow.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<SavedRange>,
}

impl BackupHeader {
    /// The total number of keys, including those of ranges.
    #[must_use]
    pub fn total_keys(&self) -> u64 {
        let keys = self.ranges.iter().map(|range| range.keys);
        keys.fold(self.keys, u64::saturating_add)
    }

    /// An ID for one restore of this backup. The upper 32 bits are a hash of the header, so that an
    /// interrupted restore can be matched to its file. The lower 32 bits come from `random`.
    #[must_use]
    pub fn restore_id(&self, random: u64) -> u64 {
        let hash = Sha256::digest(serde_json::to_vec(self).expect("the header is serializable"));
        let backup = u32::from_le_bytes([hash[0], hash[1], hash[2], hash[3]]);
        u64::from(backup) << 32 | u64::from(random as u32)
    }
}

/// A range in the backup of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedRange {
    /// The range's name.
    pub name: String,
    /// The inclusive lower bound.
    pub from: String,
    /// The exclusive upper bound, or empty if unbounded.
    pub to: String,
    /// The bounds of the interval that this range was split from (see [`KeyRange::span`]). Absent
    /// in the backups of older versions (feature level 6).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub span: Option<[String; 2]>,
    /// The revision of the range's store.
    pub revision: u64,
    /// Number of keys.
    pub keys: u64,
}

impl SavedRange {
    /// Describes a range whose store has this revision and key count.
    #[must_use]
    pub fn new(map: &RangeMap, range: &KeyRange, revision: u64, keys: u64) -> SavedRange {
        SavedRange {
            name: range.name.clone(),
            from: range.from.clone(),
            to: range.to.clone(),
            span: Some(map.span_of(range)),
            revision,
            keys,
        }
    }

    /// Whether a range of a cluster has the same name and bounds.
    #[must_use]
    pub fn matches(&self, range: &KeyRange) -> bool {
        (&self.name, &self.from, &self.to) == (&range.name, &range.from, &range.to)
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The encoded size of a key and its value.
#[must_use]
pub fn record_size(item: &KeyValue) -> u64 {
    (RECORD_BYTES + item.key.len() + item.value.len()) as u64
}

/// Why a file cannot be used as a backup. Messages are meant to follow the file's name.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Reading failed.
    #[error("it cannot be read: {0}")]
    Io(io::Error),
    /// The file does not start with the magic bytes.
    #[error("it is not a Raftwerk backup or an etcd snapshot")]
    BadMagic,
    /// The file is empty.
    #[error("it is empty, so it is not a Raftwerk backup")]
    Empty,
    /// The file is compressed. Holds the command that decompresses it.
    #[error("it is compressed; decompress it first: `{0} FILE | raftwerk restore -`")]
    Compressed(&'static str),
    /// A newer version wrote the file.
    #[error(
        "it was written by a newer version of raftwerk (format {format}; this version \
         supports up to {FORMAT}): use that version"
    )]
    Newer {
        /// The file's format version.
        format: u16,
    },
    /// The file is truncated.
    #[error("it is incomplete: the end of the backup is missing")]
    Truncated,
    /// The content is corrupt.
    #[error("it is damaged: {0}")]
    Corrupt(&'static str),
    /// The file is intact, but cannot be restored for this reason.
    #[error("{0}")]
    Incompatible(String),
}

impl BackupError {
    /// Checks a file's magic bytes, and recognizes common compression formats.
    pub fn check_magic(start: &[u8]) -> Result<(), BackupError> {
        match start {
            _ if start.starts_with(&MAGIC) => Ok(()),
            [] => Err(BackupError::Empty),
            [0x1f, 0x8b, ..] => Err(BackupError::Compressed("zcat")),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Err(BackupError::Compressed("zstdcat")),
            [0xfd, b'7', b'z', b'X', b'Z', ..] => Err(BackupError::Compressed("xzcat")),
            [b'P', b'K', 3, 4, ..] => Err(BackupError::Compressed("unzip -p")),
            _ => Err(BackupError::BadMagic),
        }
    }
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> BackupError {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => BackupError::Truncated,
            _ => BackupError::Io(error),
        }
    }
}

/// Reads and verifies a backup as a stream.
pub struct Reader<R> {
    /// The header, users and leases of the current store.
    pub preamble: Preamble,
    /// The file's format version.
    pub format: u16,
    input: R,
    hasher: Sha256,
    keys_read: u64,
    last_key: Payload,
    /// The ranges whose stores have not been read yet.
    remaining_ranges: std::vec::IntoIter<SavedRange>,
}

impl<R: Seek> Reader<R> {
    /// The current byte offset in the file.
    pub fn position(&mut self) -> io::Result<u64> {
        self.input.stream_position()
    }
}

impl<R: Read> Reader<R> {
    /// Reads the preamble.
    ///
    /// # Errors
    /// The input is not a valid backup.
    pub fn open(mut input: R) -> Result<Reader<R>, BackupError> {
        let mut prefix = Vec::new();
        input
            .by_ref()
            .take(PREFIX_BYTES as u64)
            .read_to_end(&mut prefix)?;
        BackupError::check_magic(&prefix)?;
        if prefix.len() < PREFIX_BYTES {
            return Err(BackupError::Truncated);
        }
        // The eight magic bytes are followed by the format (2 bytes) and the header's length (4).
        let format = u16::from_le_bytes([prefix[8], prefix[9]]);
        if format > FORMAT {
            return Err(BackupError::Newer { format });
        }
        let length = read_u32(&prefix[10..]);
        if format == 0 || length > MAX_HEADER_BYTES {
            return Err(BackupError::Corrupt("the header is invalid"));
        }
        let mut reader = Reader {
            preamble: Preamble::default(),
            format,
            input,
            hasher: Sha256::new().chain_update(prefix),
            keys_read: 0,
            last_key: Payload::from([]),
            remaining_ranges: Vec::new().into_iter(),
        };
        let header = serde_json::from_slice(&reader.read_bytes(length)?);
        reader.preamble.header =
            header.map_err(|_| BackupError::Corrupt("the header is invalid"))?;
        if reader.preamble.header.ranges.len() > MAX_RANGES {
            return Err(BackupError::Corrupt("the header has too many ranges"));
        }
        reader.remaining_ranges = reader.preamble.header.ranges.clone().into_iter();
        if format > 1 {
            reader.read_users_and_leases()?;
        }
        Ok(reader)
    }

    /// Advances to the next range's store, after [`Reader::next_key`] has returned `None`. Returns
    /// `None` once the whole backup is verified.
    ///
    /// # Errors
    /// The store is missing, or does not match the first header.
    pub fn next_store(mut self) -> Result<Option<Reader<R>>, BackupError> {
        let Some(listed) = self.remaining_ranges.next() else {
            return Ok(None);
        };
        // Each range's store is encoded like a backup of its own, with its own header.
        let mut next = Reader::open(self.input).map_err(|err| match err {
            BackupError::Empty => BackupError::Truncated,
            BackupError::BadMagic | BackupError::Compressed(_) => {
                BackupError::Corrupt("a range header is invalid")
            }
            other => other,
        })?;
        let header = &next.preamble.header;
        if (&header.range, header.revision, header.keys)
            != (&listed.name, listed.revision, listed.keys)
            || !header.ranges.is_empty()
        {
            return Err(BackupError::Corrupt("a range does not match the header"));
        }
        next.remaining_ranges = self.remaining_ranges;
        Ok(Some(next))
    }

    fn read_users_and_leases(&mut self) -> Result<(), BackupError> {
        let length = self.read_length()?;
        if length > MAX_LARGE_VALUE_BYTES {
            return Err(BackupError::Corrupt("the user data has an invalid length"));
        }
        self.preamble.users = self.read_bytes(length)?;
        let lease_count = u64::from_le_bytes(self.read_array()?);
        for _ in 0..lease_count {
            let id = i64::from_le_bytes(self.read_array()?);
            let seconds = u64::from_le_bytes(self.read_array()?);
            // The top bit of the TTL field says whether the lease has copies in other groups.
            let mut lease = Lease::new(id, seconds & !HAS_COPIES);
            if seconds & HAS_COPIES != 0 {
                lease.copies = Some(self.read_copies()?.into());
            }
            let leases = &mut self.preamble.leases;
            if !lease.is_valid() || leases.last().is_some_and(|last| last.id >= id) {
                return Err(BackupError::Corrupt("a lease is invalid, or out of order"));
            }
            leases.push(lease);
        }
        Ok(())
    }

    /// Reads the links of a lease that is shared between groups: the ID that all its copies have in
    /// common (`mark`), and one key that routes to each group (`anchors`).
    fn read_copies(&mut self) -> Result<Copies, BackupError> {
        let mark = u64::from_le_bytes(self.read_array()?);
        let mut anchors = Vec::new();
        let anchor_count = self.read_length()?;
        for _ in 0..anchor_count {
            let length = self.read_length()?;
            anchors.push(self.read_bytes(length)?.into());
        }
        Ok(Copies { mark, anchors })
    }

    /// Reads the next key. Returns `None` once the store's checksum is verified.
    ///
    /// # Errors
    /// The backup is corrupt or truncated. Keys that were returned earlier may be corrupt too.
    pub fn next_key(&mut self) -> Result<Option<KeyValue>, BackupError> {
        match self.read_array()? {
            [KEY_TAG] => self.read_key_record().map(Some),
            [END_TAG] => self.verify_end().map(|()| None),
            _ => Err(BackupError::Corrupt("a record has an unknown type")),
        }
    }

    fn read_key_record(&mut self) -> Result<KeyValue, BackupError> {
        // Create revision, mod revision and version (8 bytes each), then key and value length (4
        // each).
        let fixed: [u8; 32] = self.read_array()?;
        let lease = match self.format {
            // Format 1 has no leases. ID 0 means that the key has none.
            1 => 0,
            _ => i64::from_le_bytes(self.read_array()?),
        };
        let key_len = read_u32(&fixed[24..]);
        let value_len = read_u32(&fixed[28..]);
        if key_len == 0 || key_len > MAX_KEY_BYTES || value_len > Limits::MAX.value_bytes {
            return Err(BackupError::Corrupt("a record has an invalid length"));
        }
        let key = self.read_bytes(key_len)?;
        let value = self.read_bytes(value_len)?;
        if self.last_key[..] >= key[..] {
            return Err(BackupError::Corrupt("the keys are out of order"));
        }
        self.keys_read += 1;
        self.last_key = key.into();
        let u64_at = |at: usize| u64::from_le_bytes(fixed[at..at + 8].try_into().expect("8 bytes"));
        Ok(KeyValue {
            key: Payload::clone(&self.last_key),
            value: value.into(),
            create_revision: u64_at(0),
            mod_revision: u64_at(8),
            version: u64_at(16),
            lease,
        })
    }

    /// Verifies the checksum and key count after a store's end marker.
    fn verify_end(&mut self) -> Result<(), BackupError> {
        let mut stored_checksum = [0; TRAILER_BYTES - 1];
        self.input.read_exact(&mut stored_checksum)?;
        if self.hasher.clone().finalize()[..] != stored_checksum {
            return Err(BackupError::Corrupt("the checksum does not match"));
        }
        if self.keys_read != self.preamble.header.keys {
            return Err(BackupError::Corrupt(
                "the number of keys does not match the header",
            ));
        }
        // After the last store, the file must end.
        if self.remaining_ranges.len() == 0 && self.input.read(&mut [0])? > 0 {
            return Err(BackupError::Corrupt("unexpected trailing data"));
        }
        Ok(())
    }

    /// Reads `length` bytes. The buffer grows as they arrive, so a corrupt length cannot exhaust
    /// memory.
    fn read_bytes(&mut self, length: usize) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        let mut limited = self.input.by_ref().take(length as u64);
        limited.read_to_end(&mut bytes)?;
        if bytes.len() < length {
            return Err(BackupError::Truncated);
        }
        self.hasher.update(&bytes);
        Ok(bytes)
    }

    /// Reads a four-byte length or count.
    fn read_length(&mut self) -> Result<usize, BackupError> {
        Ok(read_u32(&self.read_array::<4>()?))
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], BackupError> {
        let mut bytes = [0; N];
        self.input.read_exact(&mut bytes)?;
        self.hasher.update(bytes);
        Ok(bytes)
    }
}

/// Decodes a little-endian `u32` length from the first four bytes.
fn read_u32(bytes: &[u8]) -> usize {
    let bytes = bytes.first_chunk().expect("four bytes");
    usize::try_from(u32::from_le_bytes(*bytes)).expect("four bytes fit")
}
