//! A backup: all keys and values at one revision, in one file that every later version can read.
//!
//! ```text
//! "RWBACKUP" | format u16 | length of the head u32 | head: JSON
//! for each key, in order of bytes:
//!   1 u8 | create revision u64 | mod revision u64 | version u64
//!        | length of the key u32 | length of the value u32 | key | value
//! 0 u8 | SHA-256 of everything before
//! ```
//!
//! Numbers are little-endian. New fields go into the head, where readers skip those that they do
//! not know. [`FORMAT`] is raised only when the records change, and older formats stay readable.
//! Sessions are not backed up: they belong to the log in which they were opened.
//!
//! Guarantees: [`Reader`] reports the end only if every byte before it is as it was written, so a
//! file that was read to its end is intact. It needs memory for one record at a time.

mod serve;
#[cfg(test)]
mod tests;

pub use serve::Copy;
// For `tests/decoders`, which makes damaged backups with a valid checksum.
#[doc(hidden)]
pub use sha2::{Digest, Sha256};

use raftwerk_kv::{KeyValue, MAX_KEY_BYTES, MAX_LONG_VALUE_BYTES, Payload};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, Read};

/// Version of the format.
pub const FORMAT: u16 = 1;

/// First bytes of every backup.
const MAGIC: [u8; 8] = *b"RWBACKUP";

/// Magic, format and length of the head.
const PREFIX: usize = 14;

/// Longest head.
const MAX_HEAD_BYTES: usize = 64 << 10;

/// A record without its key and value.
const RECORD: usize = 33;

/// The end marker and the checksum.
const END: usize = 33;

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
    /// For a stale backup: the entries in the log of the node that it lacks ([`Unapplied`]).
    #[serde(skip_serializing_if = "is_zero")]
    pub omitted_entries: u64,
    /// For a stale backup: the term of the last entry in the log of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_term: Option<u64>,
    /// And its index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_index: Option<u64>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Head {
    /// The bytes in front of the first record.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.encode_padded(0)
    }

    /// The same with blanks after the JSON, which every reader skips.
    fn encode_padded(&self, blanks: u64) -> Vec<u8> {
        let mut json = serde_json::to_vec(self).expect("strings and numbers can be written");
        json.extend((0..blanks).map(|_| b' '));
        let length = u32::try_from(json.len()).expect("a prefix is short");
        let mut bytes = MAGIC.to_vec();
        bytes.extend(FORMAT.to_le_bytes());
        bytes.extend(length.to_le_bytes());
        bytes.extend(json);
        bytes
    }
}

/// Adds a key to a backup.
pub fn push(out: &mut Vec<u8>, item: &KeyValue) {
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("keys and values have limits");
    out.push(1);
    for number in [item.create_revision, item.mod_revision, item.version] {
        out.extend(number.to_le_bytes());
    }
    out.extend(length(&item.key).to_le_bytes());
    out.extend(length(&item.value).to_le_bytes());
    out.extend(&*item.key);
    out.extend(&*item.value);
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
    /// A later version of the program wrote it.
    Newer {
        /// Its format.
        format: u16,
    },
    /// It ends too early.
    Short,
    /// Its content differs from what was written.
    Damaged(&'static str),
}

impl fmt::Display for Bad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bad::Io(error) => write!(f, "it cannot be read: {error}"),
            Bad::Foreign => f.write_str("it is not a Raftwerk backup"),
            Bad::Newer { format } => write!(
                f,
                "a newer version of raftwerk wrote it (format {format}, this one reads up to \
                 {FORMAT}): use that version"
            ),
            Bad::Short => f.write_str("it is incomplete: the end of the backup is missing"),
            Bad::Damaged(what) => write!(f, "it is damaged: {what}"),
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
    from: R,
    sum: Sha256,
    head: Head,
    read: u64,
    last: Payload,
}

impl<R: Read> Reader<R> {
    /// Reads the head.
    ///
    /// # Errors
    /// Why this is not a backup.
    pub fn open(mut from: R) -> Result<Reader<R>, Bad> {
        let mut prefix = [0; PREFIX];
        let begins = from.read_exact(&mut prefix);
        if begins.is_err() || prefix[..8] != MAGIC {
            return Err(Bad::Foreign);
        }
        let format = u16::from_le_bytes([prefix[8], prefix[9]]);
        if format > FORMAT {
            return Err(Bad::Newer { format });
        }
        let length = number(&prefix[10..]);
        if format == 0 || length > MAX_HEAD_BYTES {
            return Err(Bad::Damaged("the header is invalid"));
        }
        let mut json = Vec::new();
        from.by_ref().take(length as u64).read_to_end(&mut json)?;
        let head =
            serde_json::from_slice(&json).map_err(|_| Bad::Damaged("the header is invalid"))?;
        let sum = Sha256::new().chain_update(prefix).chain_update(&json);
        Ok(Reader {
            from,
            sum,
            head,
            read: 0,
            last: Payload::from([]),
        })
    }

    /// The header.
    #[must_use]
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// The next key. `None` means that the backup is complete and intact.
    ///
    /// # Errors
    /// What is wrong. Keys that were returned earlier may be damaged too.
    pub fn next_key(&mut self) -> Result<Option<KeyValue>, Bad> {
        let mut kind = [0];
        self.take(&mut kind)?;
        match kind {
            [1] => self.record().map(Some),
            [0] => self.end().map(|()| None),
            _ => Err(Bad::Damaged("a record has an unknown type")),
        }
    }

    fn record(&mut self) -> Result<KeyValue, Bad> {
        let mut fixed = [0; RECORD - 1];
        self.take(&mut fixed)?;
        let (key, value) = (number(&fixed[24..]), number(&fixed[28..]));
        if key == 0 || key > MAX_KEY_BYTES || value > MAX_LONG_VALUE_BYTES {
            return Err(Bad::Damaged("a record has an impossible length"));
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
            lease: 0,
        })
    }

    fn end(&mut self) -> Result<(), Bad> {
        let mut written = [0; END - 1];
        self.from.read_exact(&mut written)?;
        if self.sum.clone().finalize()[..] != written {
            return Err(Bad::Damaged("the checksum does not match"));
        }
        if self.read != self.head.keys {
            return Err(Bad::Damaged("the number of keys does not match the header"));
        }
        match self.from.read(&mut [0])? {
            0 => Ok(()),
            _ => Err(Bad::Damaged("there is data after the end")),
        }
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

    fn take(&mut self, bytes: &mut [u8]) -> Result<(), Bad> {
        self.from.read_exact(bytes)?;
        self.sum.update(bytes);
        Ok(())
    }
}

/// A length of four bytes.
fn number(bytes: &[u8]) -> usize {
    let bytes = bytes.first_chunk().expect("four bytes");
    usize::try_from(u32::from_le_bytes(*bytes)).expect("four bytes fit")
}
