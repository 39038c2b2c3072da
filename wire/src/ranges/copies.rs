//! Finds the groups that have a copy of a lease.
//!
//! A client knows one group of its lease, but migrations copy it to others. Each copy has anchor
//! keys (`raftwerk_kv::Copies`), which the map resolves to groups, whose copies may have further
//! anchors.
//!
//! The map must have been confirmed after the client's request arrived. Any copy that the search
//! misses is then activated later still, and so starts with a sufficient TTL.

use super::{MigrationPhase, RangeMap};
use raftwerk_kv::{Lease, SharedLease};

/// A breadth-first search for the Raft groups that hold a copy of a lease. Each copy names the
/// others by *anchors*: keys that those groups own. The caller queries the leader of each group
/// that [`CopySearch::next_group`] returns.
#[derive(Clone, Debug)]
pub struct CopySearch {
    /// The queried groups, followed by the pending ones.
    groups: Vec<u32>,
    queried_count: usize,
    /// Identifies the lease across its copies, once a copy has been found.
    lease: Option<SharedLease>,
    /// The groups that responded with a copy.
    found: Vec<u32>,
    /// The groups that should have a copy: the client's group, and those that a copy points to.
    should_have_copy: Vec<u32>,
    /// The groups that responded without a copy.
    without_copy: Vec<u32>,
}

impl CopySearch {
    /// Starts at the group that the client knows.
    #[must_use]
    pub fn new(group: u32) -> CopySearch {
        CopySearch {
            groups: vec![group],
            queried_count: 0,
            lease: None,
            should_have_copy: vec![group],
            without_copy: Vec::new(),
            found: Vec::new(),
        }
    }

    /// The next group to query, or `None` when the search is complete.
    #[must_use]
    pub fn next_group(&self) -> Option<u32> {
        self.groups.get(self.queried_count).copied()
    }

    /// Handles the response of the group that [`Self::next_group`] returned. `lease` is that
    /// group's lease with the requested ID, if it has one. A copy of the lease points to the other
    /// copies with anchors, which are keys that their groups own. Those groups are queried too.
    pub fn on_response(&mut self, map: &RangeMap, lease: Option<&Lease>) {
        let clients_group = self.groups[0];
        let group = self.groups[self.queried_count];
        let is_clients_group = self.queried_count == 0;
        self.queried_count += 1;
        let is_copy = |lease: &&Lease| match self.lease {
            Some(known) => lease.shared() == Some(known),
            // No copy is known yet. The lease in the client's group counts by definition. A lease
            // in another group counts if it has an anchor in the client's group.
            None => {
                is_clients_group
                    || lease
                        .anchors()
                        .iter()
                        .any(|key| map.group_of(key) == clients_group)
            }
        };
        let Some(lease) = lease.filter(is_copy) else {
            self.without_copy.push(group);
            return;
        };
        self.lease = lease.shared();
        self.found.push(group);
        let anchored = lease.anchors().iter().map(|key| map.group_of(key));
        self.should_have_copy.extend(anchored.clone());
        self.enqueue_new(anchored);
    }

    /// Skips the current group, which is unavailable. Its copy could have anchors in any group, so
    /// all are queried.
    pub fn skip(&mut self, map: &RangeMap) {
        self.queried_count += 1;
        self.enqueue_new(
            map.ranges
                .iter()
                .map(|range| range.group)
                .chain([super::MAIN_GROUP]),
        );
    }

    /// The identity of the lease, if it was found and key migrations have copied it to several Raft
    /// groups.
    #[must_use]
    pub fn lease(&self) -> Option<SharedLease> {
        self.lease
    }

    /// Queues the groups that the search has not seen yet.
    fn enqueue_new(&mut self, groups: impl Iterator<Item = u32>) {
        for other in groups {
            if !self.groups.contains(&other) {
                self.groups.push(other);
            }
        }
    }

    /// The groups that have the lease, in discovery order.
    #[must_use]
    pub fn found(&self) -> &[u32] {
        &self.found
    }

    /// Whether a group that should have a copy of the lease responded without one. The lease may
    /// then have lost keys, and must end.
    #[must_use]
    pub fn has_gap(&self) -> bool {
        self.without_copy
            .iter()
            .any(|group| self.should_have_copy.contains(group))
    }

    /// Whether a key migration involves a queried group, and so may have created a copy of the
    /// lease that is not active yet.
    #[must_use]
    pub fn overlaps_migration(&self, map: &RangeMap) -> bool {
        self.lease.is_some()
            && map.migration.as_ref().is_some_and(|migration| {
                self.groups.contains(&migration.source) || self.groups.contains(&migration.target)
            })
    }

    /// Whether a queried group is the target of a key migration and already owns the keys according
    /// to the map. It may have responded before it activated its copy of the lease.
    #[must_use]
    pub fn awaits_activation(&self, map: &RangeMap) -> bool {
        self.lease.is_some()
            && map.migration.as_ref().is_some_and(|migration| {
                migration.phase == MigrationPhase::Switched
                    && self.groups.contains(&migration.target)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::{KeyMigration, KeyRange, MAIN_GROUP};
    use raftwerk_kv::Copies;

    /// Group 1 owns `b..c`, and group 2 owns `c..`.
    fn map() -> RangeMap {
        let range = |group, from: &str, to: &str| KeyRange {
            group,
            from: from.into(),
            to: to.into(),
            ..KeyRange::default()
        };
        RangeMap {
            ranges: vec![range(1, "b", "c"), range(2, "c", "")],
            ..RangeMap::default()
        }
    }

    /// The mark that all copies of the lease under test share.
    const MARK: u64 = 5;

    /// A copy of lease 7. Leases with the same `mark` are copies of each other. Each anchor is a key
    /// of a group that has a copy: "a" points to `main`, "b" to group 1, and "c" to group 2.
    fn copy(mark: u64, anchors: &[&str]) -> Option<Lease> {
        let anchors = anchors.iter().map(|key| key.as_bytes().into()).collect();
        Some(Lease {
            copies: Some(Copies { mark, anchors }.into()),
            ..Lease::new(7, 9)
        })
    }

    /// Searches from `main`, which knows only of group 1. `last` is group 2's lease with the same
    /// ID.
    fn search(last: Option<Lease>) -> CopySearch {
        let leases = [copy(MARK, &["a", "b"]), copy(MARK, &["a", "b", "c"]), last];
        let mut search = CopySearch::new(MAIN_GROUP);
        while let Some(group) = search.next_group() {
            search.on_response(&map(), leases[group as usize].as_ref());
        }
        search
    }

    /// The search follows copies from group to group. A lease that only has the same ID is not a
    /// copy, and leaves a gap.
    #[test]
    fn finds_transitive_copies_but_not_unrelated_leases() {
        let complete = search(copy(MARK, &["b", "c"]));
        assert!(complete.found() == [0, 1, 2] && !complete.has_gap());
        for other in [None, Some(Lease::new(7, 9)), copy(MARK + 1, &["b", "c"])] {
            let search = search(other);
            assert!(search.found() == [0, 1] && search.has_gap());
        }
    }

    /// Group 1 is unavailable and is the only link between the other copies, so the search queries
    /// every group.
    #[test]
    fn finds_copies_behind_unavailable_group() {
        let leases = [copy(MARK, &["a", "b"]), None, copy(MARK, &["b", "c"])];
        for (first, found) in [(0, [0, 2]), (1, [2, 0])] {
            let mut search = CopySearch::new(first);
            while let Some(group) = search.next_group() {
                match group {
                    1 => search.skip(&map()),
                    _ => search.on_response(&map(), leases[group as usize].as_ref()),
                }
            }
            assert!(search.found() == found && !search.has_gap());
        }
    }

    /// The lease in `main` points to group 1, which has no copy. The search reports that gap, and
    /// does not go on to other groups.
    #[test]
    fn a_missing_copy_does_not_widen_the_search() {
        let mut search = CopySearch::new(MAIN_GROUP);
        search.on_response(&map(), copy(MARK, &["a", "b"]).as_ref());
        search.on_response(&map(), None);
        assert!(search.has_gap() && search.next_group().is_none());
    }

    /// Group 1 is unavailable and group 2 has no copy. That is a gap only if the first copy points
    /// to group 2.
    #[test]
    fn an_unavailable_group_neither_hides_a_gap_nor_causes_one() {
        for (anchors, has_gap) in [(&["a", "b"][..], false), (&["a", "b", "c"], true)] {
            let mut search = CopySearch::new(MAIN_GROUP);
            search.on_response(&map(), copy(MARK, anchors).as_ref());
            search.skip(&map());
            search.on_response(&map(), None);
            assert_eq!((search.has_gap(), search.next_group()), (has_gap, None));
        }
    }

    /// A lease renewal waits for a key migration only if the search reached its target after the
    /// range map switched.
    #[test]
    fn a_renewal_waits_only_for_a_target_that_has_the_interval() {
        // Returns (awaits activation, overlaps the migration) for a search that visited groups 0 to
        // 2.
        let waits = |source, target, phase| {
            let state = KeyMigration {
                source,
                target,
                phase,
                ..KeyMigration::default()
            };
            let mut map = map();
            let search = search(None);
            map.migration = Some(state.into());
            (
                search.awaits_activation(&map),
                search.overlaps_migration(&map),
            )
        };
        // The search visited the target, which owns the keys by now.
        assert_eq!(waits(1, 2, MigrationPhase::Switched), (true, true));
        // The search visited only the source.
        assert_eq!(waits(2, 3, MigrationPhase::Copying), (false, true));
        // The search visited neither group.
        assert_eq!(waits(3, 4, MigrationPhase::Switched), (false, false));
    }
}
