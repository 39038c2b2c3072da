//! Moves keys and leases between the store and a migration's staging area, where they are not served.

use super::RevisionSkip;
use crate::command::Payload;
use crate::deletions::Deletion;
use crate::import::Staged;
use crate::range::Keys;
use crate::store::Store;

impl Store {
    /// Moves keys to the staging area. This produces no events, so the caller must skip a revision.
    pub(super) fn stage(&mut self, parts: &[Keys]) -> Staged {
        let mut staged = Staged::new();
        for part in parts {
            let first = self.keys.rank(|key| part.begins_after(key));
            for _ in 0..self.items(part).len() {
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
        parts: &[Keys],
        is_merge: bool,
        anchor: &Payload,
    ) {
        for mut lease in self.leases.clone().iter() {
            let is_anchored = lease.is_anchored_in(parts);
            // A merge takes every lease. Otherwise a lease is copied if it has a staged key, or if
            // one of its anchors (the keys by which its copies find each other) is leaving.
            if !is_merge && !is_anchored && staged.leases.keys(lease.id).len() == 0 {
                continue;
            }
            if let Some(part) = parts.first() {
                // The first argument becomes the lease's mark, which tells its copies from
                // unrelated leases with the same ID. The running digest serves as one, because it
                // is unique to this store and entry.
                lease.anchor(self.digest, anchor);
                if !is_anchored {
                    lease.anchor(self.digest, part.first());
                }
            }
            self.leases.insert(lease.clone());
            staged.leases.insert(lease);
        }
    }

    /// Moves staged keys and leases into the store.
    pub(super) fn unstage(&mut self, staged: &Staged) {
        for mut lease in staged.leases.iter() {
            // Merge the anchors: each copy may know of copies that the other does not.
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

    /// Skips to `revision` or later, which ends the history of the keys in `parts`.
    pub(super) fn skip_for(&mut self, skip: &mut RevisionSkip, parts: &[Keys], revision: u64) {
        if self.migrated.is_some() {
            return self.skip_migrated(parts, revision);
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
            parts.iter().for_each(|part| summary.record(part, moved));
            self.imports.get_or_insert_default().deletions = Some(summary);
        }
        *skip = RevisionSkip {
            from,
            to: self.revision,
            parts: parts.to_vec(),
        };
    }
}
