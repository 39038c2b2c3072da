//! A store with its log. The `sweeps` target shares this module.

use raftwerk_kv::{Command, CommandResult, Detail, Request, Store};

/// A limit on keys, changes or bytes that no read reaches.
pub const NO_LIMIT: usize = usize::MAX;

/// The lease ID of a key that has no lease.
pub const NO_LEASE: i64 = 0;

/// A compaction at revision 0 discards nothing, but its request format makes the store keep past
/// versions.
pub const ENABLE_MVCC: Command = Command::Compact { revision: 0 };

/// A store that assigns the next log index to each entry, and records the entries.
#[derive(Default)]
pub struct Log {
    pub store: Store,
    pub entries: Vec<Vec<u8>>,
}

impl Log {
    pub fn submit(&mut self, request: impl Into<Request>) -> CommandResult {
        self.append(request.into().encode())
    }

    pub fn submit_with(&mut self, request: &Request, detail: Detail) -> CommandResult {
        self.append(request.encode_with(detail))
    }

    pub fn append(&mut self, entry: Vec<u8>) -> CommandResult {
        let index = self.store.applied() + 1;
        let timestamp = 10 * index;
        let result = self.store.apply(index, timestamp, &entry);
        self.entries.push(entry);
        result
    }

    pub fn open_session(&mut self) -> u64 {
        match self.submit(Command::OpenSession) {
            CommandResult::SessionOpened { session } => session,
            other => panic!("expected an open session, got {other:?}"),
        }
    }
}
