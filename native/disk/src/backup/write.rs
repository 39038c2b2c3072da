//! Writes backups, either key by key or from a clone of a live store. Cloning is cheap, because a
//! clone shares its contents with the original.

use super::{BackupHeader, FORMAT, HAS_COPIES, MAGIC, Preamble, TRAILER_BYTES, record_size};
use raftwerk_kv::{KeyValue, Lease, Payload, Store};
use sha2::{Digest, Sha256};
use std::io::{self, Write};

/// The number of keys that are read from the store at a time.
const PAGE: usize = 256;

/// Writes a backup key by key.
pub struct Writer<W> {
    output: W,
    hasher: Sha256,
}

impl<W: Write> Writer<W> {
    /// Writes the preamble. Its header must already contain the key count.
    pub fn new(output: W, preamble: &Preamble) -> io::Result<Writer<W>> {
        let hasher = Sha256::new();
        let mut writer = Writer { output, hasher };
        writer.write(&preamble.encode())?;
        Ok(writer)
    }

    /// Writes a key. Keys must be written in ascending order.
    pub fn push(&mut self, item: &KeyValue) -> io::Result<()> {
        self.write(&[super::KEY_TAG])?;
        for number in [item.create_revision, item.mod_revision, item.version] {
            self.write(&number.to_le_bytes())?;
        }
        self.write(&encode_length(&item.key))?;
        self.write(&encode_length(&item.value))?;
        self.write(&item.lease.to_le_bytes())?;
        self.write(&item.key)?;
        self.write(&item.value)
    }

    /// Writes the end marker and checksum.
    pub fn finish(mut self) -> io::Result<W> {
        self.write(&[super::END_TAG])?;
        self.output.write_all(&self.hasher.finalize())?;
        self.output.flush()?;
        Ok(self.output)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hasher.update(bytes);
        self.output.write_all(bytes)
    }
}

impl Preamble {
    /// Encodes a complete backup with these keys in memory.
    #[must_use]
    pub fn with_keys(mut self, items: &[KeyValue]) -> Vec<u8> {
        self.header.keys = items.len() as u64;
        let written = Writer::new(Vec::new(), &self).and_then(|mut writer| {
            items.iter().try_for_each(|item| writer.push(item))?;
            writer.finish()
        });
        written.expect("writing to a vector cannot fail")
    }

    fn encode(&self) -> Vec<u8> {
        let json = serde_json::to_vec(&self.header).expect("the header is serializable");
        let mut bytes = MAGIC.to_vec();
        bytes.extend(FORMAT.to_le_bytes());
        bytes.extend(encode_length(&json));
        bytes.extend(json);
        bytes.extend(encode_length(&self.users));
        bytes.extend(&self.users);
        bytes.extend((self.leases.len() as u64).to_le_bytes());
        for lease in &self.leases {
            bytes.extend(lease.id.to_le_bytes());
            let Some(copies) = &lease.copies else {
                bytes.extend(lease.seconds.to_le_bytes());
                continue;
            };
            // The lease is shared between groups. Its copies have the same `mark`, and each anchor
            // is a key that routes to one of those groups.
            bytes.extend((lease.seconds | HAS_COPIES).to_le_bytes());
            bytes.extend(copies.mark.to_le_bytes());
            bytes.extend(encode_length(&copies.anchors));
            for key in &copies.anchors {
                bytes.extend(encode_length(key));
                bytes.extend(key.iter());
            }
        }
        bytes
    }
}

fn encode_length<T>(part: &[T]) -> [u8; 4] {
    let length = u32::try_from(part.len());
    length.expect("field sizes are limited").to_le_bytes()
}

/// A point-in-time copy of a store, ready to be written as a backup.
pub struct StoreBackup {
    store: Store,
    prefix: Payload,
    preamble: Preamble,
    /// The total size of the key records.
    record_bytes: u64,
}

impl StoreBackup {
    /// Scans the store to compute the key count and size, which is slow with millions of keys. With
    /// a non-empty prefix, only the leases of matching keys are included.
    #[must_use]
    pub fn new(
        store: Store,
        prefix: Payload,
        mut header: BackupHeader,
        users: Vec<u8>,
    ) -> StoreBackup {
        header.revision = store.revision();
        header.prefix = String::from_utf8_lossy(&prefix).into_owned();
        let mut record_bytes = 0;
        for item in items(&store, &prefix) {
            header.keys += 1;
            record_bytes += record_size(&item);
        }
        let is_needed = |lease: &Lease| {
            let mut keys = store.keys_of_lease(lease.id);
            prefix.is_empty() || keys.any(|key| key.starts_with(&prefix))
        };
        let leases = store.leases().filter(is_needed).collect();
        let preamble = Preamble {
            header,
            users,
            leases,
        };
        StoreBackup {
            store,
            prefix,
            preamble,
            record_bytes,
        }
    }

    /// The size of the encoded backup in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        (self.preamble.encode().len() + TRAILER_BYTES) as u64 + self.record_bytes
    }

    /// The header, users and leases.
    #[must_use]
    pub fn preamble(&self) -> &Preamble {
        &self.preamble
    }

    /// The store that is being backed up.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The keys in the backup, in order.
    pub fn items(&self) -> impl Iterator<Item = KeyValue> {
        items(&self.store, &self.prefix)
    }

    /// Writes the backup.
    pub fn write(&self, output: impl Write) -> io::Result<()> {
        let mut writer = Writer::new(output, &self.preamble)?;
        self.items().try_for_each(|item| writer.push(&item))?;
        writer.finish().map(drop)
    }
}

fn items<'a>(store: &'a Store, prefix: &'a [u8]) -> impl Iterator<Item = KeyValue> + 'a {
    let first = store.range(prefix, None, PAGE);
    let pages = std::iter::successors(Some(first), move |page| {
        let last = page.items.last().filter(|_| page.more)?;
        Some(store.range(prefix, Some(&last.key), PAGE))
    });
    pages.flat_map(|page| page.items)
}
