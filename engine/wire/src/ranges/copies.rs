//! Finds the groups that have a copy of a lease.
//!
//! A client knows one group of its lease, but migrations copy it to others. Each copy has anchor
//! keys (`raftwerk_kv::Copies`), which the map resolves to groups, whose copies may have further
//! anchors.
//!
//! To renew a lease, the caller must fetch the latest map after the client's request has arrived.
//! The search can then miss only a copy whose migration switches owners after that request. Such a
//! copy needs no renewal, because its TTL starts to count down only after the switch.

use super::RangeMap;
use crate::ids::GroupId;
use raftwerk_kv::{Lease, SharedLease};

/// A breadth-first search for the Raft groups that hold a copy of a lease. Each copy names the
/// others by *anchors*: keys that those groups own. The caller queries the leader of each group
/// that [`CopySearch::next_group`] returns.
#[derive(Clone, Debug)]
pub struct CopySearch {
    /// The queried groups, followed by the pending ones.
    groups: Vec<GroupId>,
    queried_count: usize,
    /// Identifies the lease across its copies, once a copy has been found.
    shared_id: Option<SharedLease>,
    /// The groups that responded with a copy.
    found: Vec<GroupId>,
    /// The groups that should have a copy: the client's group, and those that a copy points to.
    should_have_copy: Vec<GroupId>,
    /// The groups that responded without a copy.
    without_copy: Vec<GroupId>,
}

impl CopySearch {
    /// Starts at the group that the client knows.
    #[must_use]
    pub fn new(group: GroupId) -> CopySearch {
        CopySearch {
            groups: vec![group],
            queried_count: 0,
            shared_id: None,
            should_have_copy: vec![group],
            without_copy: Vec::new(),
            found: Vec::new(),
        }
    }

    /// The next group to query, or `None` when the search is complete.
    #[must_use]
    pub fn next_group(&self) -> Option<GroupId> {
        self.groups.get(self.queried_count).copied()
    }

    /// Handles the response of the Raft group that [`Self::next_group`] returned.
    ///
    /// `lease` is that group's lease with the requested ID, if any. It may be a copy that a key
    /// migration has made of the client's lease, or an unrelated lease with the same ID. A copy
    /// lists *anchor* keys: the group that owns an anchor has a copy too, and is queried later.
    pub fn on_response(&mut self, map: &RangeMap, lease: Option<&Lease>) {
        let clients_group = self.groups[0];
        let group = self.groups[self.queried_count];
        let is_clients_group = self.queried_count == 0;
        self.queried_count += 1;
        let is_copy = |lease: &&Lease| match self.shared_id {
            Some(shared_id) => lease.shared() == Some(shared_id),
            // No copy is known yet. The search starts in the group that the client knows, whose
            // lease is the right one by definition. If that group had none or was unavailable,
            // another group's lease is a copy if it has an anchor in the client's group.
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
        self.shared_id = lease.shared();
        self.found.push(group);
        let anchored = lease.anchors().iter().map(|key| map.group_of(key));
        self.should_have_copy.extend(anchored.clone());
        self.enqueue_new(anchored);
    }

    /// Skips the current Raft group, which is unavailable. Its copy of the lease could point to
    /// further copies in any other group, so the search now has to query all groups.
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
        self.shared_id
    }

    /// Whether the lease was found, and a key migration has copied it to another group.
    fn is_lease_shared(&self) -> bool {
        self.shared_id.is_some()
    }

    /// Queues the groups that the search has not seen yet.
    fn enqueue_new(&mut self, groups: impl Iterator<Item = GroupId>) {
        for other in groups {
            if !self.groups.contains(&other) {
                self.groups.push(other);
            }
        }
    }

    /// The groups that have the lease, in discovery order.
    #[must_use]
    pub fn found(&self) -> &[GroupId] {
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

    /// Whether a queried group is the source or target of the key migration in progress. A
    /// migration copies leases along with their keys, so the search may have missed a new copy.
    #[must_use]
    pub fn overlaps_migration(&self, map: &RangeMap) -> bool {
        self.is_lease_shared()
            && map.migration.as_ref().is_some_and(|migration| {
                self.groups.contains(&migration.source) || self.groups.contains(&migration.target)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::{KeyMigration, KeyRange, MAIN_GROUP, MigrationPhase};
    use raftwerk_kv::Copies;

    /// `main` (group 0) owns the keys below "b", group 1 owns `b..c`, and group 2 owns `c..`.
    fn map() -> RangeMap {
        let range = |group, from: &str, to: &str| KeyRange {
            group,
            from: from.into(),
            to: to.into(),
            ..KeyRange::default()
        };
        RangeMap {
            ranges: vec![range(GroupId(1), "b", "c"), range(GroupId(2), "c", "")],
            ..RangeMap::default()
        }
    }

    const LEASE_ID: i64 = 7;
    const TTL_SECONDS: u64 = 9;

    /// A copy of the lease under test, which says that these groups have a copy.
    fn copy_pointing_to(groups: &[usize]) -> Option<Lease> {
        // A copy points to a group by listing one of that group's keys (an anchor).
        let key_by_group = ["a", "b", "c"];
        let keys = groups.iter().map(|group| key_by_group[*group]);
        let copies = Copies {
            // Identical in all copies of one lease.
            mark: 5,
            anchors: keys.map(|key| key.as_bytes().into()).collect(),
        };
        Some(Lease {
            copies: Some(copies.into()),
            ..Lease::new(LEASE_ID, TTL_SECONDS)
        })
    }

    /// Searches from `main` (group 0). Its copy points to group 1, whose copy points to group 2.
    fn search_with(lease_in_group_2: Option<Lease>) -> CopySearch {
        let leases = [
            copy_pointing_to(&[0, 1]),
            copy_pointing_to(&[0, 1, 2]),
            lease_in_group_2,
        ];
        let mut search = CopySearch::new(MAIN_GROUP);
        while let Some(group) = search.next_group() {
            search.on_response(&map(), leases[group.index()].as_ref());
        }
        search
    }

    /// The search follows the copies of a lease from group to group, and reports a *gap* if a group
    /// that a copy points to has no copy. An unrelated lease with the same ID is not a copy.
    #[test]
    fn finds_transitive_copies_but_not_unrelated_leases() {
        let complete = search_with(copy_pointing_to(&[1, 2]));
        assert!(complete.found() == [0, 1, 2].map(GroupId) && !complete.has_gap());
        let never_copied = Lease::new(LEASE_ID, TTL_SECONDS);
        // The copies of another lease have another `mark`.
        let mut copy_of_other_lease = copy_pointing_to(&[1, 2]).unwrap();
        std::sync::Arc::make_mut(copy_of_other_lease.copies.as_mut().unwrap()).mark += 1;
        for not_a_copy in [None, Some(never_copied), Some(copy_of_other_lease)] {
            let search = search_with(not_a_copy);
            assert!(search.found() == [0, 1].map(GroupId) && search.has_gap());
        }
    }

    /// Group 1 is unavailable and is the only link between the other copies, so the search queries
    /// every group.
    #[test]
    fn finds_copies_behind_unavailable_group() {
        let lease_by_group = [copy_pointing_to(&[0, 1]), None, copy_pointing_to(&[1, 2])];
        // Copies are listed in the order found. Skipping group 1 queues group 2 before group 0.
        for (start_group, groups_with_copy) in [(0, [0, 2]), (1, [2, 0])] {
            let mut search = CopySearch::new(GroupId(start_group));
            while let Some(group) = search.next_group() {
                match group {
                    GroupId(1) => search.skip(&map()),
                    _ => search.on_response(&map(), lease_by_group[group.index()].as_ref()),
                }
            }
            assert!(
                search
                    .found()
                    .iter()
                    .map(|group| group.0)
                    .eq(groups_with_copy)
                    && !search.has_gap()
            );
        }
    }

    /// The lease in `main` points to group 1, which has no copy. The search reports that gap, and
    /// does not go on to other groups.
    #[test]
    fn a_missing_copy_does_not_widen_the_search() {
        let mut search = CopySearch::new(MAIN_GROUP);
        search.on_response(&map(), copy_pointing_to(&[0, 1]).as_ref());
        search.on_response(&map(), None);
        assert!(search.has_gap() && search.next_group().is_none());
    }

    /// Group 1 is unavailable and group 2 has no copy. A missing copy is a *gap* only if another
    /// copy, here the one in `main` (group 0), points to it.
    #[test]
    fn an_unavailable_group_neither_hides_a_gap_nor_causes_one() {
        for (pointed_to, has_gap) in [(&[0, 1][..], false), (&[0, 1, 2], true)] {
            let mut search = CopySearch::new(MAIN_GROUP);
            search.on_response(&map(), copy_pointing_to(pointed_to).as_ref());
            search.skip(&map());
            search.on_response(&map(), None);
            assert_eq!((search.has_gap(), search.next_group()), (has_gap, None));
        }
    }

    /// A lease renewal has to wait for a key migration only if the search has queried the
    /// migration's target, and the range map already gives the keys to that target.
    #[test]
    fn a_renewal_waits_only_for_a_target_that_has_the_interval() {
        let lease_in_group_2 = None;
        let search = search_with(lease_in_group_2);
        let migrating = |source, target, phase| {
            let migration = KeyMigration {
                source,
                target,
                phase,
                ..KeyMigration::default()
            };
            let mut map = map();
            map.migration = Some(migration.into());
            map
        };
        // The search has queried groups 0, 1 and 2. Group 2 is the target, and owns the keys by
        // now.
        let map = migrating(GroupId(1), GroupId(2), MigrationPhase::Switched);
        assert!(search.overlaps_migration(&map));
        // The search has queried only the source, group 2.
        let map = migrating(GroupId(2), GroupId(3), MigrationPhase::Copying);
        assert!(search.overlaps_migration(&map));
        // The search has queried neither the source nor the target.
        let map = migrating(GroupId(3), GroupId(4), MigrationPhase::Switched);
        assert!(!search.overlaps_migration(&map));
    }
}
