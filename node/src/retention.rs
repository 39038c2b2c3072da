//! Decides when the leader compacts the history: when it is older than its time, or larger than its
//! bound of memory. That bound falls as the keys come near a ceiling, which they share with the history.
//!
//! The store has no clock, so each member notes on its own clock which revision its store had when.
//! A new leader therefore goes on where the last one stopped. A member that has just started counts
//! all that it holds as new, so history may be kept longer than its time, but never shorter unless
//! memory forces that.

use raftwerk_core::{Span, Time};
use raftwerk_kv::{COMPACTION_STEP, MAX_KEPT_BYTES, Store};
use std::collections::VecDeque;

/// A member notes its revision this often in [`Retention::time`]. So history is kept longer by at
/// most two such parts, and time causes no more compactions than this.
const MARKS: u64 = 60;

/// A compaction for memory frees up to this part of the bound more, so that not every write causes one.
const HEADROOM: u64 = 16;

/// The history may always use one part in this many of the ceiling, up to [`MAX_KEPT_BYTES`], so that
/// clients of a nearly full store can still list and then watch.
const RESERVE: u64 = 32;

/// How much history a group keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// A revision can be read for this long after the next one was made; `None`: for any time.
    pub time: Option<Span>,
    /// The bound of [`Store::history_bytes`], which has precedence.
    pub bytes: u64,
    /// The size that keys and history must not reach together, such as a quota or the limit of a
    /// snapshot. The history shrinks to fit, down to a small reserve.
    pub ceiling: u64,
}

impl Retention {
    /// The bound of the history beside keys of this size. It gets only half of the room: writes go
    /// on until a compaction is applied, and a snapshot has a removed key twice.
    fn bound(self, present_bytes: u64) -> u64 {
        let room = self.ceiling.saturating_sub(present_bytes);
        let reserve = MAX_KEPT_BYTES.min(self.ceiling / RESERVE);
        self.bytes.min((room / 2).max(reserve))
    }
}

impl Default for Retention {
    /// Kubernetes counts on five minutes, and by itself compacts what is older than five to ten.
    fn default() -> Retention {
        Retention {
            time: Some(Span::millis(600_000)),
            bytes: 512 << 20,
            ceiling: u64::MAX,
        }
    }
}

/// Why the leader compacts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionCause {
    /// The revisions have been kept for their time.
    Time,
    /// The history is above its bound, so revisions go before their time.
    Memory,
}

/// What one member knows about the age of its history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Compactor {
    /// Times, and the revision that the store had then; oldest first.
    marks: VecDeque<(Time, u64)>,
    /// The store had this revision a whole [`Retention::time`] ago.
    expired: u64,
    /// Steps in a row that have not brought the history below its bound.
    behind: usize,
}

impl Compactor {
    /// Notes the revision of the store. Every member calls this in each turn.
    pub fn note(&mut self, retention: Retention, now: Time, revision: u64) {
        let Some(time) = retention.time else {
            return;
        };
        while let Some((_, old)) = self.marks.pop_front_if(|(at, _)| now.since(*at) >= time) {
            self.expired = old;
        }
        let is_due = match self.marks.back() {
            Some((at, last)) => revision > *last && now.since(*at).0 > time.0 / MARKS,
            None => revision > self.expired,
        };
        if is_due {
            self.marks.push_back((now, revision));
        }
    }

    /// The revision at which the leader has to compact next. Ask again when that is applied.
    pub fn next(&mut self, retention: Retention, store: &Store) -> Option<(u64, CompactionCause)> {
        // Older members must see no entry that they would not have proposed themselves.
        if store.compacts_itself() {
            return None;
        }
        let (oldest, bytes) = (store.oldest_revision(), store.history_bytes());
        let bound = retention.bound(store.present_bytes());
        // Steps grow while they do not suffice, so that no rate of writes can outrun them.
        self.behind = if bytes > bound { self.behind + 1 } else { 0 };
        let changes = COMPACTION_STEP.saturating_mul(self.behind.max(1));
        let (until, bytes, cause) = if self.expired > oldest.max(1) {
            (self.expired, u64::MAX, CompactionCause::Time)
        } else if bytes > bound {
            let excess = bytes - bound + bound / HEADROOM;
            // Clients recover from a full quota by deleting keys and compacting at that revision,
            // which fails if it is already compacted. Leave it to them while memory allows.
            let spares_newest = bytes <= retention.bytes.min(MAX_KEPT_BYTES);
            let until = store.revision() - u64::from(spares_newest);
            (until.max(oldest), excess, CompactionCause::Memory)
        } else {
            return None;
        };
        let revision = store.compaction_step(oldest..until, bytes, changes);
        if revision <= oldest {
            self.behind = 0;
        }
        (revision > oldest).then_some((revision, cause))
    }

    /// The core has refused the last step, so it says nothing about the size of the next.
    pub fn refused(&mut self) {
        self.behind = self.behind.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests;
