//! The past of the keys, from the compaction revision on: which keys each revision changed, and the
//! versions that were replaced or removed since.
//!
//! The current versions are not repeated here. A version that ended at a revision up to the compaction
//! revision is gone: the state *at* that revision can still be read, and its changes are still known.
//! The store compacts itself when [`MAX_KEPT_CHANGES`] or [`MAX_KEPT_BYTES`] is exceeded, in the same
//! way on every replica.

use std::ops::Range;
use std::sync::Arc;

use crate::answer::KeyValue;
use crate::command::Payload;
use crate::limits::{MAX_KEPT_BYTES, MAX_KEPT_CHANGES};
use crate::range::Keys;
use crate::table::{Row, Rows, Table};

/// What one revision changed, in the order in which it did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revision {
    pub number: u64,
    pub changes: Arc<[KeyChange]>,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyChange {
    pub key: Payload,
    /// How many more keys there were afterwards: 1, 0 or -1.
    pub difference: i8,
}

impl KeyChange {
    /// The change that has left the key like this.
    pub fn new(key: Payload, after: Option<&KeyValue>) -> Self {
        let difference = match after {
            None => -1,
            Some(item) => i8::from(item.version == 1),
        };
        Self { key, difference }
    }
}

impl Row for Revision {
    type Key = u64;
    fn key(&self) -> &u64 {
        &self.number
    }
}

/// A version of a key that is not the current one any more.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Replaced {
    /// The key, and the revision that wrote this version.
    id: (Payload, u64),
    /// The revision that replaced or removed it.
    until: u64,
    value: Payload,
    create_revision: u64,
    version: u64,
    lease: i64,
}

impl Row for Replaced {
    type Key = (Payload, u64);
    fn key(&self) -> &(Payload, u64) {
        &self.id
    }
}

impl Replaced {
    fn item(&self) -> KeyValue {
        KeyValue {
            key: self.id.0.clone(),
            value: self.value.clone(),
            create_revision: self.create_revision,
            mod_revision: self.id.1,
            version: self.version,
            lease: self.lease,
        }
    }

    fn bytes(&self) -> u64 {
        self.id.0.len() as u64 + self.value.len() as u64
    }
}

/// The position of a put among the changes of its revision. etcd's hash of a store includes it, even
/// after that revision is compacted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Position(pub Payload, pub u64);

impl Row for Position {
    type Key = Payload;
    fn key(&self) -> &Payload {
        &self.0
    }
}

/// The past of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Versions {
    revisions: Table<Revision>,
    replaced: Table<Replaced>,
    /// For the keys as they were at the compaction revision, unless it is 0.
    pub positions: Table<Position>,
    /// All changes in `revisions`.
    changes: usize,
    /// Keys and values in `replaced`.
    bytes: u64,
    /// 0 before the first compaction.
    compacted: u64,
}

impl Versions {
    /// The past of a store that is compacted at its newest revision, which made these changes.
    pub fn new(compacted: u64, changes: Vec<KeyChange>) -> Self {
        let mut versions = Self {
            revisions: Table::new(),
            replaced: Table::new(),
            positions: Table::new(),
            changes: 0,
            bytes: 0,
            compacted,
        };
        if !changes.is_empty() {
            versions.push(compacted, changes);
        }
        versions
    }

    /// The oldest revision that can be read, and whose changes are known; 0 if that is true of all.
    pub fn compacted(&self) -> u64 {
        self.compacted
    }

    /// The length of the keys and values of all versions that are not current.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The [`Position`] of the put that left a key as it was at the compaction revision.
    pub fn position(&self, key: &[u8]) -> u64 {
        self.positions.get(key).map_or(0, |position| position.1)
    }

    /// Keeps a version that `until` has replaced or removed.
    pub fn replace(&mut self, old: KeyValue, until: u64) {
        let old = Replaced {
            id: (old.key, old.mod_revision),
            until,
            value: old.value,
            create_revision: old.create_revision,
            version: old.version,
            lease: old.lease,
        };
        self.bytes += old.bytes();
        let twin = self.replaced.insert(old);
        assert!(twin.is_none(), "a version is replaced once");
    }

    /// Adds the changes of the newest revision. What is too much afterwards is compacted.
    pub fn push(&mut self, number: u64, changes: Vec<KeyChange>) {
        self.changes += changes.len();
        let changes = changes.into();
        self.revisions.insert(Revision { number, changes });
        while (self.changes > MAX_KEPT_CHANGES || self.bytes > MAX_KEPT_BYTES)
            && self.compacted < number
        {
            let first = self.revisions.first().map_or(number, |first| first.number);
            self.compact(first.max(self.compacted + 1));
        }
    }

    /// Forgets what cannot be read at `revision` or later. It must be above the last compaction.
    pub fn compact(&mut self, revision: u64) {
        let before = std::mem::replace(&mut self.compacted, revision);
        while let Some(oldest) = self.revisions.first().cloned()
            && oldest.number <= revision
        {
            // What the changes at the last compaction revision had replaced was forgotten then.
            if oldest.number > before {
                for (position, KeyChange { key, difference }) in (0..).zip(&*oldest.changes) {
                    self.forget(key, oldest.number);
                    if position > 0 && *difference >= 0 {
                        self.positions.insert(Position(key.clone(), position));
                    } else {
                        self.positions.remove(key);
                    }
                }
            }
            if oldest.number == revision {
                break;
            }
            self.changes -= oldest.changes.len();
            self.revisions.remove(&oldest.number);
        }
    }

    /// Forgets the version of a key that this revision replaced, if there was one.
    fn forget(&mut self, key: &Payload, until: u64) {
        let old = self.last(key, until - 1);
        if let Some(id) = old.filter(|old| old.until == until).map(|old| &old.id) {
            let id = id.clone();
            let old = self.replaced.remove(&id);
            self.bytes -= old.map_or(0, |old| old.bytes());
        }
    }

    /// The changes after a revision, oldest first.
    pub fn after(&self, revision: u64) -> Rows<'_, Revision> {
        let first = self.revisions.rank(|number| *number <= revision);
        self.revisions.rows(first..self.revisions.len())
    }

    /// The changes of a revision.
    pub fn changes_of(&self, revision: u64) -> Option<&Revision> {
        self.revisions.get(&revision)
    }

    /// The version of a key that was current at a revision, and is not any more.
    pub fn get(&self, key: &[u8], revision: u64) -> Option<KeyValue> {
        let last = self.last(key, revision)?;
        (last.until > revision).then(|| last.item())
    }

    /// The last of the kept versions that were written up to a revision.
    fn last(&self, key: &[u8], revision: u64) -> Option<&Replaced> {
        let after = self
            .replaced
            .rank(|(other, written)| (&other[..], *written) <= (key, revision));
        let last = self.replaced.at(after.checked_sub(1)?)?;
        (*last.id.0 == *key).then_some(last)
    }

    /// The versions that were current at a revision, and are not any more, in the order of the keys.
    pub fn at(&self, keys: &Keys, revision: u64) -> At<'_> {
        let begin = self.replaced.rank(|(key, _)| keys.begins_after(key));
        let end = self.replaced.rank(|(key, _)| !keys.ends_before(key));
        At {
            versions: self,
            revision,
            left: begin..end,
        }
    }
}

/// See [`Versions::at`]. All versions of a key are passed in one step, however many there are.
pub(crate) struct At<'a> {
    versions: &'a Versions,
    revision: u64,
    left: Range<usize>,
}

impl Iterator for At<'_> {
    type Item = KeyValue;

    fn next(&mut self) -> Option<KeyValue> {
        let replaced = &self.versions.replaced;
        while !self.left.is_empty() {
            let (key, _) = &replaced.at(self.left.start)?.id;
            self.left.start = replaced.rank(|(other, _)| other <= key);
            if let Some(found) = self.versions.get(key, self.revision) {
                return Some(found);
            }
        }
        None
    }
}

impl DoubleEndedIterator for At<'_> {
    fn next_back(&mut self) -> Option<KeyValue> {
        let replaced = &self.versions.replaced;
        while !self.left.is_empty() {
            let (key, _) = &replaced.at(self.left.end - 1)?.id;
            self.left.end = replaced.rank(|(other, _)| other < key);
            if let Some(found) = self.versions.get(key, self.revision) {
                return Some(found);
            }
        }
        None
    }
}
