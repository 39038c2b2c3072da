//! Snapshot versions 2 and later: a store with MVCC history.
//!
//! The snapshot holds the state at the compaction revision and the changes since, which the reader
//! replays. The history therefore cannot contradict the current keys.
//!
//! From version 6 on, an interval that migrated after the compaction starts at its migration
//! instead. Migrations also skip and remove revisions, so each revision is numbered, and 0 ends the
//! list.

use super::{read_sessions, write_sessions};
use crate::codec::{DecodeError, Reader, Sink};
use crate::command::Payload;
use crate::entry::{
    KeyFormat, borrow_key, borrow_value, read_key, read_lease, write_key_value, write_lease,
};
use crate::migrated::Migrated;
use crate::record::{Header, Record};
use crate::store::{Batch, HistoryState, Store};
use crate::table::Builder;
use crate::versions::{Revision, Versions};
use std::collections::BTreeSet;

impl Store {
    /// Writes sessions, leases, the base state in key order, and then the changes of each later
    /// revision.
    pub(super) fn write_versions(&self, versions: &Versions, out: &mut impl Sink) {
        write_sessions(out, &self.sessions, KeyFormat::WithLeases);
        out.number(self.leases.iter().count() as u64);
        for lease in self.leases.iter() {
            write_lease(out, &lease);
        }
        let compacted = versions.oldest_revision();
        out.number(compacted);
        if compacted > 0 || self.migrated.is_some() {
            // The base state has the versions that were live at the compaction, and those that
            // arrived in a later migration.
            let is_in_base_state = |record: &Record| {
                let written = record.mod_revision();
                written <= compacted || self.last_migration_of_key(record.key(), written) > written
            };
            let mut write = |record: &Record| {
                out.flag(true);
                if self.settings.is_some() {
                    out.number(versions.position(record));
                }
                write_key_value(out, &record.item(), KeyFormat::WithLeases);
            };
            // Merge superseded and current versions in key order.
            let replaced = versions.replaced_where(is_in_base_state);
            let mut replaced = replaced.iter().peekable();
            for item in self.keys.iter().filter(|item| is_in_base_state(item)) {
                while let Some(old) = replaced.next_if(|old| old.key() < item.key()) {
                    write(old);
                }
                write(item);
            }
            replaced.for_each(write);
            out.flag(false);
            // The keys that the compaction revision itself changed, which can still be watched.
            let changes = versions.changes_of(compacted);
            let changes = changes.map_or(&[][..], |revision| &revision.changes);
            out.number(changes.len() as u64);
            changes.iter().for_each(|change| out.string(&change.key));
        }
        for Revision { number, changes } in versions.after(compacted) {
            if self.migrated.is_some() {
                out.number(*number);
            }
            out.number(changes.len() as u64);
            for change in &**changes {
                out.string(&change.key);
                let written = change.record();
                out.flag(written.is_some());
                if let Some(record) = written {
                    out.string(record.value());
                    out.signed(record.header().lease);
                }
            }
        }
        if self.migrated.is_some() {
            // Revision number 0 ends the list.
            out.number(0);
        }
    }

    /// Rebuilds the store by loading the base state and replaying the changes up to `revision`.
    pub(super) fn read_versions(
        &mut self,
        from: &mut Reader,
        revision: u64,
        older: &Store,
    ) -> Result<(), DecodeError> {
        self.sessions = read_sessions(from, self, KeyFormat::WithLeases)?;
        self.read_leases(from)?;
        let compacted = from.number()?;
        if compacted > revision || compacted < self.history_origin() {
            return Err(DecodeError::Inconsistent("compaction revision"));
        }
        let changed_at_compaction = if compacted > 0 || self.migrated.is_some() {
            self.read_compacted(from, compacted, older)?
        } else {
            Vec::new()
        };
        let mut versions = Versions::new(compacted, self.changes_of(changed_at_compaction));
        versions.positions_after = self.origin();
        self.history = HistoryState::Mvcc(versions);
        self.revision = compacted.max(1);
        // A store that tracks migrated intervals numbers its revisions, because they have gaps. In
        // any other snapshot the revisions are consecutive, and the loop below replays them.
        if self.migrated.is_some() {
            self.read_numbered_changes(from, revision)?;
        }
        while self.revision < revision {
            self.read_changes(from)?;
        }
        // A store with fixed history limits compacts itself during the replay if they are exceeded.
        if self.oldest_revision() != compacted {
            return Err(DecodeError::Inconsistent("the history is too long"));
        }
        if !self.leases.is_consistent() {
            return Err(DecodeError::Inconsistent("a key without its lease"));
        }
        Ok(())
    }

    fn read_leases(&mut self, from: &mut Reader) -> Result<(), DecodeError> {
        let mut last = None;
        for _ in 0..from.number()? {
            let lease = read_lease(from, last)?;
            last = Some(lease.id);
            self.leases.insert(lease);
        }
        Ok(())
    }

    /// Reads the base state: the keys as they were at revision `compacted`, on top of which the
    /// later changes are replayed. Returns the keys that revision `compacted` itself changed.
    /// Records that are identical in the `older` store share its memory.
    fn read_compacted(
        &mut self,
        from: &mut Reader,
        compacted: u64,
        older: &Store,
    ) -> Result<Vec<Payload>, DecodeError> {
        let mut records = Builder::new();
        // The number of keys that were written at the compaction revision. Each of them must appear
        // in the list of that revision's changes, which follows the keys.
        let mut unlisted_puts = 0;
        // The last key that was read. Valid keys are never empty, so the first key sorts after
        // this.
        let mut key = Vec::new();
        let mut older = older.keys.iter().peekable();
        while from.flag("key flag")? {
            // Snapshots store each put's index within its revision only once the store has
            // settings.
            let position = if self.settings.is_some() {
                from.number()?
            } else {
                0
            };
            let next = borrow_key(from)?;
            if *next <= *key {
                return Err(DecodeError::Inconsistent("order of keys"));
            }
            next.clone_into(&mut key);
            let (value, [create_revision, mod_revision, version, lease]) = borrow_value(from)?;
            let header = Header {
                mod_revision,
                create_revision,
                version,
                lease: lease.cast_signed(),
                position,
            };
            if !header.has_valid_revisions() {
                return Err(DecodeError::Inconsistent("revisions of a key"));
            }
            // A key in the base state was written by the compaction revision at the latest. If the
            // key has migrated since, it was written before that migration instead.
            let history_start = self.last_migration_of_key(&key, compacted);
            let has_migrated = history_start > compacted;
            let newest_allowed = if has_migrated {
                history_start - 1
            } else {
                history_start
            };
            if mod_revision > newest_allowed {
                let reason = "a key is newer than the compaction";
                return Err(DecodeError::Inconsistent(reason));
            }
            // A position is a put's index within its revision. Keys from before the last restore or
            // migration (the origin) have none.
            let has_position = mod_revision > self.origin();
            if position > 0 && !has_position {
                return Err(DecodeError::Inconsistent("position of a key"));
            }
            unlisted_puts += usize::from(mod_revision == compacted && !has_migrated);
            let record = Record::new(header, &key, value);
            self.leases.reattach(record.key(), 0, header.lease);
            self.bytes += record.bytes();
            // Reuse the old store's allocation if it has an identical record.
            while older.next_if(|old| old.key() < record.key()).is_some() {}
            let shared = older.next_if(|old| {
                **old == record && (!has_position || old.header().position == position)
            });
            records.push(shared.cloned().unwrap_or(record));
        }
        self.keys = records.finish();
        // Read the list of keys that the compaction revision changed. Each was either put at that
        // revision, or deleted, in which case the base state lacks it.
        let mut changed_keys = Vec::new();
        let mut seen = BTreeSet::new();
        for _ in 0..from.number()? {
            let key = read_key(from)?;
            if !seen.insert(key.clone()) {
                return Err(DecodeError::Inconsistent("a key changed twice"));
            }
            self.check_not_migrated_after(&key, compacted)?;
            match self.keys.get(&key) {
                Some(item) if item.mod_revision() == compacted => unlisted_puts -= 1,
                Some(_) => return Err(DecodeError::Inconsistent("the changes at the compaction")),
                None => {}
            }
            changed_keys.push(key);
        }
        // Every revision changes some key, except revision 1 and the revision to which a restore or
        // migration skipped (the origin). In a store that tracks migrated intervals, a migration
        // may also have removed all changes of any revision.
        let has_no_write = compacted == self.origin().max(1);
        let is_plausible = changed_keys.is_empty() == has_no_write
            || (changed_keys.is_empty() && self.migrated.is_some());
        if unlisted_puts > 0 || !is_plausible {
            return Err(DecodeError::Inconsistent("the changes at the compaction"));
        }
        Ok(changed_keys)
    }

    /// Checks that a snapshot may list a change of `key` at `revision`. A later migration of the
    /// key would have removed that change from the history.
    fn check_not_migrated_after(&self, key: &[u8], revision: u64) -> Result<(), DecodeError> {
        if self.last_migration_of_key(key, revision) > revision {
            return Err(DecodeError::Inconsistent("a change before a migration"));
        }
        Ok(())
    }

    /// Replays the revisions of a version 6 snapshot, up to the store's `newest` revision.
    /// Migrations leave gaps, so each revision starts with its number, and the number 0 ends the
    /// list.
    fn read_numbered_changes(&mut self, from: &mut Reader, newest: u64) -> Result<(), DecodeError> {
        let invalid = DecodeError::Inconsistent("order of revisions");
        while let revision @ 1.. = from.number()? {
            if revision <= self.revision || revision > newest {
                return Err(invalid);
            }
            // Jump over any gap, because `read_changes` replays the revision after the current one.
            self.revision = revision - 1;
            self.read_changes(from)?;
        }
        // The origin is the revision to which the store last skipped, so no migration can be later.
        // The newest revision comes either from that skip or from the last replayed write.
        let last_migration = self.migrated.as_ref().map_or(0, Migrated::newest);
        if last_migration > self.origin() || self.revision.max(self.origin()) != newest {
            return Err(invalid);
        }
        self.revision = newest;
        Ok(())
    }

    /// Reads and replays the changes of the next revision.
    fn read_changes(&mut self, from: &mut Reader) -> Result<(), DecodeError> {
        let count = from.number()?;
        if count == 0 {
            return Err(DecodeError::Inconsistent("a revision without changes"));
        }
        let revision = self.revision + 1;
        let mut batch = Batch::after(self.revision);
        let mut seen = BTreeSet::new();
        for _ in 0..count {
            let key = read_key(from)?;
            if count > 1 && !seen.insert(key.clone()) {
                return Err(DecodeError::Inconsistent("a key changed twice"));
            }
            self.check_not_migrated_after(&key, revision)?;
            if from.flag("change")? {
                let (value, [lease]) = borrow_value(from)?;
                self.put(&mut batch, &key, value, lease.cast_signed());
            } else if self.delete(&mut batch, &key).is_none() {
                return Err(DecodeError::Inconsistent("a missing key was deleted"));
            }
        }
        self.finish_batch(batch);
        Ok(())
    }
}
