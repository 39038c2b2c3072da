//! Rebuilds the leases of a recovered store.
//!
//! A lease with keys in several groups has a copy in each. The copies share a *mark*, and
//! find each other through *anchors*: one key in each group. Every saved lease is linked with its
//! copies, so that it stays renewable. A shared lease that the saved data lacks is not recreated,
//! so its holder learns of the loss at the next renewal.

use super::plan::SavedStore;
use crate::backup::{BackupError, Digest, Sha256};
use raftwerk_kv::{Copies, Keys, Lease, Payload};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{RangeMap, RangesView};
use std::collections::{BTreeMap, BTreeSet};

/// What is known about the leases of the other groups.
#[derive(Debug, Default)]
pub struct LeaseCopies {
    /// The current leases of the other groups.
    pub leases: Vec<Lease>,
    /// Groups that are down too, and may be recovered from the same backup.
    pub unavailable: Vec<GroupId>,
}

impl LeaseCopies {
    /// Collects the shared leases (those with copies in several groups) of all groups but `group`.
    ///
    /// A group counts as `unavailable` only if it has lost its quorum or is being recovered. It is
    /// then expected to be restored from the same backup, so the recovered leases will list a copy
    /// in it. A group that merely cannot be read is not restored. Listing a copy that it does not
    /// have would make the lease impossible to renew.
    pub async fn collect(
        view: &RangesView,
        group: GroupId,
        mut leases_of: impl AsyncFnMut(GroupId) -> Vec<Lease>,
    ) -> LeaseCopies {
        // Visit every range, then `main`.
        let mut copies = LeaseCopies::default();
        let groups = view
            .map
            .ranges
            .iter()
            .map(|range| range.group)
            .chain([crate::wal::MAIN]);
        for other in groups.filter(|other| *other != group) {
            let range = view.map.group(other);
            let awaits_restore = range.is_some_and(|range| view.awaits_keys(range));
            if awaits_restore || range.is_some_and(|range| view.has_lost_majority(range)) {
                copies.unavailable.push(other);
            }
            if !awaits_restore {
                copies.leases.extend(leases_of(other).await);
            }
        }
        copies
    }

    /// Returns the `saved` leases of `group`, updated to list their copies in other groups.
    #[must_use]
    pub fn relink(&self, map: &RangeMap, group: GroupId, saved: Vec<Lease>) -> Vec<Lease> {
        let mut leases = NewLeases::new(map, group, self);
        saved.into_iter().for_each(|lease| leases.add_saved(lease));
        leases.finish()
    }
}

/// Collects the leases of a recovered group, and links each with its copies.
pub(super) struct NewLeases<'a> {
    map: &'a RangeMap,
    group: GroupId,
    copies: &'a LeaseCopies,
    by_id: BTreeMap<i64, Candidates>,
}

/// All known leases with the same ID.
#[derive(Default)]
struct Candidates {
    /// The leases in the backups or surviving replicas from which the group is recovered.
    saved: Vec<Lease>,
    /// The leases in other groups that list the recovered group as having a copy.
    running_copies: Vec<Lease>,
    /// Links to groups that are down too, and will get a copy if recovered from the same backup.
    inferred: Vec<Copies>,
}

impl<'a> NewLeases<'a> {
    pub fn new(map: &'a RangeMap, group: GroupId, copies: &'a LeaseCopies) -> Self {
        let mut by_id = BTreeMap::<i64, Candidates>::new();
        for lease in &copies.leases {
            // A lease lists each group that has a copy by one key of that group (an anchor).
            if lease.anchors().iter().any(|key| map.group_of(key) == group) {
                by_id
                    .entry(lease.id)
                    .or_default()
                    .running_copies
                    .push(lease.clone());
            }
        }
        NewLeases {
            map,
            group,
            copies,
            by_id,
        }
    }

    pub fn add_saved(&mut self, lease: Lease) {
        self.by_id.entry(lease.id).or_default().saved.push(lease);
    }

    /// The recovered group takes some keys from a saved `store`. This adds the leases that a
    /// migration of those keys would have copied along with them.
    ///
    /// The store holds `store_intervals`, of which the group takes `taken_intervals`. The store's
    /// clients now renew their leases in the group that owns `renewal_key`.
    pub fn add_migrated(
        &mut self,
        store: &dyn SavedStore,
        store_intervals: &[Keys],
        renewal_key: Option<Payload>,
        taken_intervals: &[Keys],
    ) -> Result<(), BackupError> {
        let map = self.map;
        let leases = store.leases();
        if leases.is_empty() {
            return Ok(());
        }
        let contains = |parts: &[Keys], key: &[u8]| parts.iter().any(|part| part.contains(key));
        // Sort the store's keys into those that this group takes, and those that other groups own.
        let mut leases_of_taken_keys = BTreeSet::new();
        let mut lease_and_group_of_other_keys = BTreeSet::new();
        store.scan(&mut |item| {
            if contains(taken_intervals, &item.key) {
                leases_of_taken_keys.insert(item.lease);
            } else if contains(store_intervals, &item.key) {
                lease_and_group_of_other_keys.insert((item.lease, map.group_of(&item.key)));
            }
            Ok(())
        })?;
        let renewal_group = renewal_key.as_ref().map(|key| map.group_of(key));
        // A lease with keys in several groups has a copy in each. The copies recognize each other
        // by a common number, the mark. Groups that are recovered separately from this store must
        // choose the same mark, so it is derived from the store instead of being random.
        let hash = Sha256::digest(&renewal_key.unwrap_or_default()[..]);
        let mark = u64::from_le_bytes(std::array::from_fn(|index| hash[index])) ^ store.revision();
        for lease in leases {
            let has_taken_key = leases_of_taken_keys.contains(&lease.id);
            // Copies of a lease address each other by keys (anchors). If this group takes such a
            // key, the other copies expect to find the lease here.
            let is_expected_here = lease.is_anchored_in(taken_intervals);
            let is_renewed_here = renewal_group == Some(self.group);
            if !(has_taken_key || is_expected_here || is_renewed_here) {
                continue;
            }
            // Another group that is down will get a copy too, if it is recovered from the same
            // backup and either owns one of the lease's keys or receives its renewals.
            let will_get_copy = |group: &&GroupId| {
                renewal_group == Some(**group)
                    || lease_and_group_of_other_keys.contains(&(lease.id, **group))
            };
            let groups = self
                .copies
                .unavailable
                .iter()
                .filter(will_get_copy)
                .chain([&self.group]);
            // List each group with a copy by one key that the group owns.
            let anchors = Vec::from_iter(groups.map(|group| map.key_of(*group)));
            let candidates = self.by_id.entry(lease.id).or_default();
            // A lease is shared only if more than one group has a copy of it.
            if anchors.len() > 1 {
                candidates.inferred.push(Copies { mark, anchors });
            }
            candidates.saved.push(lease);
        }
        Ok(())
    }

    pub fn finish(self) -> Vec<Lease> {
        self.by_id
            .into_iter()
            .filter(|(_, candidates)| !candidates.saved.is_empty())
            .map(|(id, candidates)| candidates.merge(id))
            .collect()
    }
}

impl Candidates {
    /// Merges all known leases with this ID into one.
    ///
    /// They are usually copies of one lease. But two groups may have granted the same ID, and then
    /// at most one of those leases survived the migration that brought their keys together. A
    /// backup does not show which one, so the result gets the longest TTL.
    fn merge(self, id: i64) -> Lease {
        let saved = &self.saved;
        let running_copies = &self.running_copies;
        let seconds = saved
            .iter()
            .chain(running_copies)
            .map(|lease| lease.seconds);
        let mut lease = Lease::new(id, seconds.fold(0, u64::max));
        // `link` adds the groups that another copy lists. All copies of one lease have the same
        // number, the mark. `link` adopts the first mark that it sees and ignores all others, so
        // the most trustworthy copies go first:
        // 1. copies in running groups whose mark is also that of a saved lease,
        // 2. the other copies in running groups,
        // 3. the saved leases.
        let matching_copies = running_copies.iter().filter(|copy| {
            saved
                .iter()
                .any(|candidate| candidate.mark() == copy.mark())
        });
        matching_copies
            .chain(running_copies)
            .for_each(|copy| lease.link(copy));
        // If the saved leases have different marks and no running group has a copy, nothing shows
        // which mark is right, so the saved lists of copies are dropped.
        if !running_copies.is_empty()
            || saved
                .iter()
                .all(|candidate| candidate.mark() == saved[0].mark())
        {
            saved.iter().for_each(|copy| lease.link(copy));
        }
        // Finally add the groups that are down too, and will get a copy when they are recovered. If
        // a mark was chosen above, use it for them, or `link` would ignore them.
        for mut copies in self.inferred {
            copies.mark = lease.mark().unwrap_or(copies.mark);
            lease.link(&Lease {
                copies: Some(copies.into()),
                ..Lease::new(id, lease.seconds)
            });
        }
        lease
    }
}
