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
mod migrated;
mod migration;
mod model;
mod properties;
mod records;
mod resume;
mod revisions;
mod sessions;
mod settings;
mod watch;

use raftwerk_kv::{Command, CommandResult, Detail, Expect, KeyValue, Payload, Request, Store};

/// A limit on keys, changes or bytes that no read reaches.
const NO_LIMIT: usize = usize::MAX;

/// A byte limit for `Watch::read` at which every update has exactly one event.
const ONE_EVENT: usize = 0;

/// The lease ID of a key that has no lease.
const NO_LEASE: i64 = 0;

/// A compaction at revision 0 discards nothing, but its request format makes the store keep past
/// versions.
const ENABLE_MVCC: Command = Command::Compact { revision: 0 };

/// A store that assigns the next log index to each entry, and records the entries.
#[derive(Default)]
struct Log {
    store: Store,
    entries: Vec<Vec<u8>>,
}

impl Log {
    fn submit(&mut self, request: impl Into<Request>) -> CommandResult {
        self.append(request.into().encode())
    }

    fn submit_with(&mut self, request: &Request, detail: Detail) -> CommandResult {
        self.append(request.encode_with(detail))
    }

    fn append(&mut self, entry: Vec<u8>) -> CommandResult {
        let index = self.store.applied() + 1;
        let timestamp = 10 * index;
        let result = self.store.apply(index, timestamp, &entry);
        self.entries.push(entry);
        result
    }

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

    fn open_session(&mut self) -> u64 {
        match self.submit(Command::OpenSession) {
            CommandResult::SessionOpened { session } => session,
            other => panic!("expected an open session, got {other:?}"),
        }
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
