//! Sessions: a retried request is answered again, but not executed again. Raft thesis section 6.3.
//!
//! Each session keeps its newest sequence and the answer to it, as the thesis does for clients with
//! one request under way at a time. The table is part of the state and of the snapshot. At most
//! [`MAX_SESSIONS`] are open. The one that was unused for longest makes room for a new one; its age
//! is counted in log indexes, so it is the same on every replica. The values in the answers of all
//! sessions are limited together.

use crate::answer::Answer;
use crate::command::SessionTag;
use crate::limits::MAX_SESSIONS;
use crate::table::{Row, Table};

/// The state of an open session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SessionInfo {
    /// Its id: the log index of the entry that opened it, unless the store has
    /// [skipped](crate::Store::skip_to) before.
    pub id: u64,
    /// The newest sequence that was answered; 0 before the first.
    pub last_sequence: u64,
    /// The log index of its latest entry, retries included.
    pub last_used: u64,
}

/// One open session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub info: SessionInfo,
    /// The answer to `last_sequence`; `None` before the first request.
    pub answer: Option<Answer>,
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
    /// Bytes of the values in all kept answers.
    value_bytes: u64,
}

impl Session {
    fn value_bytes(&self) -> u64 {
        self.answer.as_ref().map_or(0, Answer::value_bytes)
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

    /// Opens a session with the first free id from `id` on, and closes the least recently used one
    /// if there are too many.
    pub fn open(&mut self, index: u64, mut id: u64) -> Answer {
        while self.table.get(&id).is_some() {
            id += 1;
        }
        if self.table.len() >= MAX_SESSIONS {
            let age = |session: &Session| (session.info.last_used, session.info.id);
            let oldest = self.table.iter().map(age).min();
            if let Some((_, id)) = oldest {
                self.close(id);
            }
        }
        let info = SessionInfo {
            id,
            last_sequence: 0,
            last_used: index,
        };
        self.restore(Session { info, answer: None });
        Answer::SessionOpened { session: id }
    }

    /// Puts back a session from a snapshot.
    pub fn restore(&mut self, session: Session) {
        self.value_bytes += session.value_bytes();
        let twin = self.table.insert(session);
        assert!(twin.is_none(), "an id belongs to one session");
    }

    pub fn close(&mut self, session: u64) -> Answer {
        match self.table.remove(&session) {
            Some(closed) => {
                self.value_bytes -= closed.value_bytes();
                Answer::SessionClosed
            }
            None => Answer::UnknownSession,
        }
    }

    /// Marks the session as used, and looks up the request. `Some` is the answer to return without
    /// executing it; `None` means that the request is new.
    pub fn recall(&mut self, index: u64, tag: SessionTag) -> Option<Answer> {
        let recalled = self.table.update(&tag.session, |session| {
            session.info.last_used = index;
            let last = session.info.last_sequence;
            if tag.sequence > last {
                return None;
            }
            // Before the first request `last` is 0, which no request may use.
            let kept = session.answer.clone().filter(|_| tag.sequence == last);
            Some(kept.unwrap_or(Answer::StaleSequence { last }))
        });
        recalled.unwrap_or(Some(Answer::UnknownSession))
    }

    /// Keeps the answer of an executed request. A request that closed its own session leaves no
    /// place to keep it: its retry gets [`Answer::UnknownSession`].
    pub fn remember(&mut self, tag: SessionTag, answer: &Answer) {
        let replaced = self.table.update(&tag.session, |session| {
            assert!(
                tag.sequence > session.info.last_sequence,
                "only new requests are executed"
            );
            session.info.last_sequence = tag.sequence;
            let before = session.value_bytes();
            session.answer = Some(answer.retained());
            before
        });
        if let Some(before) = replaced {
            self.value_bytes = self.value_bytes - before + answer.value_bytes();
        }
    }

    /// Forgets answers with values until all others take at most `limit` bytes of values, beginning
    /// with the sessions that were unused for longest. A retry of a forgotten request gets the
    /// answer that its sequence is stale, which every version can store in a snapshot.
    pub fn forget_values(&mut self, limit: u64) {
        if self.value_bytes <= limit {
            return;
        }
        let with_value = self.table.iter().filter(|one| one.value_bytes() > 0);
        let mut ages: Vec<(u64, u64)> = with_value
            .map(|one| (one.info.last_used, one.info.id))
            .collect();
        ages.sort_unstable();
        for (_, id) in ages {
            if self.value_bytes <= limit {
                break;
            }
            let freed = self.table.update(&id, |session| {
                let freed = session.value_bytes();
                let last = session.info.last_sequence;
                session.answer = Some(Answer::StaleSequence { last });
                freed
            });
            self.value_bytes -= freed.unwrap_or_default();
        }
    }
}
