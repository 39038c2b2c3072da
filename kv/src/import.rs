//! An import gives a store without keys the keys and leases of another, with their numbers. This is
//! how a backup is restored.
//!
//! It goes through the log in pieces of bounded size, which are staged beside the store. Meanwhile
//! readers see the store without keys, and writes are refused, so that no client can spoil the
//! import. Its last entry puts everything in force at once.
//!
//! Guarantees: each step may be repeated. An import that begins later discards the one before it,
//! whose remaining steps are refused.

use crate::answer::{Answer, KeyValue, StoreError};
use crate::codec::Sink;
use crate::deletions::Deletions;
use crate::digest::Digest;
use crate::hand_over::HandOvers;
use crate::lease_log::LeaseLog;
use crate::leases::{Lease, Leases};
use crate::limits::MAX_FIRST_REVISION;
use crate::migrated::Migrated;
use crate::range::Keys;
use crate::record::Record;
use crate::store::{Past, Store};
use crate::table::Table;
use crate::versions::Versions;

/// One entry of an import.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ImportStep {
    /// Begin, if the store has no keys. Its leases end.
    Begin,
    /// Stage leases and keys, each in ascending order. The lease of a key must be in the same piece
    /// or in an earlier one.
    Add {
        /// The leases.
        leases: Vec<Lease>,
        /// The keys.
        items: Vec<KeyValue>,
    },
    /// Put what is staged in force, as in [`Store::skip_to`].
    Finish {
        /// How many keys must be staged.
        keys: u64,
        /// The lowest revision that the store may have afterwards.
        revision: u64,
    },
    /// Discard what any import has staged, and accept writes again.
    Abort,
}

/// What a store has from request format 6 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Imports {
    /// The id of the import that is staged, or else of the last one that was finished; 0: none.
    pub id: u64,
    /// The revision to which the store last skipped; 0 if it never has.
    pub origin: u64,
    pub staged: Option<Staged>,
    pub hand_overs: HandOvers,
    /// `None`: any key may have been deleted in the compacted revisions.
    pub deletions: Option<Deletions>,
}

/// The keys and leases of an import or a hand-over that is not finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Staged {
    pub keys: Table<Record>,
    pub leases: Leases,
    /// The length of the keys and values.
    pub bytes: u64,
    /// The highest revision among the keys.
    pub newest: u64,
}

impl Staged {
    pub fn new() -> Staged {
        Staged {
            keys: Table::new(),
            leases: Leases::new(),
            bytes: 0,
            newest: 0,
        }
    }

    pub fn items(&self) -> impl Iterator<Item = KeyValue> {
        self.keys.iter().map(Record::item)
    }

    /// Adds a piece. Keys that are staged already stay as they are.
    pub fn add(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) -> Result<(), StoreError> {
        let exists = |id| {
            self.leases.get(id).is_some() || leases.binary_search_by_key(&id, |one| one.id).is_ok()
        };
        if items
            .iter()
            .any(|item| item.lease != 0 && !exists(item.lease))
        {
            return Err(StoreError::NoSuchLease);
        }
        for lease in leases {
            self.leases.insert(lease);
        }
        for item in items {
            if self.keys.get(&item.key).is_none() {
                self.insert(Record::from_item(&item, 0));
            }
        }
        Ok(())
    }

    /// Adds a new key, whose lease is staged.
    pub fn insert(&mut self, item: Record) {
        self.leases.hold(item.key(), 0, item.header().lease);
        self.bytes += item.bytes();
        self.newest = self.newest.max(item.mod_revision());
        self.keys.insert(item);
    }
}

impl Store {
    /// Whether an import has begun and is not finished.
    pub fn is_importing(&self) -> bool {
        self.staged().is_some()
    }

    /// The id of that import.
    pub fn unfinished_import(&self) -> Option<u64> {
        let imports = self.imports.as_ref()?;
        imports.staged.as_ref().map(|_| imports.id)
    }

    /// Goes on at this revision, or above the present one if that is higher. No key changes at the
    /// new revision, and all before it count as compacted, so every watch from before ends. For a
    /// store whose clients may have seen revisions that it has lost.
    ///
    /// Outside the log, this is only for a store that becomes the first snapshot of a new cluster.
    pub fn skip_to(&mut self, revision: u64) {
        self.advance_origin(revision);
        self.past = Past::Versions(Versions::new(self.revision, Vec::new()));
        self.imports.get_or_insert_default().deletions = None;
        if let Some(migrated) = &mut self.migrated {
            *migrated = Migrated::new(self.revision);
        }
    }

    /// Skips to this revision, or above the current one if that is higher.
    pub(crate) fn advance_origin(&mut self, revision: u64) {
        // One revision more would leave a watch that is up to date nothing to miss.
        self.revision = revision.min(MAX_FIRST_REVISION).max(self.revision + 2);
        self.settings.get_or_insert_default();
        self.imports.get_or_insert_default().origin = self.revision;
    }

    pub(crate) fn staged(&self) -> Option<&Staged> {
        self.imports.as_ref()?.staged.as_ref()
    }

    /// Whether its most recent import has finished.
    pub fn has_imported(&self) -> bool {
        self.imports.as_ref().is_some_and(|imports| imports.id != 0) && !self.is_importing()
    }

    /// The revision to which a restore, recovery or key migration last skipped; 0 if none has.
    pub fn origin(&self) -> u64 {
        self.imports.as_ref().map_or(0, |imports| imports.origin)
    }

    /// The id for a session that the entry at `index` opens. After a skip, clients may still hold
    /// sessions of a lost log, whose indexes recur in this one. With the id of another's session, a
    /// client would get that one's answer, and its own write would be dropped.
    pub(crate) fn next_session(&self, index: u64) -> u64 {
        if self.origin() == 0 {
            return index;
        }
        let mut digest = Digest::new(self.digest);
        digest.number(self.origin());
        // Above every index, and small enough for JavaScript.
        (1 << 51) + (digest.finish() >> 14)
    }

    pub(crate) fn import(&mut self, id: u64, step: ImportStep) -> Result<Answer, StoreError> {
        // An old backup may have keys that were handed over since. No request could reach them here.
        if let ImportStep::Add { items, .. } = &step {
            for item in items {
                self.check_keys(&Keys::One(item.key.clone()))?;
            }
        }
        let has_keys = self.keys.len() > 0 || self.handed().is_some();
        let imports = self.imports.get_or_insert_default();
        let mut replaced = false;
        match (step, &mut imports.staged) {
            (ImportStep::Abort, None) => {}
            (ImportStep::Abort, Some(_)) => (imports.id, imports.staged) = (0, None),
            (ImportStep::Begin, _) if imports.id == id => {}
            (ImportStep::Begin, _) if has_keys => return Err(StoreError::NotEmpty),
            (ImportStep::Begin, _) => {
                (imports.id, imports.staged) = (id, Some(Staged::new()));
                (self.leases, replaced) = (Leases::new(), true);
                // The backup may contain leases that have ended since.
                if let Some(log) = &mut self.lease_log {
                    *log = LeaseLog::starting_after(log.last_sequence());
                }
            }
            _ if imports.id != id => return Err(StoreError::NoSuchImport),
            // It is finished, and this step was repeated.
            (_, None) => {}
            (ImportStep::Add { leases, items }, Some(staged)) => staged.add(leases, items)?,
            (ImportStep::Finish { keys, revision }, Some(staged)) => {
                if staged.keys.len() as u64 != keys {
                    return Err(StoreError::IncompleteImport);
                }
                let staged = std::mem::replace(staged, Staged::new());
                imports.staged = None;
                (self.keys, self.leases, self.bytes) = (staged.keys, staged.leases, staged.bytes);
                self.skip_to(revision.max(staged.newest + 1));
                replaced = true;
            }
        }
        let revision = self.revision;
        Ok(Answer::Imported { revision, replaced })
    }
}
