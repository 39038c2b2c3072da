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
    let mut losses = advance_map(map, stores);
    relink(map, stores);
    // Once the map has switched, the source's keys belong to the target. If the source has not
    // dropped them yet, it is the donor: the store from which the target's missing keys are taken.
    let migration = map
        .migration
        .clone()
        .filter(|migration| migration.phase == MigrationPhase::Switched);
    let mut donor = None;
    // The source's group ID, if the source must keep the migrating keys.
    let mut waiting_source = None;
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
            waiting_source = Some(migration.source);
        }
    }
    // Rebuild every range, then `main`, which holds all keys that belong to no range.
    for group in map.ranges.iter().map(|range| range.group).chain([MAIN]) {
        let own_store = stores.get_mut(&group);
        let keeps_outgoing_keys = waiting_source == Some(group);
        let missing = rebuild(map, group, own_store, donor.as_ref(), keeps_outgoing_keys);
        let name = map.name_of(group);
        losses.extend(missing.iter().map(|keys| {
            format!("{name} missed part of a key migration, so keys in {keys} may be missing")
        }));
    }
    if waiting_source.is_none() {
        record(map, MigrationEvent::End);
    }
    losses
}

/// Makes one group's store match the range map, and returns the key intervals in which keys may be
/// missing.
///
/// A migration moves keys from a source group to a target group. While it runs, both stores hold
/// those keys *staged*, apart from their other keys. If this group is the target and had not
/// finished the migration, it gets the keys from `donor`, a copy of the source's store.
///
/// `store` is `None` if no replica of the group survived. With `keeps_outgoing_keys`, the keys that
/// are migrating out of this store stay staged in it.
fn rebuild(
    map: &RangeMap,
    group: u32,
    store: Option<&mut Store>,
    donor: Option<&(Role, Store)>,
    keeps_outgoing_keys: bool,
) -> Vec<Keys> {
    let mut own_store = store.as_deref().cloned().unwrap_or_default();
    let mut planner = Planner::new(map, group);
    let mut last_finished_id = own_store.last_finished_migration_id();
    // A migration into this group that its store has not finished.
    let incoming = map
        .incoming_migration(group)
        .filter(|migration| migration.id > last_finished_id);
    let mut has_staged_all_keys = false;
    if let Some(migration) = incoming {
        has_staged_all_keys =
            staged_key_count(&own_store, migration.id).unwrap_or(0) >= migration.keys;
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
    let mut complete_intervals = complete_keys(map, group, last_finished_id);
    if has_staged_all_keys && let Some(migration) = incoming {
        complete_intervals.extend(migration.intervals());
    }
    if !keeps_outgoing_keys {
        // End the store's migration. Its staged keys are kept only if the map assigns them here.
        own_store.clear_migrations(|key| map.group_of(key) == group);
    }
    planner.add(Role::Own, complete_intervals, &own_store);
    let plan = planner.plan();
    let Some(store) = store else {
        return plan.missing;
    };
    store.clone_from(&own_store);
    if let Some(migration) = incoming {
        // Replace the migrating intervals with the keys that the plan selects.
        let migrating_intervals = migration.intervals();
        let mut items = Vec::<KeyValue>::new();
        let scanned = plan.scan(&mut |item| {
            if migrating_intervals
                .iter()
                .any(|part| part.contains(&item.key))
            {
                items.push(item.clone());
            }
            Ok(())
        });
        // After the own store's last key in a migrating interval, the plan continues with the
        // donor's keys, because a migration copies in ascending order. That is wrong if this store
        // never started the migration: its keys there are left from earlier, and the donor's keys
        // before them were never copied. So add every donor key that the plan did not select.
        if let Some((Role::Partial, source)) = donor
            && !has_staged_all_keys
            && staged_key_count(store, migration.id).is_none()
        {
            let planned_keys = BTreeSet::from_iter(items.iter().map(|item| item.key.clone()));
            let donor_items = source.range(b"", None, usize::MAX).items.into_iter();
            items.extend(donor_items.filter(|item| {
                migrating_intervals
                    .iter()
                    .any(|part| part.contains(&item.key))
                    && !planned_keys.contains(&item.key)
            }));
        }
        let leases = scanned.and_then(|()| plan.leases(&LeaseCopies::default()));
        store.discard(&migrating_intervals);
        // Clients have seen these keys at the source's revisions, so continue above those.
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

/// Handles a surviving range map that is older than the surviving stores. If the map says that a
/// migration is still copying, but a store shows that the keys already belong to the target, this
/// records that change of owner (the *switch*) in the map. Returns a warning for each store that is
/// ahead of the map.
fn advance_map(map: &mut RangeMap, stores: &Stores) -> Vec<String> {
    let copying = map
        .migration
        .as_ref()
        .filter(|migration| migration.phase == MigrationPhase::Copying);
    let mut losses = Vec::new();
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
            losses.push(format!(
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
    losses
}

/// Reconnects leases that a migration copied to another group, if the original's store missed that
/// migration. A lease with keys in several groups has a copy in each, and the copies must refer to
/// each other to stay renewable.
fn relink(map: &RangeMap, stores: &mut Stores) {
    // Each store, with the ID of the last migration that it took part in.
    let all_stores = Vec::from_iter(
        stores
            .values()
            .map(|store| (store.last_migration_id(), with_staged_keys(store))),
    );
    for (group, store) in stores.iter_mut().filter(|(_, store)| !store.is_importing()) {
        let newer_stores = all_stores
            .iter()
            .filter(|(migration_id, _)| *migration_id > store.last_migration_id());
        let copies = LeaseCopies {
            leases: newer_stores.flat_map(|(_, other)| other.leases()).collect(),
            unavailable: Vec::new(),
        };
        let linked_leases = copies.relink(map, *group, store.leases().collect());
        let new_keys = Vec::new();
        store.adopt(linked_leases, new_keys);
    }
}

/// A copy of the store in which the keys that an unfinished migration has set aside (staged) are
/// ordinary keys.
fn with_staged_keys(store: &Store) -> Store {
    let mut store = store.clone();
    let keep_staged_keys = |_: &[u8]| true;
    store.clear_migrations(keep_staged_keys);
    store
}

/// Advances the map's migration by this event, if it applies to the current phase.
fn record(map: &mut RangeMap, event: MigrationEvent) {
    if let Some(decision) = map.migration_decision(event) {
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
