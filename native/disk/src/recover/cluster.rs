//! Applies the recovery planner to all surviving stores of a cluster, and ends the migration in progress.

use super::leases::LeaseCopies;
use super::plan::{Planner, Role, complete_keys};
use raftwerk_kv::{KeyValue, Keys, Store, StoreError};
use raftwerk_wire::ranges::{Phase, Progress, RangeMap};
use std::collections::{BTreeMap, BTreeSet};

/// The surviving stores, by their groups.
pub type Stores = BTreeMap<u32, Store>;

/// Gives each store the keys that the map gives it. Returns what may be missing, one sentence each.
///
/// A migration continues only if its target has no store. The source then keeps the sealed keys for the
/// recovery of that range.
pub fn reconcile(map: &mut RangeMap, stores: &mut Stores) -> Vec<String> {
    let mut lost = catch_up(map, stores);
    relink(map, stores);
    let state = map
        .hand_over
        .clone()
        .filter(|it| it.phase == Phase::Switched);
    let (mut donor, mut stays_sealed) = (None, None);
    if let Some(state) = &state
        && let Some(source) = stores.get_mut(&state.source)
        && source.ended_hand_over() < state.id
    {
        let mut role = Role::Sealed;
        if source.last_hand_over() < state.id {
            source
                .forget_hand_overs(|key| [state.source, state.target].contains(&map.group_of(key)));
            let (whole, home) = (state.is_spare(state.source), map.key_of(state.source));
            source.seal_late(state.id, state.parts(), whole, &home);
            role = Role::Partial;
        }
        donor = Some((role, with_staged(source)));
        stays_sealed = (!stores.contains_key(&state.target)).then_some(state.source);
    }
    for group in map.ranges.iter().map(|range| range.group).chain([0]) {
        let own = stores.get_mut(&group);
        let missing = rebuild(map, group, own, donor.as_ref(), stays_sealed == Some(group));
        let name = map.name_of(group);
        lost.extend(missing.iter().map(|keys| {
            format!("{name} missed part of a key migration, so keys in {keys} may be missing")
        }));
    }
    if stays_sealed.is_none() {
        record(map, Progress::End);
    }
    lost
}

/// Plans and updates one store. Returns the intervals in which it may lack keys.
fn rebuild(
    map: &RangeMap,
    group: u32,
    store: Option<&mut Store>,
    donor: Option<&(Role, Store)>,
    stays_sealed: bool,
) -> Vec<Keys> {
    let mut own = store.as_deref().cloned().unwrap_or_default();
    let (mut planner, mut ended) = (Planner::new(map, group), own.ended_hand_over());
    let arriving = map.arriving_at(group).filter(|state| state.id > ended);
    let mut is_copied = false;
    if let Some(state) = arriving {
        is_copied = staged(&own, state.id).unwrap_or(0) >= state.keys;
        if let Some((role, source)) = donor {
            planner.add(*role, state.parts(), source);
        }
    }
    if store.is_none() {
        // The command reports a range without a replica separately.
        ended = map.group(group).map_or(0, |range| range.received);
    }
    let mut complete = complete_keys(map, group, ended);
    complete.extend(
        arriving
            .iter()
            .filter(|_| is_copied)
            .flat_map(|state| state.parts()),
    );
    if !stays_sealed {
        own.forget_hand_overs(|key| map.group_of(key) == group);
    }
    planner.add(Role::Own, complete, &own);
    let plan = planner.plan();
    let Some(store) = store else {
        return plan.missing;
    };
    store.clone_from(&own);
    if let Some(state) = arriving {
        let (parts, mut items) = (state.parts(), Vec::<KeyValue>::new());
        let scanned = plan.scan(&mut |item| {
            items.extend(
                parts
                    .iter()
                    .any(|it| it.contains(&item.key))
                    .then(|| item.clone()),
            );
            Ok(())
        });
        // Keys from before the migration do not show how far its copy got, so the donor fills every gap.
        if let Some((Role::Partial, source)) = donor
            && !is_copied
            && staged(store, state.id).is_none()
        {
            let planned = BTreeSet::from_iter(items.iter().map(|item| item.key.clone()));
            let all = source.range(b"", None, usize::MAX).items.into_iter();
            items.extend(all.filter(|item| {
                parts.iter().any(|it| it.contains(&item.key)) && !planned.contains(&item.key)
            }));
        }
        let leases = scanned.and_then(|()| plan.leases(&LeaseCopies::default()));
        store.discard(&parts);
        store.skip_to(plan.revision().max(state.revision) + 1);
        store.adopt(leases.expect("the stores are in memory"), items);
    }
    if let Some(range) = map.group(group) {
        store.recover_hand_overs(map.hand_overs, range.fence());
    }
    plan.missing
}

/// Advances the map if a store shows that the keys have changed hands. Reports the stores that are ahead.
fn catch_up(map: &mut RangeMap, stores: &Stores) -> Vec<String> {
    let copying = map
        .hand_over
        .as_ref()
        .filter(|it| it.phase == Phase::Copying);
    let (mut lost, mut has_switched) = (Vec::new(), false);
    for (group, store) in stores {
        let ended = copying.filter(|state| state.id == store.ended_hand_over());
        if let Some(state) = ended {
            let is_gone = |keys: &Keys| store.check_keys(keys) == Err(StoreError::Moved);
            has_switched |= store.has_received(state.id)
                || (*group == state.source && state.parts().iter().any(is_gone));
        }
        if ended.is_some() || store.last_hand_over() > map.hand_overs {
            lost.push(format!(
                "{} is further along in a key migration than this directory's range map, so \
                 migrated keys may be missing",
                map.name_of(*group)
            ));
        }
    }
    if has_switched {
        let (keys, revision) = (0, 0);
        record(map, Progress::Switch { keys, revision });
    }
    lost
}

/// Links the leases of each store with the copies from migrations that it has missed.
fn relink(map: &RangeMap, stores: &mut Stores) {
    let all = Vec::from_iter(
        stores
            .values()
            .map(|it| (it.last_hand_over(), with_staged(it))),
    );
    for (group, store) in stores.iter_mut().filter(|(_, it)| !it.is_importing()) {
        let later = all.iter().filter(|(id, _)| *id > store.last_hand_over());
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

fn with_staged(store: &Store) -> Store {
    let mut store = store.clone();
    store.forget_hand_overs(|_| true);
    store
}

fn record(map: &mut RangeMap, progress: Progress) {
    if let Some(decision) = map.record(progress) {
        map.apply(&decision);
    }
}

/// How many keys a store has staged; `None` before and after this hand-over.
fn staged(store: &Store, id: u64) -> Option<u64> {
    store
        .piece(id, Default::default(), 0)
        .map(|piece| piece.keys)
}
