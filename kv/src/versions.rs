//! The past of the keys, from the compaction revision on: which keys each revision changed, and the
//! versions that were replaced or removed since.
//!
//! The current versions are not repeated here. A version that ended at a revision up to the compaction
//! revision is gone: the state *at* that revision can still be read, and its changes are still known.
//!
//! Versions are kept in the order in which they ended, so a write adds at one end and compacts at the
//! other. A read of the past walks back from a later version of its key. [`Signpost`]s keep that walk
//! short; sorting all versions by key would take a quarter of a server's time.

use std::ops::Range;
use std::sync::Arc;

use crate::history::Change;
use crate::limits::{MAX_KEPT_BYTES, MAX_KEPT_CHANGES};
use crate::payload::Payload;
use crate::range::Keys;
use crate::record::Record;
use crate::table::{Row, Rows, Table};

/// Of this many versions of a key, one has a signpost.
const SIGNPOST_EVERY: u64 = 16;

/// The memory that a change takes beside the key and the value that it replaced, about.
const CHANGE_BYTES: u64 = 200;

/// What one revision changed, in the order in which it did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revision {
    pub number: u64,
    pub changes: Arc<[KeyChange]>,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyChange {
    /// For a put, the key within the new [`Record`].
    pub key: Payload,
    /// How many more keys there were afterwards: 1, 0 or -1.
    pub difference: i8,
}

impl KeyChange {
    pub fn put(record: &Record) -> Self {
        Self {
            key: record.key().clone(),
            difference: i8::from(record.header().version == 1),
        }
    }

    pub fn delete(key: &Payload) -> Self {
        // A compaction at this revision keeps the change, but must free the value.
        Self {
            key: key.detached(),
            difference: -1,
        }
    }

    /// The version that a put wrote, or `None` for a delete.
    pub fn record(&self) -> Option<Record> {
        (self.difference >= 0).then(|| Record::from_key(self.key.clone()))
    }

    /// The public form, given the revision that made this change.
    pub fn to_change(&self, revision: u64) -> Change {
        match self.record() {
            Some(record) => Change::Put(record.into_item()),
            None => Change::Deleted {
                key: self.key.clone(),
                revision,
            },
        }
    }
}

impl Row for Revision {
    type Key = u64;
    fn key(&self) -> &u64 {
        &self.number
    }
}

/// A version of a key that is not the current one any more.
#[derive(Clone, Debug, Eq)]
pub(crate) struct PastVersion {
    /// The revision that replaced or removed it, and the key within its [`Record`].
    id: (u64, Payload),
    has_signpost: bool,
}

impl PartialEq for PastVersion {
    fn eq(&self, other: &Self) -> bool {
        let fields = |old: &Self| (old.id.0, old.has_signpost, old.record());
        fields(self) == fields(other)
    }
}

impl Row for PastVersion {
    type Key = (u64, Payload);
    fn key(&self) -> &(u64, Payload) {
        &self.id
    }
}

impl PastVersion {
    pub fn record(&self) -> Record {
        Record::from_key(self.id.1.clone())
    }

    /// Like [`Record::bytes`], without touching the reference count.
    fn bytes(&self) -> u64 {
        let (buffer, key) = self.id.1.parts();
        (buffer.len() - key.start) as u64
    }
}

/// A key, and a revision at which a version of it ended. Every removal has one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Signpost((Payload, u64));

impl Row for Signpost {
    type Key = (Payload, u64);
    fn key(&self) -> &(Payload, u64) {
        &self.0
    }
}

/// The past of the keys.
#[derive(Clone, Debug, Eq)]
pub(crate) struct Versions {
    revisions: Table<Revision>,
    replaced: Table<PastVersion>,
    signposts: Table<Signpost>,
    /// Versions up to this revision count as having position 0: they precede a revision skip, or were
    /// compacted while the snapshot format had no positions.
    pub positions_after: u64,
    /// All changes in `revisions`.
    changes: usize,
    /// Keys and values in `replaced`.
    bytes: u64,
    /// 0 before the first compaction.
    compacted: u64,
}

/// Ignores `positions_after`, which snapshots apply to each version instead of storing it.
impl PartialEq for Versions {
    fn eq(&self, other: &Self) -> bool {
        let totals = |of: &Self| (of.changes, of.bytes, of.compacted);
        totals(self) == totals(other)
            && self.revisions == other.revisions
            && self.replaced == other.replaced
            && self.signposts == other.signposts
    }
}

impl Versions {
    /// The past of a store that is compacted at its newest revision, which made these changes.
    pub fn new(compacted: u64, changes: Vec<KeyChange>) -> Self {
        let mut versions = Self {
            revisions: Table::new(),
            replaced: Table::new(),
            signposts: Table::new(),
            positions_after: compacted,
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

    /// How many changes are kept.
    pub fn changes(&self) -> usize {
        self.changes
    }

    /// The memory that a compaction at the newest revision would free, about.
    pub fn memory(&self) -> u64 {
        let oldest = self.revisions.first();
        let staying = oldest.filter(|oldest| oldest.number == self.compacted);
        let changes = self.changes - staying.map_or(0, |oldest| oldest.changes.len());
        self.bytes + CHANGE_BYTES * changes as u64
    }

    /// See [`crate::Store::compaction_step`].
    pub fn step(&self, revisions: Range<u64>, bytes: u64, most_changes: usize) -> u64 {
        let first = self.replaced.rank(|(until, _)| *until <= revisions.start);
        let mut replaced = self.replaced.rows(first..self.replaced.len()).peekable();
        let (mut last, mut changes, mut freed) = (revisions.start, 0, 0);
        for next in self.after(revisions.start) {
            let is_too_much = changes > 0 && changes + next.changes.len() > most_changes;
            if next.number > revisions.end || freed >= bytes || is_too_much {
                break;
            }
            (last, changes) = (next.number, changes + next.changes.len());
            freed += CHANGE_BYTES * next.changes.len() as u64;
            while let Some(old) = replaced.next_if(|old| old.id.0 == last) {
                freed += old.bytes();
            }
        }
        last
    }

    /// A version's position within its revision, as snapshots and etcd's hash see it.
    pub fn position(&self, record: &Record) -> u64 {
        let header = record.header();
        if header.mod_revision > self.positions_after {
            header.position
        } else {
            0
        }
    }

    /// Keeps a version that `until` has replaced or removed.
    pub fn replace(&mut self, old: &Record, until: u64, removed: bool) {
        let has_signpost = removed || old.header().version.is_multiple_of(SIGNPOST_EVERY);
        if has_signpost {
            self.signposts.insert(Signpost((old.key().clone(), until)));
        }
        let old = PastVersion {
            id: (until, old.key().clone()),
            has_signpost,
        };
        self.bytes += old.bytes();
        let twin = self.replaced.insert(old);
        assert!(twin.is_none(), "a version is replaced once");
    }

    /// Adds the changes of the newest revision.
    pub fn push(&mut self, number: u64, changes: Vec<KeyChange>) {
        self.changes += changes.len();
        let changes = changes.into();
        self.revisions.insert(Revision { number, changes });
    }

    /// Compacts what is beyond the fixed limits. `number` is the newest revision.
    pub fn compact_to_fixed_limits(&mut self, number: u64) {
        while (self.changes > MAX_KEPT_CHANGES || self.bytes > MAX_KEPT_BYTES)
            && self.compacted < number
        {
            let first = self.revisions.first().map_or(number, |first| first.number);
            self.compact(first.max(self.compacted + 1));
        }
    }

    /// Forgets what cannot be read at `revision` or later. It must be above the last compaction.
    pub fn compact(&mut self, revision: u64) {
        self.compacted = revision;
        while self
            .replaced
            .first()
            .is_some_and(|old| old.id.0 <= revision)
        {
            let old = self.replaced.remove_at(0);
            self.release(old);
        }
        while self
            .revisions
            .first()
            .is_some_and(|oldest| oldest.number < revision)
        {
            self.changes -= self.revisions.remove_at(0).changes.len();
        }
    }

    /// Removes all changes and past versions of some keys, and the revisions that changed no others.
    pub fn remove_keys(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        for Revision { number, changes } in self.revisions.clone().iter() {
            if !changes.iter().any(|change| is_removed(&change.key)) {
                continue;
            }
            self.revisions.remove(number);
            self.changes -= changes.len();
            let kept = changes.iter().filter(|change| !is_removed(&change.key));
            let kept = Vec::from_iter(kept.cloned());
            if !kept.is_empty() {
                self.push(*number, kept);
            }
        }
        for old in self.replaced.clone().iter() {
            if is_removed(&old.id.1) {
                self.replaced.remove(&old.id);
                self.release(old.clone());
            }
        }
    }

    /// Accounts for a version that was taken out of `replaced`.
    fn release(&mut self, old: PastVersion) {
        self.bytes -= old.bytes();
        if old.has_signpost {
            self.signposts.remove(&(old.id.1, old.id.0));
        }
    }

    /// The changes after a revision, oldest first.
    pub fn after(&self, revision: u64) -> Rows<'_, Revision> {
        let first = self.revisions.rank(|number| *number <= revision);
        self.revisions.rows(first..self.revisions.len())
    }

    /// The past versions that match, in key order. At most one version of a key may match.
    pub fn replaced_where(&self, matches: impl Fn(&Record) -> bool) -> Table<Record> {
        let mut found = Table::new();
        for old in self.replaced.iter().map(PastVersion::record) {
            if matches(&old) {
                found.insert(old);
            }
        }
        found
    }

    /// The changes of a revision.
    pub fn changes_of(&self, revision: u64) -> Option<&Revision> {
        self.revisions.get(&revision)
    }

    /// The version of a key at a revision. `now` is its current one.
    pub fn get(&self, key: &[u8], now: Option<&Record>, revision: u64) -> Option<Record> {
        match self.signpost(key, revision) {
            Some((key, until)) => self.walk(key, *until, revision),
            None => self.without_signpost(now?, revision),
        }
    }

    /// The version of an existing key at a revision, unless it is among those of [`Versions::at`].
    pub fn without_signpost(&self, now: &Record, revision: u64) -> Option<Record> {
        if now.mod_revision() <= revision {
            return Some(now.clone());
        }
        if self.signpost(now.key(), revision).is_some() {
            return None;
        }
        self.walk(now.key(), now.mod_revision(), revision)
    }

    /// The first signpost of a key after a revision.
    fn signpost(&self, key: &[u8], revision: u64) -> Option<&(Payload, u64)> {
        let place = self
            .signposts
            .rank(|(other, until)| (&other[..], *until) <= (key, revision));
        let Signpost(next) = self.signposts.at(place)?;
        (*next.0 == *key).then_some(next)
    }

    /// Walks back from the version that ended at `until`. `None`: the key was created after `revision`.
    pub fn walk(&self, key: &Payload, until: u64, revision: u64) -> Option<Record> {
        let mut id = (until, key.clone());
        loop {
            let old = self.replaced.get(&id)?.record();
            if old.mod_revision() <= revision {
                return Some(old);
            }
            id.0 = old.mod_revision();
        }
    }

    /// The keys with a signpost after a revision, in order, as they were then.
    pub fn at(&self, keys: &Keys, revision: u64) -> At<'_> {
        let begin = self.signposts.rank(|(key, _)| keys.begins_after(key));
        let end = self.signposts.rank(|(key, _)| !keys.ends_before(key));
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

impl At<'_> {
    /// It looks at no more keys than this.
    pub fn most_steps(&self) -> usize {
        self.left.len()
    }
}

impl Iterator for At<'_> {
    type Item = Record;

    fn next(&mut self) -> Option<Record> {
        let signposts = &self.versions.signposts;
        while !self.left.is_empty() {
            let (key, _) = &signposts.at(self.left.start)?.0;
            self.left.start = signposts.rank(|(other, _)| other <= key);
            if let Some(found) = self.versions.get(key, None, self.revision) {
                return Some(found);
            }
        }
        None
    }
}

impl DoubleEndedIterator for At<'_> {
    fn next_back(&mut self) -> Option<Record> {
        let signposts = &self.versions.signposts;
        while !self.left.is_empty() {
            let (key, _) = &signposts.at(self.left.end - 1)?.0;
            self.left.end = signposts.rank(|(other, _)| other < key);
            if let Some(found) = self.versions.get(key, None, self.revision) {
                return Some(found);
            }
        }
        None
    }
}
