//! Snapshot version 1: a store without MVCC history.

use super::{read_sessions, write_sessions};
use crate::codec::{DecodeError, Reader, Sink};
use crate::entry::{KeyFormat, read_key, read_key_value, write_key_value};
use crate::history::{Change, History};
use crate::record::{Record, UNKNOWN_POSITION};
use crate::store::{HistoryState, Store};
use crate::table::Table;

impl Store {
    pub(super) fn write_without_mvcc(&self, history: &History, out: &mut impl Sink) {
        out.number(self.keys.len() as u64);
        for item in self.keys.iter() {
            write_key_value(out, &item.item(), KeyFormat::WithoutLeases);
        }
        write_sessions(out, &self.sessions, KeyFormat::WithoutLeases);
        out.number(history.compacted());
        out.number(history.len() as u64);
        for change in history.iter() {
            write_change(out, change);
        }
    }

    pub(super) fn read_without_mvcc(
        &mut self,
        from: &mut Reader,
        revision: u64,
    ) -> Result<(), DecodeError> {
        self.revision = revision;
        self.keys = read_keys(from, revision)?;
        self.bytes = self.keys.iter().map(Record::bytes).sum();
        self.sessions = read_sessions(from, self, KeyFormat::WithoutLeases)?;
        self.history = HistoryState::Recent(read_history(from, revision, &self.keys)?);
        Ok(())
    }
}

fn read_keys(from: &mut Reader, revision: u64) -> Result<Table<Record>, DecodeError> {
    let mut keys: Table<Record> = Table::new();
    for _ in 0..from.number()? {
        let item = read_key_value(from, KeyFormat::WithoutLeases)?;
        if item.mod_revision > revision {
            return Err(DecodeError::Inconsistent("a key is newer than the store"));
        }
        if keys.last().is_some_and(|last| *last.key() >= item.key) {
            return Err(DecodeError::Inconsistent("order of keys"));
        }
        keys.insert(Record::from_item(&item, UNKNOWN_POSITION));
    }
    Ok(keys)
}

fn write_change(out: &mut impl Sink, change: &Change) {
    match change {
        Change::Put(item) => {
            out.byte(1);
            write_key_value(out, item, KeyFormat::WithoutLeases);
        }
        Change::Deleted { key, revision } => {
            out.byte(2);
            out.string(key);
            out.number(*revision);
        }
    }
}

fn read_change(from: &mut Reader) -> Result<Change, DecodeError> {
    Ok(match from.byte()? {
        1 => Change::Put(read_key_value(from, KeyFormat::WithoutLeases)?),
        2 => Change::Deleted {
            key: read_key(from)?,
            revision: from.number()?,
        },
        found => {
            return Err(DecodeError::InvalidTag {
                of: "change",
                found,
            });
        }
    })
}

/// Reads the recent changes. They must be contiguous from the compacted revision to the current
/// one, and include the current version of every key changed since.
fn read_history(
    from: &mut Reader,
    revision: u64,
    keys: &Table<Record>,
) -> Result<History, DecodeError> {
    let compacted = from.number()?;
    let count = from.number()?;
    // The history starts after `base`. Revision 1 is the empty store and has no change, so
    // `compacted` is either 0 (nothing is compacted) or at least 2.
    let base = compacted.max(1);
    let gapless = base.checked_add(count) == Some(revision);
    // The latest change is never compacted, so only a new store has an empty history.
    let is_new_store = revision == 1;
    if compacted == 1 || !gapless || (count == 0) != is_new_store {
        return Err(DecodeError::Inconsistent("revisions of the history"));
    }
    let mut history = History::new(compacted);
    // Counts the puts that are still the current version of their key. Every key that was written
    // after `base` must have such a put.
    let mut current_puts = 0;
    for previous_revision in base..revision {
        let mut change = read_change(from)?;
        if change.revision() != previous_revision + 1 {
            return Err(DecodeError::Inconsistent("revisions of the history"));
        }
        if let Change::Put(item) = &change {
            let current = keys
                .get(&item.key)
                .map(Record::item)
                .filter(|current| current.mod_revision == item.mod_revision);
            if let Some(current) = current {
                if current != *item {
                    return Err(DecodeError::Inconsistent("a key differs from its history"));
                }
                current_puts += 1;
                // Use the equal copy from the key table, so that the value is in memory only once.
                change = Change::Put(current);
            }
        }
        history.push(change);
        // `push` evicts a change only if the history exceeds its limits.
        if history.compacted() != compacted {
            return Err(DecodeError::Inconsistent("the history is too long"));
        }
    }
    if keys.iter().filter(|key| key.mod_revision() > base).count() != current_puts {
        return Err(DecodeError::Inconsistent("a key is missing in the history"));
    }
    Ok(history)
}
