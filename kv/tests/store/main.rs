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
        let result = self.store.apply(index, 10 * index, &entry);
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

    fn open(&mut self) -> u64 {
        match self.submit(Command::OpenSession) {
            CommandResult::SessionOpened { session } => session,
            other => panic!("expected an open session, got {other:?}"),
        }
    }
}

fn bytes(text: &str) -> Payload {
    text.as_bytes().into()
}

/// A key record: create revision, mod revision, version.
fn item(key: &str, value: &str, [create_revision, mod_revision, version]: [u64; 3]) -> KeyValue {
    KeyValue {
        key: bytes(key),
        value: bytes(value),
        create_revision,
        mod_revision,
        version,
        lease: 0,
    }
}
