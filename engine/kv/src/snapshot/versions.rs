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
use crate::entry::{KeyFormat, borrow_key, borrow_value, read_key, read_lease, write_lease};
use crate::leases::NO_LEASE;
use crate::migrated::Migrated;
use crate::record::{Header, Record, UNKNOWN_POSITION};
use crate::store::{HistoryState, RevisionChanges, Store};
use crate::table::{Builder, PREFETCH_KEYS};
use crate::versions::{Revision, Versions};
use std::collections::BTreeSet;
use std::ops::Range;

/// Pending changes are replayed once their keys and values reach this size, even if they are few.
const PENDING_BYTES: usize = 64 << 10;

/// Whole revisions that were read from a snapshot, but not replayed yet. Replaying them together
/// lets the store prefetch their keys.
#[derive(Default)]
struct PendingChanges {
    changes: Vec<PendingChange>,
    /// The keys and values of `changes`.
    bytes: Vec<u8>,
}

/// A put or a delete. The ranges refer to [`PendingChanges::bytes`].
struct PendingChange {
    revision: u64,
    key: Range<usize>,
    /// The value and the lease, or `None` for a delete.
    put: Option<(Range<usize>, i64)>,
}

impl PendingChanges {
    fn push_bytes(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    fn key(&self, change: &PendingChange) -> &[u8] {
        &self.bytes[change.key.clone()]
    }
}

impl Store {
    /// Writes the sessions, the leases, the base state, and then the changes of each later
    /// revision. The base state is the oldest state that can still be read. A reader loads it and
    /// replays the changes.
    pub(super) fn write_with_mvcc(&self, versions: &Versions, out: &mut impl Sink) {
        write_sessions(out, &self.sessions, KeyFormat::WithLeases);
        out.number(self.leases.iter().count() as u64);
        for lease in self.leases.iter() {
            write_lease(out, &lease);
        }
        let compacted = versions.oldest_revision();
        out.number(compacted);
        if self.has_base_state(compacted) {
            // The base state has every version whose put the reader cannot replay: those written at
            // or before the compaction revision, and those written before their key's last
            // migration.
            let is_in_base_state = |record: &Record| {
                let written = record.mod_revision();
                let has_migrated = self.has_key_migrated_after(record.key(), written);
                written <= compacted || has_migrated
            };
            let mut write = |record: &Record| {
                // A true flag precedes each key, and a false flag ends the list.
                out.flag(true);
                // A position is the index of a put among the changes of its revision.
                if self.snapshots_hold_positions() {
                    out.number(versions.position(record));
                }
                write_record(out, record);
            };
            // Merge superseded and current versions in key order.
            let replaced = versions.replaced_where(is_in_base_state);
            let mut replaced = replaced.iter().peekable();
            let current = self.keys.iter_prefetching(Record::prefetch);
            for item in current.filter(|item| is_in_base_state(item)) {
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
            // Migrations leave gaps between revisions, so the reader needs their numbers.
            if self.tracks_migrated_intervals() {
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
        if self.tracks_migrated_intervals() {
            // Revision number 0 ends the list.
            out.number(0);
        }
    }

    /// Whether the snapshot has a base state. Without one, the reader replays the changes from the
    /// empty store. That works only if nothing is compacted, and no migration can have brought keys
    /// without their history.
    fn has_base_state(&self, compacted: u64) -> bool {
        compacted > 0 || self.tracks_migrated_intervals()
    }

    /// Rebuilds the store by loading the base state and replaying the changes up to `revision`.
    pub(super) fn read_with_mvcc(
        &mut self,
        from: &mut Reader,
        revision: u64,
        older: &Store,
    ) -> Result<(), DecodeError> {
        self.sessions = read_sessions(from, self, KeyFormat::WithLeases)?;
        self.read_leases(from)?;
        let compacted = from.number()?;
        // A restore or a key migration replaces keys without events, and makes the store skip to a
        // later revision. The skip is *untracked* if the store does not record which keys were
        // replaced. It then compacts the history of all keys, so `compacted` cannot be older.
        if compacted > revision || compacted < self.last_untracked_skip() {
            return Err(DecodeError::Inconsistent("compaction revision"));
        }
        let changed_at_compaction = if self.has_base_state(compacted) {
            self.read_base_state(from, compacted, older)?
        } else {
            Vec::new()
        };
        let mut versions = Versions::new(
            compacted,
            self.rebuild_current_changes(changed_at_compaction),
        );
        // A put's position is its index among the changes of its revision. A restore or migration
        // removes changes from the history, so positions are known only after the last such event,
        // whose revision is `origin`.
        versions.positions_after = self.origin();
        self.history = HistoryState::Mvcc(versions);
        self.revision = compacted.max(1);
        // Replay the later revisions. In a store that tracks migrated intervals they have gaps, so
        // each is stored with its number. Otherwise they are consecutive.
        if self.tracks_migrated_intervals() {
            self.read_numbered_changes(from, revision)?;
        } else {
            let mut pending = PendingChanges::default();
            for previous in self.revision..revision {
                self.read_changes(from, previous + 1, &mut pending)?;
            }
            self.replay(&mut pending)?;
        }
        // Before request format 6, a store compacts itself when its history exceeds fixed limits. A
        // valid snapshot is within them, so the replay must not have compacted anything.
        if self.oldest_revision() != compacted {
            return Err(DecodeError::Inconsistent("the history is too long"));
        }
        if !self.leases.is_consistent() {
            return Err(DecodeError::Inconsistent("a key without its lease"));
        }
        Ok(())
    }

    fn read_leases(&mut self, from: &mut Reader) -> Result<(), DecodeError> {
        // `read_lease` checks that the IDs ascend.
        let mut previous_id = None;
        for _ in 0..from.number()? {
            let lease = read_lease(from, previous_id)?;
            previous_id = Some(lease.id);
            self.leases.insert(lease);
        }
        Ok(())
    }

    /// Reads the base state: the keys as they were at revision `compacted`, on top of which the
    /// later changes are replayed. Returns the keys that revision `compacted` itself changed.
    /// Records that are identical in the `older` store share its memory.
    fn read_base_state(
        &mut self,
        from: &mut Reader,
        compacted: u64,
        older: &Store,
    ) -> Result<Vec<Payload>, DecodeError> {
        let mut records = Builder::new();
        // The snapshot's keys are followed by a list of those that the compaction revision changed.
        // This counts the puts at that revision that have not been found in the list yet.
        let mut unlisted_puts = 0;
        // The last key that was read. Valid keys are never empty, so the first key sorts after
        // this.
        let mut key = Vec::new();
        let mut older_records = older.keys.iter().peekable();
        while from.flag("key flag")? {
            // The position is the index of the put among the changes of its revision.
            let position = if self.snapshots_hold_positions() {
                from.number()?
            } else {
                UNKNOWN_POSITION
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
            // A key in the base state was written at or before the compaction revision. The
            // exception is a key that migrated here later, which was written before its migration.
            let migrated_at = self.last_migration_of_key(&key, compacted);
            let has_migrated = migrated_at > compacted;
            let newest_allowed = if has_migrated {
                migrated_at - 1
            } else {
                compacted
            };
            if mod_revision > newest_allowed {
                let reason = "a key is newer than the compaction";
                return Err(DecodeError::Inconsistent(reason));
            }
            // A restore or migration makes the store forget the positions of all older versions.
            let last_restore_or_migration = self.origin();
            let has_position = mod_revision > last_restore_or_migration;
            if position != UNKNOWN_POSITION && !has_position {
                return Err(DecodeError::Inconsistent("position of a key"));
            }
            // Count the puts of the compaction revision itself. The list below must name each one.
            unlisted_puts += usize::from(mod_revision == compacted && !has_migrated);
            let record = Record::new(header, &key, value);
            self.leases.reattach(record.key(), NO_LEASE, header.lease);
            self.bytes += record.bytes();
            // To save memory, share the record with the `older` store if that has an identical one.
            // Both stores are read in key order. `==` on records ignores their positions, so
            // compare those separately.
            while older_records
                .next_if(|old| old.key() < record.key())
                .is_some()
            {}
            let shared = older_records.next_if(|old| {
                **old == record && (!has_position || old.header().position == position)
            });
            records.push(shared.cloned().unwrap_or(record));
        }
        self.keys = records.finish();
        // Watches can still read the changes of the compaction revision itself, so the snapshot
        // lists the keys that it changed. If a listed key is in the base state, it must have been
        // put at that revision. Otherwise it was deleted.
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
        // Two revisions have no changes: revision 1 (the empty store), and the revision to which a
        // restore or migration skipped (the origin). Any other revision has changed a key, although
        // a later migration may have removed that change from the history.
        let must_be_empty = compacted == self.origin().max(1);
        let may_be_empty = must_be_empty || self.tracks_migrated_intervals();
        let is_plausible = if changed_keys.is_empty() {
            may_be_empty
        } else {
            !must_be_empty
        };
        // `unlisted_puts` began as the number of keys that were put at the compaction revision. If
        // any are left over, the list has omitted them.
        if unlisted_puts > 0 || !is_plausible {
            return Err(DecodeError::Inconsistent("the changes at the compaction"));
        }
        Ok(changed_keys)
    }

    /// Checks that a snapshot may list a change of `key` at `revision`. A later migration of the
    /// key would have removed that change from the history.
    fn check_not_migrated_after(&self, key: &[u8], revision: u64) -> Result<(), DecodeError> {
        if self.has_key_migrated_after(key, revision) {
            return Err(DecodeError::Inconsistent("a change before a migration"));
        }
        Ok(())
    }

    /// Replays the revisions of a version 6 snapshot, up to the store's `newest` revision.
    /// Migrations leave gaps, so each revision starts with its number, and the number 0 ends the
    /// list.
    fn read_numbered_changes(&mut self, from: &mut Reader, newest: u64) -> Result<(), DecodeError> {
        let invalid = DecodeError::Inconsistent("order of revisions");
        let mut pending = PendingChanges::default();
        let mut previous = self.revision;
        while let revision @ 1.. = from.number()? {
            if revision <= previous || revision > newest {
                return Err(invalid);
            }
            self.read_changes(from, revision, &mut pending)?;
            previous = revision;
        }
        self.replay(&mut pending)?;
        // Every restore and migration makes the store skip to a later revision, so no migration can
        // be newer than the last skip. The newest revision is that of the last skip or last write.
        let last_skip = self.origin();
        let last_write = self.revision;
        let last_migration = self.migrated.as_ref().map_or(0, Migrated::newest);
        if last_migration > last_skip || last_write.max(last_skip) != newest {
            return Err(invalid);
        }
        self.revision = newest;
        Ok(())
    }

    /// Adds the changes of `revision` to `pending`, and replays those once there are enough.
    fn read_changes(
        &mut self,
        from: &mut Reader,
        revision: u64,
        pending: &mut PendingChanges,
    ) -> Result<(), DecodeError> {
        let count = from.number()?;
        if count == 0 {
            return Err(DecodeError::Inconsistent("a revision without changes"));
        }
        let first = pending.changes.len();
        for _ in 0..count {
            let key = borrow_key(from)?;
            self.check_not_migrated_after(key, revision)?;
            let key = pending.push_bytes(key);
            let put = if from.flag("change")? {
                let (value, [lease]) = borrow_value(from)?;
                Some((pending.push_bytes(value), lease.cast_signed()))
            } else {
                None
            };
            pending.changes.push(PendingChange { revision, key, put });
        }
        // Most revisions have one change, which needs no check for duplicates.
        if count > 1 {
            let changes = pending.changes[first..].iter();
            let mut keys = Vec::from_iter(changes.map(|change| pending.key(change)));
            keys.sort_unstable();
            if keys.array_windows().any(|[one, next]| one == next) {
                return Err(DecodeError::Inconsistent("a key changed twice"));
            }
        }
        if pending.changes.len() >= PREFETCH_KEYS || pending.bytes.len() >= PENDING_BYTES {
            self.replay(pending)?;
        }
        Ok(())
    }

    /// Applies and removes the pending changes.
    fn replay(&mut self, pending: &mut PendingChanges) -> Result<(), DecodeError> {
        let changes = &pending.changes;
        let mut upcoming = changes.chunks(PREFETCH_KEYS);
        let mut replayed: usize = 0;
        for same_revision in changes.chunk_by(|a, b| a.revision == b.revision) {
            let mut batch = RevisionChanges::after(same_revision[0].revision - 1);
            for change in same_revision {
                if replayed.is_multiple_of(PREFETCH_KEYS) {
                    let upcoming = upcoming.next().unwrap_or_default().iter();
                    self.keys
                        .prefetch(upcoming.map(|change| pending.key(change)));
                }
                replayed += 1;
                let key = pending.key(change);
                if let Some((value, lease)) = change.put.clone() {
                    self.put(&mut batch, key, &pending.bytes[value], lease);
                } else if self.delete(&mut batch, &key.into()).is_none() {
                    return Err(DecodeError::Inconsistent("a missing key was deleted"));
                }
            }
            self.finish_batch(batch);
        }
        pending.changes.clear();
        pending.bytes.clear();
        Ok(())
    }
}

/// Writes a key of the base state. Going through [`Record::item`] would update the reference count
/// of every record, which takes longer than copying it.
fn write_record(out: &mut impl Sink, record: &Record) {
    let header = record.header();
    out.string(record.key());
    out.string(record.value());
    out.number(header.create_revision);
    out.number(header.mod_revision);
    out.number(header.version);
    out.signed(header.lease);
}
