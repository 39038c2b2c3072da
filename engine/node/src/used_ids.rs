//! The node IDs that this cluster has ever used. They are never reassigned.
//!
//! A new node with an old ID would be counted for votes and entries that it does not have. The log
//! is compacted and does not list all IDs, so every node records the members that it sees
//! committed, and the leader copies them into the settings, which snapshots include. Old data
//! directories may know IDs that the settings lack, so a node also queries its peers.

use serde::{Deserialize, Serialize};

/// The limit on ranges. At about 50 bytes each, the file stays within its read limit.
const MAX_RANGES: usize = 1_000;

/// Ids as inclusive ranges, in ascending order, with a gap between any two.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedIds(pub Vec<[u64; 2]>);

impl UsedIds {
    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a node ever had this ID.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        let mut ranges = self.0.iter();
        ranges.any(|[first, last]| (*first..=*last).contains(&id))
    }

    /// Adds inclusive ranges of IDs, and returns whether the set changed. If there are more than
    /// `MAX_RANGES`, the lowest ranges are merged. The IDs between them then count as used, which
    /// is harmless.
    pub fn add(&mut self, ranges: impl IntoIterator<Item = [u64; 2]>) -> bool {
        let mut all = self.0.clone();
        all.extend(ranges.into_iter().filter(|[first, last]| first <= last));
        all.sort_unstable();
        let mut merged: Vec<[u64; 2]> = Vec::new();
        for [first, last] in all {
            match merged.last_mut() {
                Some([_, end]) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => merged.push([first, last]),
            }
        }
        // Over the limit, the lowest remaining range grows down to cover the dropped ones.
        let excess = merged.len().saturating_sub(MAX_RANGES);
        if let Some([lowest_id, _]) = merged.first().copied() {
            merged.drain(..excess);
            let [first, _] = &mut merged[0];
            *first = lowest_id;
        }
        let changed = merged != self.0;
        self.0 = merged;
        changed
    }

    /// The lowest ID above `last_reserved` that is neither used nor `known`. Operators may have
    /// assigned IDs too.
    #[must_use]
    pub(crate) fn next_free(mut self, known: impl Iterator<Item = u64>, last_reserved: u64) -> u64 {
        self.add(known.map(|id| [id, id]).chain([[0, last_reserved]]));
        // The first range now starts at 0, so the ID after its end is the lowest free one.
        let [_, last] = self.0[0];
        last.saturating_add(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_kept_as_ranges() {
        let mut used = UsedIds::default();
        assert!(used.add([[3, 3], [1, 1], [7, 9]]));
        // 8 is already used, and the range from 5 to 4 is empty, so nothing changes.
        assert!(!used.add([[8, 8], [5, 4]]));
        assert_eq!(used.0, [[1, 1], [3, 3], [7, 9]]);
        assert!(used.add([[2, 2]]) && used.add([[u64::MAX, u64::MAX]]));
        assert_eq!(used.0, [[1, 3], [7, 9], [u64::MAX, u64::MAX]]);
        assert!(used.contains(2) && used.contains(9) && !used.contains(4));
    }

    #[test]
    fn the_next_id_is_neither_used_nor_known_nor_reserved() {
        for (known, last_reserved, expected) in [(None, 0, 4), (Some(4), 0, 5), (Some(5), 4, 7)] {
            let used = UsedIds(vec![[1, 3], [6, 6]]);
            assert_eq!(used.next_free(known.into_iter(), last_reserved), expected);
        }
    }

    /// Every second ID is used, which gives 2,000 ranges. Their number is capped, so that the
    /// stored list stays small enough to be read.
    #[test]
    fn no_used_id_is_forgotten_when_there_are_too_many_ranges() {
        let base = (1 << 53) - 4_000;
        let ids = (base..base + 4_000).step_by(2);
        let mut used = UsedIds::default();
        assert!(used.add(ids.clone().map(|id| [id, id])));
        assert_eq!(used.0.len(), MAX_RANGES);
        assert!(ids.clone().all(|id| used.contains(id)));
        // Only the lowest gaps were filled, so the highest gap and the IDs below `base` stay free.
        assert!(!used.contains(base + 3_997) && !used.contains(base - 1));
    }
}
