//! The ids that nodes of this cluster ever had. No new node may get one of them.
//!
//! A new node with an old id would count for votes and entries that it never promised to keep. The
//! log does not contain all ids, since it is trimmed. So every node records the members that it
//! sees committed, and the leader copies them to the settings, so that snapshots include them. Older
//! leaders do not, so a node that may have missed some also asks the others.

use serde::{Deserialize, Serialize};

/// How many ranges are kept. Each takes some 50 bytes, so the file stays short enough to be read
/// again.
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

    /// Whether a node ever had this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        let mut ranges = self.0.iter();
        ranges.any(|[first, last]| (*first..=*last).contains(&id))
    }

    /// Adds ranges; returns whether that changed anything. If there are too many ranges, the lowest
    /// are merged. The ids between them are then never used, which does no harm.
    pub fn add(&mut self, ranges: impl IntoIterator<Item = [u64; 2]>) -> bool {
        let mut all = self.0.clone();
        all.extend(ranges.into_iter().filter(|[first, last]| first <= last));
        all.sort_unstable();
        let mut apart: Vec<[u64; 2]> = Vec::new();
        for [first, last] in all {
            match apart.last_mut() {
                Some([_, end]) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => apart.push([first, last]),
            }
        }
        let excess = apart.len().saturating_sub(MAX_RANGES);
        if let Some([first, _]) = apart.first().copied() {
            apart.drain(..excess);
            apart[0][0] = first;
        }
        let news = apart != self.0;
        self.0 = apart;
        news
    }

    /// The id for a node without `--id`: the lowest that is unused and above `last_reserved`. People
    /// may have chosen ids too, so it is none of the `known` nodes either.
    #[must_use]
    pub(crate) fn next_free(mut self, known: impl Iterator<Item = u64>, last_reserved: u64) -> u64 {
        self.add(known.map(|id| [id, id]).chain([[0, last_reserved]]));
        self.0[0][1].saturating_add(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_kept_as_ranges() {
        let mut used = UsedIds::default();
        assert!(used.add([[3, 3], [1, 1], [7, 9]]) && !used.add([[8, 8], [5, 4]]));
        assert_eq!(used.0, [[1, 1], [3, 3], [7, 9]]);
        assert!(used.add([[2, 2]]) && used.add([[u64::MAX, u64::MAX]]));
        assert_eq!(used.0, [[1, 3], [7, 9], [u64::MAX, u64::MAX]]);
        assert!(used.contains(2) && used.contains(9) && !used.contains(4));
    }

    #[test]
    fn the_next_id_is_neither_used_nor_known_nor_reserved() {
        let next = |known: &[u64], last| {
            UsedIds(vec![[1, 3], [6, 6]]).next_free(known.iter().copied(), last)
        };
        assert_eq!([next(&[], 0), next(&[4], 0), next(&[5], 4)], [4, 5, 7]);
    }

    /// However the ids were chosen, the file can be read at the next start.
    #[test]
    fn no_used_id_is_forgotten_when_there_are_too_many_ranges() {
        let base = (1 << 53) - 4_000;
        let ids = (base..base + 4_000).step_by(2);
        let mut used = UsedIds::default();
        assert!(used.add(ids.clone().map(|id| [id, id])));
        assert_eq!(used.0.len(), MAX_RANGES);
        assert!(ids.clone().all(|id| used.contains(id)));
        assert!(!used.contains(base + 3_997) && !used.contains(base - 1));
    }
}
