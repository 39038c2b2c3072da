//! The leases of a recovered store.
//!
//! Guarantees: each saved lease is linked with its copies in other groups, and stays renewable. A shared lease
//! that the saved data lacks is not recreated, so its holder learns of the loss at the next renewal.

use super::plan::SavedStore;
use crate::backup::{Bad, Digest, Sha256};
use raftwerk_kv::{Copies, Keys, Lease, Payload};
use raftwerk_wire::ranges::{RangeMap, RangesView};
use std::collections::{BTreeMap, BTreeSet};

/// What is known about the leases of the other groups.
#[derive(Debug, Default)]
pub struct LeaseCopies {
    /// The leases that they have now.
    pub leases: Vec<Lease>,
    /// Groups that are down too, and may be recovered from the same backup.
    pub unavailable: Vec<u32>,
}

impl LeaseCopies {
    /// Collects the shared leases of all groups but `group`.
    ///
    /// A group that cannot be read but has a quorum is not `unavailable`. It keeps its leases and their
    /// marks, so an inferred link would find no copy there, and make the lease impossible to renew.
    pub async fn collect(
        view: &RangesView,
        group: u32,
        mut leases_of: impl AsyncFnMut(u32) -> Vec<Lease>,
    ) -> LeaseCopies {
        let mut copies = LeaseCopies::default();
        let groups = view.map.ranges.iter().map(|range| range.group).chain([0]);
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
        saved.into_iter().for_each(|lease| leases.keep(lease));
        leases.finish()
    }
}

pub(super) struct NewLeases<'a> {
    map: &'a RangeMap,
    group: u32,
    copies: &'a LeaseCopies,
    by_id: BTreeMap<i64, Candidates>,
}

/// The leases with one ID.
#[derive(Default)]
struct Candidates {
    saved: Vec<Lease>,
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

    pub fn keep(&mut self, lease: Lease) {
        self.by_id.entry(lease.id).or_default().saved.push(lease);
    }

    /// Keeps the leases that a migration of the intervals `taken` would have copied from a store.
    pub fn take(
        &mut self,
        store: &dyn SavedStore,
        owned: &[Keys],
        home: Option<Payload>,
        taken: &[Keys],
    ) -> Result<(), Bad> {
        let (map, leases) = (self.map, store.leases());
        if leases.is_empty() {
            return Ok(());
        }
        let has = |parts: &[Keys], key: &[u8]| parts.iter().any(|part| part.contains(key));
        let (mut needed, mut spread) = (BTreeSet::new(), BTreeSet::new());
        store.scan(&mut |item| {
            if has(taken, &item.key) {
                needed.insert(item.lease);
            } else if has(owned, &item.key) {
                spread.insert((item.lease, map.group_of(&item.key)));
            }
            Ok(())
        })?;
        let home_group = home.as_ref().map(|key| map.group_of(key));
        // Every group that is recovered from this store derives the same mark.
        let hash = Sha256::digest(&home.unwrap_or_default()[..]);
        let mark = u64::from_le_bytes(std::array::from_fn(|at| hash[at])) ^ store.revision();
        for lease in leases {
            if !needed.contains(&lease.id)
                && !lease.is_anchored_in(taken)
                && home_group != Some(self.group)
            {
                continue;
            }
            let shares =
                |group: &&u32| home_group == Some(**group) || spread.contains(&(lease.id, **group));
            let groups = self
                .copies
                .unavailable
                .iter()
                .filter(shares)
                .chain([&self.group]);
            let anchors = Vec::from_iter(groups.map(|group| map.key_of(*group)));
            let candidates = self.by_id.entry(lease.id).or_default();
            candidates
                .inferred
                .extend((anchors.len() > 1).then_some(Copies { mark, anchors }));
            candidates.saved.push(lease);
        }
        Ok(())
    }

    pub fn finish(self) -> Vec<Lease> {
        self.by_id
            .into_iter()
            .filter(|(_, all)| !all.saved.is_empty())
            .map(|(id, all)| all.unite(id))
            .collect()
    }
}

impl Candidates {
    /// Of unrelated leases with one ID, at most one has survived the migration that brought their keys
    /// together. A backup does not show which, so all their keys get the longest TTL.
    fn unite(self, id: i64) -> Lease {
        let (saved, current) = (&self.saved, &self.current);
        let seconds = saved.iter().chain(current).map(|lease| lease.seconds);
        let mut lease = Lease::new(id, seconds.fold(0, u64::max));
        // The first link determines the mark.
        let known = current
            .iter()
            .filter(|copy| saved.iter().any(|it| it.mark() == copy.mark()));
        known.chain(current).for_each(|copy| lease.link(copy));
        if !current.is_empty() || saved.iter().all(|it| it.mark() == saved[0].mark()) {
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
