//! Finds the groups that have a copy of a lease.
//!
//! A client knows one group of its lease, but hand-overs take its keys to others. Each copy has anchors
//! (`raftwerk_kv::Copies`), which the map turns into groups, and the copies there may know of further ones.
//!
//! The map must have been confirmed after the client's request arrived. A copy that it does not lead to is
//! then put in force later still, and so begins with enough time.

use super::{Phase, RangeMap};
use raftwerk_kv::{Lease, SharedLease};

/// One search. Its driver asks the leader of each group that [`CopySearch::due`] names for the lease.
#[derive(Clone, Debug)]
pub struct CopySearch {
    /// Those that were asked, and then those that are due.
    groups: Vec<u32>,
    asked: usize,
    lease: Option<SharedLease>,
    found: Vec<u32>,
    /// The groups that should have a copy, and those that responded without one.
    expected: Vec<u32>,
    lacking: Vec<u32>,
}

impl CopySearch {
    /// A search from the group that the client knows.
    #[must_use]
    pub fn new(group: u32) -> CopySearch {
        CopySearch {
            groups: vec![group],
            asked: 0,
            lease: None,
            expected: vec![group],
            lacking: Vec::new(),
            found: Vec::new(),
        }
    }

    /// The group to ask next; `None`: the search has ended.
    #[must_use]
    pub fn due(&self) -> Option<u32> {
        self.groups.get(self.asked).copied()
    }

    /// That group has answered with its lease of this id, if it has one.
    pub fn hear(&mut self, map: &RangeMap, lease: Option<&Lease>) {
        let (group, is_first) = (self.groups[self.asked], self.asked == 0);
        self.asked += 1;
        let is_copy = |lease: &&Lease| match self.lease {
            Some(known) => lease.shared() == Some(known),
            // If the client's group was skipped, a copy is recognized by its anchor there.
            None => {
                is_first
                    || lease
                        .anchors()
                        .iter()
                        .any(|key| map.group_of(key) == self.groups[0])
            }
        };
        let Some(lease) = lease.filter(is_copy) else {
            return self.lacking.push(group);
        };
        self.lease = lease.shared();
        self.found.push(group);
        let anchored = lease.anchors().iter().map(|key| map.group_of(key));
        self.expected.extend(anchored.clone());
        self.add(anchored);
    }

    /// That group is unavailable. Its copy could have led to any other group, so all of them are asked.
    pub fn skip(&mut self, map: &RangeMap) {
        self.asked += 1;
        self.add(map.ranges.iter().map(|range| range.group).chain([0]));
    }

    /// The lease, if it was found and is shared.
    #[must_use]
    pub fn lease(&self) -> Option<SharedLease> {
        self.lease
    }

    fn add(&mut self, groups: impl Iterator<Item = u32>) {
        for other in groups {
            if !self.groups.contains(&other) {
                self.groups.push(other);
            }
        }
    }

    /// The groups that have the lease, each after the one that has led to it.
    #[must_use]
    pub fn found(&self) -> &[u32] {
        &self.found
    }

    /// Whether a group is known to lack its copy. The lease may then have lost keys, and must end.
    #[must_use]
    pub fn has_gap(&self) -> bool {
        self.lacking
            .iter()
            .any(|group| self.expected.contains(group))
    }

    /// Whether a hand-over may have staged one more copy.
    #[must_use]
    pub fn meets_hand_over(&self, map: &RangeMap) -> bool {
        let state = map.hand_over.as_ref().filter(|_| self.lease.is_some());
        state.is_some_and(|it| self.groups.contains(&it.source) || self.groups.contains(&it.target))
    }

    /// Whether the map may have led to a group that has yet to put its copy in force.
    #[must_use]
    pub fn is_early(&self, map: &RangeMap) -> bool {
        let state = map.hand_over.as_ref().filter(|_| self.lease.is_some());
        state.is_some_and(|it| it.phase == Phase::Switched && self.groups.contains(&it.target))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::{HandOver, KeyRange};
    use raftwerk_kv::Copies;

    /// Group 1 has the keys from `b`, and group 2 those from `c`.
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

    fn copy(mark: u64, anchors: &[&str]) -> Option<Lease> {
        let anchors = anchors.iter().map(|key| key.as_bytes().into()).collect();
        Some(Lease {
            copies: Some(Copies { mark, anchors }.into()),
            ..Lease::new(7, 9)
        })
    }

    /// Searches from `main`, which knows only of group 1.
    fn search(last: Option<Lease>) -> CopySearch {
        let leases = [copy(5, &["a", "b"]), copy(5, &["a", "b", "c"]), last];
        let mut search = CopySearch::new(0);
        while let Some(group) = search.due() {
            search.hear(&map(), leases[group as usize].as_ref());
        }
        search
    }

    #[test]
    fn it_finds_the_copy_of_a_copy_and_no_other_lease_with_that_id() {
        let whole = search(copy(5, &["b", "c"]));
        assert!(whole.found() == [0, 1, 2] && !whole.has_gap());
        for other in [None, Some(Lease::new(7, 9)), copy(6, &["b", "c"])] {
            let search = search(other);
            assert!(search.found() == [0, 1] && search.has_gap());
        }
    }

    #[test]
    fn it_finds_the_copies_behind_an_unavailable_group() {
        let leases = [copy(5, &["a", "b"]), None, copy(5, &["b", "c"])];
        for (first, found) in [(0, [0, 2]), (1, [2, 0])] {
            let mut search = CopySearch::new(first);
            while let Some(group) = search.due() {
                match group {
                    1 => search.skip(&map()),
                    _ => search.hear(&map(), leases[group as usize].as_ref()),
                }
            }
            assert!(search.found() == found && !search.has_gap());
        }
    }

    #[test]
    fn a_missing_copy_does_not_widen_the_search() {
        let mut search = CopySearch::new(0);
        search.hear(&map(), copy(5, &["a", "b"]).as_ref());
        search.hear(&map(), None);
        assert!(search.has_gap() && search.due().is_none());
    }

    #[test]
    fn an_unavailable_group_neither_hides_a_gap_nor_causes_one() {
        for (anchors, has_gap) in [(&["a", "b"][..], false), (&["a", "b", "c"], true)] {
            let mut search = CopySearch::new(0);
            search.hear(&map(), copy(5, anchors).as_ref());
            search.skip(&map());
            search.hear(&map(), None);
            assert_eq!((search.has_gap(), search.due()), (has_gap, None));
        }
    }

    #[test]
    fn a_renewal_waits_only_for_a_target_that_has_the_interval() {
        let waits = |source, target, phase| {
            let state = HandOver {
                source,
                target,
                phase,
                ..HandOver::default()
            };
            let (mut map, search) = (map(), search(None));
            map.hand_over = Some(state.into());
            (search.is_early(&map), search.meets_hand_over(&map))
        };
        assert_eq!(waits(1, 2, Phase::Switched), (true, true));
        assert_eq!(waits(2, 3, Phase::Copying), (false, true));
        assert_eq!(waits(3, 4, Phase::Switched), (false, false));
    }
}
