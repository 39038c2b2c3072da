//! The persistent Raft state of one group.

use raftwerk_core::{Entry, HardState, Index, LogId, Suspicion};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{Change, GroupState, Replica};
use std::collections::BTreeMap;

/// The ID of the `main` group, which every node has.
pub const MAIN: GroupId = GroupId(0);

/// Group states by group ID. Always contains [`MAIN`].
pub type Groups = BTreeMap<GroupId, State>;

/// A group's term, vote and uncompacted log entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// This node's replica of the group.
    pub replica: Replica,
    /// Term and vote.
    pub hard_state: HardState,
    /// The last index that a snapshot covers. `entries` starts after it.
    pub base: Index,
    /// The log entries, without gaps.
    pub entries: Vec<Entry>,
    /// The last entry of the most recently installed snapshot. That snapshot is active even if its
    /// file still has its `.staged` name.
    pub installed: Option<LogId>,
    /// Entries that may have been acknowledged, but were lost to corruption and are not recovered
    /// yet.
    pub suspicion: Option<Suspicion>,
}

impl State {
    /// Last index of the log.
    #[must_use]
    pub fn last_index(&self) -> Index {
        let last = self.entries.last();
        last.map_or(self.base, |entry| entry.id.index)
    }

    /// Removes the entries up to `last`, which a snapshot covers.
    pub fn compact_to(&mut self, last: Index) {
        let kept = self.entries.iter().position(|entry| entry.id.index > last);
        self.entries.drain(..kept.unwrap_or(self.entries.len()));
        self.base = self.base.max(last);
    }

    /// Creates a state with no entries from a segment header's summary of the group.
    pub(super) fn from_head(head: &GroupState) -> State {
        State {
            replica: head.replica,
            hard_state: head.hard_state,
            base: head.end,
            entries: Vec::new(),
            installed: head.installed,
            suspicion: head.suspicion,
        }
    }

    /// Summarizes this state. `record` is the number of the last record that changed it.
    pub(super) fn head(&self, group: GroupId, record: u64) -> GroupState {
        GroupState {
            group,
            replica: self.replica,
            hard_state: self.hard_state,
            end: self.last_index(),
            installed: self.installed,
            suspicion: self.suspicion,
            record,
        }
    }

    /// Returns the range of entries that were lost to corruption, widened to include `from..=to`.
    /// `to` is `None` if the log's former end is unknown.
    pub(crate) fn suspicion_of(&self, mut from: Index, mut to: Option<Index>) -> Suspicion {
        if let Some(earlier) = self.suspicion {
            from = from.min(earlier.from);
            to = to.zip(earlier.to).map(|(new, old)| new.max(old));
        }
        // `to` precedes `from` if a lost record had truncated the log, for example if entries up to
        // 9 are readable but the log really ended at 7. The range must not be empty, so it becomes
        // `7..=7`. It never starts before index 1.
        from = from.min(to.unwrap_or(from)).max(Index(1));
        Suspicion {
            from,
            to: to.map(|to| to.max(from)),
            since: self.hard_state.term,
        }
    }

    /// Replays a copy of old entries, which was written so that their original segment could be
    /// deleted. Prepends those that the log lacks, and returns their number. Returns `None` if they
    /// do not connect to the log.
    ///
    /// For example, the log has entries 6 to 9, so `self.base` is 5. A copy of entries 3 to 7 adds
    /// 3 to 5, and `self.base` becomes 2.
    pub(super) fn prepend(&mut self, mut copy: Vec<Entry>) -> Option<usize> {
        let new_base = Index(copy.first()?.id.index.0.checked_sub(1)?);
        if copy.last()?.id.index < self.base {
            return None;
        }
        // The log already has the entries after `self.base`.
        copy.retain(|entry| entry.id.index <= self.base);
        // Indexes must be consecutive and terms must not decrease, up to the first existing entry.
        let joined = || {
            copy.iter()
                .chain(self.entries.first())
                .map(|entry| entry.id)
        };
        let follows = |(previous, next): (LogId, LogId)| {
            previous.index.following() == Some(next.index) && previous.term <= next.term
        };
        let Some(last) = copy.last() else {
            return Some(0);
        };
        let connects = copy[0].id.index == new_base.next() && last.id.index == self.base;
        if !connects || !joined().zip(joined().skip(1)).all(follows) {
            return None;
        }
        let count = copy.len();
        self.entries.splice(..0, copy);
        self.base = new_base;
        Some(count)
    }

    /// Applies a change. Returns false if it contradicts the current state, which means corruption.
    pub(crate) fn replay(&mut self, change: Change) -> bool {
        if let Some(hard_state) = change.hard_state {
            if hard_state.term < self.hard_state.term {
                return false;
            }
            self.hard_state = hard_state;
        }
        // A snapshot that ends with `last` was installed, and replaces the whole log.
        if let Some(last) = change.after {
            self.entries.clear();
            self.base = last.index;
            self.installed = Some(last);
        }
        if let Some(cut) = change.cut_from
            && !self.truncate_from(cut)
        {
            return false;
        }
        for entry in change.append {
            let term = self.entries.last().map(|last| last.id.term);
            let follows = self.last_index().following() == Some(entry.id.index);
            if !follows || entry.id.term < term.unwrap_or_default() {
                return false;
            }
            self.entries.push(entry);
        }
        true
    }

    /// Removes the entries from index `from` on. That index may precede `base`, if the truncation
    /// was written before older segments were deleted.
    fn truncate_from(&mut self, from: Index) -> bool {
        let Some(last) = from.0.checked_sub(1).map(Index) else {
            return false;
        };
        if last > self.last_index() {
            return false;
        }
        self.base = self.base.min(last);
        let keep = usize::try_from(last.0 - self.base.0).expect("at most the number of entries");
        self.entries.truncate(keep);
        true
    }
}

/// The log's last index after this change, or `None` if the change does not affect it.
pub(crate) fn end_after(change: &Change) -> Option<Index> {
    let last = change.append.last().map(|entry| entry.id.index);
    let cut = change.cut_from.map(|cut| Index(cut.0.saturating_sub(1)));
    last.or(cut).or(change.after.map(|last| last.index))
}
