//! Log entries that a node has not applied, because it does not know that they are committed.
//!
//! Any of them may have been acknowledged: a follower learns of a commit after the client does, and
//! a killed node forgets its commit index. A leader resolves this quickly. Without a quorum, a
//! stale backup must either include these entries or state that it does not.

use crate::settings::Settings;
use raftwerk_core::{Entry, EntryBody, LogId, View};
use raftwerk_kv::{CommandResult, Store};
use raftwerk_wire::entries::{first_corrupt, first_from_newer_version};
use raftwerk_wire::newer::NewerVersionError;

/// Why the entries cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// This entry fails its checksum.
    #[error("entry {0} is damaged")]
    Corrupt(LogId),
    /// A newer version wrote an entry.
    #[error("{0}")]
    NewerVersion(NewerVersionError),
}

/// A node's unapplied command entries.
#[derive(Debug, Default)]
pub struct Unapplied {
    entries: Vec<Entry>,
    last: Option<LogId>,
}

impl Unapplied {
    /// Returns `None` while a pending snapshot leaves a gap between the store and the log.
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

    /// The number of entries.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The last log entry, which determines which node is more up to date (paper 5.4.1). The
    /// revision does not, because a deposed leader may hold many entries that were overwritten
    /// elsewhere.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.last
    }

    /// Applies the entries to a copy of the store, as if they were committed.
    ///
    /// # Errors
    ///
    /// An entry is corrupt or from a newer version.
    pub fn apply(&mut self, store: &mut Store, is_main: bool) -> Result<(), ApplyError> {
        if let Some(entry) = first_corrupt(&self.entries) {
            return Err(ApplyError::Corrupt(entry));
        }
        if let Some(newer) = first_from_newer_version(&self.entries) {
            return Err(ApplyError::NewerVersion(newer));
        }
        // As on a replica, `main` skips the entries that its settings do not admit. A range has no
        // settings, and applies every entry.
        let mut settings = is_main.then(|| Settings::of(store));
        let timestamp = 0;
        for entry in self.entries.drain(..) {
            if let EntryBody::Command(bytes) = &entry.body
                && settings
                    .as_ref()
                    .is_none_or(|settings| settings.admit(bytes, store))
                && let CommandResult::Compared { .. } =
                    store.apply(entry.id.index.0, timestamp, bytes)
            {
                // `SetSettings` is among the commands with this result, so reload the settings.
                settings = is_main.then(|| Settings::of(store));
            }
        }
        Ok(())
    }
}
