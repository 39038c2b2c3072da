//! Client sessions, which deduplicate retried requests (Raft thesis, section 6.3).
//!
//! A client has one request in flight at a time, so each session caches only its latest sequence
//! number and result. Sessions are replicated state. Beyond [`crate::MAX_SESSIONS`], the least
//! recently used one is evicted. Recency is measured in log indexes, so all replicas agree. The total size
//! of cached values is limited too.

use crate::command::SessionTag;
use crate::result::CommandResult;
use crate::table::{Row, Table};

/// The state of an open session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SessionInfo {
    /// Its ID: the log index of the entry that opened it. Once the store has
    /// [skipped](crate::Store::skip_to) revisions for a restore or migration, new IDs are hashes
    /// instead.
    pub id: u64,
    /// The latest executed sequence number, or 0.
    pub last_sequence: u64,
    /// The log index of its latest entry, retries included.
    pub last_used: u64,
}

/// One open session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub info: SessionInfo,
    /// The result of `last_sequence`, or `None` before the first request.
    pub result: Option<CommandResult>,
}

impl Row for Session {
    type Key = u64;
    fn key(&self) -> &u64 {
        &self.info.id
    }
}

/// All open sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sessions {
    table: Table<Session>,
    /// The total size of the values in cached results.
    value_bytes: u64,
}

impl Session {
    fn value_bytes(&self) -> u64 {
        self.result.as_ref().map_or(0, CommandResult::value_bytes)
    }
}

impl Sessions {
    pub fn new() -> Self {
        Self {
            table: Table::new(),
            value_bytes: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Session> {
        self.table.iter()
    }

    pub fn get(&self, id: u64) -> Option<&Session> {
        self.table.get(&id)
    }

    /// Opens a session in the log entry at `index`, with the first free ID from `id` on. Closes the
    /// least recently used session if there are too many.
    pub fn open(&mut self, index: u64, mut id: u64, capacity: usize) -> CommandResult {
        while self.table.get(&id).is_some() {
            id += 1;
        }
        if self.table.len() >= capacity {
            let lru_order = |session: &Session| (session.info.last_used, session.info.id);
            if let Some((_, evicted_id)) = self.table.iter().map(lru_order).min() {
                self.close(evicted_id);
            }
        }
        let info = SessionInfo {
            id,
            last_sequence: 0,
            last_used: index,
        };
        self.insert(Session { info, result: None });
        CommandResult::SessionOpened { session: id }
    }

    /// Adds a session whose ID is not in use.
    pub fn insert(&mut self, session: Session) {
        self.value_bytes += session.value_bytes();
        let duplicate = self.table.insert(session);
        assert!(duplicate.is_none(), "an id belongs to one session");
    }

    pub fn close(&mut self, session: u64) -> CommandResult {
        match self.table.remove(&session) {
            Some(closed) => {
                self.value_bytes -= closed.value_bytes();
                CommandResult::SessionClosed
            }
            None => CommandResult::UnknownSession,
        }
    }

    /// Marks the session as used. Returns the result for a duplicate or invalid request, or `None`
    /// if the request must be executed.
    pub fn lookup(&mut self, index: u64, tag: SessionTag) -> Option<CommandResult> {
        let result = self.table.update(&tag.session, |session| {
            session.info.last_used = index;
            let last = session.info.last_sequence;
            if tag.sequence > last {
                return None;
            }
            // Only the result of the latest request is cached. A new session has none, so sequence
            // number 0 is stale too.
            let cached = session.result.clone().filter(|_| tag.sequence == last);
            Some(cached.unwrap_or(CommandResult::StaleSequence { last }))
        });
        // `update` returns `None` if the session does not exist.
        result.unwrap_or(Some(CommandResult::UnknownSession))
    }

    /// Caches the result of an executed request. If the request closed its own session, a retry
    /// gets [`CommandResult::UnknownSession`].
    pub fn cache_result(&mut self, tag: SessionTag, result: &CommandResult) {
        let replaced_bytes = self.table.update(&tag.session, |session| {
            assert!(
                tag.sequence > session.info.last_sequence,
                "only new requests are executed"
            );
            session.info.last_sequence = tag.sequence;
            let before = session.value_bytes();
            session.result = Some(result.copy_for_cache());
            before
        });
        if let Some(replaced_bytes) = replaced_bytes {
            self.value_bytes = self.value_bytes - replaced_bytes + result.value_bytes();
        }
    }

    /// Evicts cached results in LRU order until their values total at most `limit` bytes. An
    /// evicted result is replaced by `StaleSequence`, which a retry then gets. Using an existing
    /// result type for this keeps snapshots readable by older members.
    pub fn evict_values(&mut self, limit: u64) {
        if self.value_bytes <= limit {
            return;
        }
        let with_value = self
            .table
            .iter()
            .filter(|session| session.value_bytes() > 0);
        let mut lru_order: Vec<(u64, u64)> = with_value
            .map(|session| (session.info.last_used, session.info.id))
            .collect();
        lru_order.sort_unstable();
        for (_, id) in lru_order {
            if self.value_bytes <= limit {
                break;
            }
            let freed = self.table.update(&id, |session| {
                let freed = session.value_bytes();
                let last = session.info.last_sequence;
                session.result = Some(CommandResult::StaleSequence { last });
                freed
            });
            self.value_bytes -= freed.unwrap_or_default();
        }
    }
}
