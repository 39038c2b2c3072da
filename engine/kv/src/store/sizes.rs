//! The bytes of current keys and values, by interval and by folder. The key table keeps the sums, so
//! nothing here scans keys.

use std::cmp::Reverse;

use super::{Store, is_as_expected};
use crate::command::{Command, Payload};
use crate::range::Keys;
use crate::record::Record;
use crate::transaction::{Operation, Transaction};

/// [`Store::largest_folders`] measures this many entries in key order, and then samples as many.
const MEASURED_FOLDERS: usize = 2_000;

/// The keys that are equal up to the first `/` after a prefix, or one key without such a `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Folder {
    /// The shared start of the keys, or the one key.
    pub name: Payload,
    /// The number of keys.
    pub keys: u64,
    /// The size of the keys and values.
    pub bytes: u64,
}

/// What a command would do to the size of the current keys.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SizeChanges<'a> {
    /// Each key that it puts, and the bytes by which that grows the store.
    pub puts: Vec<(&'a Payload, i64)>,
    /// The intervals that it deletes, which may overlap.
    pub deletes: Vec<&'a Keys>,
}

/// Which branches of a conditional write are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Branches {
    /// The one that it would take now. A comparison of an interval is not evaluated, because that
    /// may take long, so it leaves both.
    Expected,
    /// All, because a write in progress may change what a condition finds.
    All,
}

impl Store {
    /// The size of the keys and values in an interval.
    pub fn bytes_in(&self, keys: &Keys) -> u64 {
        let rows = self.row_indexes(keys);
        self.keys.weight_before(rows.end) - self.keys.weight_before(rows.start)
    }

    /// Like [`Store::bytes_in`], for several intervals. A key that is in more than one counts once.
    pub fn bytes_in_any(&self, intervals: impl Iterator<Item = Keys>) -> u64 {
        let mut intervals = Vec::from_iter(intervals.map(|keys| self.row_indexes(&keys)));
        intervals.sort_by_key(|rows| rows.start);
        let mut bytes = 0;
        let mut counted_until = 0;
        for rows in intervals {
            let start = rows.start.max(counted_until);
            counted_until = rows.end.max(counted_until);
            bytes += self.keys.weight_before(counted_until) - self.keys.weight_before(start);
        }
        bytes
    }

    /// All keys with a prefix.
    pub fn folder(&self, prefix: &[u8]) -> Folder {
        let keys = Keys::prefix(prefix);
        Folder {
            name: prefix.into(),
            keys: self.row_indexes(&keys).len() as u64,
            bytes: self.bytes_in(&keys),
        }
    }

    /// The `limit` largest folders and keys directly inside a prefix, largest first.
    ///
    /// Sizes are exact. If the prefix has more than 2,000 entries, the result may omit one that
    /// holds less than a 2,000th of its bytes.
    pub fn largest_folders(&self, prefix: &[u8], limit: usize) -> Vec<Folder> {
        let rows = self.row_indexes(&Keys::prefix(prefix));
        // A position counts the bytes from the start of the store.
        let mut position = self.keys.weight_before(rows.start);
        let end = self.keys.weight_before(rows.end);
        let stride = (end - position) / MEASURED_FOLDERS as u64;
        let mut found = Vec::new();
        while position < end
            && let Some(record) = self.keys.at_weight(position)
        {
            let key = record.key();
            let slash = key[prefix.len()..].iter().position(|byte| *byte == b'/');
            let keys = match slash {
                Some(slash) => Keys::prefix(&key[..=prefix.len() + slash]),
                None => Keys::One(key.detached()),
            };
            let rows = self.row_indexes(&keys);
            let folder_end = self.keys.weight_before(rows.end);
            found.push(Folder {
                name: keys.first().clone(),
                keys: rows.len() as u64,
                bytes: folder_end - self.keys.weight_before(rows.start),
            });
            // An entry with at least `stride` bytes cannot lie between two samples.
            position = match found.len() < MEASURED_FOLDERS {
                true => folder_end,
                false => folder_end.max(position + stride),
            };
        }
        found.sort_by_key(|folder| Reverse(folder.bytes));
        found.truncate(limit);
        found
    }

    /// What a client's command would change if it were applied now, for each of its `branches`.
    /// If a nested transaction leaves both of its branches, it gets the growth of both.
    pub fn size_changes<'a>(
        &self,
        command: &'a Command,
        branches: Branches,
    ) -> Vec<SizeChanges<'a>> {
        let put = |key: &'a Payload, value: &[u8]| SizeChanges {
            puts: vec![(key, self.growth(key, value))],
            deletes: Vec::new(),
        };
        match command {
            Command::Put { key, value } => vec![put(key, value)],
            Command::CompareAndSet {
                key,
                expect,
                value: Some(value),
            } if branches == Branches::All || is_as_expected(self.keys.get(key), expect) => {
                vec![put(key, value)]
            }
            Command::Transaction(transaction) => self.transaction_changes(transaction, branches),
            _ => Vec::new(),
        }
    }

    fn transaction_changes<'a>(
        &self,
        transaction: &'a Transaction,
        branches: Branches,
    ) -> Vec<SizeChanges<'a>> {
        let Transaction {
            compares,
            success,
            failure,
        } = transaction;
        let is_decided = compares
            .iter()
            .all(|compare| branches == Branches::Expected && matches!(compare.keys, Keys::One(_)));
        let measure = |operations: &'a [Operation]| self.branch_changes(operations, branches);
        if !is_decided {
            vec![measure(success), measure(failure)]
        } else if compares.iter().all(|compare| self.holds(compare)) {
            vec![measure(success)]
        } else {
            vec![measure(failure)]
        }
    }

    fn branch_changes<'a>(
        &self,
        operations: &'a [Operation],
        branches: Branches,
    ) -> SizeChanges<'a> {
        let mut changes = SizeChanges::default();
        for operation in operations {
            match operation {
                Operation::Range(_) => {}
                Operation::Put(put) => {
                    if let Some(value) = &put.value {
                        changes.puts.push((&put.key, self.growth(&put.key, value)));
                    }
                }
                Operation::Delete { keys, .. } => changes.deletes.push(keys),
                Operation::Transaction(inner) => {
                    match &mut self.transaction_changes(inner, branches)[..] {
                        [only] => {
                            changes.puts.append(&mut only.puts);
                            changes.deletes.append(&mut only.deletes);
                        }
                        both => {
                            let puts = both.iter().flat_map(|branch| &branch.puts);
                            changes
                                .puts
                                .extend(puts.map(|&(key, growth)| (key, growth.max(0))));
                        }
                    }
                }
            }
        }
        changes
    }

    fn growth(&self, key: &[u8], value: &[u8]) -> i64 {
        let replaced = self.keys.get(key).map_or(0, Record::bytes);
        (key.len() + value.len()) as i64 - replaced.cast_signed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Request;

    fn apply(store: &mut Store, command: Command) {
        store.apply(store.applied() + 1, 0, &Request::from(command).encode());
    }

    fn largest(store: &Store, prefix: &str, limit: usize) -> Vec<(String, u64, u64)> {
        let folders = store.largest_folders(prefix.as_bytes(), limit);
        let name = |folder: &Folder| String::from_utf8_lossy(&folder.name).into_owned();
        Vec::from_iter(
            folders
                .iter()
                .map(|folder| (name(folder), folder.keys, folder.bytes)),
        )
    }

    #[test]
    fn sizes_follow_overwrites_and_deletes() {
        let mut store = Store::new();
        for number in 0..2_000 {
            apply(&mut store, Command::put(format!("a/{number:04}"), "1234"));
        }
        apply(&mut store, Command::put("ab", "1"));
        apply(&mut store, Command::put("b/c/d", "1"));
        apply(&mut store, Command::put("a/0007", vec![0; 104]));
        apply(&mut store, Command::delete("a/1999"));
        let expected = [("a/", 1_999, 20_090), ("b/", 1, 6), ("ab", 1, 3)];
        let expected = expected.map(|(name, keys, bytes)| (name.to_string(), keys, bytes));
        assert_eq!(largest(&store, "", 9), expected);
        assert_eq!(largest(&store, "a/", 1), [("a/0007".to_string(), 1, 110)]);
        assert_eq!(largest(&store, "c", 9), []);
        let overlapping = [Keys::prefix(b"a"), Keys::prefix(b"a/0"), Keys::prefix(b"b")];
        assert_eq!(store.bytes_in_any(overlapping.into_iter()), 20_099);
    }

    #[test]
    fn large_folder_is_found_behind_many_small_ones() {
        let mut store = Store::new();
        for number in 0..5 * MEASURED_FOLDERS {
            apply(&mut store, Command::put(format!("{number:05}/k"), ""));
        }
        apply(&mut store, Command::put("09000/large", vec![0; 82]));
        assert_eq!(largest(&store, "", 1), [("09000/".to_string(), 2, 100)]);
        assert!(largest(&store, "", usize::MAX).len() < 2 * MEASURED_FOLDERS);
    }
}
