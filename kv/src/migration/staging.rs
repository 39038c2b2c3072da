//! Moves keys and leases between the store and a migration's staging area, where they are not served.

use super::RevisionSkip;
use crate::command::Payload;
use crate::deletions::Deletion;
use crate::import::Staged;
use crate::range::Keys;
use crate::store::Store;

impl Store {
    /// Moves keys to the staging area. This produces no events, so the caller must skip a revision.
    pub(super) fn stage(&mut self, intervals: &[Keys]) -> Staged {
        let mut staged = Staged::new();
        for interval in intervals {
            let first = self.keys.rank(|key| interval.begins_after(key));
            for _ in 0..self.items(interval).len() {
                let item = self.keys.remove_at(first);
                self.bytes -= item.bytes();
                self.leases.reattach(item.key(), item.header().lease, 0);
                staged.insert(item);
            }
        }
        staged
    }

    /// Stages a copy of each lease that the target needs. Both copies get *anchors*: one key that
    /// the source serves (`anchor`) and one that the target serves. Each copy finds the other by
    /// routing to those keys.
    pub(super) fn stage_leases(
        &mut self,
        staged: &mut Staged,
        intervals: &[Keys],
        is_merge: bool,
        anchor: &Payload,
    ) {
        for mut lease in self.leases.clone().iter() {
            let is_anchored = lease.is_anchored_in(intervals);
            // A merge takes every lease. Otherwise a lease is copied if it has a staged key, or if
            // one of its anchors (the keys by which its copies find each other) is leaving.
            if !is_merge && !is_anchored && staged.leases.keys(lease.id).len() == 0 {
                continue;
            }
            if let Some(interval) = intervals.first() {
                // The first argument becomes the lease's mark, which tells its copies from
                // unrelated leases with the same ID. The running digest serves as one, because it
                // is unique to this store and entry.
                lease.anchor(self.digest, anchor);
                if !is_anchored {
                    lease.anchor(self.digest, interval.first());
                }
            }
            self.leases.insert(lease.clone());
            staged.leases.insert(lease);
        }
    }

    /// Moves the keys and leases that a migration has set aside (staged) into the store, which then
    /// serves them.
    pub(super) fn unstage(&mut self, staged: &Staged) {
        for mut lease in staged.leases.iter() {
            // This store may already have a copy of the lease. Keep that copy's anchors (the keys
            // that lead to its other copies), because the staged copy may not know all of them.
            if let Some(local) = self.leases.get(lease.id).and_then(|local| local.copies) {
                local
                    .anchors
                    .iter()
                    .for_each(|key| lease.anchor(local.mark, key));
            }
            self.leases.insert(lease);
        }
        for item in staged.keys.iter() {
            self.leases.reattach(item.key(), 0, item.header().lease);
            self.keys.insert(item.clone());
        }
        self.bytes += staged.bytes;
    }

    /// Advances the store to `revision` or later, and discards the history of the keys in
    /// `intervals`. A migration moves keys without events, so this is what cancels the watches of
    /// those keys.
    ///
    /// A store of request format 8 keeps the history of all other keys. An older store discards its
    /// whole history, and records the jump in `skip`, so that watches of other keys can continue.
    pub(super) fn skip_past_history(
        &mut self,
        skip: &mut RevisionSkip,
        intervals: &[Keys],
        revision: u64,
    ) {
        if self.migrated.is_some() {
            return self.skip_migrated(intervals, revision);
        }
        let from = self.revision;
        self.summarize_deletions(from);
        let summary = self
            .imports
            .as_mut()
            .and_then(|imports| imports.deletions.take());
        self.skip_to(revision);
        // `skip_to` discards the summary of compacted deletions. Put it back, so that watches of
        // other keys can still resume.
        if let Some(mut summary) = summary {
            // Record the migrated keys as deleted somewhere in the skipped revisions. The new
            // revision itself changes no key.
            let moved = Deletion::at_most(self.revision - 1);
            intervals
                .iter()
                .for_each(|interval| summary.record(interval, moved));
            self.imports.get_or_insert_default().deletions = Some(summary);
        }
        *skip = RevisionSkip {
            from,
            to: self.revision,
            parts: intervals.to_vec(),
        };
    }
}
