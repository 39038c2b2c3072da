//! Decides when the leader compacts the history: by age, or when it exceeds its memory limit. That
//! limit shrinks as the keys approach a ceiling that they share with the history. A small history is
//! kept regardless of its age.
//!
//! The store has no clock, so every member samples its revision over time, and a new leader
//! continues where the old one stopped. A restarted member treats all history as new. History may
//! therefore be kept longer than configured, but shorter only for lack of memory.

use raftwerk_core::{Span, Time};
use raftwerk_kv::{COMPACTION_STEP, MAX_KEPT_BYTES, Store, history_allowance};
use std::collections::VecDeque;

/// Revision samples per [`Retention::time`]. History is kept at most two sample intervals too long,
/// and age causes at most this many compactions per period.
const SAMPLES_PER_PERIOD: u64 = 60;

/// A compaction for size frees an extra 1/16 of the limit, so that not every write triggers one.
const EXTRA_FREED_DIVISOR: u64 = 16;

/// Expired history may use 1/8 of the free space, so that it never causes a shortage.
const FREE_BYTES_PER_SPARED_BYTE: u64 = 8;

/// How much history a group keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// How long a superseded revision stays readable, or `None` for no limit.
    pub time: Option<Span>,
    /// This much history outlives `time`, unless space is short. A node's replicas share it.
    pub spared_bytes: u64,
    /// The limit on [`Store::history_bytes`]. It takes precedence over `time`.
    pub bytes: u64,
    /// The size that keys and history must not reach together, such as a quota or the limit of a
    /// snapshot. The history shrinks to fit, down to a small minimum.
    pub ceiling: u64,
}

impl Retention {
    /// The history limit, given the size of the current keys.
    fn history_limit(self, key_bytes: u64) -> u64 {
        let free = self.ceiling.saturating_sub(key_bytes);
        self.bytes.min(history_allowance(self.ceiling, free))
    }

    /// Limits the expired history to what `free` bytes of memory, disk or quota allow.
    pub(crate) fn spare_within(&mut self, free: u64) {
        self.spared_bytes = self.spared_bytes.min(free / FREE_BYTES_PER_SPARED_BYTE);
    }
}

impl Default for Retention {
    /// Kubernetes relies on five minutes of history, and itself compacts after five to ten.
    fn default() -> Retention {
        Retention {
            time: Some(Span::millis(600_000)),
            spared_bytes: 16 << 20,
            bytes: 512 << 20,
            ceiling: u64::MAX,
        }
    }
}

/// Why the leader compacts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionCause {
    /// The revisions are older than the retention time.
    Time,
    /// The history exceeds its memory limit.
    Memory,
}

/// Tracks the age of one member's history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Compactor {
    /// The store's revision at past times, oldest first.
    samples: VecDeque<(Time, u64)>,
    /// The store's revision one [`Retention::time`] ago.
    expired_revision: u64,
    /// The number of consecutive compactions that began with the history above its limit.
    steps_behind: usize,
}

impl Compactor {
    /// Samples the store's revision, to learn later which revisions are older than the retention
    /// time. Every member calls this in each loop iteration, because any of them may become leader.
    pub fn observe(&mut self, retention: Retention, now: Time, revision: u64) {
        let Some(retention_time) = retention.time else {
            return;
        };
        while let Some((_, revision_then)) = self
            .samples
            .pop_front_if(|(at, _)| now.since(*at) >= retention_time)
        {
            self.expired_revision = revision_then;
        }
        let sample_interval = Span(retention_time.0 / SAMPLES_PER_PERIOD);
        let is_due = match self.samples.back() {
            Some((at, sampled_revision)) => {
                revision > *sampled_revision && now.since(*at) > sample_interval
            }
            None => revision > self.expired_revision,
        };
        if is_due {
            self.samples.push_back((now, revision));
        }
    }

    /// The revision at which the leader should compact next, if any. One compaction (a step)
    /// discards only a bounded number of changes, so call this again once it is applied.
    pub fn next(
        &mut self,
        mut retention: Retention,
        store: &Store,
    ) -> Option<(u64, CompactionCause)> {
        // Until its format is raised, an old store enforces its own fixed limits.
        if store.compacts_itself() {
            return None;
        }
        let oldest = store.oldest_revision();
        let history_bytes = store.history_bytes();
        let history_limit = retention.history_limit(store.live_bytes());
        // Steps grow while the history stays too large, so that writes cannot outrun compaction.
        self.steps_behind = if history_bytes > history_limit {
            self.steps_behind + 1
        } else {
            0
        };
        let max_changes = COMPACTION_STEP.saturating_mul(self.steps_behind.max(1));
        retention.spare_within(retention.ceiling.saturating_sub(store.live_bytes()));
        let unspared = match retention.spared_bytes {
            0 => Some(u64::MAX),
            spared => excess(history_bytes, spared),
        };
        // Compact by age if any revision has expired, and otherwise just enough to fit in memory.
        // Revision 1 is the empty store, which has no history to discard.
        let (max_revision, bytes_to_free, cause) = if self.expired_revision > oldest.max(1)
            && let Some(unspared) = unspared
        {
            (self.expired_revision, unspared, CompactionCause::Time)
        } else {
            let excess = excess(history_bytes, history_limit)?;
            // A client recovers from a full quota by deleting keys and then compacting at the
            // newest revision. That request fails if the revision is already compacted, so stop one
            // revision earlier while memory allows.
            let keeps_newest = history_bytes <= retention.bytes.min(MAX_KEPT_BYTES);
            let max_revision = if keeps_newest {
                store.revision() - 1
            } else {
                store.revision()
            };
            (max_revision.max(oldest), excess, CompactionCause::Memory)
        };
        let revision = store.compaction_step(oldest..max_revision, bytes_to_free, max_changes);
        // Nothing can be compacted, so larger steps would not help.
        if revision <= oldest {
            self.steps_behind = 0;
        }
        (revision > oldest).then_some((revision, cause))
    }

    /// Call if Raft rejected the proposed compaction, so that it does not enlarge the next step.
    pub fn on_rejected(&mut self) {
        self.steps_behind = self.steps_behind.saturating_sub(1);
    }
}

/// The bytes to free if the history exceeds `limit`.
fn excess(history_bytes: u64, limit: u64) -> Option<u64> {
    (history_bytes > limit).then(|| history_bytes - limit + limit / EXTRA_FREED_DIVISOR)
}

#[cfg(test)]
mod tests;
