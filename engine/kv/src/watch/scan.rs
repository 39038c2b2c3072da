//! Finds a watch's next events in the MVCC history, in a bounded number of steps per call.
//!
//! There are two ways to find them. A scan visits every later change. A [`ChangeSearch`] visits
//! the keys and bookmarks of the watched interval. A watch scans until that has cost as much as a
//! search would, and then searches. So each event costs at most about twice the cheaper way.

use super::{Event, Update, Watch};
use crate::history::Change;
use crate::range::Keys;
use crate::record::Record;
use crate::store::Store;
use crate::versions::{ChangeSearch, Revision, Versions};
use std::task::Poll;

/// Starting a search takes about as long as scanning this many changes.
const SEARCH_START_STEPS: usize = 32;

/// Where a read has run out of steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Paused {
    Searching(ChangeSearch),
    /// In the revision that follows the watch's progress.
    Scanning {
        /// The index of the next change.
        position: usize,
        /// The number of changes in the revision. If a migration removes some, `position` is void.
        length: usize,
        /// The events before `position` that were not returned yet.
        events: Vec<Event>,
    },
}

impl Watch {
    /// [`Watch::read_within`], for a watch whose next revision is not compacted.
    pub(super) fn scan(
        &mut self,
        store: &Store,
        versions: &Versions,
        max_bytes: usize,
        mut steps: usize,
    ) -> Poll<Option<Update>> {
        let mut revisions = versions.after(self.after);
        let mut interval_rows = None;
        let mut has_just_searched = false;
        while let Some(revision) = revisions.next() {
            // The compaction revision's changes are kept, but not the versions that they replaced.
            let has_chains = self.after >= versions.oldest_revision();
            let scan_cost = self.unrelated + revision.changes.len();
            let search = match self.paused.as_deref() {
                _ if !has_chains => None,
                Some(Paused::Searching(search)) => Some(search.clone()),
                None if scan_cost > SEARCH_START_STEPS
                    && self.first_unread.is_none()
                    && !has_just_searched =>
                {
                    let rows = *interval_rows.get_or_insert_with(|| {
                        store.items(&self.keys).len() + versions.bookmark_indexes(&self.keys).len()
                    });
                    (scan_cost > SEARCH_START_STEPS + rows)
                        .then(|| ChangeSearch::new(store, &self.keys, self.after))
                }
                _ => None,
            };
            has_just_searched = search.is_some();
            if let Some(mut search) = search {
                let Poll::Ready(unchanged) = search.run(store, versions, &self.keys, &mut steps)
                else {
                    self.paused = Some(Box::new(Paused::Searching(search)));
                    return Poll::Pending;
                };
                steps = steps.saturating_sub(SEARCH_START_STEPS);
                self.paused = None;
                self.unrelated = 0;
                self.skip_to(unchanged);
                revisions = versions.after(self.after);
                continue;
            }
            self.skip_to(revision.number - 1);
            let update = match &self.keys {
                // Thousands of watches may each want one change of a mass deletion.
                Keys::One(_)
                    if has_chains && revision.changes.len() > SEARCH_START_STEPS && steps > 0 =>
                {
                    steps = steps.saturating_sub(SEARCH_START_STEPS);
                    self.look_up(store, versions, revision.number)
                }
                _ => std::task::ready!(
                    self.scan_revision(store, versions, revision, max_bytes, &mut steps)
                ),
            };
            if !update.as_ref().is_some_and(|update| update.fragment) {
                self.skip_to(revision.number);
            }
            if update.is_some() {
                return Poll::Ready(update);
            }
        }
        self.unrelated = 0;
        self.skip_to(store.revision());
        Poll::Ready(None)
    }

    /// The unread events of the revision that follows the watch's progress.
    fn scan_revision(
        &mut self,
        store: &Store,
        versions: &Versions,
        revision: &Revision,
        max_bytes: usize,
        steps: &mut usize,
    ) -> Poll<Option<Update>> {
        let length = revision.changes.len();
        let (first, mut events) = match self.paused.take().map(|paused| *paused) {
            Some(Paused::Scanning {
                position,
                length: earlier_length,
                events,
            }) if earlier_length == length => (position, events),
            _ => (self.first_unread_position(store), Vec::new()),
        };
        let mut size: usize = events.iter().map(Event::bytes).sum();
        let mut fragment = false;
        for (position, change) in revision.changes.iter().enumerate().skip(first) {
            if *steps == 0 {
                self.paused = Some(Box::new(Paused::Scanning {
                    position,
                    length,
                    events,
                }));
                return Poll::Pending;
            }
            *steps -= 1;
            if !self.keys.contains(&change.key) {
                self.unrelated += 1;
                continue;
            }
            self.unrelated = 0;
            let Some(event) = self.event(Some(versions), change.to_change(revision.number)) else {
                continue;
            };
            // The update is full in the middle of a revision. Remember where the next fragment
            // starts.
            if size >= max_bytes && !events.is_empty() {
                self.first_unread = Some((position, change.key.detached()));
                fragment = true;
                break;
            }
            size += event.bytes();
            events.push(event);
        }
        Poll::Ready((!events.is_empty()).then_some(Update {
            revision: revision.number,
            events,
            fragment,
        }))
    }

    /// The event of a watch of one key at `revision`, from the key's versions before and after it.
    fn look_up(&self, store: &Store, versions: &Versions, revision: u64) -> Option<Update> {
        let key = self.keys.first();
        let change = match store.get_at(key, revision) {
            Some(record) if record.mod_revision() == revision => Change::Put(record.into_item()),
            None if store.get_at(key, revision - 1).is_some() => Change::Deleted {
                key: key.clone(),
                revision,
            },
            _ => return None,
        };
        Some(Update {
            revision,
            events: vec![self.event(Some(versions), change)?],
            fragment: false,
        })
    }

    /// The event for a change of a watched key, or `None` if a filter excludes it. Only `versions`
    /// has the previous version.
    pub(super) fn event(&self, versions: Option<&Versions>, change: Change) -> Option<Event> {
        let is_wanted = match change {
            Change::Put(_) => self.puts,
            Change::Deleted { .. } => self.deletes,
        };
        if !is_wanted {
            return None;
        }
        let revision = change.revision();
        let replaced = versions
            .filter(|_| self.previous)
            .and_then(|versions| versions.walk_back(change.key(), revision, revision - 1));
        let previous = replaced.map(Record::into_item);
        Some(Event { change, previous })
    }
}
