//! The possible disk contents after a crash (P figure 2, "persistent state"; T3.8).
//!
//! Writes reach the disk in order, with a delay. So the disk holds some past in-memory state, no older than
//! the last state that was reported durable or that the node relied on. A crash may interrupt a write, so
//! each entry counts as a separate change.

use super::state::{Log, has, last};
use raftwerk_core::{HardState, Index, LogId, Term};

/// One change of the log in memory.
#[derive(Clone, Debug, Hash)]
enum Change {
    Append(Term),
    CutTo(Index),
    /// Replaces the log with a log that matches it up to this index.
    Replace(Log, Index),
}

/// The possible contents of a disk.
#[derive(Clone, Debug, Hash)]
pub(super) struct Disk {
    /// The oldest log that may be there.
    base: Log,
    /// The changes since then, each with the index of the hard state at that time.
    changes: Vec<(Change, usize)>,
    /// The possible terms and votes, oldest first.
    hard: Vec<HardState>,
}

impl Disk {
    /// A disk with exactly this content.
    pub fn holding(log: Log, hard: HardState) -> Disk {
        Disk {
            base: log,
            changes: Vec::new(),
            hard: vec![hard],
        }
    }

    pub fn append(&mut self, term: Term) {
        self.changes.push((Change::Append(term), self.newest()));
    }

    pub fn cut_to(&mut self, length: Index) {
        self.changes.push((Change::CutTo(length), self.newest()));
    }

    pub fn replace(&mut self, log: Log, agreed: Index) {
        let change = Change::Replace(log, agreed);
        self.changes.push((change, self.newest()));
    }

    /// Records a change of term or vote.
    pub fn hard_state(&mut self, hard: HardState) {
        if self.hard.last() != Some(&hard) {
            self.hard.push(hard);
        }
    }

    fn newest(&self) -> usize {
        self.hard.len() - 1
    }

    /// Renames the candidates in the votes.
    pub fn rename_votes(&mut self, renamed: impl Fn(HardState) -> HardState) {
        self.hard.iter_mut().for_each(|hard| *hard = renamed(*hard));
    }

    /// Records that the newest term and vote are on disk, because a sent message depended on them.
    pub fn relied_on_hard_state(&mut self) {
        self.forget_hard(self.newest());
    }

    fn forget_hard(&mut self, before: usize) {
        self.hard.drain(..before);
        for (_, place) in &mut self.changes {
            *place = place.saturating_sub(before);
        }
    }

    /// The disk reported that it agrees with memory up to this index.
    pub fn persisted(&mut self, durable: Index) {
        let mut length = self.base.len() as u64;
        let mut touched = None;
        for (at, (change, hard)) in self.changes.iter().enumerate() {
            let before = length;
            length = match change {
                Change::Append(_) => length + 1,
                Change::CutTo(to) => to.0.min(length),
                Change::Replace(log, _) => log.len() as u64,
            };
            let lowest = match change {
                Change::Append(_) => before + 1,
                Change::CutTo(to) => to.0 + 1,
                Change::Replace(_, agreed) => agreed.0 + 1,
            };
            if lowest <= durable.0 {
                touched = Some((at, *hard));
            }
        }
        if let Some((at, hard)) = touched {
            for (change, _) in self.changes.drain(..=at) {
                apply(&mut self.base, change);
            }
            self.forget_hard(hard);
        }
    }

    /// The log that ends with this entry, if the disk can hold it.
    pub fn log_ending_at(&self, id: LogId) -> Option<Log> {
        let mut log = self.base.clone();
        let mut found = (last(&log) == id).then(|| log.clone());
        for (change, _) in &self.changes {
            apply(&mut log, change.clone());
            if last(&log) == id {
                found = Some(log.clone());
            }
        }
        found
    }

    /// A log that the disk may hold, truncated after this entry.
    pub fn log_cut_to(&self, id: LogId) -> Option<Log> {
        let mut log = self.base.clone();
        let cut = |log: &Log| has(log, id).then(|| log[..id.index.0 as usize].to_vec());
        let mut found = cut(&log);
        for (change, _) in &self.changes {
            apply(&mut log, change.clone());
            found = cut(&log).or(found);
        }
        found
    }

    /// Whether the disk can hold this term and vote.
    pub fn may_hold(&self, hard: HardState) -> bool {
        self.hard.contains(&hard)
    }

    /// All possible hard states, for error messages.
    pub fn hard_states(&self) -> &[HardState] {
        &self.hard
    }
}

fn apply(log: &mut Log, change: Change) {
    match change {
        Change::Append(term) => log.push(term),
        Change::CutTo(length) => log.truncate(length.0 as usize),
        Change::Replace(new, _) => *log = new,
    }
}
