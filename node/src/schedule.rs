//! Schedules snapshots: the larger the store, the rarer, and not on all members at the same time.
//!
//! A snapshot costs as much as the store is large. So that a write does not pay more in a large
//! store, the log must first grow in proportion to the store (thesis 5.1.2).
//!
//! A snapshot is due after the same number of entries on every node, and clients would have to wait
//! while all nodes write one at once. So the log is divided into slices that belong to the members
//! in turn, and each member starts its snapshot at the beginning of one of its own slices. That
//! delays a snapshot by at most half the number of entries between two snapshots.

use raftwerk_core::{Index, Span, Time, View};

/// After this time without a write, a snapshot disturbs no client. Each member waits this much
/// longer than the one before it, since clients that pause together also resume together.
const QUIET: Span = Span::millis(1_000);

/// Up to this size of a store, the limits of the core alone say when a snapshot is due.
const SMALL_STORE_BYTES: u64 = 64 << 20;

/// The log may grow by one byte for this many further bytes of the store. A longer log would save
/// writes to the disk, but each restart loads and replays it.
const STORE_BYTES_PER_LOG_BYTE: u64 = 4;

/// No store puts its snapshot off beyond this size of the log.
const MAX_LOG_BYTES: u64 = 1 << 30;

/// Whether the log has grown enough since the last snapshot for one of a store of this size.
pub(crate) fn is_worth_it(log_bytes: u64, store_bytes: u64) -> bool {
    let share = store_bytes.saturating_sub(SMALL_STORE_BYTES) / STORE_BYTES_PER_LOG_BYTE;
    log_bytes >= share.min(MAX_LOG_BYTES)
}

/// When to take a snapshot that is due.
#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    /// At this entry.
    at: u64,
    /// Or after this time without a write.
    quiet: Span,
    /// The last applied index, and since when it has not changed.
    still: Option<(Index, Time)>,
}

impl Schedule {
    /// The core has asked for a snapshot that covers at least this index.
    pub fn new(view: View, at_least: Index) -> Schedule {
        let covered = view.snapshot().map_or(0, |meta| meta.last.index.0);
        let limit = view.config().limits.snapshot_entries;
        let entries = (at_least.0 - covered).min(limit);
        let members = view.membership().map(|now| now.members.all());
        let members = members.unwrap_or_default();
        let place = members.iter().position(|member| *member == view.id());
        let at = place
            .filter(|_| members.len() > 1)
            .map_or(at_least.0, |place| {
                begin(at_least.0, entries, place as u64, members.len() as u64)
            });
        let before = place.unwrap_or_default() as u64;
        Schedule {
            at,
            quiet: Span(QUIET.0 * (before + 1)),
            still: None,
        }
    }

    /// Whether to take the snapshot now.
    pub fn is_due(&mut self, applied: Index, now: Time) -> bool {
        self.still.take_if(|(index, _)| *index != applied);
        let (_, since) = *self.still.get_or_insert((applied, now));
        applied.0 >= self.at || now.since(since) >= self.quiet
    }
}

/// The entry at which the member at `place` takes its snapshot, if one is due every `entries`
/// entries.
fn begin(due: u64, entries: u64, place: u64, members: u64) -> u64 {
    let most = (entries / (2 * members)).max(1);
    // A power of two is the same for all, although their counts differ a little.
    let slice = 1 << most.ilog2();
    let round = slice * members;
    let late = (due + round - slice * place) % round;
    if late <= slice / 4 {
        return due;
    }
    due + round - late
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_grows_with_the_store_up_to_a_bound() {
        for (store, log) in [
            (65 << 20, 1 << 18),
            (2_112 << 20, 512 << 20),
            (8 << 30, 1 << 30),
        ] {
            assert!(is_worth_it(log, store) && !is_worth_it(log - 1, store));
        }
        assert!(is_worth_it(0, 64 << 20));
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
            let mut taken = Vec::new();
            for place in 0..members {
                let mut last = 0;
                for _ in 0..40 {
                    let at = begin(last + entries, entries, place, members);
                    assert!(at - last <= entries + entries / 2);
                    taken.push(at);
                    last = at;
                }
            }
            taken.sort_unstable();
            let apart = taken.windows(2).map(|two| two[1] - two[0]).min();
            let least = entries / (8 * members);
            assert!(apart >= Some(least), "{members} members: {apart:?} entries");
        }
    }
}
