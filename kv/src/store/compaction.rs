//! Compaction, and what a host needs to know in order to bound the past.
//!
//! A compaction takes time in proportion to the changes that it removes, so a host divides a large
//! one into steps, each in an entry of its own.

use std::ops::Range;

use super::{Past, Store};
use crate::answer::StoreError;

/// The changes in one step of a compaction. Among millions of keys, each waits for the memory several
/// times, and a step takes some tens of milliseconds.
pub const COMPACTION_STEP: usize = 2_048;

impl Store {
    /// Whether the past has fixed limits, as older members expect: until the first request of
    /// format 6. Afterwards only [`crate::Command::Compact`] removes any of it.
    pub fn compacts_itself(&self) -> bool {
        self.imports.is_none()
    }

    /// The memory of the past versions and changes, about. It is the same on all replicas.
    pub fn history_bytes(&self) -> u64 {
        match &self.past {
            Past::Changes(_) => 0,
            Past::Versions(versions) => versions.memory(),
        }
    }

    /// The revision at which to compact next, on the way from the start of `revisions` to their end.
    /// The step ends when it frees `bytes` of [`Store::history_bytes`], and it covers at most
    /// `most_changes` unless one revision has more. The start means that there is nothing to do.
    pub fn compaction_step(&self, revisions: Range<u64>, bytes: u64, most_changes: usize) -> u64 {
        match &self.past {
            Past::Changes(_) => revisions.start,
            Past::Versions(versions) => versions.step(revisions, bytes, most_changes),
        }
    }

    pub(crate) fn compact(&mut self, revision: u64) -> Result<(), StoreError> {
        if revision <= self.revision {
            self.summarize_deletions(revision);
        }
        let Past::Versions(versions) = &mut self.past else {
            return Ok(());
        };
        let compacted = versions.compacted();
        match revision {
            // As in etcd, where clients ask for it before they know of a compaction.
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
