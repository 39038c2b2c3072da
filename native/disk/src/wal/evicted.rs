//! Tracks a group's entries that the WAL files must keep, although they are no longer in memory.

use raftwerk_core::Index;
use std::collections::VecDeque;

/// Consecutive chunks of evicted entries, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Evicted(VecDeque<Chunk>);

#[derive(Clone, Debug)]
struct Chunk {
    after: Index,
    last: Index,
    bytes: u64,
}

impl Evicted {
    pub fn push(&mut self, after: Index, last: Index, bytes: u64) {
        self.0.push_back(Chunk { after, last, bytes });
    }

    /// The index before the first evicted entry, if there is one.
    pub fn base(&self) -> Option<Index> {
        self.0.front().map(|chunk| chunk.after)
    }

    /// An upper bound on the evicted entries' size. A partly removed chunk still counts in full.
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|chunk| chunk.bytes).sum()
    }

    /// Forgets all entries outside `(after, last]`.
    pub fn retain(&mut self, after: Index, last: Index) {
        self.0.retain_mut(|chunk| {
            chunk.after = chunk.after.max(after);
            chunk.last = chunk.last.min(last);
            chunk.after < chunk.last
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::{MAIN, content::Content};
    use raftwerk_core::{Entry, EntryBody, LogId, rng::Rng};
    use raftwerk_wire::record::{Change, Record};

    /// Applies the same random appends, truncations and snapshots to two WALs. One of them evicts
    /// old entries from memory, and must still keep exactly the same segments as the other.
    #[test]
    fn eviction_bounds_memory_and_keeps_the_same_files() {
        let body = EntryBody::Command(vec![0; 4 << 20].into());
        let mut rng = Rng::new(1);
        let mut evictions = 0;
        let mut wals = [Content::default(), Content::default()];
        for record in 1..5_000 {
            let state = wals[0].state(MAIN).unwrap();
            let end = state.last_index().0;
            let random_index = Index(rng.between(state.base.0, state.last_index().0 + 1));
            let mut change = Change::default();
            let mut covered = Index(0);
            // Mostly append. Occasionally install a snapshot, truncate, or compact.
            match rng.below(200) {
                0 => change.after = Some(LogId::new(1, random_index.0 + 9)),
                1..4 => change.cut_from = Some(random_index.next()),
                4..9 => covered = random_index,
                _ => change.append.push(Entry {
                    id: LogId::new(1, end + 1),
                    body: body.clone(),
                }),
            }
            // Each record gets a large segment of its own, so that old segments become obsolete.
            for content in &mut wals {
                assert!(content.add_segment("file", &Vec::from_iter(content.heads())));
                content.set_length(1 << 30);
                let change = change.clone();
                assert!(content.apply(
                    record,
                    Record::Change {
                        group: MAIN,
                        change
                    }
                ));
                content.trim(MAIN, covered);
                while content.obsolete_segment().is_some() {
                    content.drop_oldest();
                }
            }
            let [reference, evicting] = &mut wals;
            evicting.evict(MAIN);
            assert_eq!(evicting.segment_count(), reference.segment_count());
            assert!(evicting.heads().eq(reference.heads()));
            let [all_entries, entries_in_memory] =
                [&reference, &evicting].map(|content| content.state(MAIN).unwrap().entries.len());
            // Eviction starts above 80 MiB (`COPY_BYTES + EVICTION_BYTES`), and an entry has 4 MiB.
            assert!(entries_in_memory <= 21);
            if entries_in_memory < all_entries {
                evictions += 1;
                // A group that has evicted entries must count as too large to copy forward.
                let slack = 0;
                let pinning = evicting.pinning_group(slack);
                assert!(pinning.is_none_or(|pinning| !pinning.can_be_copied));
            }
        }
        assert!(evictions > 1_000, "{evictions}");
    }
}
