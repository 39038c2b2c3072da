//! A simulated log device: writes are performed in order, and only what was synced survives a crash
//! (thesis 3.8).
//!
//! One sync runs at a time. Writes submitted meanwhile wait for the next one, which syncs them
//! together, as in a group commit. A crash may leave any part of the unsynced writes, in any order.
//! A node recovers only a prefix of them, because the log is one stream that is truncated at its
//! first gap, a torn tail (`crash`, pitfall D3). Bit rot is in `corruption`.

mod corruption;
mod crash;
mod device;

use crate::base::cause::TraceEventId;
use crate::base::fault_counts::{Class, FaultCounts};
use crate::base::rng::Stream;
use crate::base::setup::SPACE_RESERVE;
use crate::hardware::cache::Cache;
use crate::hardware::snapshot::Snapshot;
use corruption::Corruption;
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
    /// Pending writes, oldest first, each with the trace event that issued it.
    pending: VecDeque<(Write, TraceEventId)>,
    /// The number of writes that the running fsync covers; 0 while idle.
    syncing_count: usize,
    /// The first missing index after a torn write.
    torn_at: Option<Index>,
    /// Fsyncs that were acknowledged but are not durable.
    cache: Cache,
    /// Bytes left for the log; `None` for no limit. Term and vote are overwritten in place, and
    /// snapshots have their own space (pitfall D7).
    pub free_bytes: Option<u64>,
    /// Whether the WAL has run out of space and is using its emergency reserve. Set only by tests
    /// that back this disk with a real WAL (`world::real_files`).
    pub uses_reserve: bool,
    /// The last applied entry that such a real WAL has recorded for the next start.
    pub applied: Option<LogId>,
    /// Injected corruption.
    pub corruption: Corruption,
    /// Counts of the faults injected into this disk.
    pub injected: FaultCounts,
}

/// The result of an fsync.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncResult {
    /// Every write up to here is on disk.
    pub seq: WriteSeq,
    /// The trace event that issued the last write.
    pub cause: TraceEventId,
    /// The lowest index that the writes truncated.
    pub truncated_from: Option<Index>,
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
    pub fn with_volatile_cache(mut self, syncs: u32) -> Disk {
        self.cache = Cache::new(syncs);
        self
    }

    /// Replaces the device's contents. `store` is the snapshot's state.
    pub fn restore(&mut self, durable: Durable, store: &Store) {
        let snapshot = durable.snapshot.clone();
        let index_before_log = durable.entries.first().map(|entry| entry.id.index.prev().0);
        self.device = Disk::new(durable).device;
        self.torn_at = None;
        self.device.snapshot = snapshot.map(|meta| Arc::new(Snapshot::of(store, meta)));
        // An empty log starts right after the snapshot.
        self.device.base = index_before_log.unwrap_or(self.device.snapshot_index());
    }

    /// Queues a write for the next fsync.
    pub fn submit(&mut self, write: Write, cause: TraceEventId) {
        self.pending.push_back((write, cause));
    }

    /// Labels the new pending writes with the trace event that issued them. `old_write_count` is
    /// the value of `pending_count` before they were submitted.
    pub fn set_cause_of_new_writes(&mut self, old_write_count: usize, cause: TraceEventId) {
        self.pending
            .iter_mut()
            .skip(old_write_count)
            .for_each(|(_, issued_by)| *issued_by = cause);
    }

    /// The unfinished writes, oldest first.
    pub fn unsynced(&self) -> impl Iterator<Item = &Write> {
        self.pending.iter().map(|(write, _)| write)
    }

    /// Number of unfinished writes.
    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    /// Whether there is work and no sync is running.
    pub fn wants_sync(&self) -> bool {
        self.syncing_count == 0 && !self.pending.is_empty()
    }

    /// Starts an fsync of all pending writes.
    pub fn start_sync(&mut self) {
        self.syncing_count = self.pending.len();
    }

    /// Completes the running fsync and persists the writes that it covers. If the disk fills up,
    /// that write and all later ones are lost.
    pub fn finish_sync(&mut self) -> Option<SyncResult> {
        let mut synced: Option<SyncResult> = None;
        self.cache.before_sync(&self.device);
        for _ in 0..std::mem::take(&mut self.syncing_count) {
            let (write, cause) = self.pending.pop_front()?;
            // Track the lowest truncated index across the batch. Once one write fails, all later
            // writes fail too.
            let mut truncated_from = synced.and_then(|synced| synced.truncated_from);
            let failed = synced.is_some_and(|synced| synced.failed) || !self.fits(&write);
            let seq = write.seq;
            if !failed {
                truncated_from = lower_index(truncated_from, first_removed_index(&write));
                self.persist(write);
            }
            synced = Some(SyncResult {
                seq,
                cause,
                truncated_from,
                failed,
            });
        }
        if synced.is_some_and(|synced| synced.failed) {
            self.pending.clear();
        }
        synced
    }

    /// Whether there is space for a write, including what it frees itself.
    fn fits(&self, write: &Write) -> bool {
        self.free_bytes.is_none_or(|free_bytes| {
            bytes_appended(write) <= free_bytes + self.device.freed_by(write)
        })
    }

    /// Applies a write to the device. Overwritten or removed records are no longer corrupt.
    fn persist(&mut self, write: Write) {
        if let Some(free_bytes) = &mut self.free_bytes {
            *free_bytes =
                (*free_bytes + self.device.freed_by(&write)).saturating_sub(bytes_appended(&write));
        }
        // Rewriting the hard state repairs it.
        if write.hard_state.is_some() {
            self.corruption.is_hard_state_corrupt = false;
        }
        let cut = write.cut_from;
        let trimmed = write.trim_to;
        let installs_snapshot = write.install.is_some();
        let last_appended = write.append.last().map(|entry| entry.id.index.0);
        self.device.perform(write);
        // A corrupt record remains only if the write did not replace, truncate or compact it.
        self.corruption.retain(|index| {
            !installs_snapshot
                && cut.is_none_or(|cut| index < cut.0)
                && trimmed.is_none_or(|trim_to| index > trim_to.0)
        });
        // If a lost or misdirected write was injected, it affects this append.
        if let Some(last) = last_appended {
            self.corruption.on_append(self.device.base, last);
        }
    }

    /// Records that a leader has repaired the corrupt log. Returns the first index that was lost.
    pub fn on_log_repaired(&mut self) -> Option<Index> {
        // The checks no longer need the copies of the log from before the loss.
        self.corruption.copies_before_loss.clear();
        self.injected.count(Class::CorruptLogRepaired);
        Some(self.corruption.suspicion.take()?.from)
    }

    /// Whether the log or a snapshot is corrupt or still awaits repair.
    pub fn is_corrupt(&self) -> bool {
        let mut snapshots = self.device.snapshot.iter().chain(&self.device.staged);
        snapshots.any(|snapshot| snapshot.corrupt) || self.corruption.is_present()
    }

    /// Whether there is an active or staged snapshot.
    pub fn has_snapshot(&self) -> bool {
        self.device.snapshot.is_some() || !self.device.staged.is_empty()
    }

    /// Corrupts a byte of the active snapshot or, if there is none, of a staged snapshot.
    pub fn corrupt_snapshot(&mut self) {
        let staged = self.device.staged.first_mut();
        if let Some(snapshot) = self.device.snapshot.as_mut().or(staged) {
            *snapshot = Arc::new(snapshot.corrupted());
        }
    }

    /// Corrupts the log entry that is `distance_from_end` entries before the last one. Returns
    /// false if the log has no such entry.
    pub fn corrupt_record(&mut self, distance_from_end: u64) -> bool {
        let last = self.device.end().0 - 1;
        let index = last
            .checked_sub(distance_from_end)
            .filter(|index| *index > self.device.base);
        self.corruption.corrupt_indexes.extend(index);
        index.is_some()
    }

    /// Whether the disk is nearly full. The node then rejects new client writes, and keeps the
    /// remaining space (the *reserve*) for writes that Raft cannot do without.
    pub fn is_nearly_full(&self) -> bool {
        self.uses_reserve
            || self
                .free_bytes
                .is_some_and(|free_bytes| free_bytes < SPACE_RESERVE)
    }

    /// Fails the running fsync. A prefix of its writes may persist; the rest and all queued writes
    /// are lost (pitfall D2). The result includes any truncation that took effect.
    pub fn fail_sync(&mut self, rng: &mut Stream) -> Option<SyncResult> {
        let surviving_writes = rng.below(self.syncing_count as u64) as usize;
        let mut has_lost_write = false;
        let mut result: Option<SyncResult> = None;
        for number in 0..std::mem::take(&mut self.syncing_count) {
            let (write, cause) = self.pending.pop_front()?;
            let seq = write.seq;
            let mut truncated_from = result.and_then(|result| result.truncated_from);
            // Once one write is lost, all later writes are lost too.
            has_lost_write |= number >= surviving_writes || !self.fits(&write);
            if !has_lost_write {
                truncated_from = lower_index(truncated_from, first_removed_index(&write));
                self.persist(write);
            }
            result = Some(SyncResult {
                seq,
                cause,
                truncated_from,
                failed: true,
            });
        }
        self.pending.clear();
        result
    }

    /// Recovers the durable state at startup. A torn tail is truncated, so it is reported only
    /// once. After corruption, the log stays *suspect* (it may lack acknowledged entries) across
    /// restarts, until a leader has repaired it.
    pub fn open(&mut self) -> Durable {
        let had_corrupt_snapshot = self.device.drop_corrupt_snapshots(&mut self.corruption);
        self.injected
            .count_if(Class::CorruptSnapshotDetected, had_corrupt_snapshot);
        self.device.truncate_at_corruption(&mut self.corruption);
        // Detected corruption takes precedence over a torn tail.
        let condition = match (self.corruption.suspicion, self.torn_at.take()) {
            (Some(suspicion), _) => {
                self.injected.count(Class::StartWithCorruptLog);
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
    pub fn activate_snapshot(&mut self, snapshot: Arc<Snapshot>) {
        self.device.activate_snapshot(snapshot);
    }

    /// Stages a fully received snapshot.
    pub fn stage(&mut self, snapshot: Arc<Snapshot>) {
        let staged = &mut self.device.staged;
        // Replace a staged copy that has since been corrupted.
        staged.retain(|other| other.meta != snapshot.meta || other.is_intact());
        if !staged.iter().any(|other| other.meta == snapshot.meta) {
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
        change: impl FnOnce(&mut HardState, &mut crate::base::shared::SharedList<raftwerk_core::Entry>),
    ) {
        change(&mut self.device.hard_state, &mut self.device.entries);
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, hasher: &mut impl Hasher) {
        self.device.hash(hasher);
        hasher.write_u64(self.syncing_count as u64);
        self.torn_at.hash(hasher);
        self.cache.hash(hasher);
        self.free_bytes.hash(hasher);
        (
            &self.corruption.corrupt_indexes,
            self.corruption.next_append_fault,
            self.corruption.suspicion,
        )
            .hash(hasher);
        self.corruption.is_hard_state_corrupt.hash(hasher);
        self.pending
            .iter()
            .for_each(|(write, _)| write.hash(hasher));
    }
}

/// The first index that a write may remove although no snapshot covers it.
fn first_removed_index(write: &Write) -> Option<Index> {
    // Installing a snapshot discards the whole log, including the entries after the snapshot.
    let after_snapshot = write.install.as_ref().map(|meta| meta.last.index.next());
    lower_index(after_snapshot, write.cut_from)
}

/// The lower of two indexes, ignoring any that is `None`.
fn lower_index(first: Option<Index>, second: Option<Index>) -> Option<Index> {
    first.into_iter().chain(second).min()
}

/// Bytes that a write adds to the log.
fn bytes_appended(write: &Write) -> u64 {
    write.append.iter().map(raftwerk_core::Entry::size).sum()
}

#[cfg(test)]
mod tests;
