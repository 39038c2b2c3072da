//! The recovery planner: builds a group's new store from saved ones, which may predate a split or merge.
//!
//! `recover`, `range recover` and the simulator all use it. Keys that now belong to another group are left
//! out. Keys that have since migrated in come from the store that held them, a *donor*.

use super::leases::{LeaseCopies, NewLeases};
use crate::backup::{BackupError, BackupHeader, CopyProgress};
use raftwerk_kv::{KeyValue, Keys, Lease, Payload, Store};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{DNS_PREFIX, KeyMigration, KeyRange, RangeMap, range_keys, subtract};
use std::collections::VecDeque;
use std::io;

/// Receives keys in ascending order.
pub type Visitor<'a> = &'a mut dyn FnMut(&KeyValue) -> io::Result<()>;

/// A store in a backup or on a surviving replica.
pub trait SavedStore {
    /// The store's revision.
    fn revision(&self) -> u64;

    /// The store's leases.
    fn leases(&self) -> Vec<Lease>;

    /// Visits all keys in ascending order.
    ///
    /// # Errors
    /// Reading or the visitor fails.
    fn scan(&self, visit: Visitor) -> Result<(), BackupError>;
}

impl SavedStore for Store {
    fn revision(&self) -> u64 {
        Store::revision(self)
    }

    fn leases(&self) -> Vec<Lease> {
        Store::leases(self).collect()
    }

    fn scan(&self, visit: Visitor) -> Result<(), BackupError> {
        Ok(self
            .range(b"", None, usize::MAX)
            .items
            .iter()
            .try_for_each(visit)?)
    }
}

/// The saved stores that are available for one group.
pub struct Planner<'a, S> {
    map: &'a RangeMap,
    group: GroupId,
    sources: Vec<Source<'a, S>>,
    /// The key intervals for which no other group's store (a donor) is needed.
    complete_intervals: Vec<Keys>,
    /// How far the incoming migration is known to have copied keys into the group's own store.
    copy_progress: CopyProgress,
}

/// How a saved store relates to the recovered group. If several stores have a key interval, the
/// one with the earlier variant supplies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The store from which keys are migrating into the group, saved after it had made those keys
    /// read-only (sealed them). It therefore has their final values.
    Sealed,
    /// The group's own store.
    Own,
    /// Another group's store, which held some of this group's keys when it was saved.
    Donor,
    /// A store that may lack some keys of its intervals, such as a migration's source that was
    /// saved before it had sealed the keys.
    Partial,
}

/// A saved store that can supply keys.
struct Source<'a, S> {
    role: Role,
    /// The key intervals that the store holds.
    intervals: Vec<Keys>,
    store: &'a S,
}

/// Where the keys of the new store come from.
pub struct Plan<'a, S> {
    planner: &'a Planner<'a, S>,
    /// Each key interval with the store that supplies it, in ascending order. If an interval is
    /// listed twice, the own store comes first, and a partial donor completes it.
    assignments: Vec<(Keys, &'a Source<'a, S>)>,
    /// The intervals in which keys may be missing or outdated, and deleted keys may reappear.
    pub missing: Vec<Keys>,
}

impl<'a, S: SavedStore> Planner<'a, S> {
    /// A planner for a group of this map.
    #[must_use]
    pub fn new(map: &'a RangeMap, group: GroupId) -> Self {
        Planner {
            map,
            group,
            sources: Vec::new(),
            complete_intervals: Vec::new(),
            copy_progress: CopyProgress::default(),
        }
    }

    /// Gives up the group's own keys: their intervals count as complete, so no store has to supply
    /// them. Only the keys of an incoming migration are still recovered.
    pub fn discard_own(&mut self) {
        let incoming = self
            .map
            .incoming_migration(self.group)
            .map(KeyMigration::intervals);
        self.complete_intervals = subtract(
            &owned_keys(self.map, self.group),
            &incoming.unwrap_or_default(),
        );
    }

    /// Adds a store that holds the keys of these intervals.
    pub fn add(&mut self, role: Role, intervals: Vec<Keys>, store: &'a S) {
        if role == Role::Own {
            self.complete_intervals.clone_from(&intervals);
        }
        // Keep `sources` in order of preference. Within a role, the store that is added last is the
        // newest, so it goes first.
        let position = self.sources.partition_point(|other| other.role < role);
        self.sources.insert(
            position,
            Source {
                role,
                intervals,
                store,
            },
        );
    }

    /// Records how far a migration had copied keys into the own store. Any migration but the
    /// incoming one is ignored.
    pub fn set_copy_progress(&mut self, progress: &CopyProgress) {
        let incoming = self.map.incoming_migration(self.group);
        if incoming.is_some_and(|migration| migration.id == progress.migration) {
            self.copy_progress.clone_from(progress);
        }
    }

    /// Adds a backup of one group or of a whole cluster. `store` is the backup's first store, and
    /// `ranges` has one more store for each entry of `header.ranges`.
    pub fn add_backup(&mut self, header: &BackupHeader, store: &'a S, ranges: &'a [S]) {
        let own_name = self.map.name_of(self.group);
        let role_of = |name: &str| {
            if name == own_name {
                Role::Own
            } else {
                Role::Donor
            }
        };
        let range_intervals = Vec::from_iter(
            header
                .ranges
                .iter()
                .map(|range| range_keys(&range.from, &range.to)),
        );
        // In a backup of one group, the header says which intervals `store` holds. Otherwise
        // `store` is that of `main`, which holds every key outside the ranges.
        let first_store_intervals = match &header.complete_intervals {
            Some(bounds) => {
                Vec::from_iter(bounds.iter().flat_map(|(from, to)| range_keys(from, to)))
            }
            None => subtract(&[Keys::all()], &range_intervals.concat()),
        };
        if let Some(progress) = &header.copy_progress
            && header.range == own_name
        {
            self.set_copy_progress(progress);
        }
        self.add(role_of(&header.range), first_store_intervals, store);
        for ((range, intervals), store) in header.ranges.iter().zip(range_intervals).zip(ranges) {
            self.add(role_of(&range.name), intervals, store);
        }
    }

    /// Adds a saved replica of the source group of the
    /// [`pending_migration`](Self::pending_migration).
    pub fn add_migration_source(
        &mut self,
        migration: &KeyMigration,
        header: &BackupHeader,
        store: &'a S,
    ) {
        let role = if header.is_sealed() {
            Role::Sealed
        } else {
            Role::Partial
        };
        self.add(role, migration.intervals(), store);
    }

    /// Returns the migration into this group, if the migrating keys must be taken from the source
    /// group. That is so if this group's saved store may lack some of those keys. It is also so if
    /// that store's revision is below the source's, because its values may then be outdated.
    #[must_use]
    pub fn pending_migration(&self) -> Option<&'a KeyMigration> {
        let revision = self
            .own_source()
            .map_or(0, |source| source.store.revision());
        self.map.incoming_migration(self.group).filter(|migration| {
            revision < migration.revision
                || !subtract(&migration.intervals(), &self.complete_intervals).is_empty()
        })
    }

    fn own_source(&self) -> Option<&Source<'a, S>> {
        self.sources.iter().find(|source| source.role == Role::Own)
    }

    /// Chooses the store that supplies each key interval of the group.
    ///
    /// The group may own more keys now than when its own store was saved. Those intervals come from
    /// other groups' stores (donors), in order of preference, and everything else from its own
    /// store. An interval is reported as missing if no store has it, or only a [`Role::Partial`]
    /// one.
    #[must_use]
    pub fn plan(&self) -> Plan<'_, S> {
        let owned_intervals = owned_keys(self.map, self.group);
        // Step 1: find the intervals that the group needs from other stores. Its own store may have
        // the keys of an incoming migration. But if the migration's source had frozen (sealed)
        // those keys, the source has their final values, and supplies them instead.
        let sealed_source = self
            .sources
            .iter()
            .find(|source| source.role == Role::Sealed);
        let sealed_intervals: &[Keys] = sealed_source.map_or(&[], |source| &source.intervals);
        let complete_intervals = subtract(&self.complete_intervals, sealed_intervals);
        let mut needed = subtract(&owned_intervals, &complete_intervals);
        // Step 2: the own store supplies all its keys, except those that now belong to another
        // group. It even keeps keys that were never within the range's bounds, which a client can
        // write by selecting the range explicitly.
        let moved_out = self.map.group(self.group).map(KeyRange::fenced_keys);
        let given_away = [
            // Keys that a split has moved out, according to the map.
            moved_out.unwrap_or_default(),
            // Keys that the group owned when its store was saved, but no longer owns.
            subtract(&complete_intervals, &owned_intervals),
        ]
        .concat();
        let mut from_own_store = subtract(&[Keys::all()], &given_away);
        let mut assignments = Vec::new();
        let mut missing = Vec::new();
        // Step 3: each other store (a donor), best first, supplies what it has of `needed`.
        for donor in self
            .sources
            .iter()
            .filter(|source| source.role != Role::Own)
        {
            let still_needed = subtract(&needed, &donor.intervals);
            let from_donor = subtract(&needed, &still_needed);
            needed = still_needed;
            from_own_store = subtract(&from_own_store, &from_donor);
            for interval in from_donor {
                // A partial donor, such as the source of an unfinished migration, may be outdated.
                // So the interval is assigned to both stores, and `Plan::scan_both` merges them.
                if donor.role == Role::Partial {
                    assignments.extend(self.own_source().map(|source| (interval.clone(), source)));
                    missing.push(interval.clone());
                }
                assignments.push((interval, donor));
            }
        }
        assignments.extend(
            from_own_store
                .into_iter()
                .filter_map(|interval| Some((interval, self.own_source()?))),
        );
        assignments.sort_by_key(|(interval, _)| interval.first().clone());
        // No store has the intervals that are still needed.
        missing.append(&mut needed);
        Plan {
            planner: self,
            assignments,
            missing,
        }
    }
}

impl<S: SavedStore> Plan<'_, S> {
    /// The stores that supply keys.
    pub fn stores(&self) -> impl Iterator<Item = &S> {
        self.assignments.iter().map(|(_, source)| source.store)
    }

    /// The highest revision of those stores.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.stores().map(S::revision).fold(0, u64::max)
    }

    /// Visits the keys of the new store.
    ///
    /// # Errors
    /// Reading or the visitor fails.
    pub fn scan(&self, visit: Visitor) -> Result<(), BackupError> {
        for stores in self
            .assignments
            .chunk_by(|first, second| first.0 == second.0)
        {
            match stores {
                [(keys, source)] => source.scan(keys, visit)?,
                [(keys, own), (_, donor)] => self.scan_both(keys, own, donor, visit)?,
                _ => unreachable!("an interval has at most one donor"),
            }
        }
        Ok(())
    }

    /// Visits the own store's keys in an interval, and those of a lagging `donor` that the migration
    /// had not reached. If both stores have a key, the own store's value is kept.
    ///
    /// Suppose the donor has `n`, `o` and `p`, and only `o` was copied. Then `n` must have been deleted
    /// before the migration, so the result is `o` and `p`. If the backup does not record what was
    /// copied, `n` is kept too, because it may be the only copy.
    fn scan_both(
        &self,
        keys: &Keys,
        own: &Source<S>,
        donor: &Source<S>,
        visit: Visitor,
    ) -> Result<(), BackupError> {
        let progress = &self.planner.copy_progress;
        // Stores are scanned one at a time, so the own keys that may interleave wait in memory.
        let mut waiting = VecDeque::new();
        own.scan(keys, &mut |item| {
            if progress.covers(&item.key) {
                return visit(item);
            }
            waiting.push_back(item.clone());
            Ok(())
        })?;
        donor.scan(keys, &mut |item| {
            let lower = waiting.partition_point(|own| own.key < item.key);
            waiting.drain(..lower).try_for_each(|own| visit(&own))?;
            let is_in_both = waiting.front().is_some_and(|own| own.key == item.key);
            if is_in_both || progress.covers(&item.key) {
                return Ok(());
            }
            visit(item)
        })?;
        Ok(waiting.iter().try_for_each(visit)?)
    }

    /// The leases of the new store in ascending order, linked with their copies in other groups.
    ///
    /// # Errors
    /// Reading fails.
    pub fn leases(&self, copies: &LeaseCopies) -> Result<Vec<Lease>, BackupError> {
        let mut leases = NewLeases::new(self.planner.map, self.planner.group, copies);
        for source in &self.planner.sources {
            // The intervals whose keys the group takes from this store.
            let taken_intervals = self
                .assignments
                .iter()
                .filter(|(_, assigned_source)| std::ptr::eq(*assigned_source, source));
            let taken_intervals = Vec::from_iter(taken_intervals.map(|(keys, _)| keys.clone()));
            // The group keeps every lease of its own store.
            if source.role == Role::Own {
                source
                    .store
                    .leases()
                    .into_iter()
                    .for_each(|lease| leases.add_saved(lease));
            }
            // Taking keys from a store is like a migration, which brings their leases along.
            if !taken_intervals.is_empty() {
                leases.add_migrated(
                    source.store,
                    &source.intervals,
                    source.renewal_key(),
                    &taken_intervals,
                )?;
            }
        }
        Ok(leases.finish())
    }
}

impl<S: SavedStore> Source<'_, S> {
    /// Visits the store's keys in one interval.
    fn scan(&self, keys: &Keys, visit: Visitor) -> Result<(), BackupError> {
        self.store.scan(&mut |item| {
            if keys.contains(&item.key) {
                visit(item)?;
            }
            Ok(())
        })
    }

    /// Returns a key that identifies the group in which this store's leases are renewed today, or
    /// `None` if there is no such key.
    ///
    /// The store's group may have been split or merged since it was saved, so its ID may be stale.
    /// Looking up one of its keys in the current range map finds the group that succeeded it.
    fn renewal_key(&self) -> Option<Payload> {
        let dns = DNS_PREFIX.as_bytes();
        match self.role {
            // These keys could lead to the wrong group. During a migration from group A to B, for
            // example, A's store lists only the keys that are leaving. The map assigns them to B,
            // but clients still renew their leases in A.
            Role::Sealed | Role::Partial => None,
            // A store that has the DNS prefix is that of `main`, and this key never leaves `main`.
            _ if self.intervals.iter().any(|keys| keys.contains(dns)) => Some(dns.into()),
            // A split gives away only the upper end of a range, so use the range's lowest key.
            _ => self.intervals.first().map(|keys| keys.first().clone()),
        }
    }
}

/// The key intervals that the map assigns to a group.
#[must_use]
pub fn owned_keys(map: &RangeMap, group: GroupId) -> Vec<Keys> {
    let keys = |range: &KeyRange| range_keys(&range.from, &range.to);
    match map.group(group) {
        Some(range) => keys(range),
        // The group is `main`, which owns every key outside the ranges.
        None => subtract(
            &[Keys::all()],
            &Vec::from_iter(map.ranges.iter().flat_map(keys)),
        ),
    }
}

/// The intervals in which a stopped replica of `group` is sure to have every key. The replica has
/// finished the migrations up to ID `last_finished`, and lacks the keys that later ones brought in.
#[must_use]
pub fn complete_keys(map: &RangeMap, group: GroupId, last_finished: u64) -> Vec<Keys> {
    // Case 1: the replica missed a migration that has ended (`received` is the ID of the last one
    // into this range). The map no longer says which keys it moved, so any key may be missing.
    if map
        .group(group)
        .is_some_and(|range| last_finished < range.received)
    {
        return Vec::new();
    }
    // Case 2: the replica missed at most the running migration, whose intervals are known.
    let incoming = map
        .incoming_migration(group)
        .filter(|migration| migration.id > last_finished);
    subtract(
        &owned_keys(map, group),
        &incoming.map_or_default(KeyMigration::intervals),
    )
}
