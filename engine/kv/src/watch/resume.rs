//! Resumes a watch whose start is compacted, if its keys have not changed in the compacted revisions.

use super::{Event, Update, Watch};
use crate::history::Change;
use crate::range::{Keys, Range};
use crate::store::Store;
use std::task::Poll;

/// The steps per watched key in which a resumed watch looks for its next event. They suffice unless
/// a filter excludes many changes, or the event's revision is large.
const PEEK_STEPS_PER_KEY: usize = 64;

impl Watch {
    /// Continues a watch whose start is compacted: moves it past the compacted revisions, up to its
    /// next event. Returns `None` if that could skip an event. Takes time linear in the watched
    /// keys, including those that the history keeps as deleted.
    ///
    /// etcd's Go client resumes *at* the revision at which its watch was created, so that first
    /// revision may have events. They are rebuilt, and read in key order. As at etcd's compaction
    /// revision, they lack the previous versions. Read them promptly, because the watch keeps them
    /// in memory.
    pub fn resume(mut self, store: &Store) -> Option<Watch> {
        let first_revision = self.after.checked_add(1)?;
        let compacted = store.oldest_revision();
        if store.has_migrated_after(&self.keys, first_revision) {
            return None;
        }
        // Look for compacted puts, in the keys as they were at the compaction. Suppose the watch
        // starts at revision 5, and the store is compacted at 9. A key that was last put at 7 means
        // that events are lost, so the watch cannot resume. A key that was last put at exactly 5 is
        // allowed, and its event is rebuilt.
        let mut changes = Vec::new();
        let mut was_never_deleted = false;
        let descending = false;
        for record in store.items_at(&self.keys, compacted, descending) {
            let item = record.into_item();
            // If the watch has only this key, and the key was created at or before the watch's
            // first revision, it cannot have been deleted in between. That proof fails after a
            // later restore or migration, which may have replaced the key.
            was_never_deleted = matches!(self.keys, Keys::One(_))
                && first_revision >= store.last_untracked_skip().max(item.create_revision);
            if self.puts && item.mod_revision > first_revision {
                return None;
            }
            if self.puts && item.mod_revision == first_revision {
                changes.push(Change::Put(item));
            }
        }
        // A deleted key leaves no trace, so the store keeps a summary of compacted deletions. A
        // deletion after the watch's first revision prevents resuming, even if the watch wants only
        // puts: the deleted key may have had a put, which the loop above cannot see. A deletion at
        // exactly the first revision can be rebuilt, but only if the summary knows the exact key.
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
                if self.deletes {
                    changes.push(Change::Deleted { key, revision });
                }
            }
        }
        self.skip_to(compacted);
        // Peek at the next event, and advance to just before it. If the watch stayed at the
        // compaction revision, another compaction could cancel it before its first read.
        let max_bytes = 0;
        let watched_keys = store.keys_read(&Range {
            revision: compacted,
            ..Range::of(self.keys.clone())
        });
        let steps = PEEK_STEPS_PER_KEY.saturating_mul(watched_keys + 16);
        let mut peek = self.clone();
        match peek.read_within(store, max_bytes, steps).ok()? {
            Poll::Ready(Some(next)) => self.skip_to(next.revision - 1),
            _ => self.skip_to(peek.progress()),
        }
        // `read_rebuilt` pops from the end, so descending order delivers the keys in ascending
        // order.
        changes.sort_by(|a, b| b.key().cmp(a.key()));
        self.rebuilt = changes;
        Some(self)
    }

    /// Returns the next events that [`Watch::resume`] has rebuilt for the watch's first revision,
    /// which is compacted. The update has at least one event, and ends once it reaches `max_bytes`.
    pub(super) fn read_rebuilt(&mut self, max_bytes: usize) -> Option<Update> {
        let revision = self.rebuilt.last()?.revision();
        let mut events = Vec::new();
        let mut size = 0;
        while let Some(change) = self
            .rebuilt
            .pop_if(|_| events.is_empty() || size < max_bytes)
        {
            let previous = None;
            let event = Event { change, previous };
            size += event.bytes();
            events.push(event);
        }
        let fragment = !self.rebuilt.is_empty();
        // Free the list, because the watch may stay open for a long time.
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
