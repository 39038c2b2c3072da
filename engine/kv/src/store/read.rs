//! Reads at the current or a historical revision.

use std::iter::Peekable;

use super::{HistoryState, Store};
use crate::command::Payload;
use crate::history::{Change, Changes, Compacted};
use crate::range::{Keys, Order, Range, RangeResult};
use crate::record::Record;
use crate::result::{KeyValue, StoreError};
use crate::table::Rows;
use crate::versions::{DeletedKeys, Revision, Versions};

/// Looking up a historical version costs at least as much as scanning this many changes.
const CHANGES_PER_KEY: usize = 4;

/// A page of keys in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Page {
    /// The keys. The next page begins after the last one.
    pub items: Vec<KeyValue>,
    /// Whether there are more.
    pub more: bool,
    /// The revision of the store that was read.
    pub revision: u64,
}

impl Store {
    /// The current state of a key, if it exists.
    pub fn get(&self, key: &[u8]) -> Option<KeyValue> {
        self.keys.get(key).map(Record::item)
    }

    /// Up to `limit` keys that begin with `prefix`, in ascending order, and only those after
    /// `after`.
    pub fn range(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Page {
        // An `after` below the prefix excludes nothing.
        let after = after.filter(|after| *after >= prefix);
        let first = self.keys.rank(|key| match after {
            Some(after) => **key <= *after,
            None => **key < *prefix,
        });
        let end = self
            .keys
            .rank(|key| **key < *prefix || key.starts_with(prefix));
        let mut found = self.keys.rows(first..end.max(first));
        let items = found.by_ref().take(limit).map(Record::item).collect();
        Page {
            items,
            more: found.next().is_some(),
            revision: self.revision,
        }
    }

    /// Up to `limit` consecutive keys that begin with `prefix`, after skipping `offset` of them. The
    /// first key follows the last. The second result is the number of keys with that prefix.
    pub fn range_wrapping(
        &self,
        prefix: &[u8],
        offset: usize,
        limit: usize,
    ) -> (Vec<KeyValue>, usize) {
        let first = self.keys.rank(|key| **key < *prefix);
        let end = self
            .keys
            .rank(|key| **key < *prefix || key.starts_with(prefix));
        let start = first + offset.checked_rem(end - first).unwrap_or(0);
        let rows = self.keys.rows(start..end);
        let rows = rows.chain(self.keys.rows(first..start));
        (rows.take(limit).map(Record::item).collect(), end - first)
    }

    /// Reads keys, at any revision that is not compacted.
    ///
    /// # Errors
    /// The revision is compacted, or in the future.
    pub fn read(&self, range: &Range) -> Result<RangeResult, StoreError> {
        let revision = match range.revision {
            0 => self.revision,
            revision => revision,
        };
        if revision > self.revision {
            let revision = self.revision;
            return Err(StoreError::Future { revision });
        }
        let oldest = self.oldest_revision_of(&range.keys);
        if revision < oldest {
            return Err(StoreError::Compacted { revision: oldest });
        }
        Ok(self.read_at(range, revision))
    }

    /// The oldest revision at which all of these keys can be read, or 0 if none is compacted.
    pub fn oldest_revision_of(&self, keys: &Keys) -> u64 {
        let floor = self.oldest_revision();
        self.last_migration_of(keys, floor)
    }

    /// The oldest revision that can be read, which is that of the last compaction, or 0 if there
    /// was none. For keys that have migrated since, see [`Store::oldest_revision_of`].
    pub fn oldest_revision(&self) -> u64 {
        match &self.history {
            // Without MVCC, only the current state can be read.
            HistoryState::Recent(_) => self.revision,
            HistoryState::Mvcc(versions) => versions.oldest_revision(),
        }
    }

    /// The changes after `revision`, oldest first. Returns as many whole revisions as fit in
    /// `limit` changes, but at least one.
    ///
    /// # Errors
    ///
    /// [`Compacted`] if any of those changes were compacted.
    pub fn changes_after(&self, revision: u64, limit: usize) -> Result<Changes, Compacted> {
        let mut items = Vec::new();
        let mut more = false;
        match &self.history {
            HistoryState::Recent(history) => {
                let mut changes = history.after(revision)?;
                items.extend(changes.by_ref().take(limit.max(1)).cloned());
                more = changes.next().is_some();
            }
            HistoryState::Mvcc(versions) => {
                let compacted = self.compacted_revision_of(&Keys::all());
                if revision < compacted {
                    return Err(Compacted {
                        revision: compacted,
                    });
                }
                for Revision { number, changes } in versions.after(revision) {
                    more = !items.is_empty() && items.len() + changes.len() > limit;
                    if more {
                        break;
                    }
                    items.extend(changes.iter().map(|change| change.to_change(*number)));
                }
            }
        }
        Ok(Changes {
            items,
            more,
            revision: self.revision,
        })
    }

    /// The deletions of these keys that are still kept, oldest first, each with its revision.
    pub fn deletions(&self, keys: &Keys) -> Vec<(Payload, u64)> {
        let mut found = Vec::new();
        match &self.history {
            HistoryState::Recent(history) => {
                for change in history.after(history.compacted()).into_iter().flatten() {
                    if let Change::Deleted { key, revision } = change
                        && keys.contains(key)
                    {
                        found.push((key.clone(), *revision));
                    }
                }
            }
            HistoryState::Mvcc(versions) => {
                for Revision { number, changes } in versions.after(0) {
                    let deleted = changes.iter().filter(|change| change.is_delete());
                    let deleted = deleted.filter(|change| keys.contains(&change.key));
                    found.extend(deleted.map(|change| (change.key.clone(), *number)));
                }
            }
        }
        found
    }

    /// The keys that do not exist, and whose deletion is still kept.
    pub fn deleted_keys(&self) -> DeletedKeys {
        if let HistoryState::Mvcc(versions) = &self.history {
            return versions.deleted.clone();
        }
        // Without MVCC, the history is short.
        let mut deleted = DeletedKeys::new();
        for (key, revision) in self.deletions(&Keys::all()) {
            if self.keys.get(&key).is_none() {
                deleted.on_deleted(&key, revision);
            }
        }
        deleted
    }

    /// Like [`Store::compacted_revision`], for these keys. It is higher if some of them have
    /// migrated since, because a key migration discards the earlier history of the keys that it
    /// moves.
    pub fn compacted_revision_of(&self, keys: &Keys) -> u64 {
        // A migration at revision N discards the changes of its keys up to N - 1.
        let first_uncompacted = self.compacted_revision() + 1;
        let first_kept = self.last_migration_of(keys, first_uncompacted);
        first_kept - 1
    }

    /// The last revision whose changes compaction has removed, or 0. A watch must start after it.
    pub fn compacted_revision(&self) -> u64 {
        match &self.history {
            HistoryState::Recent(history) => history.compacted(),
            // A compaction at revision N keeps the changes that N itself made, so the last revision
            // whose changes are gone is N - 1.
            HistoryState::Mvcc(versions) => versions.oldest_revision().saturating_sub(1),
        }
    }

    /// A key as it was at a revision that is not compacted.
    pub(crate) fn get_at(&self, key: &[u8], revision: u64) -> Option<Record> {
        match (self.keys.get(key), &self.history) {
            (Some(item), _) if item.mod_revision() <= revision => Some(item.clone()),
            (current, HistoryState::Mvcc(versions)) => versions.get(key, current, revision),
            _ => None,
        }
    }

    /// The keys of an interval as they are now.
    pub(crate) fn items(&self, keys: &Keys) -> Rows<'_, Record> {
        self.keys.rows(self.row_indexes(keys))
    }

    /// The indexes of an interval's rows in the key table.
    pub(crate) fn row_indexes(&self, keys: &Keys) -> std::ops::Range<usize> {
        let found = self.keys.search(keys.first());
        let (Ok(first) | Err(first)) = found;
        let end = match keys {
            Keys::One(_) => first + usize::from(found.is_ok()),
            Keys::Between(_, end) => self.keys.search(end).unwrap_or_else(|at| at).max(first),
            Keys::From(_) => self.keys.len(),
        };
        first..end
    }

    /// The keys of an interval as they were at a revision, in order.
    pub(crate) fn items_at<'a>(
        &'a self,
        keys: &Keys,
        revision: u64,
        descending: bool,
    ) -> Box<dyn Iterator<Item = Record> + 'a> {
        let current = self.items(keys);
        let HistoryState::Mvcc(versions) = &self.history else {
            return in_direction(current.cloned(), descending);
        };
        if revision >= self.revision {
            return in_direction(current.cloned(), descending);
        }
        // The history has an index entry (a bookmark) for each deletion of a key, and for every
        // 16th version. A key with a bookmark after `revision` is found through that index. Any
        // other key has not been deleted since, so it is found by walking back from its current
        // version. No key is in both groups.
        let unbookmarked =
            current.filter_map(move |item| versions.get_unless_bookmarked(item, revision));
        let bookmarked = versions.bookmarked_at(keys, revision, descending);
        Box::new(Merged {
            left: in_direction(unbookmarked, descending).peekable(),
            right: (Box::new(bookmarked) as Items).peekable(),
            descending,
        })
    }

    /// Reads a range at a revision that the caller has validated.
    pub(super) fn read_at(&self, range: &Range, revision: u64) -> RangeResult {
        if let Keys::One(key) = &range.keys {
            let found = self.get_at(key, revision);
            let count = u64::from(found.is_some());
            return select(range, count, found.into_iter());
        }
        // Only a read in key order scans backwards. For any other order, `select` sorts the keys,
        // and needs them ascending to break ties.
        let descending = range.order == Order::Key && range.descending;
        let all = self.items_at(&range.keys, revision, descending);
        select(range, self.count(&range.keys, revision), all)
    }

    /// How many keys the interval contained at a revision.
    fn count(&self, keys: &Keys, revision: u64) -> u64 {
        let current = self.items(keys).len();
        let versions = match &self.history {
            HistoryState::Mvcc(versions) if revision < self.revision => versions,
            _ => return current as u64,
        };
        if self.is_interval_scan_cheaper(versions, keys, revision) {
            let descending = false;
            return self.items_at(keys, revision, descending).count() as u64;
        }
        // Undo the creations and deletions since `revision`.
        let mut created = 0;
        let mut removed = 0;
        for change in versions
            .after(revision)
            .flat_map(|later| later.changes.iter())
        {
            if change.key_count_delta != 0 && keys.contains(&change.key) {
                created += usize::from(change.key_count_delta > 0);
                removed += usize::from(change.key_count_delta < 0);
            }
        }
        (current + removed - created) as u64
    }

    /// There are two ways to count the keys that an interval had at `revision`: look up each key's
    /// version at that revision, or undo all changes since. Returns whether the first is cheaper.
    fn is_interval_scan_cheaper(&self, versions: &Versions, keys: &Keys, revision: u64) -> bool {
        let max_keys = self.items(keys).len() + versions.bookmark_indexes(keys).len();
        // Costs are measured in changes. Looking up one key takes as long as undoing several.
        let interval_cost = CHANGES_PER_KEY * max_keys;
        let since = versions.after(revision);
        // Every revision has at least one change. Checking the number of revisions first therefore
        // avoids summing a long history.
        since.len() > interval_cost
            || since.map(|later| later.changes.len()).sum::<usize>() > interval_cost
    }
}

/// Applies a range's filters, order and limit to the `count` keys of its interval.
fn select(range: &Range, count: u64, all: impl Iterator<Item = Record>) -> RangeResult {
    if range.count_only {
        return RangeResult {
            count,
            ..RangeResult::default()
        };
    }
    let limit = match range.limit {
        0 => usize::MAX,
        limit => usize::try_from(limit).unwrap_or(usize::MAX),
    };
    let by_key = range.order == Order::Key;
    let mut found = all.map(Record::into_item).filter(|item| {
        range.modified.contains(&item.mod_revision) && range.created.contains(&item.create_revision)
    });
    let (mut items, more): (Vec<KeyValue>, bool);
    if by_key {
        items = found.by_ref().take(limit).collect();
        more = found.next().is_some();
    } else {
        let all: Vec<KeyValue> = found.collect();
        more = all.len() > limit;
        items = sorted(&all, range, limit);
    }
    if range.keys_only {
        let empty = Payload::default();
        items.iter_mut().for_each(|item| item.value = empty.clone());
    }
    RangeResult { items, more, count }
}

/// The first `limit` items in the requested order. Ties keep their order in `items`.
fn sorted(items: &[KeyValue], range: &Range, limit: usize) -> Vec<KeyValue> {
    let mut items: Vec<&KeyValue> = items.iter().collect();
    items.sort_by(|a, b| {
        let (a, b) = if range.descending { (b, a) } else { (a, b) };
        match range.order {
            Order::Key => a.key.cmp(&b.key),
            Order::Version => a.version.cmp(&b.version),
            Order::CreateRevision => a.create_revision.cmp(&b.create_revision),
            Order::ModRevision => a.mod_revision.cmp(&b.mod_revision),
            Order::Value => a.value.cmp(&b.value),
        }
    });
    items.into_iter().take(limit).cloned().collect()
}

fn in_direction<'a, T>(
    items: impl DoubleEndedIterator<Item = T> + 'a,
    descending: bool,
) -> Box<dyn Iterator<Item = T> + 'a> {
    if descending {
        Box::new(items.rev())
    } else {
        Box::new(items)
    }
}

type Items<'a> = Box<dyn Iterator<Item = Record> + 'a>;

/// Merges two sorted iterators.
struct Merged<'a> {
    left: Peekable<Items<'a>>,
    right: Peekable<Items<'a>>,
    descending: bool,
}

impl Iterator for Merged<'_> {
    type Item = Record;

    fn next(&mut self) -> Option<Record> {
        let left_is_next = match (self.left.peek(), self.right.peek()) {
            (Some(left), Some(right)) if self.descending => left.key() >= right.key(),
            (Some(left), Some(right)) => left.key() < right.key(),
            (left, _) => left.is_some(),
        };
        if left_is_next {
            self.left.next()
        } else {
            self.right.next()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Request};

    #[test]
    fn historical_count_uses_the_cheaper_scan() {
        let mut store = Store::new();
        let apply = |store: &mut Store, command| {
            store.apply(store.applied() + 1, 0, &Request::from(command).encode());
        };
        // This compacts nothing, but its request format enables MVCC.
        apply(&mut store, Command::Compact { revision: 0 });
        let intervals = [Keys::prefix(b"a"), Keys::prefix(b"b"), Keys::all()];
        let mut counts = Vec::new();
        for step in 0..600_u32 {
            // A few keys with prefix `a` are created and deleted, among many with prefix `b`.
            let command = match step % 50 {
                0 | 10 => Command::put(format!("a{}", step % 3), ""),
                20 => Command::delete(format!("a{}", step % 4)),
                _ => Command::put(format!("b{}", step % 300), ""),
            };
            apply(&mut store, command);
            let current = intervals
                .each_ref()
                .map(|keys| store.items(keys).len() as u64);
            counts.push((store.revision(), current));
        }
        for (revision, expected) in counts {
            let found = intervals.each_ref().map(|keys| store.count(keys, revision));
            assert_eq!(found, expected, "at {revision}");
        }
        let HistoryState::Mvcc(versions) = &store.history else {
            panic!("MVCC is enabled");
        };
        let scans_interval =
            |keys, revision| store.is_interval_scan_cheaper(versions, keys, revision);
        // Only for the few `a` keys at an old revision is the interval cheaper to scan than the
        // changes since.
        let [few_keys, many_keys, _] = &intervals;
        let [old_revision, recent_revision] = [2, store.revision() - 1];
        assert!(scans_interval(few_keys, old_revision));
        assert!(!scans_interval(few_keys, recent_revision));
        assert!(!scans_interval(many_keys, old_revision));
    }
}
