//! Disk corruption and its detection at startup (pitfall D3).
//!
//! Each log record has a checksum and a sequence number. Bit rot fails the checksum, a misdirected
//! write has the wrong number, and a lost write leaves an old number or none. The record headers
//! are also stored elsewhere on the device, so the host knows the log's length even if its last
//! records are corrupt. A running node notices nothing, because it reads its log only at startup.
//!
//! The hard state is overwritten in place and stored twice. If neither copy is readable, the node
//! must not start under its ID (`World::fail_start`). Rewriting any record repairs it.
//!
//! A node verifies a snapshot's hash before loading it. A corrupt snapshot loses the compacted log
//! prefix, which makes the remaining entries useless, so they are dropped too. The node is then
//! suspect from index 1 to the last index that it may have acknowledged, and must fetch all of it
//! again. It keeps its hard state, so it still votes at most once per term. If the log was never
//! compacted, the node only has to replay it. A running node has its state in memory and detects
//! the corruption only when sending the snapshot. It then takes a new one (`node::snapshots`).

use super::Device;
use crate::shared::SharedList;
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
pub(crate) struct Damage {
    /// Term and vote cannot be read.
    pub hard_state: bool,
    /// Positions of the log that cannot be read.
    pub bad: BTreeSet<u64>,
    /// The fault to inject into the next append.
    pub next: Option<NextWrite>,
    /// The suspect log range. It survives crashes until the core trusts the log again.
    pub suspicion: Option<Suspicion>,
    /// The device's contents before each loss. The checks count these copies, because the node's
    /// earlier acknowledgements still bind the cluster.
    pub held: Vec<Arc<Device>>,
}

impl Damage {
    /// Whether log corruption is present, pending or not yet repaired.
    pub fn is_any(&self) -> bool {
        !self.bad.is_empty() || self.next.is_some() || self.suspicion.is_some()
    }

    /// Marks the log from `from` to `to` as possibly lost, detected in term `since`. Earlier losses remain.
    fn suspect(&mut self, from: u64, to: u64, since: Term) {
        let (mut from, mut to) = (Index(from), Index(to));
        if let Some(before) = self.suspicion {
            from = from.min(before.from);
            to = to.max(before.to.unwrap_or_default());
        }
        self.suspicion = Some(Suspicion {
            from,
            to: Some(to),
            since,
        });
    }

    /// Applies any pending fault to an append that ends at `last`, in a log that starts after
    /// `base`. Returns true if it corrupted the last entry.
    pub fn appended(&mut self, base: u64, last: u64) -> bool {
        match self.next.take() {
            None => return false,
            Some(NextWrite::Lost) => {}
            Some(NextWrite::Misdirected(before)) => {
                self.bad.extend(
                    last.checked_sub(before.saturating_add(1))
                        .filter(|at| *at > base),
                );
            }
        }
        self.bad.insert(last)
    }

    /// Keeps only the corrupt indexes that satisfy the predicate. Used after a truncation.
    pub fn keep(&mut self, good: impl Fn(u64) -> bool) {
        if !self.bad.is_empty() {
            self.bad.retain(|at| good(*at));
        }
    }
}

impl Device {
    /// Drops corrupt snapshots, active or staged. Returns false if there were any.
    pub(super) fn drop_corrupt_snapshots(&mut self, damage: &mut Damage) -> bool {
        let before = self.staged.len();
        self.staged.retain(|staged| staged.is_whole());
        let whole = self.staged.len() == before;
        if self.snapshot.as_ref().is_none_or(|one| one.is_whole()) {
            return whole;
        }
        let (covered, end) = (self.covered(), self.end().0 - 1);
        if self.base > 0 || end < covered {
            damage.held.push(Arc::new(self.clone()));
            damage.suspect(1, end.max(covered), self.hard_state.term);
            damage.bad.clear();
            (self.entries, self.base) = (SharedList::default(), 0);
        }
        self.snapshot = None;
        false
    }

    /// Truncates the log at the first corrupt record and marks the lost range as suspect.
    pub(super) fn recover(&mut self, damage: &mut Damage) {
        let covered = self.covered();
        if damage.bad.first().is_some_and(|first| *first <= covered) {
            // The snapshot covers the corrupt record.
            let to = covered.min(self.end().0 - 1);
            self.drop_up_to(to);
            damage.keep(|at| at > covered);
        }
        let Some(first) = damage.bad.first().copied() else {
            return;
        };
        damage.held.push(Arc::new(self.clone()));
        damage.suspect(first, self.end().0 - 1, self.hard_state.term);
        self.entries.truncate((first - 1 - self.base) as usize);
        damage.bad.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{Entry, EntryBody, LogId};

    fn device(to: u64) -> Device {
        let mut device = Device::default();
        for index in 1..=to {
            device.entries.push(Entry {
                id: LogId::new(1, index),
                body: EntryBody::Noop,
            });
        }
        device
    }

    #[test]
    fn entries_after_corruption_are_dropped_and_the_log_stays_suspect() {
        let (mut device, mut damage) = (device(9), Damage::default());
        device.recover(&mut damage);
        assert!(!damage.is_any());
        damage.bad.extend([4, 7]);
        device.recover(&mut damage);
        let found = damage.suspicion.expect("it is noted");
        assert_eq!((found.from, found.to), (Index(4), Some(Index(9))));
        assert_eq!(device.end(), Index(4));
        assert!(
            damage.held[0].holds(9, Some(1)),
            "what its promises were based on"
        );
        damage.bad.insert(2);
        device.recover(&mut damage);
        let found = damage.suspicion.expect("it is still noted");
        assert_eq!(
            (found.from, found.to),
            (Index(2), Some(Index(9))),
            "only wider"
        );
    }

    #[test]
    fn a_misdirected_write_damages_two_places_and_a_lost_one_its_own() {
        let mut damage = Damage {
            next: Some(NextWrite::Misdirected(2)),
            ..Damage::default()
        };
        assert!(damage.appended(0, 9));
        assert_eq!(damage.bad, BTreeSet::from([6, 9]));
        damage.keep(|at| at < 9);
        damage.next = Some(NextWrite::Lost);
        assert!(damage.appended(0, 9) && !damage.appended(0, 10));
        assert_eq!(damage.bad, BTreeSet::from([6, 9]));
    }
}
