//! A device's contents: the hard state, the active snapshot, the log and staged snapshots.

use crate::base::shared::SharedList;
use crate::hardware::snapshot::Snapshot;
use raftwerk_core::{
    Durable, Entry, EntryBody, HardState, Index, LogId, Members, SnapshotMeta, Write,
};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A device's durable state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Device {
    pub hard_state: HardState,
    pub snapshot: Option<Arc<Snapshot>>,
    /// Received and verified snapshots that are not installed.
    pub staged: Vec<Arc<Snapshot>>,
    /// The position before the first entry.
    pub base: u64,
    pub entries: SharedList<Entry>,
}

impl Device {
    /// Like [`Durable::perform`], but on a log that is shared between copies of a world, which
    /// keeps rewinding cheap. Debug builds compare both implementations while the log is short.
    pub fn perform(&mut self, write: Write) {
        let is_cross_checked = cfg!(debug_assertions) && self.entries.len() < 64;
        let before = is_cross_checked.then(|| self.read());
        self.perform_shared(&write);
        if let Some(mut expected) = before {
            expected.perform(&write);
            assert_eq!(
                self.read(),
                expected,
                "the device diverged from `Durable::perform`"
            );
        }
    }

    fn perform_shared(&mut self, write: &Write) {
        if let Some(hard_state) = write.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(meta) = &write.install {
            self.install(meta);
        }
        if let Some(cut) = write.cut_from {
            let kept = cut.prev().0.saturating_sub(self.base);
            self.entries.truncate(kept as usize);
        }
        // An empty log continues right after the snapshot.
        if self.entries.len() == 0 {
            self.base = self.base.max(self.snapshot_index());
        }
        for entry in write.append.iter() {
            assert_eq!(
                entry.id.index.0,
                self.base + self.entries.len() as u64 + 1,
                "the core must append without gaps"
            );
            self.entries.push(entry.clone());
        }
        if let Some(to) = write.trim_to {
            self.trim(to.0);
        }
    }

    /// The number of log bytes that a write frees.
    pub fn freed_by(&self, write: &Write) -> u64 {
        let is_removed = |index: u64| {
            write.install.is_some()
                || write.cut_from.is_some_and(|cut| index >= cut.0)
                || write.trim_to.is_some_and(|to| index <= to.0)
        };
        let removed = self
            .entries
            .iter()
            .filter(|entry| is_removed(entry.id.index.0));
        removed.map(Entry::size).sum()
    }

    fn install(&mut self, meta: &SnapshotMeta) {
        let position = self.staged.iter().position(|staged| staged.meta == *meta);
        let position = position.expect("the core installs only what was staged");
        self.snapshot = Some(self.staged.swap_remove(position));
        self.entries = SharedList::default();
        self.base = meta.last.index.0;
    }

    fn trim(&mut self, to: u64) {
        assert!(
            to <= self.snapshot_index(),
            "only entries that the snapshot covers may be trimmed"
        );
        self.drop_up_to(to);
    }

    /// Drops a prefix of the log.
    pub(super) fn drop_up_to(&mut self, to: u64) {
        if to > self.base {
            self.entries.drop_front((to - self.base) as usize);
            self.base = to;
        }
    }

    /// Activates a local snapshot if it is newer, or replaces a corrupt one at the same index.
    pub fn activate_snapshot(&mut self, snapshot: Arc<Snapshot>) {
        let last = snapshot.meta.last.index.0;
        let corrupt = self
            .snapshot
            .as_ref()
            .is_some_and(|snapshot| !snapshot.is_intact());
        if last > self.snapshot_index() || (corrupt && last == self.snapshot_index()) {
            self.snapshot = Some(snapshot);
        }
    }

    /// Deletes a staged snapshot.
    pub fn discard(&mut self, meta: &SnapshotMeta) {
        self.staged.retain(|staged| staged.meta != *meta);
    }

    /// The active snapshot's last index.
    pub fn snapshot_index(&self) -> u64 {
        let snapshot = self.snapshot.as_ref();
        snapshot.map_or(0, |snapshot| snapshot.meta.last.index.0)
    }

    /// The ID of the entry at an index, if that entry is in the log or is the snapshot's last.
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        let offset = index.checked_sub(self.base + 1);
        let entry = offset.and_then(|offset| self.entries.get(usize::try_from(offset).ok()?));
        let snapshot_last = self.snapshot.as_ref().map(|snapshot| snapshot.meta.last);
        let in_snapshot = snapshot_last.filter(|last| last.index.0 == index);
        entry.map(|entry| entry.id).or(in_snapshot)
    }

    /// The ID of the log's last entry or, if the log is empty, of the snapshot's.
    pub fn last(&self) -> LogId {
        let last = self.entries.last().map(|entry| entry.id);
        last.or_else(|| self.id_at(self.snapshot_index()))
            .unwrap_or_default()
    }

    /// Whether the log or the snapshot holds an entry of this term at `index`. A snapshot holds
    /// only committed entries, and only one entry is ever committed at an index, so the term is
    /// not compared there. A `term` of `None` matches no entry in the log.
    pub fn has_entry(&self, index: u64, term: Option<u64>) -> bool {
        let stored_term = self.id_at(index).map(|id| id.term.0);
        index <= self.snapshot_index() || (stored_term.is_some() && stored_term == term)
    }

    /// The state that a node reads at startup, ignoring corruption.
    pub fn read(&self) -> Durable {
        Durable {
            hard_state: self.hard_state,
            snapshot: self.snapshot.as_ref().map(|snapshot| snapshot.meta.clone()),
            entries: self.entries.iter().cloned().collect(),
            ..Durable::default()
        }
    }

    /// The latest membership in the log, or else in the snapshot.
    pub fn members(&self) -> Option<Members> {
        let memberships = self.entries.iter().filter_map(|entry| match &entry.body {
            EntryBody::Membership(members) => Some(Members::clone(members)),
            _ => None,
        });
        let snapshot = self.snapshot.as_ref();
        let in_snapshot = snapshot.map(|snapshot| snapshot.meta.membership.members.clone());
        memberships.last().or(in_snapshot)
    }

    /// The first index after the end of the log.
    pub fn end(&self) -> Index {
        Index(self.base + self.entries.len() as u64 + 1)
    }
}

impl Hash for Device {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.hard_state.hash(hasher);
        (&self.snapshot, &self.staged, self.base).hash(hasher);
        self.entries.iter().for_each(|entry| entry.id.hash(hasher));
    }
}

#[cfg(test)]
mod tests {
    use super::super::crash::{record_count, write_prefix};
    use super::*;
    use crate::base::setup::Setup;
    use raftwerk_core::{Entries, NodeId, Raft, Term, Time, WriteSeq};
    use raftwerk_kv::Store;
    use std::ops::RangeInclusive;

    fn snapshot(term: Term, last: Index) -> Arc<Snapshot> {
        let meta = SnapshotMeta {
            last: LogId::new(term.0, last.0),
            membership: raftwerk_core::Membership {
                id: LogId::new(0, 1),
                members: Members::of_voters((1..=3).map(NodeId)),
            },
            ..SnapshotMeta::default()
        };
        Arc::new(Snapshot::of(&Store::new(), meta))
    }

    fn entries(term: Term, indexes: RangeInclusive<u64>) -> Vec<Entry> {
        let noop = |index| Entry {
            id: LogId::new(term.0, index),
            body: EntryBody::Noop,
        };
        indexes.map(noop).collect()
    }

    /// A write that only sets currentTerm.
    fn set_term(term: u64) -> Write {
        Write {
            seq: WriteSeq(1),
            install: None,
            hard_state: Some(HardState {
                term: Term(term),
                vote: None,
            }),
            cut_from: None,
            append: Entries::default(),
            trim_to: None,
            must_sync: true,
        }
    }

    /// Entries 1 to 9 and a local snapshot up to index 5, with entries 1 to 3 compacted.
    fn device() -> Device {
        let bootstrap = Durable::bootstrap(&Members::of_voters((1..=3).map(NodeId)));
        let mut device = Device::default();
        device.perform(Write {
            append: bootstrap.entries.into(),
            ..set_term(1)
        });
        device.perform(Write {
            append: entries(Term(1), 2..=9).into(),
            ..set_term(1)
        });
        device.activate_snapshot(snapshot(Term(1), Index(5)));
        device.perform(Write {
            trim_to: Some(Index(3)),
            ..set_term(1)
        });
        device
    }

    #[test]
    fn trim_drops_only_the_prefix() {
        let device = device();
        // `base` is the index before the first stored entry.
        assert_eq!((device.base, device.entries.len()), (3, 6));
        assert_eq!(device.id_at(3), None);
        assert_eq!(device.id_at(4), Some(LogId::new(1, 4)));
        assert_eq!(device.last(), LogId::new(1, 9));
        // The snapshot still covers the trimmed entry 2. The second argument is the entry's term.
        assert!(device.has_entry(2, Some(1)) && device.has_entry(9, Some(1)));
        assert!(!device.has_entry(9, Some(2)) && !device.has_entry(10, None));
    }

    /// After a crash at any point of a write that installs a snapshot, the disk holds the old log
    /// or the snapshot, and a node can start from either (pitfall S3).
    #[test]
    fn snapshot_install_is_atomic() {
        // The device has entries 4 to 9 of term 1. One write installs a snapshot up to index 7 of
        // term 2, and appends entries 8 to 10.
        let mut before = device();
        let new = snapshot(Term(2), Index(7));
        before.staged.push(new.clone());
        let write = Write {
            install: Some(new.meta.clone().into()),
            append: entries(Term(2), 8..=10).into(),
            trim_to: Some(Index(7)),
            ..set_term(2)
        };
        let mut crashes_after_install = 0;
        // Crash after each number of records of the write.
        for kept in 0..=record_count(&write) {
            let mut device = before.clone();
            device.perform(write_prefix(write.clone(), kept));
            let durable = device.read();
            let first = durable.entries.first().map(|entry| entry.id);
            if durable.snapshot.as_ref() == Some(&new.meta) {
                // The snapshot was installed, and the old log is gone.
                crashes_after_install += 1;
                assert!(first.is_none_or(|first| first == LogId::new(2, 8)));
                assert_eq!(device.base, 7);
                assert!(device.staged.is_empty());
            } else {
                // The snapshot was not installed, and the old log is intact.
                assert_eq!((first, device.last()), (before.id_at(4), before.last()));
                assert_eq!(device.staged, before.staged, "it can still be installed");
            }
            let node = 1;
            let seed = 1;
            let config = Setup::playground(3, seed).config(node, seed);
            let raft = Raft::boot(config, durable, Time(0)).expect("the recovered state is valid");
            assert_eq!(raft.view().last(), device.last());
            // The core keeps only the ID of the entry at which its log begins, its *base*. With the
            // old log, the core uses the first stored entry as the base, which is 4. Otherwise the
            // base is the new snapshot's last entry, 7.
            let has_old_log = device.base == before.base;
            let base = if has_old_log { 4 } else { 7 };
            assert_eq!(raft.view().base().index.0, base);
        }
        assert_eq!(
            crashes_after_install, 4,
            "the snapshot is followed by 0 to 3 entries"
        );
    }

    #[test]
    fn older_snapshot_is_ignored() {
        let mut device = device();
        // The active snapshot ends at index 5.
        device.activate_snapshot(snapshot(Term(1), Index(4)));
        assert_eq!(device.snapshot_index(), 5);
        // A newer snapshot replaces it, without trimming the log.
        device.activate_snapshot(snapshot(Term(1), Index(8)));
        assert_eq!((device.snapshot_index(), device.base), (8, 3));
    }
}
