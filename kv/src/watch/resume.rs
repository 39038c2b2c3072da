//! Resumes a watch whose start is compacted, if its keys have not changed in the compacted revisions.

use super::{Event, Watch};
use crate::history::Change;
use crate::range::Keys;
use crate::store::Store;

impl Watch {
    /// Moves the watch past the compacted revisions, up to its next event. Returns `None`, and leaves the
    /// watch as it is, if that could skip an event. Takes time linear in the watched keys and the history.
    ///
    /// etcd's Go client resumes *at* the revision at which its watch was created. The puts of the first
    /// revision are therefore rebuilt from the keys and returned in key order, if there are at most `limit`.
    pub fn resume(&mut self, store: &Store, limit: usize) -> Option<Vec<Event>> {
        let compacted = store.oldest_revision();
        let summary = store.imports.as_ref()?.deletions.as_ref();
        let mut last_deletion = summary.map_or(compacted, |it| it.latest(&self.keys));
        let mut events = Vec::new();
        for record in store.items_at(&self.keys, compacted, false) {
            let item = record.into_item();
            // Revisions before a restore or migration may belong to another history.
            if matches!(self.keys, Keys::One(_)) && self.after >= store.origin() {
                last_deletion = last_deletion.min(item.create_revision - 1);
            }
            if self.puts && item.mod_revision > self.after {
                let lacks_previous = self.previous && item.version > 1;
                if item.mod_revision > self.after + 1 || lacks_previous || events.len() == limit {
                    return None;
                }
                let (change, previous) = (Change::Put(item), None);
                events.push(Event { change, previous });
            }
        }
        if last_deletion > self.after {
            return None;
        }
        self.skip_to(compacted);
        // Otherwise the next compaction could overtake it before it is opened.
        let next = self.clone().read(store, 0).ok()?;
        self.skip_to(next.map_or(store.revision(), |next| next.revision - 1));
        Some(events)
    }
}
