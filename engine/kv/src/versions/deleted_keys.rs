//! An index of the keys whose last change in the history is a deletion.
//!
//! It is derived from the changes, so snapshots do not store it.

use crate::payload::Payload;
use crate::range::Keys;
use crate::table::{Row, Table};

/// The keys that were deleted and not recreated. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedKeys(Table<DeletedKey>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct DeletedKey {
    key: Payload,
    revision: u64,
}

impl Row for DeletedKey {
    type Key = Payload;
    fn key(&self) -> &Payload {
        &self.key
    }
}

impl DeletedKeys {
    pub(crate) fn new() -> Self {
        Self(Table::new())
    }

    /// The deleted keys of an interval in order, each with the revision that deleted it. Their
    /// number is known without visiting them.
    pub fn within<'a>(
        &'a self,
        keys: &Keys,
    ) -> impl ExactSizeIterator<Item = (&'a Payload, u64)> + use<'a> {
        let begin = self.0.rank(|key| keys.begins_after(key));
        let end = self.0.rank(|key| !keys.ends_before(key));
        self.0.rows(begin..end).map(|row| (&row.key, row.revision))
    }

    pub(crate) fn on_deleted(&mut self, key: &Payload, revision: u64) {
        let key = key.clone();
        self.0.insert(DeletedKey { key, revision });
    }

    pub(crate) fn on_created(&mut self, key: &Payload) {
        self.0.remove(key);
    }

    /// The history no longer has this deletion. A later deletion of the key stays.
    pub(crate) fn on_discarded(&mut self, key: &Payload, revision: u64) {
        if self.0.get(key).is_some_and(|row| row.revision == revision) {
            self.0.remove(key);
        }
    }
}
