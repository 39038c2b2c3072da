//! The recovery planner: builds a group's new store from saved ones, which may predate a split or merge.
//!
//! `recover`, `range recover` and the simulator all use it. Keys that now belong to another group are left
//! out. Keys that have since migrated in come from the store that held them, a *donor*.

use super::leases::{LeaseCopies, NewLeases};
use crate::backup::{BackupError, BackupHeader};
use raftwerk_kv::{KeyValue, Keys, Lease, Payload, Store};
use raftwerk_wire::ranges::{DNS_PREFIX, KeyMigration, KeyRange, RangeMap, range_keys, subtract};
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
    group: u32,
    sources: Vec<Source<'a, S>>,
    /// The intervals that need no donor.
    complete: Vec<Keys>,
}

/// How a saved store relates to the recovered group. Earlier variants are preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The source of the migration in progress, after it has sealed the keys.
    Sealed,
    /// The group's own store.
    Own,
    /// Another group's store.
    Donor,
    /// A store that may lack some keys of its intervals.
    Partial,
}

struct Source<'a, S> {
    role: Role,
    keys: Vec<Keys>,
    store: &'a S,
}

/// Where the keys of the new store come from.
pub struct Plan<'a, S> {
    planner: &'a Planner<'a, S>,
    /// In ascending order. If an interval is listed twice, the second store continues after the first.
    parts: Vec<(Keys, &'a Source<'a, S>)>,
    /// The intervals in which keys may be missing.
    pub missing: Vec<Keys>,
}

impl<'a, S: SavedStore> Planner<'a, S> {
    /// A planner for a group of this map.
    #[must_use]
    pub fn new(map: &'a RangeMap, group: u32) -> Self {
        Planner {
            map,
            group,
            sources: Vec::new(),
            complete: Vec::new(),
        }
    }

    /// Abandons the group's own keys, so that only those of an incoming migration are recovered.
    pub fn discard_own(&mut self) {
        let incoming = self
            .map
            .incoming_migration(self.group)
            .map(KeyMigration::intervals);
        self.complete = subtract(
            &owned_keys(self.map, self.group),
            &incoming.unwrap_or_default(),
        );
    }

    /// Adds a store that holds the keys of these intervals.
    pub fn add(&mut self, role: Role, keys: Vec<Keys>, store: &'a S) {
        if role == Role::Own {
            self.complete.clone_from(&keys);
        }
        // Within a role, a store that is added later is newer.
        let position = self.sources.partition_point(|other| other.role < role);
        self.sources.insert(position, Source { role, keys, store });
    }

    /// Adds a backup of one group or of a cluster. `ranges` are the stores that its header lists.
    pub fn add_backup(&mut self, header: &BackupHeader, store: &'a S, ranges: &'a [S]) {
        let own_name = self.map.name_of(self.group);
        let role_of = |name: &str| {
            if name == own_name {
                Role::Own
            } else {
                Role::Donor
            }
        };
        let listed = Vec::from_iter(
            header
                .ranges
                .iter()
                .map(|range| range_keys(&range.from, &range.to)),
        );
        // The first store is either one group with recorded intervals, or `main`, which has every
        // key outside the listed ranges.
        let keys = match &header.complete_intervals {
            Some(bounds) => {
                Vec::from_iter(bounds.iter().flat_map(|(from, to)| range_keys(from, to)))
            }
            None => subtract(&[Keys::all()], &listed.concat()),
        };
        self.add(role_of(&header.range), keys, store);
        for ((range, keys), store) in header.ranges.iter().zip(listed).zip(ranges) {
            self.add(role_of(&range.name), keys, store);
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

    /// Returns the incoming migration, if the group's own store lacks its keys or has older
    /// versions of them.
    #[must_use]
    pub fn pending_migration(&self) -> Option<&'a KeyMigration> {
        let revision = self
            .own_source()
            .map_or(0, |source| source.store.revision());
        self.map.incoming_migration(self.group).filter(|migration| {
            revision < migration.revision
                || !subtract(&migration.intervals(), &self.complete).is_empty()
        })
    }

    fn own_source(&self) -> Option<&Source<'a, S>> {
        self.sources.iter().find(|source| source.role == Role::Own)
    }

    /// Chooses a store for each key interval. Donors fill the intervals that the group's own store
    /// does not cover, in order of preference, and the own store supplies the rest.
    #[must_use]
    pub fn plan(&self) -> Plan<'_, S> {
        let bounds = owned_keys(self.map, self.group);
        // Keys that a migration's source has sealed are newer than the group's own copies.
        let sealed = self
            .sources
            .iter()
            .find(|source| source.role == Role::Sealed);
        let complete = subtract(&self.complete, sealed.map_or(&[], |source| &source.keys));
        let mut uncovered = subtract(&bounds, &complete);
        // Keep keys that were never within the range's bounds: a client wrote them by selecting the
        // range explicitly.
        let moved_out = self.map.group(self.group).map(KeyRange::fenced_keys);
        let given_away = [moved_out.unwrap_or_default(), subtract(&complete, &bounds)].concat();
        let mut from_own_store = subtract(&[Keys::all()], &given_away);
        let mut parts = Vec::new();
        let mut missing = Vec::new();
        for donor in self
            .sources
            .iter()
            .filter(|source| source.role != Role::Own)
        {
            let still_uncovered = subtract(&uncovered, &donor.keys);
            let from_donor = subtract(&uncovered, &still_uncovered);
            uncovered = still_uncovered;
            from_own_store = subtract(&from_own_store, &from_donor);
            for part in from_donor {
                // A migration copies keys in ascending order, so the own store may have the first ones.
                if donor.role == Role::Partial {
                    parts.extend(self.own_source().map(|source| (part.clone(), source)));
                    missing.push(part.clone());
                }
                parts.push((part, donor));
            }
        }
        parts.extend(
            from_own_store
                .into_iter()
                .filter_map(|part| Some((part, self.own_source()?))),
        );
        parts.sort_by_key(|(part, _)| part.first().clone());
        missing.append(&mut uncovered);
        Plan {
            planner: self,
            parts,
            missing,
        }
    }
}

impl<S: SavedStore> Plan<'_, S> {
    /// The stores that contribute keys.
    pub fn stores(&self) -> impl Iterator<Item = &S> {
        self.parts.iter().map(|(_, source)| source.store)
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
        // An interval may be listed for two stores. The second supplies only the keys after `last`.
        let mut last = Payload::default();
        for (keys, source) in &self.parts {
            source.store.scan(&mut |item| {
                if item.key > last && keys.contains(&item.key) {
                    last = item.key.clone();
                    visit(item)?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// The leases of the new store in ascending order, linked with their copies in other groups.
    ///
    /// # Errors
    /// Reading fails.
    pub fn leases(&self, copies: &LeaseCopies) -> Result<Vec<Lease>, BackupError> {
        let mut leases = NewLeases::new(self.planner.map, self.planner.group, copies);
        for source in &self.planner.sources {
            let taken = self
                .parts
                .iter()
                .filter(|(_, part_source)| std::ptr::eq(*part_source, source));
            let taken = Vec::from_iter(taken.map(|(keys, _)| keys.clone()));
            if source.role == Role::Own {
                source
                    .store
                    .leases()
                    .into_iter()
                    .for_each(|lease| leases.add_saved(lease));
            }
            if !taken.is_empty() {
                leases.add_migrated(source.store, &source.keys, source.renewal_key(), &taken)?;
            }
        }
        Ok(leases.finish())
    }
}

impl<S> Source<'_, S> {
    /// A key that routes to the group in which this store's clients now renew their leases.
    fn renewal_key(&self) -> Option<Payload> {
        // The DNS prefix always stays in `main`, so it identifies a store of `main`.
        let dns = DNS_PREFIX.as_bytes();
        match self.role {
            Role::Sealed | Role::Partial => None,
            _ if self.keys.iter().any(|keys| keys.contains(dns)) => Some(dns.into()),
            _ => self.keys.first().map(|keys| keys.first().clone()),
        }
    }
}

/// The key intervals that the map assigns to a group.
#[must_use]
pub fn owned_keys(map: &RangeMap, group: u32) -> Vec<Keys> {
    let keys = |range: &KeyRange| range_keys(&range.from, &range.to);
    match map.group(group) {
        Some(range) => keys(range),
        None => subtract(
            &[Keys::all()],
            &Vec::from_iter(map.ranges.iter().flat_map(keys)),
        ),
    }
}

/// The intervals in which a replica has every migrated key, given that it has finished the
/// migrations up to ID `last_finished`.
#[must_use]
pub fn complete_keys(map: &RangeMap, group: u32, last_finished: u64) -> Vec<Keys> {
    // A replica that missed the range's last incoming migration may lack keys anywhere.
    if map
        .group(group)
        .is_some_and(|range| last_finished < range.received)
    {
        return Vec::new();
    }
    let incoming = map
        .incoming_migration(group)
        .filter(|migration| migration.id > last_finished);
    subtract(
        &owned_keys(map, group),
        &incoming.map(KeyMigration::intervals).unwrap_or_default(),
    )
}
