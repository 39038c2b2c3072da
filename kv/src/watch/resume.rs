//! Resumes a watch whose start is compacted, if its keys have not changed in the compacted revisions.

use super::{Event, Update, Watch};
use crate::history::Change;
use crate::range::Keys;
use crate::store::Store;

impl Watch {
    /// Moves the watch past the compacted revisions, up to its next event. Returns `None` if that could
    /// skip an event. Takes time linear in the watched keys and the history.
    ///
    /// etcd's Go client resumes *at* the revision at which its watch was created. The events of the first
    /// revision are therefore rebuilt, and read in key order. As at etcd's compaction revision, they lack
    /// the previous versions. Read them promptly, because the watch keeps them in memory.
    pub fn resume(mut self, store: &Store) -> Option<Watch> {
        let first_revision = self.after.checked_add(1)?;
        let compacted = store.oldest_revision();
        if store.last_migration_of(&self.keys, first_revision) > first_revision {
            return None;
        }
        // A key that was written after the watch's first revision has an event that is compacted,
        // so the watch cannot resume. A key that was written exactly at that revision can be
        // reported.
        let mut changes = Vec::new();
        let mut was_never_deleted = false;
        for record in store.items_at(&self.keys, compacted, false) {
            let item = record.into_item();
            // A single key that has existed since the watch's first revision was not deleted since.
            // That proves nothing across a restore or migration, which may have replaced its
            // history.
            was_never_deleted = matches!(self.keys, Keys::One(_))
                && first_revision >= store.history_origin().max(item.create_revision);
            if self.puts && item.mod_revision > first_revision {
                return None;
            }
            if self.puts && item.mod_revision == first_revision {
                changes.push(Change::Put(item));
            }
        }
        // Deletions leave no trace in the keys, so consult the summary. Only an exact deletion at
        // the first revision can be rebuilt.
        if !was_never_deleted {
            let summary = store.imports.as_ref()?.deletions.as_ref()?;
            for (key, deletion) in summary
                .overlapping(&self.keys)
                .filter(|(_, deletion)| deletion.revision >= first_revision)
            {
                if deletion.revision > first_revision || !deletion.is_exact {
                    return None;
                }
                let key = key[..].into();
                let revision = first_revision;
                changes.extend(self.deletes.then_some(Change::Deleted { key, revision }));
            }
        }
        self.skip_to(compacted);
        // Advance to just before the next event. A watch that stayed at the compaction revision
        // could be overtaken by the next compaction before it is opened.
        let next = self.clone().read(store, 0).ok()?;
        self.skip_to(next.map_or(store.revision(), |next| next.revision - 1));
        // `read_rebuilt` pops from the end, so descending order delivers the keys in ascending
        // order.
        changes.sort_by(|a, b| b.key().cmp(a.key()));
        self.rebuilt = changes;
        Some(self)
    }

    /// Returns the next events that [`Watch::resume`] has rebuilt for the watch's first revision,
    /// which is compacted. The update has at least one event, and ends once it reaches `bytes`.
    pub(super) fn read_rebuilt(&mut self, bytes: usize) -> Option<Update> {
        let revision = self.rebuilt.last()?.revision();
        let mut events = Vec::new();
        let mut size = 0;
        while let Some(change) = self.rebuilt.pop_if(|_| events.is_empty() || size < bytes) {
            let previous = None;
            let event = Event { change, previous };
            size += event.bytes();
            events.push(event);
        }
        let fragment = !self.rebuilt.is_empty();
        if !fragment {
            self.rebuilt.shrink_to_fit();
        }
        Some(Update {
            revision,
            events,
            fragment,
        })
    }
}
