//! The store's size, and the records that etcd's `HashKV` covers.

use super::{HistoryState, Store};
use crate::history::Change;
use crate::range::Keys;

/// The metadata overhead of a key in a snapshot.
const KEY_RECORD_BYTES: u64 = 49;

impl Store {
    /// The approximate snapshot size that compaction cannot free: current and staged keys.
    pub fn live_bytes(&self) -> u64 {
        let staged = self.staged().or(self.migrating());
        let keys = self.keys.len() + staged.map_or(0, |staged| staged.keys.len());
        self.bytes + staged.map_or(0, |staged| staged.bytes) + KEY_RECORD_BYTES * keys as u64
    }

    /// The size of all keys and values, including the history and staged data.
    pub fn bytes(&self) -> u64 {
        let staged = self
            .staged()
            .or(self.migrating())
            .map_or(0, |staged| staged.bytes);
        match &self.history {
            HistoryState::Recent(_) => self.bytes,
            HistoryState::Mvcc(versions) => self.bytes + versions.bytes() + staged,
        }
    }

    /// The changes that etcd's `HashKV` covers at a readable revision, oldest first, each with its
    /// sub-revision: the compacted puts that are still live, then all later changes.
    pub fn records(&self, revision: u64) -> impl Iterator<Item = (u64, Change)> {
        let versions = match &self.history {
            HistoryState::Recent(_) => None,
            HistoryState::Mvcc(versions) => Some(versions),
        };
        let all = Keys::all();
        let oldest = self.oldest_revision_of(&all);
        // An etcd quirk: if no key exists at the revision, the hash covers all compacted puts.
        let any_key = self.items_at(&all, revision, false).next().is_some();
        let mut compacted_puts: Vec<_> = self
            .items_at(&all, if any_key { revision } else { oldest }, false)
            .filter(|item| item.mod_revision() <= oldest)
            .map(|item| {
                let position = versions.map_or(0, |versions| versions.position(&item));
                (item.mod_revision(), position, item)
            })
            .collect();
        // A restore or migration resets all positions to 0, so the puts of one transaction then
        // have equal sort keys. Their order affects the hash, and depends on the sort algorithm,
        // which the standard library picks by element size. Change neither the sort nor the tuple.
        compacted_puts.sort_unstable_by_key(|(revision, position, _)| (*revision, *position));
        let compacted_puts = compacted_puts
            .into_iter()
            .map(|(_, position, item)| (position, Change::Put(item.into_item())));
        let later = versions
            .into_iter()
            .flat_map(move |versions| versions.after(oldest))
            .take_while(move |later| later.number <= revision)
            .flat_map(|later| {
                let changes = later.changes.iter();
                (0..).zip(changes.map(|change| change.to_change(later.number)))
            });
        compacted_puts.chain(later)
    }
}

#[cfg(test)]
mod tests {
    use crate::{Command, Operation, Put, Request, Store, Transaction};

    /// Members of different versions must compute the same hash.
    /// After a revision skip, the puts of one transaction have equal sort keys. The weighted sum
    /// pins their order.
    #[test]
    fn tied_records_keep_their_released_order() {
        let mut store = Store::new();
        for index in 1..=25_u8 {
            let put = |key: u8| Operation::Put(Put::new([key * 25 + index - 1], ""));
            let success = (0..10).map(put).collect();
            let command = Command::Transaction(Transaction {
                success,
                ..Transaction::default()
            });
            store.apply(index.into(), 0, &Request::from(command).encode());
        }
        store.skip_to(0);
        let records = (0..).zip(store.records(store.revision()));
        let weighted = records.map(|(at, (_, put))| at * u64::from(put.key()[0]));
        assert_eq!(weighted.sum::<u64>(), 4_019_150);
    }
}
