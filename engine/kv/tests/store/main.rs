//! Black-box tests of the store, with one module per feature.

mod encoding;
mod etcd;
mod forged;
mod generators;
mod golden;
mod history;
mod history_limits;
mod import;
mod lease_log;
mod limits;
mod log;
mod migrated;
mod migration;
mod model;
mod records;
mod resume;
mod revisions;
mod sessions;
mod settings;
mod watch;

use log::{ENABLE_MVCC, Log, NO_LEASE, NO_LIMIT};
use raftwerk_kv::{Command, CommandResult, Expect, KeyValue, Payload, Request, Store};

/// A byte limit for `Watch::read` at which every update has exactly one event.
const ONE_EVENT: usize = 0;

impl Log {
    fn put(&mut self, key: &str, value: &str) -> CommandResult {
        self.submit(Command::put(key, value))
    }

    fn delete(&mut self, key: &str) -> CommandResult {
        self.submit(Command::delete(key))
    }

    fn cas(&mut self, key: &str, expect: Expect, value: Option<&str>) -> CommandResult {
        let value = value.map(bytes);
        self.submit(Command::CompareAndSet {
            key: bytes(key),
            expect,
            value,
        })
    }
}

fn bytes(text: &str) -> Payload {
    text.as_bytes().into()
}

/// An expected key without a lease. [`ExpectedItem`] adds its revisions.
fn item(key: &str, value: &str) -> KeyValue {
    KeyValue {
        key: bytes(key),
        value: bytes(value),
        create_revision: 0,
        mod_revision: 0,
        version: 0,
        lease: NO_LEASE,
    }
}

/// Sets the revisions of an expected key, as in `item("x", "1").created_at(2)`.
trait ExpectedItem {
    /// The first version of the key, written at `revision`.
    fn created_at(self, revision: u64) -> Self;
    fn modified_at(self, revision: u64) -> Self;
    fn with_version(self, version: u64) -> Self;
}

impl ExpectedItem for KeyValue {
    fn created_at(mut self, revision: u64) -> Self {
        self.create_revision = revision;
        self.modified_at(revision).with_version(1)
    }

    fn modified_at(mut self, revision: u64) -> Self {
        self.mod_revision = revision;
        self
    }

    fn with_version(mut self, version: u64) -> Self {
        self.version = version;
        self
    }
}

/// The entry with another request format in its first byte, and a new checksum.
fn relabel_as_format(entry: &[u8], format: u8) -> Vec<u8> {
    let checksum_bytes = 4;
    let mut content = entry[..entry.len() - checksum_bytes].to_vec();
    content[0] = format;
    Request::with_checksum(content)
}

/// The version in which a store writes its snapshot.
fn snapshot_version(store: &Store) -> u8 {
    store.encode()[0]
}
