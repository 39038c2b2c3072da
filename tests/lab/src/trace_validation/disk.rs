//! The possible disk contents after a crash (paper figure 2, "persistent state"; thesis 3.8).
//!
//! Writes reach the disk in order, with a delay. So the disk holds some past in-memory state, no older than
//! the last state that was reported durable or that the node relied on. A crash may interrupt a write, so
//! each entry counts as a separate change.

use super::state::{Log, contains, last};
use raftwerk_core::{HardState, Index, LogId, Term};

/// One change of the log in memory.
#[derive(Clone, Debug, Hash)]
enum Change {
    Append(Term),
    TruncateTo(Index),
    /// Replaces the log with `log`, which matches the old log up to the index `unchanged_up_to`.
    Replace {
        log: Log,
        unchanged_up_to: Index,
    },
}

/// Everything that a node's disk could hold after a crash.
///
/// Writes reach the disk in order, but late. So the log on disk is `base` with any prefix of `changes`
/// applied, and the term and vote (the hard state) are any one of `hard_states`.
#[derive(Clone, Debug, Hash)]
pub(super) struct Disk {
    /// The oldest log that may be there.
    base: Log,
    /// The later changes to the log, oldest first. Each is paired with the position in `hard_states` of
    /// the term and vote that the node had when it made the change.
    changes: Vec<(Change, usize)>,
    /// The possible terms and votes, oldest first.
    hard_states: Vec<HardState>,
}

impl Disk {
    /// A disk with exactly this content.
    pub fn holding(log: Log, hard_state: HardState) -> Disk {
        Disk {
            base: log,
            changes: Vec::new(),
            hard_states: vec![hard_state],
        }
    }

    /// Records an append in memory.
    pub fn append(&mut self, term: Term) {
        self.changes
            .push((Change::Append(term), self.newest_hard_state_position()));
    }

    /// Records a truncation in memory.
    pub fn truncate(&mut self, length: Index) {
        self.changes.push((
            Change::TruncateTo(length),
            self.newest_hard_state_position(),
        ));
    }

    /// Records that a snapshot has replaced the log. `log` holds the entries that the snapshot covers.
    pub fn replace(&mut self, log: Log, unchanged_up_to: Index) {
        let change = Change::Replace {
            log,
            unchanged_up_to,
        };
        self.changes
            .push((change, self.newest_hard_state_position()));
    }

    /// Records a change of term or vote.
    pub fn set_hard_state(&mut self, hard_state: HardState) {
        if self.hard_states.last() != Some(&hard_state) {
            self.hard_states.push(hard_state);
        }
    }

    /// The position of the newest hard state in `hard_states`.
    fn newest_hard_state_position(&self) -> usize {
        self.hard_states.len() - 1
    }

    /// Applies `renamed` to each possible hard state, to change the node ID in its vote.
    pub fn rename_votes(&mut self, renamed: impl Fn(HardState) -> HardState) {
        self.hard_states
            .iter_mut()
            .for_each(|hard_state| *hard_state = renamed(*hard_state));
    }

    /// Records that the newest term and vote are on disk, because a sent message depended on them.
    pub fn relied_on_hard_state(&mut self) {
        self.discard_hard_states(self.newest_hard_state_position());
    }

    /// Discards the `count` oldest hard states (terms and votes), which can no longer be on disk.
    fn discard_hard_states(&mut self, count: usize) {
        self.hard_states.drain(..count);
        // Each change refers to its hard state by position, and all positions have shifted.
        for (_, position) in &mut self.changes {
            *position = position.saturating_sub(count);
        }
    }

    /// Records that the log is durable up to this index.
    ///
    /// Writes reach the disk in order. So the last change at or below that index is on disk, and so are
    /// all earlier changes. They become part of `base`, the oldest log that a restart may find.
    pub fn persisted(&mut self, durable: Index) {
        let mut length = self.base.len() as u64;
        let mut last_durable_change = None;
        for (position, (change, hard_state_position)) in self.changes.iter().enumerate() {
            let length_before = length;
            length = match change {
                Change::Append(_) => length + 1,
                Change::TruncateTo(to) => to.0.min(length),
                Change::Replace { log, .. } => log.len() as u64,
            };
            let first_changed_index = match change {
                Change::Append(_) => length_before + 1,
                Change::TruncateTo(to) => to.0 + 1,
                Change::Replace {
                    unchanged_up_to, ..
                } => unchanged_up_to.0 + 1,
            };
            if first_changed_index <= durable.0 {
                last_durable_change = Some((position, *hard_state_position));
            }
        }
        if let Some((position, hard_state_position)) = last_durable_change {
            for (change, _) in self.changes.drain(..=position) {
                apply(&mut self.base, change);
            }
            // The term and vote at the time of that change are on disk too.
            self.discard_hard_states(hard_state_position);
        }
    }

    /// The newest possible log that ends with this entry, if any.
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

    /// The newest possible log that contains this entry, truncated after it.
    pub fn log_cut_to(&self, id: LogId) -> Option<Log> {
        let mut log = self.base.clone();
        let cut = |log: &Log| contains(log, id).then(|| log[..id.index.0 as usize].to_vec());
        let mut found = cut(&log);
        for (change, _) in &self.changes {
            apply(&mut log, change.clone());
            found = cut(&log).or(found);
        }
        found
    }

    /// Whether the disk can hold this term and vote.
    pub fn may_hold(&self, hard_state: HardState) -> bool {
        self.hard_states.contains(&hard_state)
    }

    /// All possible hard states, for error messages.
    pub fn hard_states(&self) -> &[HardState] {
        &self.hard_states
    }
}

fn apply(log: &mut Log, change: Change) {
    match change {
        Change::Append(term) => log.push(term),
        Change::TruncateTo(length) => log.truncate(length.0 as usize),
        Change::Replace { log: new_log, .. } => *log = new_log,
    }
}
