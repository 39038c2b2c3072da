//! Moves keys and leases between the store and a migration's staging area, where they are not served.

use super::RevisionSkip;
use crate::command::Payload;
use crate::deletions::Deletion;
use crate::import::Staged;
use crate::leases::NO_LEASE;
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
                self.leases
                    .reattach(item.key(), item.header().lease, NO_LEASE);
                staged.insert(item);
            }
        }
        staged
    }

    /// Adds a copy of each lease that the target needs to `staged`, the data that migrates.
    ///
    /// The two copies of a lease must be able to find each other, so each lists *anchors*: keys
    /// that serve as addresses of the stores. For example, if `m..t` migrates and the source keeps
    /// `a`, both copies list `a` (the `source_anchor`) and `m`.
    pub(super) fn stage_leases(
        &mut self,
        staged: &mut Staged,
        intervals: &[Keys],
        is_merge: bool,
        source_anchor: &Payload,
    ) {
        for mut lease in self.leases.clone().iter() {
            let has_migrating_anchor = lease.is_anchored_in(intervals);
            let has_migrating_key = staged.leases.keys(lease.id).len() > 0;
            // A merge takes every lease. Otherwise the target needs a lease if an attached key
            // migrates, or if an anchor does. An anchor is a key that serves as an address: other
            // stores look for a copy of the lease in the store that serves the anchor.
            if !is_merge && !has_migrating_anchor && !has_migrating_key {
                continue;
            }
            if let Some(first_interval) = intervals.first() {
                // All copies of a lease share a number, the mark, which tells them from unrelated
                // leases with the same ID. The running digest is unique to this store and entry, so
                // it becomes the mark of a lease that has none yet.
                let mark = self.digest;
                lease.add_anchor(mark, source_anchor);
                // The target's copy needs an address too. Any key that it will serve will do.
                if !has_migrating_anchor {
                    let target_anchor = first_interval.first();
                    lease.add_anchor(mark, target_anchor);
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
            // This store may already have a copy of the lease, which the staged copy replaces. The
            // local copy may know of copies in further stores, so keep their addresses (anchors).
            if let Some(local) = self.leases.get(lease.id).and_then(|local| local.copies) {
                local
                    .anchors
                    .iter()
                    .for_each(|key| lease.add_anchor(local.mark, key));
            }
            self.leases.insert(lease);
        }
        for item in staged.keys.iter() {
            self.leases
                .reattach(item.key(), NO_LEASE, item.header().lease);
            self.keys.insert(item.clone());
        }
        self.bytes += staged.bytes;
    }

    /// Advances the store to `revision` or later, and discards the history of the keys in
    /// `intervals`. A migration moves keys without events, so this is what cancels the watches of
    /// those keys.
    ///
    /// From request format 8 on, all other keys keep their history. Before that format, the store
    /// must discard the history of all keys. It then records the skipped revisions in `skip`, so
    /// that watches of other keys can continue if they had read everything.
    pub(super) fn skip_past_history(
        &mut self,
        skip: &mut RevisionSkip,
        intervals: &[Keys],
        revision: u64,
    ) {
        if self.tracks_migrated_intervals() {
            return self.skip_and_discard_history_of(intervals, revision);
        }
        let old_revision = self.revision;
        // A watch can resume from a discarded revision only if the summary of deletions shows that
        // none of its keys was deleted since. `skip_to` would discard that summary along with the
        // history, so bring it up to date, take it out, and put it back afterwards.
        self.summarize_deletions(old_revision);
        let summary = self
            .imports
            .as_mut()
            .and_then(|imports| imports.deletions.take());
        self.skip_to(revision);
        if let Some(mut summary) = summary {
            // Older watches of the migrated keys must not resume, so record those keys as deleted.
            // Date that just before the new revision, so that a watch may still start there.
            let moved = Deletion::at_most(self.revision - 1);
            intervals
                .iter()
                .for_each(|interval| summary.record(interval, moved));
            self.imports.get_or_insert_default().deletions = Some(summary);
        }
        *skip = RevisionSkip {
            from: old_revision,
            to: self.revision,
            intervals: intervals.to_vec(),
        };
    }
}
