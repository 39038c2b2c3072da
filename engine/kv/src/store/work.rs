//! Estimates the cost of an entry before it is applied.
//!
//! A small entry, such as a range delete, revocation or compaction, can touch any number of keys.
//! To stay responsive, a host applies such an entry to a clone on another thread.

use super::{HistoryState, Store};
use crate::codec::DecodeError;
use crate::command::{Command, Detail, Request};
use crate::import::{ImportStep, Staged};
use crate::migration::MigrationStep;
use crate::range::Keys;
use crate::transaction::{Operation, Transaction};

/// An entry with its request, so that it is decoded only once.
#[derive(Debug)]
pub struct DecodedEntry<'a> {
    pub(super) entry: &'a [u8],
    pub(super) request: Result<(Request, Detail), DecodeError>,
}

impl<'a> DecodedEntry<'a> {
    /// Decodes an entry. Applying an undecodable one returns [`crate::CommandResult::Malformed`].
    pub fn new(entry: &'a [u8]) -> Self {
        let request = Request::decode_with_detail(entry);
        Self { entry, request }
    }

    /// The command, unless the entry is corrupt or unreadable.
    pub fn command(&self) -> Option<&Command> {
        self.request
            .as_ref()
            .ok()
            .map(|(request, _)| &request.command)
    }
}

impl Store {
    /// An upper bound on the keys, leases and historical changes that applying an entry touches.
    /// Counting is much cheaper than applying. Once the count exceeds `limit`, it may stop early.
    pub fn keys_touched(&self, entry: &DecodedEntry, limit: u64) -> u64 {
        let Ok((request, _)) = &entry.request else {
            return 0;
        };
        match &request.command {
            Command::Transaction(transaction) => self.touched_by(transaction),
            Command::RevokeLeases { leases } => {
                let keys = |lease: &i64| self.leases.keys(*lease).len() as u64;
                leases.iter().map(keys).sum()
            }
            // Releasing this store's copy of a shared lease deletes the attached keys.
            Command::SharedLeases {
                step: crate::LeaseStep::Release,
                leases,
            } => {
                let keys = leases.iter().map(|lease| self.leases.keys(lease.id).len());
                keys.sum::<usize>() as u64
            }
            Command::Compact { revision } => self.changes_up_to(*revision, limit),
            // Finishing an import discards the whole history.
            Command::Import {
                step: ImportStep::Finish { .. },
                ..
            } => self.past_changes(),
            // These steps discard the keys that an unfinished import has staged.
            Command::Import {
                step: ImportStep::Begin | ImportStep::Abort,
                ..
            } => self
                .staged_by_import()
                .map_or(0, |staged| staged.keys.len() as u64),
            Command::Migration { step, .. } => {
                // `Seal` moves keys and leases to a staging area, and `Activate` moves them from
                // there into the store. Both may also discard the whole history. `Drop` frees the
                // staging area.
                let count_rows =
                    |staged: &Staged| (staged.keys.len() + staged.leases.rows()) as u64;
                // `None` if no migration is in progress.
                let staged_rows = self.staged_by_migration().map(count_rows);
                match (step, staged_rows) {
                    (MigrationStep::Seal { parts, .. }, None) => {
                        (self.count_keys(parts) + self.leases.rows()) as u64 + self.past_changes()
                    }
                    (MigrationStep::Activate { .. }, Some(staged_rows)) => {
                        staged_rows + self.past_changes()
                    }
                    (MigrationStep::Drop { .. }, Some(staged_rows)) => staged_rows,
                    // Duplicates do nothing, and other steps touch only what the entry contains.
                    _ => 0,
                }
            }
            _ => 0,
        }
    }

    /// An upper bound on the keys that a transaction touches. It counts both branches, because
    /// finding out which one runs would mean evaluating the comparisons, which may be the expensive
    /// part.
    fn touched_by(&self, transaction: &Transaction) -> u64 {
        let compares = transaction.compares.iter();
        let compared: u64 = compares.map(|compare| self.keys_in(&compare.keys)).sum();
        let operations = transaction.success.iter().chain(&transaction.failure);
        let touched = operations.map(|operation| match operation {
            Operation::Put(_) => 1,
            Operation::Delete { keys, .. } => self.keys_in(keys),
            Operation::Range(range) if !range.is_historical() => self.keys_in(&range.keys),
            Operation::Range(range) => {
                self.keys_in(&range.keys) + self.max_past_keys_in(&range.keys)
            }
            Operation::Transaction(inner) => self.touched_by(inner),
        });
        compared + touched.sum::<u64>()
    }

    fn keys_in(&self, keys: &Keys) -> u64 {
        match keys {
            Keys::One(_) => 1,
            _ => self.items(keys).len() as u64,
        }
    }

    /// An upper bound on the extra keys that a read at a past revision finds in the history.
    fn max_past_keys_in(&self, keys: &Keys) -> u64 {
        match &self.history {
            HistoryState::Recent(_) => 0,
            // Every deleted key has an entry (a bookmark) in the history's index.
            HistoryState::Mvcc(versions) => versions.bookmark_indexes(keys).len() as u64,
        }
    }

    /// How many changes the MVCC history holds.
    pub fn past_changes(&self) -> u64 {
        match &self.history {
            HistoryState::Recent(_) => 0,
            HistoryState::Mvcc(versions) => versions.changes() as u64,
        }
    }

    /// How many changes the history holds up to `revision`. Stops counting once that exceeds
    /// `limit`.
    fn changes_up_to(&self, revision: u64, limit: u64) -> u64 {
        let HistoryState::Mvcc(versions) = &self.history else {
            return 0;
        };
        let mut changes = 0;
        for next in versions.after(0) {
            if next.number > revision || changes > limit {
                break;
            }
            changes += next.changes.len() as u64;
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transaction::Put;

    fn transaction(success: Vec<Operation>) -> Command {
        Command::Transaction(Transaction {
            compares: Vec::new(),
            success,
            failure: Vec::new(),
        })
    }

    #[test]
    fn counts_keys_of_delete_revoke_and_compact() {
        let encoded = |command| Request::from(command).encode();
        let put = |key: u8| {
            Operation::Put(Put {
                key: [b'k', key].into(),
                value: Some([].into()),
                lease: Some(7),
                previous: false,
            })
        };
        let mut store = Store::new();
        let lease = 7;
        let seconds = 10;
        store.apply(1, 0, &encoded(Command::GrantLease { lease, seconds }));
        store.apply(2, 0, &encoded(transaction((0..20).map(put).collect())));
        let keys = Keys::prefix(b"k");
        let previous = false;
        for command in [
            transaction(vec![Operation::Delete { keys, previous }]),
            Command::RevokeLeases { leases: vec![7] },
            Command::Compact { revision: 2 },
        ] {
            let entry = encoded(command);
            let entry = DecodedEntry::new(&entry);
            // Each command touches all 20 keys.
            let count_limit = 20;
            assert_eq!(store.keys_touched(&entry, count_limit), 20);
        }
    }
}
