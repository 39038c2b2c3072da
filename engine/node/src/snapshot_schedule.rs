//! Snapshot scheduling: larger stores snapshot less often, and members take turns.
//!
//! A snapshot's cost is proportional to the store. To keep the cost per write constant, the log
//! must first grow in proportion to the store (thesis 5.1.2).
//!
//! A snapshot becomes due at the same index on every member, and clients would stall if all wrote
//! one at once. The log is therefore divided into slices that are assigned round-robin, and each
//! member waits for the start of its own slice. That delays a snapshot by at most half the snapshot
//! interval.

use raftwerk_core::{Index, Span, Time, View};

/// After this long without a write, a snapshot disturbs nobody. Each member waits this much longer
/// than the previous one, because clients that pause together also resume together.
const IDLE_DELAY: Span = Span::millis(1_000);

/// Up to this store size, the core's limits alone trigger snapshots.
const SMALL_STORE_BYTES: u64 = 64 << 20;

/// Beyond that, the log may grow by one byte per this many store bytes. A longer log would save
/// disk writes, but every restart replays it.
const STORE_BYTES_PER_LOG_BYTE: u64 = 4;

/// A snapshot is never postponed beyond this log size.
const MAX_LOG_BYTES: u64 = 1 << 30;

/// Whether the log has grown enough to justify snapshotting a store of this size.
pub(crate) fn is_log_large_enough(log_bytes: u64, store_bytes: u64) -> bool {
    log_bytes >= min_log_bytes(store_bytes)
}

/// The log stays in memory up to this size, so that a new member can start from the last snapshot.
/// A longer log costs more memory, and saves that member less time.
pub(crate) fn catch_up_log_bytes(store_bytes: u64) -> u64 {
    min_log_bytes(store_bytes) / 2
}

fn min_log_bytes(store_bytes: u64) -> u64 {
    let share = store_bytes.saturating_sub(SMALL_STORE_BYTES) / STORE_BYTES_PER_LOG_BYTE;
    share.min(MAX_LOG_BYTES)
}

/// When to take a snapshot that is due.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotSchedule {
    /// Snapshot at this index.
    at_index: u64,
    /// Or after this long without a write.
    idle_delay: Span,
    /// The last applied index, and since when it has not changed.
    idle_since: Option<(Index, Time)>,
}

impl SnapshotSchedule {
    /// Schedules a requested snapshot that must cover `at_least`.
    pub fn new(view: View, at_least: Index) -> SnapshotSchedule {
        let last_snapshot_index = view.snapshot().map_or(0, |meta| meta.last.index.0);
        let limit = view.config().limits.snapshot_entries;
        // The number of entries between two snapshots.
        let entries = (at_least.0 - last_snapshot_index).min(limit);
        let members = view.membership().map(|membership| membership.members.all());
        let members = members.unwrap_or_default();
        let position = members.iter().position(|member| *member == view.id());
        // Each member waits for its own slice of the log, by its position in the membership.
        let at_index = position
            .filter(|_| members.len() > 1)
            .map_or(at_least.0, |position| {
                staggered_index(at_least.0, entries, position as u64, members.len() as u64)
            });
        // Members also wait for different idle times, so that an idle cluster staggers its
        // snapshots too.
        let rank = position.unwrap_or_default() as u64;
        SnapshotSchedule {
            at_index,
            idle_delay: Span(IDLE_DELAY.0 * (rank + 1)),
            idle_since: None,
        }
    }

    /// Whether to take the snapshot now.
    pub fn is_due(&mut self, applied: Index, now: Time) -> bool {
        // A newly applied entry restarts the idle time.
        self.idle_since.take_if(|(index, _)| *index != applied);
        let (_, since) = *self.idle_since.get_or_insert((applied, now));
        applied.0 >= self.at_index || now.since(since) >= self.idle_delay
    }
}

/// The log index at which the member at `position` takes a snapshot that is due at index `due`:
/// the start of that member's next slice, or `due` itself if it is in the first quarter of one.
/// `entries` is the snapshot interval.
///
/// For example, with 3 members and an interval of 100, a slice has 16 entries. The slices of the
/// member at position 1 start at 16, 64, 112 and so on, so a snapshot due at 100 is taken at 112.
fn staggered_index(due: u64, entries: u64, position: u64, members: u64) -> u64 {
    let max_slice = (entries / (2 * members)).max(1);
    // Rounding to a power of two makes members agree although their intervals differ slightly.
    let slice = 1 << max_slice.ilog2();
    // The log is divided into cycles with one slice per member. `offset` is the distance from the
    // latest start of this member's slice to `due`.
    let cycle = slice * members;
    let offset = (due + cycle - slice * position) % cycle;
    if offset <= slice / 4 {
        return due;
    }
    due + cycle - offset
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_grows_with_the_store_up_to_a_bound() {
        // Each case has a store size and the smallest log that justifies a snapshot, both in bytes.
        // That is a quarter of what the store has above 64 MiB, but at most 1 GiB.
        for (store, log) in [
            (65 << 20, 1 << 18),
            (2_112 << 20, 512 << 20),
            (8 << 30, 1 << 30),
        ] {
            assert!(is_log_large_enough(log, store) && !is_log_large_enough(log - 1, store));
        }
        assert!(is_log_large_enough(0, 64 << 20));
    }

    #[test]
    fn no_two_members_take_their_snapshots_at_the_same_time() {
        for (members, entries) in [
            (2, 100_000),
            (3, 100_000),
            (3, 2_000),
            (5, 70_001),
            (9, 999),
        ] {
            // Collect the log indexes of 40 snapshots per member. No two may be close together.
            let mut taken = Vec::new();
            for position in 0..members {
                let mut last = 0;
                for _ in 0..40 {
                    let at = staggered_index(last + entries, entries, position, members);
                    assert!(at - last <= entries + entries / 2);
                    taken.push(at);
                    last = at;
                }
            }
            taken.sort_unstable();
            let gap = taken.array_windows().map(|[one, next]| next - one).min();
            // After rounding, a member's slice of the log has about `entries / (4 * members)`
            // entries or more. Snapshots are taken in the first quarter of a slice, so they are
            // more than half a slice apart.
            let min_gap = entries / (8 * members);
            assert!(gap >= Some(min_gap), "{members} members: {gap:?} entries");
        }
    }
}
