//! Applies the recovery planner to all surviving stores of a cluster, and ends any migration in
//! progress.
//!
//! Each store may have stopped at a different step of a key migration, so a key can be in the
//! source, the target, both or neither. The range map of `main` decides where it belongs.

use super::leases::LeaseCopies;
use super::plan::{Planner, Role, complete_keys};
use crate::backup::CopyProgress;
use crate::wal::MAIN;
use raftwerk_kv::{KeyValue, Keys, Store, StoreError};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{MigrationEvent, MigrationPhase, RangeMap};
use std::collections::BTreeMap;

/// The surviving stores, by group ID.
pub type Stores = BTreeMap<GroupId, Store>;

/// Moves keys between the stores so that they match the range map, and ends any key migration in
/// progress. Returns a message for each possible loss.
///
/// A migration stays open in one case: its target already owns the keys but has no surviving store,
/// and its source still has them. The source then keeps them until the target is recovered.
pub fn reconcile(map: &mut RangeMap, stores: &mut Stores) -> Vec<String> {
    let mut losses = advance_map(map, stores);
    relink(map, stores);
    // In the phase `Switched`, the migrating keys already belong to the target, but its store may
    // lack some. If the source still has them, it becomes the `donor` that supplies them.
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
            // The source stopped before the migration's first step, which freezes (seals) the keys,
            // so it may lack their latest writes. `seal_late` performs that step now.
            //
            // The source may still be in an earlier migration, which must end first. Keep the keys
            // of that migration if they now belong to the current source or target.
            source.clear_migrations(|key| {
                [migration.source, migration.target].contains(&map.group_of(key))
            });
            // If the map routes no keys to the source any more, it is being merged into the target.
            let is_merge = migration.is_unrouted(migration.source);
            // A lease that is copied to the target finds its original through a key of the source.
            let source_key = map.key_of(migration.source);
            source.seal_late(migration.id, migration.intervals(), is_merge, &source_key);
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
            format!(
                "{name} missed part of a key migration, so keys in {keys} may be missing or \
                 outdated, and deleted keys may reappear"
            )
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
    group: GroupId,
    store: Option<&mut Store>,
    donor: Option<&(Role, Store)>,
    keeps_outgoing_keys: bool,
) -> Vec<Keys> {
    // The planner reads from this copy, while `store` receives the result.
    let mut own_store = store.as_deref().cloned().unwrap_or_default();
    let mut planner = Planner::new(map, group);
    let mut last_finished_id = own_store.last_finished_migration_id();
    // A migration into this group that its store has not finished.
    let incoming = map
        .incoming_migration(group)
        .filter(|migration| migration.id > last_finished_id);
    let mut has_staged_all_keys = false;
    if let Some(migration) = incoming {
        let progress = CopyProgress::of(&own_store, migration);
        has_staged_all_keys = progress.is_complete;
        planner.set_copy_progress(&progress);
        if let Some((role, source)) = donor {
            planner.add(*role, migration.intervals(), source);
        }
    }
    if store.is_none() {
        // `raftwerk recover` already reports a range without a replica. To avoid a second report of
        // missing keys, pretend that it has finished the last migration that it `received`.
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
        // Replace the migrating intervals with the recovered keys.
        let mut items = Vec::<KeyValue>::new();
        let scanned = plan.scan(&mut |item| {
            items.push(item.clone());
            Ok(())
        });
        scanned.expect("the stores are in memory");
        let migrating_intervals = migration.intervals();
        items.retain(|item| {
            migrating_intervals
                .iter()
                .any(|part| part.contains(&item.key))
        });
        let leases = plan.leases(&LeaseCopies::default());
        store.discard(&migrating_intervals);
        // Clients have seen these keys at the source's revisions, so continue above those.
        store.skip_to(plan.revision().max(migration.revision) + 1);
        store.adopt(leases.expect("the stores are in memory"), items);
    }
    // Mark all migrations as finished, and make the store reject the keys that have left the range.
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
        // The migration that the map shows as copying, if this store has already finished it.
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

/// Tells leases about copies of them that later migrations have made.
///
/// A migration copies the leases of its keys to the target, and each copy lists the groups that
/// have one. A store that stopped before that migration has the original without this list. It is
/// added here, because the copies must know of each other to stay renewable.
fn relink(map: &RangeMap, stores: &mut Stores) {
    // Each store, with the ID of the last migration that it took part in.
    let stores_by_migration = Vec::from_iter(
        stores
            .values()
            .map(|store| (store.last_migration_id(), with_staged_keys(store))),
    );
    for (group, store) in stores.iter_mut().filter(|(_, store)| !store.is_importing()) {
        // This store already knows of the copies from the migrations that it took part in, so only
        // stores with a later migration matter.
        let newer_stores = stores_by_migration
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
