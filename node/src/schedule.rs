//! Schedules snapshots so that the members do not take theirs at the same time.
//!
//! A snapshot is due after the same number of entries on every node, and clients would have to wait
//! while all nodes write one at once. So the log is divided into slices that belong to the members
//! in turn, and each member starts its snapshot at the beginning of one of its own slices. That
//! delays a snapshot by at most half the number of entries between two snapshots.

use raftwerk_core::{Index, Span, Time, View};

/// After this time without a write, a snapshot disturbs no client. Each member waits this much
/// longer than the one before it, since clients that pause together also resume together.
const QUIET: Span = Span::millis(1_000);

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
