//! The recent changes of a store without MVCC history, that is, before the first request of format
//! 4.
//!
//! Every revision from 2 on is exactly one change. The oldest changes are evicted deterministically
//! beyond [`MAX_HISTORY_CHANGES`] or [`MAX_HISTORY_BYTES`]. The remaining ones are contiguous up to
//! the current revision.

use std::fmt;

use crate::command::Payload;
use crate::limits::{MAX_HISTORY_BYTES, MAX_HISTORY_CHANGES};
use crate::result::KeyValue;
use crate::table::{Row, Table};

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Change {
    /// The key was set; its mod revision is the revision of the change.
    Put(KeyValue),
    /// The key was removed.
    Deleted {
        /// The key that is gone.
        key: Payload,
        /// The revision of the change.
        revision: u64,
    },
}

/// A page of changes, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Changes {
    /// The changes. The next page begins after the revision of the last one.
    pub items: Vec<Change>,
    /// Whether there are more.
    pub more: bool,
    /// The revision of the store that was read.
    pub revision: u64,
}

/// The requested start revision has been compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compacted {
    /// The changes after this revision are still known.
    pub revision: u64,
}

impl fmt::Display for Compacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "changes up to revision {} are compacted", self.revision)
    }
}

impl std::error::Error for Compacted {}

impl Change {
    /// The key that changed.
    pub fn key(&self) -> &Payload {
        match self {
            Self::Put(item) => &item.key,
            Self::Deleted { key, .. } => key,
        }
    }

    /// The revision of this change.
    pub fn revision(&self) -> u64 {
        *Row::key(self)
    }

    /// What the change counts towards [`MAX_HISTORY_BYTES`].
    fn bytes(&self) -> u64 {
        match self {
            Self::Put(item) => item.bytes(),
            Self::Deleted { key, .. } => key.len() as u64,
        }
    }
}

impl Row for Change {
    type Key = u64;
    fn key(&self) -> &u64 {
        match self {
            Self::Put(item) => &item.mod_revision,
            Self::Deleted { revision, .. } => revision,
        }
    }
}

/// A bounded queue of recent changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct History {
    changes: Table<Change>,
    bytes: u64,
    /// The revision of the last change that was evicted, or 0.
    compacted: u64,
}

impl History {
    /// An empty history that starts after revision `compacted`.
    pub fn new(compacted: u64) -> Self {
        Self {
            changes: Table::new(),
            bytes: 0,
            compacted,
        }
    }

    /// Appends a change, and evicts the oldest ones while the history exceeds a limit.
    pub fn push(&mut self, change: Change) {
        let revision = change.revision();
        if let Some(last) = self.changes.last() {
            assert!(
                revision == last.revision() + 1,
                "the history must have no gap"
            );
        }
        self.bytes += change.bytes();
        self.changes.insert(change);
        while self.is_too_big() {
            let oldest = self.changes.first().map(Change::revision);
            let oldest = oldest.and_then(|revision| self.changes.remove(&revision));
            let Some(oldest) = oldest else { break };
            self.bytes -= oldest.bytes();
            self.compacted = oldest.revision();
        }
    }

    pub fn is_too_big(&self) -> bool {
        self.changes.len() > MAX_HISTORY_CHANGES || self.bytes > MAX_HISTORY_BYTES
    }

    pub fn compacted(&self) -> u64 {
        self.compacted
    }

    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// The newest change; `None` only if there was never any.
    pub fn last(&self) -> Option<&Change> {
        self.changes.last()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Change> {
        self.changes.iter()
    }

    pub fn after(&self, revision: u64) -> Result<impl Iterator<Item = &Change>, Compacted> {
        if revision < self.compacted {
            return Err(Compacted {
                revision: self.compacted,
            });
        }
        let first = self.changes.rank(|change| *change <= revision);
        Ok(self.changes.rows(first..self.changes.len()))
    }
}
