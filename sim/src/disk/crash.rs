//! Decides which unsynced writes survive a crash (thesis 3.8, pitfall D3).
//!
//! A crash leaves nothing, a prefix that may end in a torn write, or, on a device that reorders
//! writes, any subset of their records. The log is one stream of numbered records, so recovery
//! permanently truncates it at the first missing number. Records after the gap have valid checksums
//! but are unusable: entries without their predecessors, a vote without the log it was based on, or
//! a truncation without the entries that were to follow. So a node always starts from a prefix of
//! its writes, as with `wal::scan`.

use super::Disk;
use crate::faults::Class;
use crate::rng::Stream;
use crate::setup::DiskModel;
use raftwerk_core::Write;

impl Disk {
    /// Simulates power loss, which drops some or all unsynced writes.
    pub fn crash(&mut self, model: &DiskModel, rng: &mut Stream) {
        let lost = std::mem::take(&mut self.waiting).into_iter();
        let lost: Vec<Write> = lost.map(|(write, _)| write).collect();
        self.syncing = 0;
        if let Some(really) = self.cache.lost() {
            // If cached writes were lost, so were all later writes.
            self.device = really;
            return;
        }
        if !rng.chance(model.keep_per_million) {
            return;
        }
        if rng.chance(model.reorder_per_million) {
            let count = lost.iter().map(pieces).sum();
            let reached = any_of(count, rng);
            return self.read_back(lost, &reached);
        }
        self.leave_beginning(lost, model, rng);
    }

    /// Keeps a prefix of the writes, possibly ending in a torn write.
    fn leave_beginning(&mut self, lost: Vec<Write>, model: &DiskModel, rng: &mut Stream) {
        let whole = rng.below(lost.len() as u64 + 1) as usize;
        let mut lost = lost.into_iter();
        for write in lost.by_ref().take(whole) {
            if !self.fits(&write) {
                return;
            }
            self.injected.once(Class::Kept);
            self.land(write);
        }
        if let Some(write) = lost.next()
            && rng.chance(model.tear_per_million)
            && self.fits(&write)
        {
            self.injected.once(Class::Torn);
            let kept = rng.below(pieces(&write));
            self.land(beginning(write, kept));
            self.torn = Some(self.device.end());
        }
    }

    /// Recovers unsynced writes up to the first piece that did not reach the device.
    pub(super) fn read_back(&mut self, writes: Vec<Write>, reached: &[bool]) {
        let good = reached.iter().take_while(|there| **there).count();
        let behind = reached[good..].iter().any(|there| *there);
        let mut left = good as u64;
        for write in writes {
            let kept = left.min(pieces(&write));
            if kept == 0 || !self.fits(&write) {
                break;
            }
            left -= kept;
            if kept == pieces(&write) {
                self.injected.once(Class::Kept);
                self.land(write);
            } else {
                self.land(beginning(write, kept));
            }
        }
        if self.injected.if_so(Class::Reordered, behind) {
            self.torn = Some(self.device.end());
        }
    }
}

/// Draws which pieces reached the device, from about half to nearly all.
fn any_of(count: u64, rng: &mut Stream) -> Vec<bool> {
    let missing = [2, 4, 16][rng.below(3) as usize];
    (0..count).map(|_| rng.below(missing) > 0).collect()
}

/// The number of independently persisted pieces in a write, at least one: the hard state, the
/// snapshot install, the truncation and each entry.
pub(super) fn pieces(write: &Write) -> u64 {
    let head = [
        write.hard_state.is_some(),
        write.install.is_some(),
        write.cut_from.is_some(),
    ];
    let head = head.into_iter().filter(|there| *there).count();
    (head + write.append.len()).max(1) as u64
}

/// Truncates a write to its first `kept` pieces.
pub(super) fn beginning(write: Write, mut kept: u64) -> Write {
    let mut keep = || {
        let one = kept > 0;
        kept -= u64::from(one);
        one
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
        trim_to: None,
        ..write
    }
}
