//! What the log holds for one group.

use raftwerk_core::{Entry, HardState, Index, LogId, Suspicion};
use raftwerk_wire::record::{Change, Head, Replica};
use std::collections::BTreeMap;

/// The number of the group that every node has.
pub const MAIN: u32 = 0;

/// The states of groups by their numbers, always with [`MAIN`].
pub type Groups = BTreeMap<u32, State>;

/// The log of one group: term and vote, and all entries that are still in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The replica that it belongs to.
    pub replica: Replica,
    /// Term and vote.
    pub hard_state: HardState,
    /// The entries begin after this index; a snapshot covers those up to here.
    pub base: Index,
    /// Entries.
    pub entries: Vec<Entry>,
    /// Last entry of the snapshot that was installed last. That snapshot is in force,
    /// even if its file still has the name under which it was received.
    pub installed: Option<LogId>,
    /// What it may have promised, has lost, and has not recovered yet (trap D3).
    pub suspicion: Option<Suspicion>,
}

impl State {
    /// Last index of the log.
    #[must_use]
    pub fn end(&self) -> Index {
        let last = self.entries.last();
        last.map_or(self.base, |entry| entry.id.index)
    }

    /// Removes the entries up to this one, because a snapshot covers them.
    pub fn forget_to(&mut self, last: Index) {
        let kept = self.entries.iter().position(|entry| entry.id.index > last);
        self.entries.drain(..kept.unwrap_or(self.entries.len()));
        self.base = self.base.max(last);
    }

    /// The state without entries that stands at a head.
    pub(super) fn at(head: &Head) -> State {
        State {
            replica: head.replica,
            hard_state: head.hard_state,
            base: head.end,
            entries: Vec::new(),
            installed: head.installed,
            suspicion: head.suspicion,
        }
    }

    /// Where it stands, given its group and the last record that changed it.
    pub(super) fn head(&self, group: u32, record: u64) -> Head {
        Head {
            group,
            replica: self.replica,
            hard_state: self.hard_state,
            end: self.end(),
            installed: self.installed,
            suspicion: self.suspicion,
            record,
        }
    }

    /// Its suspicion after it has also lost these entries; `to` may be unknown.
    pub(crate) fn suspicion_of(&self, mut from: Index, mut to: Option<Index>) -> Suspicion {
        if let Some(earlier) = self.suspicion {
            from = from.min(earlier.from);
            to = to.zip(earlier.to).map(|(new, old)| new.max(old));
        }
        // Entries that a lost record had cut are still here, so the log ended earlier.
        from = from.min(to.unwrap_or(from)).max(Index(1));
        Suspicion {
            from,
            to: to.map(|to| to.max(from)),
            since: self.hard_state.term,
        }
    }

    /// Replays a copy: adds the entries that are missing at the beginning, because their file is
    /// gone. Returns how many; `None` if they do not fit.
    pub(super) fn prepend(&mut self, mut copy: Vec<Entry>) -> Option<usize> {
        let base = Index(copy.first()?.id.index.0.checked_sub(1)?);
        if copy.last()?.id.index < self.base {
            return None;
        }
        copy.retain(|entry| entry.id.index <= self.base);
        let joined = || {
            copy.iter()
                .chain(self.entries.first())
                .map(|entry| entry.id)
        };
        let follows = |(one, next): (LogId, LogId)| {
            one.index.following() == Some(next.index) && one.term <= next.term
        };
        let Some(last) = copy.last() else {
            return Some(0);
        };
        let is_whole = copy[0].id.index == base.next() && last.id.index == self.base;
        if !is_whole || !joined().zip(joined().skip(1)).all(follows) {
            return None;
        }
        let count = copy.len();
        self.entries.splice(..0, copy);
        self.base = base;
        Some(count)
    }

    /// Replays one record; `false` if it contradicts the ones before it, which undamaged records
    /// never do.
    pub(crate) fn replay(&mut self, change: Change) -> bool {
        if let Some(hard_state) = change.hard_state {
            if hard_state.term < self.hard_state.term {
                return false;
            }
            self.hard_state = hard_state;
        }
        if let Some(last) = change.after {
            self.entries.clear();
            (self.base, self.installed) = (last.index, Some(last));
        }
        if let Some(cut) = change.cut_from
            && !self.cut(cut)
        {
            return false;
        }
        for entry in change.append {
            let term = self.entries.last().map(|last| last.id.term);
            let follows = self.end().following() == Some(entry.id.index);
            if !follows || entry.id.term < term.unwrap_or_default() {
                return false;
            }
            self.entries.push(entry);
        }
        true
    }

    /// Removes an entry and all after it. The entry may lie before the first file that is left, if
    /// it was cut when earlier files still existed.
    fn cut(&mut self, from: Index) -> bool {
        let Some(last) = from.0.checked_sub(1).map(Index) else {
            return false;
        };
        if last > self.end() {
            return false;
        }
        self.base = self.base.min(last);
        let keep = usize::try_from(last.0 - self.base.0).expect("no more than there are");
        self.entries.truncate(keep);
        true
    }
}

/// The last index of a log after a change; `None` if the change leaves it where it was.
pub(crate) fn end_after(change: &Change) -> Option<Index> {
    let last = change.append.last().map(|entry| entry.id.index);
    let cut = change.cut_from.map(|cut| Index(cut.0.saturating_sub(1)));
    last.or(cut).or(change.after.map(|last| last.index))
}
