//! One version of a key, in a single immutable allocation that the index, the history and readers share.
//!
//! The allocation holds a [`Header`] as LEB128 varints, then the key, then the value. This layout is
//! never written to disk.

use std::fmt;
use std::sync::Arc;

use crate::payload::Payload;
use crate::result::KeyValue;
use crate::table::Row;

/// Five varints of up to ten bytes.
const MAX_HEADER_BYTES: usize = 50;

const CACHE_LINE_BYTES: usize = 64;

/// The most that [`Record::prefetch`] loads.
const PREFETCH_BYTES: usize = 8 * CACHE_LINE_BYTES;

/// The [`Header::position`] of a version whose index within its revision is not known. Such a
/// version counts as its revision's first change.
pub(crate) const UNKNOWN_POSITION: u64 = 0;

/// The metadata of a version. See [`KeyValue`] for the fields of the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub mod_revision: u64,
    pub create_revision: u64,
    pub version: u64,
    pub lease: i64,
    /// The put's index among the changes of its revision. etcd calls it the sub-revision, and
    /// includes it in the `HashKV` checksum. A restore or migration makes it obsolete, so read it
    /// through `Versions::position`.
    pub position: u64,
}

impl Header {
    pub fn of(item: &KeyValue, position: u64) -> Self {
        Self {
            mod_revision: item.mod_revision,
            create_revision: item.create_revision,
            version: item.version,
            lease: item.lease,
            position,
        }
    }

    /// Whether a store can have produced these numbers: the first write is revision 2, and each
    /// version of a key has its own revision.
    pub fn has_valid_revisions(&self) -> bool {
        let is_consistent = match self.mod_revision.checked_sub(self.create_revision) {
            None => false,
            Some(0) => self.version == 1,
            Some(span) => self.version >= 2 && self.version - 1 <= span,
        };
        is_consistent && self.create_revision >= 2
    }
}

/// A handle to one version of a key.
#[derive(Clone)]
pub(crate) struct Record {
    /// Points at the middle part of a shared buffer with the layout `header | key | value`.
    key: Payload,
}

impl Record {
    pub fn new(header: Header, key: &[u8], value: &[u8]) -> Self {
        // Encode the header as varints: seven bits per byte, with the top bit set if more follow.
        let mut encoded = [0; MAX_HEADER_BYTES];
        let mut header_len = 0;
        for mut number in [
            header.mod_revision,
            header.create_revision,
            header.version,
            header.lease.cast_unsigned(),
            header.position,
        ] {
            while number >= 0x80 {
                encoded[header_len] = number as u8 | 0x80;
                number >>= 7;
                header_len += 1;
            }
            encoded[header_len] = number as u8;
            header_len += 1;
        }
        let key_end = header_len + key.len();
        let mut buffer: Arc<[u8]> = std::iter::repeat_n(0, key_end + value.len()).collect();
        let bytes = Arc::get_mut(&mut buffer).expect("the buffer is not shared yet");
        bytes[..header_len].copy_from_slice(&encoded[..header_len]);
        bytes[header_len..key_end].copy_from_slice(key);
        bytes[key_end..].copy_from_slice(value);
        Self {
            key: Payload::slice(buffer, header_len..key_end),
        }
    }

    pub fn from_item(item: &KeyValue, position: u64) -> Self {
        Self::new(Header::of(item, position), &item.key, &item.value)
    }

    /// Recovers a record from a clone of its [`key`](Self::key), which points into the record's
    /// buffer. Another payload with equal bytes would not work.
    pub fn from_key(key: Payload) -> Self {
        let (_, key_range) = key.buffer_and_range();
        assert!(key_range.start > 0, "a header precedes the key");
        Self { key }
    }

    /// The key. A clone of it keeps the value alive.
    pub fn key(&self) -> &Payload {
        &self.key
    }

    pub fn value(&self) -> &[u8] {
        let (buffer, key_range) = self.key.buffer_and_range();
        &buffer[key_range.end..]
    }

    /// The combined length of the key and the value.
    pub fn bytes(&self) -> u64 {
        let (buffer, key_range) = self.key.buffer_and_range();
        (buffer.len() - key_range.start) as u64
    }

    pub fn mod_revision(&self) -> u64 {
        // This is the first field of the header, which starts the buffer.
        let (buffer, _) = self.key.buffer_and_range();
        read_varint(&mut buffer.iter())
    }

    pub fn header(&self) -> Header {
        let (buffer, _) = self.key.buffer_and_range();
        let bytes = &mut buffer.iter();
        Header {
            mod_revision: read_varint(bytes),
            create_revision: read_varint(bytes),
            version: read_varint(bytes),
            lease: read_varint(bytes).cast_signed(),
            position: read_varint(bytes),
        }
    }

    /// Loads the start of the record into the CPU cache. The CPU prefetches the rest of a large
    /// record by itself, once it is read sequentially.
    pub fn prefetch(&self) {
        let (buffer, _) = self.key.buffer_and_range();
        let start = &buffer[..buffer.len().min(PREFETCH_BYTES)];
        for byte in start.iter().step_by(CACHE_LINE_BYTES) {
            std::hint::black_box(*byte);
        }
    }

    /// The public form, which shares this allocation.
    pub fn item(&self) -> KeyValue {
        self.clone().into_item()
    }

    pub fn into_item(self) -> KeyValue {
        let header = self.header();
        let (buffer, key_range) = self.key.buffer_and_range();
        KeyValue {
            value: Payload::slice(Arc::clone(buffer), key_range.end..buffer.len()),
            key: self.key,
            create_revision: header.create_revision,
            mod_revision: header.mod_revision,
            version: header.version,
            lease: header.lease,
        }
    }
}

/// Reads a number that is stored as seven bits per byte, lowest bits first. The top bit of a byte
/// is set if more bytes follow.
fn read_varint(bytes: &mut std::slice::Iter<'_, u8>) -> u64 {
    let mut number = 0;
    for (at, byte) in bytes.enumerate() {
        number |= u64::from(byte & 0x7f) << (7 * at);
        if *byte < 0x80 {
            break;
        }
    }
    number
}

impl Row for Record {
    type Key = Payload;
    fn key(&self) -> &Payload {
        &self.key
    }

    fn weight(&self) -> u64 {
        self.bytes()
    }
}

/// Ignores `Header::position`. A restore or migration makes that field obsolete without rewriting
/// the records, so it may differ between equal stores.
impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        self.item() == other.item()
    }
}

impl Eq for Record {}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.item().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Command, Detail, Keys, Operation, Put, Range, Request, SessionTag, Store, Transaction,
    };
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_record_round_trips(numbers: [u64; 5], shift in 0..64, key: Vec<u8>, value: Vec<u8>) {
            // The shift makes the numbers smaller, so that varints of every length occur.
            let [mod_revision, create_revision, version, lease, position] = numbers.map(|n| n >> shift);
            let lease: i64 = u64::cast_signed(lease);
            let header = Header { mod_revision, create_revision, version, lease, position };
            let record = Record::from_item(&Record::new(header, &key, &value).item(), position);
            prop_assert_eq!((record.header(), record.mod_revision()), (header, mod_revision));
            prop_assert_eq!((&record.key()[..], record.value()), (&key[..], &value[..]));
        }
    }

    /// A key shares its allocation with its value. Inner tree nodes, leases, sessions and delete
    /// events all hold on to keys, and must not keep superseded values alive through them.
    #[test]
    fn compaction_frees_every_superseded_record() {
        let apply = |store: &mut Store, command, session: Option<u64>| {
            let session = session.map(|session| SessionTag {
                session,
                sequence: 1,
            });
            let entry = Request { session, command }.encode_with(Detail::Revisions);
            store.apply(store.applied() + 1, 0, &entry);
        };
        let transaction = |success| {
            Command::Transaction(Transaction {
                success,
                ..Transaction::default()
            })
        };
        let put = |key| {
            Operation::Put(Put {
                lease: Some(7),
                ..Put::new([key], "value")
            })
        };
        let put_all = || transaction((0..100).rev().map(put).collect());
        let store = &mut Store::new();
        let grant = Command::GrantLease {
            lease: 7,
            seconds: 9,
        };
        for command in [Command::OpenSession, Command::OpenSession, grant, put_all()] {
            apply(store, command, None);
        }
        // Weak references show when the allocations of the superseded records are freed.
        let weak = |record: &Record| {
            let (buffer, _) = record.key().buffer_and_range();
            Arc::downgrade(buffer)
        };
        let mut superseded: Vec<_> = store.keys.iter().map(weak).collect();
        // Each session caches a result with keys but no values. Those keys must not keep the values
        // alive.
        let [reader_session, deleter_session] = [Some(1), Some(2)];
        let keys_only = Range {
            keys_only: true,
            ..Range::of(Keys::all())
        };
        apply(
            store,
            transaction(vec![Operation::Range(keys_only)]),
            reader_session,
        );
        apply(store, put_all(), None);
        // The first key is `[0]`, whose new record is deleted next.
        superseded.extend(store.keys.first().map(weak));
        apply(store, Command::delete([0]), deleter_session);
        let live = || {
            superseded
                .iter()
                .filter(|record| record.strong_count() > 0)
                .count()
        };
        // The history still holds the 100 overwritten records and the deleted one.
        assert_eq!(live(), 101);
        let revision = store.revision();
        apply(store, Command::Compact { revision }, None);
        assert_eq!(live(), 0);
    }
}
