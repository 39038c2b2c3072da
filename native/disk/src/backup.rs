//! A backup: the keys, leases and users of one revision, in one file that every later version can read.
//!
//! ```text
//! "RWBACKUP" | format u16 | length of the head u32 | head: JSON
//! length of the users u32 | users: JSON
//! number of leases u64 | for each, in order of ids: id i64 | seconds u64
//!        | if the top bit of the seconds is set: mark u64 | number of anchors u32 | each: length u32 | key
//! for each key, in order of bytes:
//!   1 u8 | create revision u64 | mod revision u64 | version u64
//!        | length of the key u32 | length of the value u32 | lease i64 | key | value
//! 0 u8 | SHA-256 of everything before
//! ```
//!
//! In a backup of a cluster with ranges, this is the store of `main`, and its head lists the ranges. The
//! store of each follows in that order, in the same form.
//!
//! Format 1 lacks the users, the leases, and the lease of a key. Programs up to feature
//! level 5 read no other, so a node writes it for every client that does not accept [`MEDIA_TYPE`].
//!
//! Numbers are little-endian. New fields go into the head, where readers skip those that they do
//! not know. [`FORMAT`] is raised only when the records change, and older formats stay readable.
//! Sessions are not backed up: they belong to the log in which they were opened.
//!
//! Guarantees: [`Reader`] reports the end of a store only if every byte of it is as it was written, so a
//! file whose stores were all read to their ends is intact. It needs memory for the leases, and one key
//! at a time.

pub mod bolt;
mod chunks;
mod partial;
mod revisions;
mod source;
#[cfg(test)]
mod tests;
mod write;

pub use chunks::import_chunks;
pub use partial::{Partial, SaveError};
pub use revisions::{LOST_REVISIONS, RevisionClock};
pub use source::{Source, keep_owned_keys, least_revision};
pub use write::{Copy, Writer};
// For `tests/decoders`, which makes damaged backups with a valid checksum.
#[doc(hidden)]
pub use sha2::{Digest, Sha256};

use raftwerk_kv::{Copies, KeyValue, Lease, Limits, MAX_KEY_BYTES, MAX_LONG_VALUE_BYTES, Payload};
use raftwerk_wire::ranges::{KeyRange, MAX_RANGES, RangeMap};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, Read, Seek};

/// Version of the format.
pub const FORMAT: u16 = 2;

/// With this in `Accept`, a client asks for [`FORMAT`]. Older nodes ignore that header, whereas they
/// refuse a parameter that they do not know.
pub const MEDIA_TYPE: &str = "application/vnd.raftwerk.backup.v2";

/// First bytes of every backup.
const MAGIC: [u8; 8] = *b"RWBACKUP";

/// Magic, format and length of the head.
const PREFIX: usize = 14;

/// Longest head. A prefix or the bound of a range may take six bytes for each of its own.
const MAX_HEAD_BYTES: usize = 2 << 20;

/// A record without its key and value.
const RECORD: usize = 41;

/// This bit of the seconds of a lease says that its [`Copies`] follow.
const HAS_COPIES: u64 = 1 << 63;

/// The end marker and the checksum.
const END: usize = 33;

/// Among the stale backups of the survivors of a group, the one that would win an election. A deposed
/// leader may have more keys and a higher revision, and yet lack acknowledged writes.
pub fn best_survivor<T>(saved: &[(Head, T)]) -> Option<&(Head, T)> {
    let last = |(head, _): &&(Head, T)| (head.last_term, head.last_index);
    saved.iter().max_by_key(last)
}

/// What a backup has before its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preamble {
    /// The header.
    pub head: Head,
    /// The JSON of `raftwerk_node::access::Access`; empty if there are no users and roles.
    pub users: Vec<u8>,
    /// The leases, in order of their ids.
    pub leases: Vec<Lease>,
}

impl Preamble {
    /// Whether it has this lease.
    #[must_use]
    pub fn has_lease(&self, id: i64) -> bool {
        self.leases.binary_search_by_key(&id, |one| one.id).is_ok()
    }
}

/// The header of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Head {
    /// Id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The node that made it.
    pub node: u64,
    /// The revision of the store.
    pub revision: u64,
    /// The prefix of the keys that were backed up, as text; usually empty.
    pub prefix: String,
    /// Number of keys.
    pub keys: u64,
    /// The version of the program.
    pub version: String,
    /// Creation time in Unix seconds, or 0 if it was not recorded.
    #[serde(skip_serializing_if = "is_zero")]
    pub created: u64,
    /// How far a restore had put the cluster ahead of the [`RevisionClock`].
    #[serde(skip_serializing_if = "is_zero")]
    pub lead: u64,
    /// Whether the cluster had authentication enabled. A backup of a prefix or a range has no users to show it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
    /// For a stale backup: the entries in the log of the node that it lacks ([`Unapplied`]).
    #[serde(skip_serializing_if = "is_zero")]
    pub omitted_entries: u64,
    /// For a stale backup: the term of the last entry in the log of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_term: Option<u64>,
    /// And its index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_index: Option<u64>,
    /// For a stale backup: what the log of the node has lost by damage, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspect: Option<String>,
    /// The range whose store this is; empty for `main`, and in the files of older versions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub range: String,
    /// For one group of a cluster with ranges: the bounds of ranges within which it lacks no key that was
    /// handed over. A recovery takes no other keys for granted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<Vec<(String, String)>>,
    /// The ranges whose stores follow.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<SavedRange>,
}

impl Head {
    /// The number of keys in this store and in those that follow.
    #[must_use]
    pub fn all_keys(&self) -> u64 {
        let keys = self.ranges.iter().map(|range| range.keys);
        keys.fold(self.keys, u64::saturating_add)
    }

    /// An id for a restore of this backup. Its upper half stands for the backup, so that a restore which
    /// was interrupted can be told from that of another file. The lower half is that of `random`.
    ///
    /// # Panics
    /// Never: a head can always be written.
    #[must_use]
    pub fn restore_id(&self, random: u64) -> u64 {
        let hash = Sha256::digest(serde_json::to_vec(self).expect("texts and numbers"));
        let backup = u32::from_le_bytes([hash[0], hash[1], hash[2], hash[3]]);
        u64::from(backup) << 32 | u64::from(random as u32)
    }
}

/// A range in the backup of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedRange {
    /// Its name.
    pub name: String,
    /// Its first key.
    pub from: String,
    /// The first key after it; empty if there is none.
    pub to: String,
    /// See [`KeyRange::span`]. Absent in the backups of feature level 6.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub span: Option<[String; 2]>,
    /// The revision of its store.
    pub revision: u64,
    /// Number of keys.
    pub keys: u64,
}

impl SavedRange {
    /// A range of this map, whose store has this revision and number of keys.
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
    pub fn is(&self, range: &KeyRange) -> bool {
        (&self.name, &self.from, &self.to) == (&range.name, &range.from, &range.to)
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Bytes that a key takes in a backup.
#[must_use]
pub fn bytes(item: &KeyValue) -> u64 {
    (RECORD + item.key.len() + item.value.len()) as u64
}

/// Why a file cannot be used as a backup.
#[derive(Debug)]
pub enum Bad {
    /// It cannot be read.
    Io(io::Error),
    /// It does not begin as a backup does.
    Foreign,
    /// It has no bytes.
    Empty,
    /// It is packed, and this program would unpack it.
    Packed(&'static str),
    /// A later version of the program wrote it.
    Newer {
        /// Its format.
        format: u16,
    },
    /// It ends too early.
    Short,
    /// Its content differs from what was written.
    Damaged(&'static str),
    /// It is whole, but no store can take it, for this reason.
    Unfit(String),
}

impl fmt::Display for Bad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bad::Io(error) => write!(f, "it cannot be read: {error}"),
            Bad::Foreign => f.write_str("it is not a Raftwerk backup or an etcd snapshot"),
            Bad::Empty => f.write_str("it is empty, so it is not a Raftwerk backup"),
            Bad::Packed(program) => write!(
                f,
                "it is compressed; decompress it first: `{program} FILE | raftwerk restore -`"
            ),
            Bad::Newer { format } => write!(
                f,
                "it was written by a newer version of raftwerk (format {format}; this version \
                 supports up to {FORMAT}): use that version"
            ),
            Bad::Short => f.write_str("it is incomplete: the end of the backup is missing"),
            Bad::Damaged(what) => write!(f, "it is damaged: {what}"),
            Bad::Unfit(why) => f.write_str(why),
        }
    }
}

impl Bad {
    /// Checks the first bytes of a file.
    ///
    /// # Errors
    /// They are not those of a backup.
    pub fn check_start(start: &[u8]) -> Result<(), Bad> {
        match start {
            _ if start.starts_with(&MAGIC) => Ok(()),
            [] => Err(Bad::Empty),
            [0x1f, 0x8b, ..] => Err(Bad::Packed("zcat")),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Err(Bad::Packed("zstdcat")),
            [0xfd, b'7', b'z', b'X', b'Z', ..] => Err(Bad::Packed("xzcat")),
            [b'P', b'K', 3, 4, ..] => Err(Bad::Packed("unzip -p")),
            _ => Err(Bad::Foreign),
        }
    }
}

impl std::error::Error for Bad {}

impl From<io::Error> for Bad {
    fn from(error: io::Error) -> Bad {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Bad::Short,
            _ => Bad::Io(error),
        }
    }
}

/// Reads a backup from beginning to end.
pub struct Reader<R> {
    /// What the store that is being read has before its keys.
    pub preamble: Preamble,
    /// The version of its format.
    pub format: u16,
    from: R,
    sum: Sha256,
    read: u64,
    last: Payload,
    /// The ranges whose stores have yet to come.
    following: std::vec::IntoIter<SavedRange>,
}

impl<R: Seek> Reader<R> {
    /// How many bytes of the file lie before the next one that is read.
    ///
    /// # Errors
    /// That of the file.
    pub fn position(&mut self) -> io::Result<u64> {
        self.from.stream_position()
    }
}

impl<R: Read> Reader<R> {
    /// Reads the preamble.
    ///
    /// # Errors
    /// Why this is not a backup.
    pub fn open(mut from: R) -> Result<Reader<R>, Bad> {
        let mut prefix = Vec::new();
        from.by_ref().take(PREFIX as u64).read_to_end(&mut prefix)?;
        Bad::check_start(&prefix)?;
        if prefix.len() < PREFIX {
            return Err(Bad::Short);
        }
        let format = u16::from_le_bytes([prefix[8], prefix[9]]);
        if format > FORMAT {
            return Err(Bad::Newer { format });
        }
        let length = number(&prefix[10..]);
        if format == 0 || length > MAX_HEAD_BYTES {
            return Err(Bad::Damaged("the header is invalid"));
        }
        let mut reader = Reader {
            preamble: Preamble::default(),
            format,
            from,
            sum: Sha256::new().chain_update(prefix),
            read: 0,
            last: Payload::from([]),
            following: Vec::new().into_iter(),
        };
        let head = serde_json::from_slice(&reader.bytes(length)?);
        reader.preamble.head = head.map_err(|_| Bad::Damaged("the header is invalid"))?;
        if reader.preamble.head.ranges.len() > MAX_RANGES {
            return Err(Bad::Damaged("the header has too many ranges"));
        }
        reader.following = reader.preamble.head.ranges.clone().into_iter();
        if format > 1 {
            reader.users_and_leases()?;
        }
        Ok(reader)
    }

    /// After the last key of a store: goes on to that of the next range. `None` means that the backup is
    /// complete and intact.
    ///
    /// # Errors
    /// It is missing, or not the one that the backup lists.
    pub fn next_store(mut self) -> Result<Option<Reader<R>>, Bad> {
        let Some(listed) = self.following.next() else {
            return Ok(None);
        };
        let mut next = Reader::open(self.from).map_err(|why| match why {
            Bad::Empty => Bad::Short,
            Bad::Foreign | Bad::Packed(_) => Bad::Damaged("a range header is invalid"),
            other => other,
        })?;
        let head = &next.preamble.head;
        if (&head.range, head.revision, head.keys) != (&listed.name, listed.revision, listed.keys)
            || !head.ranges.is_empty()
        {
            return Err(Bad::Damaged("a range does not match the header"));
        }
        next.following = self.following;
        Ok(Some(next))
    }

    fn users_and_leases(&mut self) -> Result<(), Bad> {
        let length = number(&self.take::<4>()?);
        if length > MAX_LONG_VALUE_BYTES {
            return Err(Bad::Damaged("the user data has an invalid length"));
        }
        self.preamble.users = self.bytes(length)?;
        for _ in 0..u64::from_le_bytes(self.take()?) {
            let id = i64::from_le_bytes(self.take()?);
            let seconds = u64::from_le_bytes(self.take()?);
            let mut lease = Lease::new(id, seconds & !HAS_COPIES);
            if seconds & HAS_COPIES != 0 {
                lease.copies = Some(self.copies()?.into());
            }
            let leases = &mut self.preamble.leases;
            if !lease.is_possible() || leases.last().is_some_and(|last| last.id >= id) {
                return Err(Bad::Damaged("a lease is invalid, or out of order"));
            }
            leases.push(lease);
        }
        Ok(())
    }

    fn copies(&mut self) -> Result<Copies, Bad> {
        let (mark, mut anchors) = (u64::from_le_bytes(self.take()?), Vec::new());
        for _ in 0..number(&self.take::<4>()?) {
            let length = number(&self.take::<4>()?);
            anchors.push(self.bytes(length)?.into());
        }
        Ok(Copies { mark, anchors })
    }

    /// The next key. `None` means that this store is complete and intact.
    ///
    /// # Errors
    /// What is wrong. Keys that were returned earlier may be damaged too.
    pub fn next_key(&mut self) -> Result<Option<KeyValue>, Bad> {
        match self.take()? {
            [1] => self.record().map(Some),
            [0] => self.end().map(|()| None),
            _ => Err(Bad::Damaged("a record has an unknown type")),
        }
    }

    fn record(&mut self) -> Result<KeyValue, Bad> {
        let fixed: [u8; 32] = self.take()?;
        let lease = match self.format {
            1 => 0,
            _ => i64::from_le_bytes(self.take()?),
        };
        let (key, value) = (number(&fixed[24..]), number(&fixed[28..]));
        if key == 0 || key > MAX_KEY_BYTES || value > Limits::HIGHEST.value_bytes {
            return Err(Bad::Damaged("a record has an invalid length"));
        }
        let (key, value) = (self.bytes(key)?, self.bytes(value)?);
        if self.last[..] >= key[..] {
            return Err(Bad::Damaged("the keys are out of order"));
        }
        self.read += 1;
        self.last = key.into();
        let long = |at: usize| u64::from_le_bytes(fixed[at..at + 8].try_into().expect("8 bytes"));
        Ok(KeyValue {
            key: Payload::clone(&self.last),
            value: value.into(),
            create_revision: long(0),
            mod_revision: long(8),
            version: long(16),
            lease,
        })
    }

    fn end(&mut self) -> Result<(), Bad> {
        let mut written = [0; END - 1];
        self.from.read_exact(&mut written)?;
        if self.sum.clone().finalize()[..] != written {
            return Err(Bad::Damaged("the checksum does not match"));
        }
        if self.read != self.preamble.head.keys {
            return Err(Bad::Damaged("the number of keys does not match the header"));
        }
        if self.following.len() == 0 && self.from.read(&mut [0])? > 0 {
            return Err(Bad::Damaged("unexpected trailing data"));
        }
        Ok(())
    }

    /// Reads this many bytes. Memory grows with the bytes that arrive, not with the length that the
    /// file claims.
    fn bytes(&mut self, length: usize) -> Result<Vec<u8>, Bad> {
        let mut bytes = Vec::new();
        let mut limited = self.from.by_ref().take(length as u64);
        limited.read_to_end(&mut bytes)?;
        if bytes.len() < length {
            return Err(Bad::Short);
        }
        self.sum.update(&bytes);
        Ok(bytes)
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], Bad> {
        let mut bytes = [0; N];
        self.from.read_exact(&mut bytes)?;
        self.sum.update(bytes);
        Ok(bytes)
    }
}

/// A length of four bytes.
fn number(bytes: &[u8]) -> usize {
    let bytes = bytes.first_chunk().expect("four bytes");
    usize::try_from(u32::from_le_bytes(*bytes)).expect("four bytes fit")
}
