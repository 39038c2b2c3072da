//! The store's size, and the records that etcd's `HashKV` covers.

use super::{HistoryState, Store};
use crate::history::Change;
use crate::range::Keys;

/// The metadata overhead of a key in a snapshot.
const KEY_RECORD_BYTES: u64 = 49;

impl Store {
    /// The approximate snapshot size that compaction cannot free: current and staged keys.
    pub fn live_bytes(&self) -> u64 {
        let staged = self.staged_by_import().or(self.staged_by_migration());
        let keys = self.keys.len() + staged.map_or(0, |staged| staged.keys.len());
        self.bytes + staged.map_or(0, |staged| staged.bytes) + KEY_RECORD_BYTES * keys as u64
    }

    /// The size of all keys and values, including superseded versions and those that an unfinished
    /// import or migration has set aside (staged).
    pub fn bytes(&self) -> u64 {
        let staged = self
            .staged_by_import()
            .or(self.staged_by_migration())
            .map_or(0, |staged| staged.bytes);
        match &self.history {
            HistoryState::Recent(_) => self.bytes,
            HistoryState::Mvcc(versions) => self.bytes + versions.bytes() + staged,
        }
    }

    /// The input of etcd's `HashKV` checksum at a readable revision, oldest first. It starts with
    /// the puts up to the compaction revision that are still current at `revision`, and continues
    /// with all later changes. Each comes with its position: its index among the changes of its
    /// revision.
    pub fn records(&self, revision: u64) -> impl Iterator<Item = (u64, Change)> {
        let versions = match &self.history {
            HistoryState::Recent(_) => None,
            HistoryState::Mvcc(versions) => Some(versions),
        };
        let all = Keys::all();
        let oldest = self.oldest_revision_of(&all);
        let descending = false;
        // etcd skips superseded puts only if some key exists at `revision`. If none does, it hashes
        // every put that survived the compaction. Do the same, so that the checksums match.
        let has_keys = self.items_at(&all, revision, descending).next().is_some();
        let current_at = if has_keys { revision } else { oldest };
        let mut compacted_puts: Vec<_> = self
            .items_at(&all, current_at, descending)
            .filter(|item| item.mod_revision() <= oldest)
            .map(|item| {
                let position = versions.map_or(0, |versions| versions.position(&item));
                (item.mod_revision(), position, item)
            })
            .collect();
        // Change neither this sort nor the tuple type, or different builds would compute different
        // checksums. A restore or migration resets all positions to 0, so the puts of one
        // transaction can tie. An unstable sort orders ties according to its algorithm, which the
        // standard library picks by element size.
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

    /// After a restore, the puts of one transaction have equal sort keys. Their order must never
    /// change, or different builds would compute different checksums. The test pins that order as a
    /// sum of the keys, each weighted by its place.
    #[test]
    fn order_of_tied_records_is_pinned() {
        let mut store = Store::new();
        for index in 1..=25_u8 {
            // Each of the 25 transactions puts ten keys, interleaved with those of the others.
            let put = |key: u8| Operation::Put(Put::new([key * 25 + index - 1], ""));
            let success = (0..10).map(put).collect();
            let command = Command::Transaction(Transaction {
                success,
                ..Transaction::default()
            });
            store.apply(index.into(), 0, &Request::from(command).encode());
        }
        // Skip past the current revision, as a restore does.
        store.skip_to(store.revision());
        let records = (0..).zip(store.records(store.revision()));
        let weighted = records.map(|(at, (_, put))| at * u64::from(put.key()[0]));
        assert_eq!(weighted.sum::<u64>(), 4_019_150);
    }
}
