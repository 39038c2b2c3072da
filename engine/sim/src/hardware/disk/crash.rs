//! Decides which unsynced writes survive a crash (thesis 3.8, pitfall D3).
//!
//! A crash leaves nothing, a prefix that may end in a torn write, or, on a device that reorders
//! writes, any subset of their records. The log is one stream of numbered records, so recovery
//! permanently truncates it at the first missing number. Records after the gap have valid checksums
//! but are unusable: entries without their predecessors, a vote without the log it was based on, or
//! a truncation without the entries that were to follow. So a node always starts from a prefix of
//! its writes, as with `wal::scan`.

use super::Disk;
use crate::base::fault_counts::Class;
use crate::base::rng::Stream;
use crate::base::setup::DiskModel;
use raftwerk_core::Write;

impl Disk {
    /// Simulates power loss, which drops some or all unsynced writes.
    pub fn crash(&mut self, model: &DiskModel, rng: &mut Stream) {
        let unsynced = std::mem::take(&mut self.pending).into_iter();
        let unsynced: Vec<Write> = unsynced.map(|(write, _)| write).collect();
        self.syncing_count = 0;
        if let Some(durable_state) = self.cache.on_power_loss() {
            // If cached writes were lost, so were all later writes.
            self.device = durable_state;
            return;
        }
        if !rng.chance(model.keep_per_million) {
            return;
        }
        if rng.chance(model.reorder_per_million) {
            let count = unsynced.iter().map(record_count).sum();
            let persisted = draw_persisted_records(count, rng);
            return self.recover_reordered(unsynced, &persisted);
        }
        self.keep_prefix(unsynced, model, rng);
    }

    /// Keeps a prefix of the writes, possibly ending in a torn write.
    fn keep_prefix(&mut self, unsynced: Vec<Write>, model: &DiskModel, rng: &mut Stream) {
        let complete_writes = rng.below(unsynced.len() as u64 + 1) as usize;
        let mut unsynced = unsynced.into_iter();
        for write in unsynced.by_ref().take(complete_writes) {
            if !self.fits(&write) {
                return;
            }
            self.injected.count(Class::UnsyncedWriteKept);
            self.persist(write);
        }
        if let Some(write) = unsynced.next()
            && rng.chance(model.tear_per_million)
            && self.fits(&write)
        {
            self.injected.count(Class::TornWrite);
            let kept = rng.below(record_count(&write));
            self.persist(write_prefix(write, kept));
            self.torn_at = Some(self.device.end());
        }
    }

    /// Recovers unsynced writes up to the first record that did not reach the device. `persisted`
    /// has one flag for each record of `writes`, in order, which is true if it reached the device.
    pub(super) fn recover_reordered(&mut self, writes: Vec<Write>, persisted: &[bool]) {
        let prefix_len = persisted.iter().take_while(|is_set| **is_set).count();
        let has_records_after_gap = persisted[prefix_len..].iter().any(|is_set| *is_set);
        let mut remaining = prefix_len as u64;
        for write in writes {
            let kept = remaining.min(record_count(&write));
            if kept == 0 || !self.fits(&write) {
                break;
            }
            remaining -= kept;
            if kept == record_count(&write) {
                self.injected.count(Class::UnsyncedWriteKept);
                self.persist(write);
            } else {
                self.persist(write_prefix(write, kept));
            }
        }
        if self
            .injected
            .count_if(Class::ReorderedWrite, has_records_after_gap)
        {
            self.torn_at = Some(self.device.end());
        }
    }
}

/// Draws which records reached the device, from about half to nearly all.
fn draw_persisted_records(count: u64, rng: &mut Stream) -> Vec<bool> {
    let one_missing_in = [2, 4, 16][rng.below(3) as usize];
    (0..count).map(|_| rng.below(one_missing_in) > 0).collect()
}

/// The number of independently persisted records in a write, at least one: the hard state, the
/// snapshot install, the truncation and each entry.
pub(super) fn record_count(write: &Write) -> u64 {
    let header_records = [
        write.hard_state.is_some(),
        write.install.is_some(),
        write.cut_from.is_some(),
    ];
    let header_records = header_records.into_iter().filter(|is_set| *is_set).count();
    (header_records + write.append.len()).max(1) as u64
}

/// Truncates a write to its first `kept` records.
pub(super) fn write_prefix(write: Write, mut kept: u64) -> Write {
    // Returns true for the first `kept` calls. The fields below are in record order.
    let mut keep = || {
        let is_kept = kept > 0;
        kept -= u64::from(is_kept);
        is_kept
    };
    Write {
        hard_state: write.hard_state.filter(|_| keep()),
        install: write.install.filter(|_| keep()),
        cut_from: write.cut_from.filter(|_| keep()),
        append: write
            .append
            .iter()
            .take_while(|_| keep())
            .cloned()
            .collect(),
        // Compaction is the last step of a write, so a prefix never includes it.
        trim_to: None,
        ..write
    }
}
