//! A simulated log device: writes are performed in order, and only what was synced survives a crash
//! (thesis 3.8).
//!
//! One sync runs at a time. Writes submitted meanwhile wait for the next one, which syncs them
//! together, as in a group commit. A crash may leave any part of the unsynced writes, in any order.
//! A node recovers only a prefix of them, because the log is one stream that is truncated at its
//! first gap, a torn tail (`crash`, pitfall D3). `damage` models corruption.

mod corruption;
mod crash;
mod device;

use crate::cache::Cache;
use crate::faults::{Class, FaultCounts};
use crate::rng::Stream;
use crate::setup::SPACE_RESERVE;
use crate::snapshot::Snapshot;
use corruption::Damage;
pub(crate) use corruption::NextWrite;
pub(crate) use device::Device;
use raftwerk_core::{Condition, Durable, HardState, Index, LogId, SnapshotMeta, Write, WriteSeq};
use raftwerk_kv::Store;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A device's contents and its pending writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    device: Device,
    /// Pending writes, oldest first, each with the event that issued it.
    waiting: VecDeque<(Write, u64)>,
    /// The number of writes that the running fsync covers; 0 while idle.
    syncing: usize,
    /// The first missing index after a torn write.
    torn: Option<Index>,
    /// Fsyncs that were acknowledged but are not durable.
    cache: Cache,
    /// Bytes left for the log; `None` for no limit. Term and vote are overwritten in place, and
    /// snapshots have their own space (pitfall D7).
    pub room: Option<u64>,
    /// With a real WAL (`world::real_files`): whether the WAL is using its reserved space, and the
    /// last applied entry that it has recorded for the next start.
    pub uses_reserve: bool,
    pub applied: Option<LogId>,
    /// Injected corruption.
    pub damage: Damage,
    /// Counts of the faults injected into this disk.
    pub injected: FaultCounts,
}

/// The result of an fsync.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncResult {
    /// Every write up to here is on disk.
    pub seq: WriteSeq,
    /// The event that issued the last write.
    pub cause: u64,
    /// The lowest index that the writes truncated.
    pub cut: Option<Index>,
    /// The fsync failed: only a prefix of the writes is on disk.
    pub failed: bool,
}

impl Disk {
    /// A device with this content.
    pub fn new(durable: Durable) -> Disk {
        let mut disk = Disk::default();
        disk.device.hard_state = durable.hard_state;
        let entries = durable.entries.into_iter();
        entries.for_each(|entry| disk.device.entries.push(entry));
        disk
    }

    /// Makes the device keep its last `syncs` acknowledged fsyncs in a volatile cache.
    pub fn lying(mut self, syncs: u32) -> Disk {
        self.cache = Cache::new(syncs);
        self
    }

    /// Replaces the device's contents. `store` is the snapshot's state.
    pub fn restore(&mut self, durable: Durable, store: &Store) {
        let snapshot = durable.snapshot.clone();
        let first = durable.entries.first().map(|entry| entry.id.index.prev().0);
        (self.device, self.torn) = (Disk::new(durable).device, None);
        self.device.snapshot = snapshot.map(|meta| Arc::new(Snapshot::of(store, meta)));
        self.device.base = first.unwrap_or(self.device.covered());
    }

    /// Submits a write.
    pub fn submit(&mut self, write: Write, cause: u64) {
        self.waiting.push_back((write, cause));
    }

    /// Records the event that issued the writes from `from` on.
    pub fn caused_by(&mut self, from: usize, cause: u64) {
        self.waiting
            .iter_mut()
            .skip(from)
            .for_each(|waiting| waiting.1 = cause);
    }

    /// The unfinished writes, oldest first.
    pub fn unsynced(&self) -> impl Iterator<Item = &Write> {
        self.waiting.iter().map(|(write, _)| write)
    }

    /// Number of unfinished writes.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Whether there is work and no sync is running.
    pub fn wants_sync(&self) -> bool {
        self.syncing == 0 && !self.waiting.is_empty()
    }

    /// Starts an fsync of all pending writes.
    pub fn start_sync(&mut self) {
        self.syncing = self.waiting.len();
    }

    /// Completes the running fsync and persists the writes that it covers.
    pub fn finish_sync(&mut self) -> Option<SyncResult> {
        let mut synced: Option<SyncResult> = None;
        self.cache.reports(&self.device);
        for _ in 0..std::mem::take(&mut self.syncing) {
            let (write, cause) = self.waiting.pop_front()?;
            let mut cut = synced.and_then(|synced| synced.cut);
            let failed = !synced.is_some_and(|synced| synced.failed) && !self.fits(&write);
            let failed = failed || synced.is_some_and(|synced| synced.failed);
            let seq = write.seq;
            if !failed {
                cut = cut.into_iter().chain(removed_from(&write)).min();
                self.land(write);
            }
            synced = Some(SyncResult {
                seq,
                cause,
                cut,
                failed,
            });
        }
        if synced.is_some_and(|synced| synced.failed) {
            self.waiting.clear();
        }
        synced
    }

    /// Whether there is space for a write, including what it frees itself.
    fn fits(&self, write: &Write) -> bool {
        self.room
            .is_none_or(|room| needs(write) <= room + self.device.freed_by(write))
    }

    /// Performs a write.
    fn land(&mut self, write: Write) {
        if let Some(room) = &mut self.room {
            *room = (*room + self.device.freed_by(&write)).saturating_sub(needs(&write));
        }
        self.damage.hard_state &= write.hard_state.is_none();
        let (cut, trimmed, installs) = (write.cut_from, write.trim_to, write.install.is_some());
        let appended = write.append.last().map(|entry| entry.id.index.0);
        self.device.perform(write);
        self.damage.keep(|at| {
            !installs && cut.is_none_or(|cut| at < cut.0) && trimmed.is_none_or(|to| at > to.0)
        });
        if let Some(last) = appended {
            self.damage.appended(self.device.base, last);
        }
    }

    /// Clears the suspicion once the core trusts the log again. Returns the first index that was lost.
    pub fn trusted(&mut self) -> Option<Index> {
        self.damage.held.clear();
        self.injected.once(Class::Trusted);
        Some(self.damage.suspicion.take()?.from)
    }

    /// Whether the log or a snapshot is corrupt or still awaits repair.
    pub fn is_damaged(&self) -> bool {
        let mut snapshots = self.device.snapshot.iter().chain(&self.device.staged);
        snapshots.any(|one| one.corrupt) || self.damage.is_any()
    }

    /// Whether there is an active or staged snapshot.
    pub fn has_snapshot(&self) -> bool {
        self.device.snapshot.is_some() || !self.device.staged.is_empty()
    }

    /// Corrupts a byte of the active snapshot or, if there is none, of a staged snapshot.
    pub fn corrupt_snapshot(&mut self) {
        let staged = self.device.staged.first_mut();
        if let Some(one) = self.device.snapshot.as_mut().or(staged) {
            *one = Arc::new(one.corrupted());
        }
    }

    /// Corrupts the record `before` positions from the end. Returns false if there is none.
    pub fn rot(&mut self, before: u64) -> bool {
        let last = self.device.end().0 - 1;
        let at = last.checked_sub(before).filter(|at| *at > self.device.base);
        self.damage.bad.extend(at);
        at.is_some()
    }

    /// Whether only the reserve for writes that cannot be rejected is left.
    pub fn is_low(&self) -> bool {
        self.uses_reserve || self.room.is_some_and(|room| room < SPACE_RESERVE)
    }

    /// Fails the running fsync. A prefix of its writes may persist; the rest and all queued writes
    /// are lost (pitfall D2). The result includes any truncation that took effect.
    pub fn fail_sync(&mut self, rng: &mut Stream) -> Option<SyncResult> {
        let mut whole = rng.below(self.syncing as u64) as usize;
        let mut failed: Option<SyncResult> = None;
        for number in 0..std::mem::take(&mut self.syncing) {
            let (write, cause) = self.waiting.pop_front()?;
            let seq = write.seq;
            let mut cut = failed.and_then(|failed| failed.cut);
            if number < whole && self.fits(&write) {
                cut = cut.into_iter().chain(removed_from(&write)).min();
                self.land(write);
            } else {
                whole = 0;
            }
            failed = Some(SyncResult {
                seq,
                cause,
                cut,
                failed: true,
            });
        }
        self.waiting.clear();
        failed
    }

    /// Recovers the durable state at startup. A torn tail is truncated, so it is reported only
    /// once. Corruption keeps the node suspect across restarts, until the core trusts the log.
    pub fn open(&mut self) -> Durable {
        let whole = self.device.drop_corrupt_snapshots(&mut self.damage);
        self.injected.if_so(Class::FoundSnapshot, !whole);
        self.device.recover(&mut self.damage);
        let condition = match (self.damage.suspicion, self.torn.take()) {
            (Some(suspicion), _) => {
                self.injected.once(Class::Suspect);
                Condition::Suspect(suspicion)
            }
            (None, Some(cut_at)) => Condition::TornTail { cut_at },
            (None, None) => Condition::Clean,
        };
        Durable {
            condition,
            ..self.device.read()
        }
    }

    /// The active snapshot.
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.device.snapshot.as_ref()
    }

    /// A staged snapshot with this metadata.
    pub fn staged(&self, meta: &SnapshotMeta) -> Option<&Arc<Snapshot>> {
        let mut staged = self.device.staged.iter();
        staged.find(|staged| staged.meta == *meta)
    }

    /// Stores a completed local snapshot.
    pub fn keep(&mut self, snapshot: Arc<Snapshot>) {
        self.device.keep(snapshot);
    }

    /// Stages a fully received snapshot.
    pub fn stage(&mut self, snapshot: Arc<Snapshot>) {
        let staged = &mut self.device.staged;
        // Replace a staged copy that has since been corrupted.
        staged.retain(|one| one.meta != snapshot.meta || one.is_whole());
        if !staged.iter().any(|one| one.meta == snapshot.meta) {
            staged.push(snapshot);
        }
    }

    /// Deletes a staged snapshot.
    pub fn discard(&mut self, meta: &SnapshotMeta) {
        self.device.discard(meta);
    }

    /// Term and vote on the device.
    pub fn hard_state(&self) -> HardState {
        self.device.hard_state
    }

    /// The device's contents.
    pub fn device(&self) -> &Device {
        &self.device
    }

    /// The ID of the entry at an index, if that entry is in the log or is the snapshot's last.
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        self.device.id_at(index)
    }

    /// Lets a test put any content on the device.
    #[cfg(test)]
    pub fn forge(
        &mut self,
        change: impl FnOnce(&mut HardState, &mut crate::shared::SharedList<raftwerk_core::Entry>),
    ) {
        change(&mut self.device.hard_state, &mut self.device.entries);
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, to: &mut impl Hasher) {
        self.device.hash(to);
        to.write_u64(self.syncing as u64);
        self.torn.hash(to);
        self.cache.hash(to);
        self.room.hash(to);
        (&self.damage.bad, self.damage.next, self.damage.suspicion).hash(to);
        self.damage.hard_state.hash(to);
        self.waiting.iter().for_each(|(write, _)| write.hash(to));
    }
}

/// The first index that a write may remove although no snapshot covers it.
fn removed_from(write: &Write) -> Option<Index> {
    let after = write.install.as_ref().map(|meta| meta.last.index.next());
    after.into_iter().chain(write.cut_from).min()
}

/// Bytes that a write adds to the log.
fn needs(write: &Write) -> u64 {
    write.append.iter().map(raftwerk_core::Entry::size).sum()
}

#[cfg(test)]
mod tests;
