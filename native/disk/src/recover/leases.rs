//! Rebuilds the leases of a recovered store.
//!
//! A lease with keys in several groups has a copy in each. The copies share a *mark*, and
//! find each other through *anchors*: one key in each group. Every saved lease is linked with its
//! copies, so that it stays renewable. A shared lease that the saved data lacks is not recreated,
//! so its holder learns of the loss at the next renewal.

use super::plan::SavedStore;
use crate::backup::{BackupError, Digest, Sha256};
use raftwerk_kv::{Copies, Keys, Lease, Payload};
use raftwerk_wire::ranges::{RangeMap, RangesView};
use std::collections::{BTreeMap, BTreeSet};

/// What is known about the leases of the other groups.
#[derive(Debug, Default)]
pub struct LeaseCopies {
    /// Their current leases.
    pub leases: Vec<Lease>,
    /// Groups that are down too, and may be recovered from the same backup.
    pub unavailable: Vec<u32>,
}

impl LeaseCopies {
    /// Collects the shared leases of all groups but `group`.
    ///
    /// A group counts as `unavailable` only if it is being recovered or has lost its quorum. A
    /// group that merely cannot be read keeps its existing leases. A link to that group that is
    /// inferred from the backup would match none of them, and make the lease impossible to renew.
    pub async fn collect(
        view: &RangesView,
        group: u32,
        mut leases_of: impl AsyncFnMut(u32) -> Vec<Lease>,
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
            let is_empty = range.is_some_and(|range| view.awaits_keys(range));
            if is_empty || range.is_some_and(|range| view.has_lost_majority(range)) {
                copies.unavailable.push(other);
            }
            if !is_empty {
                copies.leases.extend(leases_of(other).await);
            }
        }
        copies
    }

    /// Links the saved leases of a group with their copies.
    #[must_use]
    pub fn relink(&self, map: &RangeMap, group: u32, saved: Vec<Lease>) -> Vec<Lease> {
        let mut leases = NewLeases::new(map, group, self);
        saved.into_iter().for_each(|lease| leases.add_saved(lease));
        leases.finish()
    }
}

/// Collects the leases of a recovered group, and links each with its copies.
pub(super) struct NewLeases<'a> {
    map: &'a RangeMap,
    group: u32,
    copies: &'a LeaseCopies,
    by_id: BTreeMap<i64, Candidates>,
}

/// All known leases with the same ID.
#[derive(Default)]
struct Candidates {
    /// From the saved stores.
    saved: Vec<Lease>,
    /// From other running groups, with an anchor in the recovered group.
    current: Vec<Lease>,
    /// Links to unavailable groups, inferred from the saved keys.
    inferred: Vec<Copies>,
}

impl<'a> NewLeases<'a> {
    pub fn new(map: &'a RangeMap, group: u32, copies: &'a LeaseCopies) -> Self {
        let mut by_id = BTreeMap::<i64, Candidates>::new();
        for lease in &copies.leases {
            if lease.anchors().iter().any(|key| map.group_of(key) == group) {
                by_id
                    .entry(lease.id)
                    .or_default()
                    .current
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

    /// Keeps the leases that a migration of the intervals `taken` would have copied from `store`.
    /// That store holds the intervals `owned`, and `renewal_key` routes to the group in which its
    /// clients renew leases.
    pub fn add_migrated(
        &mut self,
        store: &dyn SavedStore,
        owned: &[Keys],
        renewal_key: Option<Payload>,
        taken: &[Keys],
    ) -> Result<(), BackupError> {
        let map = self.map;
        let leases = store.leases();
        if leases.is_empty() {
            return Ok(());
        }
        let contains = |parts: &[Keys], key: &[u8]| parts.iter().any(|part| part.contains(key));
        // Find the leases of the taken keys, and the groups that own each lease's other keys.
        let mut needed = BTreeSet::new();
        let mut lease_groups = BTreeSet::new();
        store.scan(&mut |item| {
            if contains(taken, &item.key) {
                needed.insert(item.lease);
            } else if contains(owned, &item.key) {
                lease_groups.insert((item.lease, map.group_of(&item.key)));
            }
            Ok(())
        })?;
        let renewal_group = renewal_key.as_ref().map(|key| map.group_of(key));
        // The mark is the ID that all copies of a shared lease have in common. Every group that is
        // recovered from this store derives the same one.
        let hash = Sha256::digest(&renewal_key.unwrap_or_default()[..]);
        let mark = u64::from_le_bytes(std::array::from_fn(|index| hash[index])) ^ store.revision();
        for lease in leases {
            // Skip a lease that has no key or anchor in the taken intervals, unless its clients now
            // renew it in this group.
            if !needed.contains(&lease.id)
                && !lease.is_anchored_in(taken)
                && renewal_group != Some(self.group)
            {
                continue;
            }
            // An unavailable group that is recovered from the same backup will have a copy too.
            let has_copy = |group: &&u32| {
                renewal_group == Some(**group) || lease_groups.contains(&(lease.id, **group))
            };
            let groups = self
                .copies
                .unavailable
                .iter()
                .filter(has_copy)
                .chain([&self.group]);
            // An anchor is a key that routes to a group with a copy.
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
    /// Merges the candidates into one lease. If they are unrelated, at most one survived the
    /// migration that brought their keys together. A backup does not show which, so the result gets
    /// the longest TTL.
    fn merge(self, id: i64) -> Lease {
        let saved = &self.saved;
        let current = &self.current;
        let seconds = saved.iter().chain(current).map(|lease| lease.seconds);
        let mut lease = Lease::new(id, seconds.fold(0, u64::max));
        // The first link determines the mark (the ID shared by all copies), so start with the
        // running groups' copies that match a saved lease.
        let known = current.iter().filter(|copy| {
            saved
                .iter()
                .any(|candidate| candidate.mark() == copy.mark())
        });
        known.chain(current).for_each(|copy| lease.link(copy));
        // Saved leases with different marks are unrelated, and are linked only if a running group's
        // copy shows which mark survived.
        if !current.is_empty()
            || saved
                .iter()
                .all(|candidate| candidate.mark() == saved[0].mark())
        {
            saved.iter().for_each(|copy| lease.link(copy));
        }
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
