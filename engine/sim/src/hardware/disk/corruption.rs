//! Disk corruption and its detection at startup (pitfall D3).
//!
//! Each log record has a checksum and a sequence number. Bit rot fails the checksum, a misdirected
//! write has the wrong number, and a lost write leaves an old number or none. The record headers
//! are also stored elsewhere on the device, so the host knows the log's length even if its last
//! records are corrupt. A running node notices nothing, because it reads its log only at startup.
//!
//! The hard state is overwritten in place and stored twice. If neither copy is readable, the node
//! must not start under its ID (`GroupMut::fail_start`). Rewriting any record repairs it.
//!
//! A node verifies a snapshot's hash before loading it. A corrupt snapshot loses the compacted log
//! prefix, which makes the remaining entries useless, so they are dropped too. The node is then
//! suspect from index 1 to the last index that it may have acknowledged, and must fetch all of it
//! again. It keeps its hard state, so it still votes at most once per term. If the log was never
//! compacted, the node only has to replay it. A running node has its state in memory and detects
//! the corruption only when sending the snapshot. It then takes a new one (`node::snapshots`).

use super::Device;
use crate::base::shared::SharedList;
use raftwerk_core::{Index, Suspicion, Term};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A fault to inject into the next append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum NextWrite {
    /// The append's last entry overwrites an earlier record, with this many records in between.
    Misdirected(u64),
    /// The append's last entry is never written.
    Lost,
}

/// A device's corruption state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Corruption {
    /// Term and vote cannot be read.
    pub is_hard_state_corrupt: bool,
    /// The log indexes whose records cannot be read.
    pub corrupt_indexes: BTreeSet<u64>,
    pub next_append_fault: Option<NextWrite>,
    /// The log range that the node may have acknowledged and then lost. It survives crashes until a
    /// leader has repaired the log.
    pub suspicion: Option<Suspicion>,
    /// The device's contents before each loss. A leader may have committed an entry because this
    /// node acknowledged it, so the durability checks count these copies toward the entry's quorum.
    pub copies_before_loss: Vec<Arc<Device>>,
}

impl Corruption {
    /// Whether log corruption is present, pending or not yet repaired.
    pub fn is_present(&self) -> bool {
        !self.corrupt_indexes.is_empty()
            || self.next_append_fault.is_some()
            || self.suspicion.is_some()
    }

    /// Records that the entries `from..=to` may be lost, as detected in term `since`. If an earlier
    /// loss is not repaired yet, the recorded range grows to cover both.
    fn record_loss(&mut self, from: u64, to: u64, since: Term) {
        let mut from = Index(from);
        let mut to = Index(to);
        if let Some(earlier) = self.suspicion {
            from = from.min(earlier.from);
            to = to.max(earlier.to.unwrap_or_default());
        }
        self.suspicion = Some(Suspicion {
            from,
            to: Some(to),
            since,
        });
    }

    /// Applies a pending fault to an append whose last entry has index `last`. The log's first
    /// index is `base + 1`. Returns true if the fault made that last entry corrupt.
    pub fn on_append(&mut self, base: u64, last: u64) -> bool {
        match self.next_append_fault.take() {
            None => return false,
            Some(NextWrite::Lost) => {}
            Some(NextWrite::Misdirected(records_between)) => {
                // The entry lands on an earlier record, if the log reaches back that far.
                let overwritten_index = last
                    .checked_sub(records_between.saturating_add(1))
                    .filter(|index| *index > base);
                self.corrupt_indexes.extend(overwritten_index);
            }
        }
        // With either fault, the entry never reaches its own place in the log.
        self.corrupt_indexes.insert(last)
    }

    /// Forgets the corrupt indexes that fail the predicate, because their records have left the
    /// log.
    pub fn retain(&mut self, predicate: impl Fn(u64) -> bool) {
        if !self.corrupt_indexes.is_empty() {
            self.corrupt_indexes.retain(|index| predicate(*index));
        }
    }
}

impl Device {
    /// Drops corrupt snapshots, active or staged. Returns true if there were any.
    pub(super) fn drop_corrupt_snapshots(&mut self, corruption: &mut Corruption) -> bool {
        let staged_count = self.staged.len();
        self.staged.retain(|staged| staged.is_intact());
        let had_corrupt_staged = self.staged.len() != staged_count;
        if self
            .snapshot
            .as_ref()
            .is_none_or(|snapshot| snapshot.is_intact())
        {
            return had_corrupt_staged;
        }
        let snapshot_index = self.snapshot_index();
        let last_index = self.end().0 - 1;
        // The log can replace the corrupt snapshot only if it has every entry from index 1 to the
        // snapshot's index. Otherwise the log is useless too, and all of it counts as lost.
        let is_compacted = self.base > 0;
        if is_compacted || last_index < snapshot_index {
            // The durability checks still count the lost entries, so keep a copy for them.
            corruption.copies_before_loss.push(Arc::new(self.clone()));
            let last_lost = last_index.max(snapshot_index);
            corruption.record_loss(1, last_lost, self.hard_state.term);
            corruption.corrupt_indexes.clear();
            self.entries = SharedList::default();
            self.base = 0;
        }
        self.snapshot = None;
        true
    }

    /// Truncates the log at the first corrupt record, and records the lost range, which the node
    /// may have acknowledged.
    pub(super) fn truncate_at_corruption(&mut self, corruption: &mut Corruption) {
        let snapshot_index = self.snapshot_index();
        if corruption
            .corrupt_indexes
            .first()
            .is_some_and(|first| *first <= snapshot_index)
        {
            // Corrupt records that the snapshot covers lose no data, so compact them away.
            let last_covered = snapshot_index.min(self.end().0 - 1);
            self.drop_up_to(last_covered);
            corruption.retain(|index| index > snapshot_index);
        }
        let Some(first_corrupt) = corruption.corrupt_indexes.first().copied() else {
            return;
        };
        corruption.copies_before_loss.push(Arc::new(self.clone()));
        let last_index = self.end().0 - 1;
        corruption.record_loss(first_corrupt, last_index, self.hard_state.term);
        let intact_count = first_corrupt - 1 - self.base;
        self.entries.truncate(intact_count as usize);
        corruption.corrupt_indexes.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{Entry, EntryBody, LogId};

    fn device_with_entries(to: u64) -> Device {
        let mut device = Device::default();
        for index in 1..=to {
            device.entries.push(Entry {
                id: LogId::new(1, index),
                body: EntryBody::Noop,
            });
        }
        device
    }

    /// Recovery cuts the log at the first corrupt record, and remembers the lost index range (the
    /// *suspicion*), which the node may have acknowledged.
    #[test]
    fn recovery_truncates_at_corruption_and_stays_suspect() {
        let mut device = device_with_entries(9);
        let mut corruption = Corruption::default();
        device.truncate_at_corruption(&mut corruption);
        assert!(!corruption.is_present());
        // Entries 4 and 7 of 9 are corrupt, so entries 4 to 9 are lost.
        corruption.corrupt_indexes.extend([4, 7]);
        device.truncate_at_corruption(&mut corruption);
        let suspicion = corruption.suspicion.expect("the corruption is detected");
        assert_eq!((suspicion.from, suspicion.to), (Index(4), Some(Index(9))));
        assert_eq!(device.end(), Index(4));
        assert!(
            corruption.copies_before_loss[0].has_entry(9, Some(1)),
            "the checks keep the log as it was before the loss"
        );
        // A second corruption, before any repair, extends the lost range back to entry 2.
        corruption.corrupt_indexes.insert(2);
        device.truncate_at_corruption(&mut corruption);
        let suspicion = corruption.suspicion.expect("the log is still suspect");
        assert_eq!(
            (suspicion.from, suspicion.to),
            (Index(2), Some(Index(9))),
            "the suspect range only grows"
        );
    }

    #[test]
    fn misdirected_and_lost_writes_corrupt_expected_indexes() {
        let records_between = 2;
        let mut corruption = Corruption {
            next_append_fault: Some(NextWrite::Misdirected(records_between)),
            ..Corruption::default()
        };
        // The append of index 9 lands on index 6, so both are unreadable.
        let log_base = 0;
        assert!(corruption.on_append(log_base, 9));
        assert_eq!(corruption.corrupt_indexes, BTreeSet::from([6, 9]));
        // Entry 9 is truncated and appended again, but this time the write is lost.
        corruption.retain(|index| index < 9);
        corruption.next_append_fault = Some(NextWrite::Lost);
        assert!(corruption.on_append(log_base, 9));
        // The fault affects only one append.
        assert!(!corruption.on_append(log_base, 10));
        assert_eq!(corruption.corrupt_indexes, BTreeSet::from([6, 9]));
    }
}
