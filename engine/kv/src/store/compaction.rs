//! Compaction, and the sizes that a host needs to bound the history.
//!
//! Compaction time is proportional to the changes removed, so a host splits a large compaction into
//! several entries.

use std::ops::Range;

use super::{HistoryState, Store};
use crate::limits::MAX_KEPT_BYTES;
use crate::result::StoreError;

/// The number of changes per compaction step. With millions of keys, each change costs several
/// cache misses, and a step takes tens of milliseconds.
pub const COMPACTION_STEP: usize = 2_048;

/// How much history a leader keeps at most, if the current keys leave `free` bytes of a `quota`.
///
/// History gets only half of the free space, because writes continue until a compaction is applied,
/// and a snapshot stores a deleted key twice. It may always use 1/32 of the quota, up to
/// [`MAX_KEPT_BYTES`], so that clients of a nearly full store can still list and then watch.
pub fn history_allowance(quota: u64, free: u64) -> u64 {
    (free / 2).max(MAX_KEPT_BYTES.min(quota / 32))
}

impl Store {
    /// Whether the store compacts its history on its own when that exceeds fixed limits. It must do
    /// so until the first request of format 6, to match older members. That request sets `imports`,
    /// and afterwards only [`crate::Command::Compact`] shrinks the history.
    pub fn compacts_itself(&self) -> bool {
        self.imports.is_none()
    }

    /// The approximate memory of the history, identical on all replicas.
    pub fn history_bytes(&self) -> u64 {
        match &self.history {
            HistoryState::Recent(_) => 0,
            HistoryState::Mvcc(versions) => versions.memory(),
        }
    }

    /// Splits a large compaction into steps: returns the revision at which the next step should
    /// compact, after `revisions.start` and at most `revisions.end`. A step ends once it frees
    /// `bytes` of [`Store::history_bytes`], and covers at most `max_changes` unless a single
    /// revision has more. Returns `revisions.start` if there is nothing to do.
    pub fn compaction_step(&self, revisions: Range<u64>, bytes: u64, max_changes: usize) -> u64 {
        match &self.history {
            HistoryState::Recent(_) => revisions.start,
            HistoryState::Mvcc(versions) => versions.compaction_step(revisions, bytes, max_changes),
        }
    }

    pub(crate) fn compact(&mut self, revision: u64) -> Result<(), StoreError> {
        // A watch can resume from a compacted revision only if none of its keys was deleted since.
        // Record which keys were deleted, before those changes are discarded.
        if revision <= self.revision {
            self.summarize_deletions(revision);
        }
        let HistoryState::Mvcc(versions) = &mut self.history else {
            return Ok(());
        };
        let compacted = versions.oldest_revision();
        match revision {
            // etcd accepts revision 0 until the first compaction.
            0 if compacted == 0 => Ok(()),
            _ if revision > self.revision => Err(StoreError::Future {
                revision: self.revision,
            }),
            _ if revision <= compacted => Err(StoreError::Compacted {
                revision: compacted,
            }),
            _ => {
                versions.compact(revision);
                Ok(())
            }
        }
    }
}
