//! The entries of a log that its store has not applied, since the node does not know that they are
//! committed.
//!
//! Any of them may have been acknowledged: a follower learns of a commit after the client does, and a node
//! that is killed forgets the last ones. With a leader that is a matter of moments. Without a majority it
//! stays so, and a stale backup must either include them or say that it does not.

use crate::settings::Settings;
use raftwerk_core::{Entry, EntryBody, LogId, View};
use raftwerk_kv::{Answer, Store};
use raftwerk_wire::entries::{damaged, newer};

/// See the module. Only entries with a command are kept.
#[derive(Debug, Default)]
pub struct Unapplied {
    entries: Vec<Entry>,
    last: Option<LogId>,
}

impl Unapplied {
    /// Those of a node; `None` while its log does not continue its store, since a snapshot is about to
    /// replace that.
    #[must_use]
    pub fn of(view: View) -> Option<Unapplied> {
        let applied = view.applied();
        if applied < view.base().index {
            return None;
        }
        let count = view.last().index.0 - applied.0;
        let mut entries = view.tail(usize::try_from(count).ok()?);
        entries.retain(|entry| matches!(entry.body, EntryBody::Command(_)));
        let last = Some(view.last());
        Some(Unapplied { entries, last })
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The last entry of the log. It decides which of two nodes is more up to date (paper 5.4.1). The
    /// revision does not: a deposed leader may hold many entries that were replaced at the others.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.last
    }

    /// Moves them into a copy of the store, with the result that they have if they are committed.
    ///
    /// # Errors
    /// One of them cannot be read.
    pub fn apply(&mut self, store: &mut Store, is_main: bool) -> Result<(), String> {
        if let Some(entry) = damaged(&self.entries) {
            return Err(format!("entry {entry} is damaged"));
        }
        if let Some(newer) = newer(&self.entries) {
            return Err(newer.to_string());
        }
        let mut settings = is_main.then(|| Settings::of(store));
        for entry in self.entries.drain(..) {
            if let EntryBody::Command(bytes) = &entry.body
                && settings.as_ref().is_none_or(|now| now.admit(bytes, store))
                && let Answer::Compared { .. } = store.apply(entry.id.index.0, 0, bytes)
            {
                settings = is_main.then(|| Settings::of(store));
            }
        }
        Ok(())
    }
}
