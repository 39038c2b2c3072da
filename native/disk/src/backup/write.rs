//! Writes backups: key by key, or from a store that goes on changing. A clone shares its contents
//! with the store, so it is made at once and never changes.

use super::{END, FORMAT, HAS_COPIES, Head, MAGIC, Preamble, bytes};
use raftwerk_kv::{KeyValue, Lease, Payload, Store};
use sha2::{Digest, Sha256};
use std::io::{self, Write};

/// Keys read at a time.
const PAGE: usize = 256;

/// Writes a backup key by key.
pub struct Writer<W> {
    to: W,
    sum: Sha256,
    format: u16,
}

impl<W: Write> Writer<W> {
    /// Writes what comes before the keys. Its head must have their number.
    ///
    /// # Errors
    /// Those of `to`, as for the other methods.
    pub fn begin(to: W, preamble: &Preamble) -> io::Result<Writer<W>> {
        Writer::begin_in(FORMAT, to, preamble)
    }

    fn begin_in(format: u16, to: W, preamble: &Preamble) -> io::Result<Writer<W>> {
        let sum = Sha256::new();
        let mut writer = Writer { to, sum, format };
        writer.write(&preamble.encode(format))?;
        Ok(writer)
    }

    /// Adds a key, which must come after all earlier ones.
    pub fn push(&mut self, item: &KeyValue) -> io::Result<()> {
        self.write(&[1])?;
        for number in [item.create_revision, item.mod_revision, item.version] {
            self.write(&number.to_le_bytes())?;
        }
        self.write(&length(&item.key))?;
        self.write(&length(&item.value))?;
        if self.format > 1 {
            self.write(&item.lease.to_le_bytes())?;
        }
        self.write(&item.key)?;
        self.write(&item.value)
    }

    /// Ends the backup with its checksum.
    pub fn finish(mut self) -> io::Result<W> {
        self.write(&[0])?;
        self.to.write_all(&self.sum.finalize())?;
        self.to.flush()?;
        Ok(self.to)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sum.update(bytes);
        self.to.write_all(bytes)
    }
}

impl Preamble {
    /// A whole backup with these keys, in memory.
    #[must_use]
    pub fn with_keys(mut self, items: &[KeyValue]) -> Vec<u8> {
        self.head.keys = items.len() as u64;
        let written = Writer::begin(Vec::new(), &self).and_then(|mut writer| {
            items.iter().try_for_each(|item| writer.push(item))?;
            writer.finish()
        });
        written.expect("a vector takes all bytes")
    }

    fn encode(&self, format: u16) -> Vec<u8> {
        let json = serde_json::to_vec(&self.head).expect("strings and numbers can be written");
        let mut bytes = MAGIC.to_vec();
        bytes.extend(format.to_le_bytes());
        bytes.extend(length(&json));
        bytes.extend(json);
        if format == 1 {
            return bytes;
        }
        bytes.extend(length(&self.users));
        bytes.extend(&self.users);
        bytes.extend((self.leases.len() as u64).to_le_bytes());
        for lease in &self.leases {
            bytes.extend(lease.id.to_le_bytes());
            let Some(copies) = &lease.copies else {
                bytes.extend(lease.seconds.to_le_bytes());
                continue;
            };
            bytes.extend((lease.seconds | HAS_COPIES).to_le_bytes());
            bytes.extend(copies.mark.to_le_bytes());
            bytes.extend(length(&copies.anchors));
            for key in &copies.anchors {
                bytes.extend(length(key));
                bytes.extend(key.iter());
            }
        }
        bytes
    }
}

fn length<T>(part: &[T]) -> [u8; 4] {
    let length = u32::try_from(part.len());
    length.expect("each part has a limit").to_le_bytes()
}

/// A store at one revision, about to become a backup.
pub struct Copy {
    store: Store,
    prefix: Payload,
    preamble: Preamble,
    format: u16,
    /// Bytes that its keys take in [`FORMAT`].
    records: u64,
}

impl Copy {
    /// Counts what will be in the backup, which takes a moment with millions of keys. With a prefix,
    /// it has only the leases of its keys.
    #[must_use]
    pub fn new(store: Store, prefix: Payload, mut head: Head, users: Vec<u8>) -> Copy {
        head.revision = store.revision();
        head.prefix = String::from_utf8_lossy(&prefix).into_owned();
        let mut records = 0;
        for item in items(&store, &prefix) {
            head.keys += 1;
            records += bytes(&item);
        }
        let is_needed = |lease: &Lease| {
            let mut keys = store.keys_of_lease(lease.id);
            prefix.is_empty() || keys.any(|key| key.starts_with(&prefix))
        };
        let leases = store.leases().filter(is_needed).collect();
        let preamble = Preamble {
            head,
            users,
            leases,
        };
        Copy {
            store,
            prefix,
            preamble,
            format: FORMAT,
            records,
        }
    }

    /// The same in format 1, which has neither leases nor users.
    #[must_use]
    pub fn in_format_1(self) -> Copy {
        Copy { format: 1, ..self }
    }

    /// Length of the whole backup in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        let lease_ids = match self.format {
            1 => self.preamble.head.keys * size_of::<i64>() as u64,
            _ => 0,
        };
        (self.preamble.encode(self.format).len() + END) as u64 + self.records - lease_ids
    }

    /// What it has beside its keys.
    #[must_use]
    pub fn preamble(&self) -> &Preamble {
        &self.preamble
    }

    /// The store that it is made of.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Its keys, in order.
    pub fn items(&self) -> impl Iterator<Item = KeyValue> {
        items(&self.store, &self.prefix)
    }

    /// Writes the backup.
    ///
    /// # Errors
    /// Those of `to`.
    pub fn write(&self, to: impl Write) -> io::Result<()> {
        let mut writer = Writer::begin_in(self.format, to, &self.preamble)?;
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
