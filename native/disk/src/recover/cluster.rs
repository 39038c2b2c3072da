//! Applies the recovery planner to all surviving stores of a cluster, and ends any migration in
//! progress.
//!
//! Each store may have stopped at a different step of a key migration, so a key can be in the
//! source, the target, both or neither. The range map of `main` decides where it belongs.

use super::leases::LeaseCopies;
use super::plan::{Planner, Role, complete_keys};
use crate::wal::MAIN;
use raftwerk_kv::{KeyValue, Keys, Store, StoreError};
use raftwerk_wire::ranges::{MigrationEvent, MigrationPhase, RangeMap};
use std::collections::{BTreeMap, BTreeSet};

/// The surviving stores, by group ID.
pub type Stores = BTreeMap<u32, Store>;

/// Moves keys between the stores so that they match the range map. Returns a message for each
/// possible loss.
///
/// A migration continues only if its target has no store. The source then keeps the sealed keys for the
/// recovery of that range.
pub fn reconcile(map: &mut RangeMap, stores: &mut Stores) -> Vec<String> {
    let mut lost = advance_map(map, stores);
    relink(map, stores);
    // Once the map has switched, the source's keys belong to the target. If the source has not
    // dropped them yet, it is the donor: the store from which the target's missing keys are taken.
    let migration = map
        .migration
        .clone()
        .filter(|migration| migration.phase == MigrationPhase::Switched);
    let mut donor = None;
    let mut stays_sealed = None;
    if let Some(migration) = &migration
        && let Some(source) = stores.get_mut(&migration.source)
        && source.last_finished_migration_id() < migration.id
    {
        let mut role = Role::Sealed;
        if source.last_migration_id() < migration.id {
            // The source never sealed the keys (made them read-only for the migration), so it may
            // have missed the latest writes.
            source.clear_migrations(|key| {
                [migration.source, migration.target].contains(&map.group_of(key))
            });
            let is_whole_range = migration.is_unrouted(migration.source);
            let anchor = map.key_of(migration.source);
            source.seal_late(migration.id, migration.intervals(), is_whole_range, &anchor);
            role = Role::Partial;
        }
        donor = Some((role, with_staged_keys(source)));
        // If the target has no store, the source keeps the keys until the target is recovered.
        if !stores.contains_key(&migration.target) {
            stays_sealed = Some(migration.source);
        }
    }
    // Rebuild every range, then `main`.
    for group in map.ranges.iter().map(|range| range.group).chain([MAIN]) {
        let own_store = stores.get_mut(&group);
        let missing = rebuild(
            map,
            group,
            own_store,
            donor.as_ref(),
            stays_sealed == Some(group),
        );
        let name = map.name_of(group);
        lost.extend(missing.iter().map(|keys| {
            format!("{name} missed part of a key migration, so keys in {keys} may be missing")
        }));
    }
    if stays_sealed.is_none() {
        record(map, MigrationEvent::End);
    }
    lost
}

/// Rebuilds one group's store from its own keys and the donor's. Returns the intervals in which
/// keys may be missing. `stays_sealed` keeps a migration's outgoing keys in this store.
fn rebuild(
    map: &RangeMap,
    group: u32,
    store: Option<&mut Store>,
    donor: Option<&(Role, Store)>,
    stays_sealed: bool,
) -> Vec<Keys> {
    let mut own_store = store.as_deref().cloned().unwrap_or_default();
    let mut planner = Planner::new(map, group);
    let mut last_finished_id = own_store.last_finished_migration_id();
    // A migration into this group that its store has not finished.
    let incoming = map
        .incoming_migration(group)
        .filter(|migration| migration.id > last_finished_id);
    // Whether the store has staged every key of the incoming migration.
    let mut is_copied = false;
    if let Some(migration) = incoming {
        is_copied = staged_key_count(&own_store, migration.id).unwrap_or(0) >= migration.keys;
        if let Some((role, source)) = donor {
            planner.add(*role, migration.intervals(), source);
        }
    }
    if store.is_none() {
        // `raftwerk recover` reports a range without a replica separately, so do not also report
        // the keys of its finished migrations as missing.
        last_finished_id = map.group(group).map_or(0, |range| range.received);
    }
    // The intervals in which this store has every key, and so needs no donor.
    let mut complete = complete_keys(map, group, last_finished_id);
    if is_copied && let Some(migration) = incoming {
        complete.extend(migration.intervals());
    }
    if !stays_sealed {
        own_store.clear_migrations(|key| map.group_of(key) == group);
    }
    planner.add(Role::Own, complete, &own_store);
    let plan = planner.plan();
    let Some(store) = store else {
        return plan.missing;
    };
    store.clone_from(&own_store);
    if let Some(migration) = incoming {
        // Replace the migrating intervals with the keys that the plan selects.
        let parts = migration.intervals();
        let mut items = Vec::<KeyValue>::new();
        let scanned = plan.scan(&mut |item| {
            if parts.iter().any(|part| part.contains(&item.key)) {
                items.push(item.clone());
            }
            Ok(())
        });
        // If the store has not started this migration, its own keys are older than the migration
        // and do not show how far the copy got. So add every donor key that the plan did not
        // select.
        if let Some((Role::Partial, source)) = donor
            && !is_copied
            && staged_key_count(store, migration.id).is_none()
        {
            let planned = BTreeSet::from_iter(items.iter().map(|item| item.key.clone()));
            let all = source.range(b"", None, usize::MAX).items.into_iter();
            items.extend(all.filter(|item| {
                parts.iter().any(|part| part.contains(&item.key)) && !planned.contains(&item.key)
            }));
        }
        let leases = scanned.and_then(|()| plan.leases(&LeaseCopies::default()));
        store.discard(&parts);
        store.skip_to(plan.revision().max(migration.revision) + 1);
        store.adopt(leases.expect("the stores are in memory"), items);
    }
    // Bring the store's migration state in line with the map, so that it rejects keys that have
    // moved away.
    if let Some(range) = map.group(group) {
        store.recover_migrations(map.migration_count, range.fenced_keys());
    }
    plan.missing
}

/// Advances the map if a store shows that a migration has already switched. Returns a message for
/// each store that is ahead of the map.
fn advance_map(map: &mut RangeMap, stores: &Stores) -> Vec<String> {
    let copying = map
        .migration
        .as_ref()
        .filter(|migration| migration.phase == MigrationPhase::Copying);
    let mut lost = Vec::new();
    let mut has_switched = false;
    for (group, store) in stores {
        let finished =
            copying.filter(|migration| migration.id == store.last_finished_migration_id());
        if let Some(migration) = finished {
            // The switch happened if the target activated the keys, or the source rejects them as
            // moved.
            let is_gone = |keys: &Keys| store.check_keys(keys) == Err(StoreError::Moved);
            has_switched |= store.has_received(migration.id)
                || (*group == migration.source && migration.intervals().iter().any(is_gone));
        }
        if finished.is_some() || store.last_migration_id() > map.migration_count {
            lost.push(format!(
                "{} is further along in a key migration than this directory's range map, so \
                 migrated keys may be missing",
                map.name_of(*group)
            ));
        }
    }
    if has_switched {
        // The source's key count and revision at the switch are unknown.
        let keys = 0;
        let revision = 0;
        record(map, MigrationEvent::Switch { keys, revision });
    }
    lost
}

/// Links each store's leases with the copies made by migrations that it missed.
fn relink(map: &RangeMap, stores: &mut Stores) {
    // Each store, with the ID of the last migration that it took part in.
    let all = Vec::from_iter(
        stores
            .values()
            .map(|store| (store.last_migration_id(), with_staged_keys(store))),
    );
    for (group, store) in stores.iter_mut().filter(|(_, store)| !store.is_importing()) {
        let later = all.iter().filter(|(id, _)| *id > store.last_migration_id());
        let copies = LeaseCopies {
            leases: later.flat_map(|(_, other)| other.leases()).collect(),
            unavailable: Vec::new(),
        };
        store.adopt(
            copies.relink(map, *group, store.leases().collect()),
            Vec::new(),
        );
    }
}

/// A copy of the store that includes the keys of an unfinished migration.
fn with_staged_keys(store: &Store) -> Store {
    let mut store = store.clone();
    // The closure says whether to keep the staged keys.
    store.clear_migrations(|_| true);
    store
}

/// Advances the map's migration by this event, if it applies to the current phase.
fn record(map: &mut RangeMap, progress: MigrationEvent) {
    if let Some(decision) = map.migration_decision(progress) {
        map.apply(&decision);
    }
}

/// The number of keys that a store has staged for a migration, or `None` if it is not in that
/// migration.
fn staged_key_count(store: &Store, id: u64) -> Option<u64> {
    store
        .migration_chunk(id, Default::default(), 0)
        .map(|chunk| chunk.keys)
}
