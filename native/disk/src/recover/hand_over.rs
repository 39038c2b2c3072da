//! Brings the surviving stores in line with the map, since each may have stopped at another step of a
//! hand-over.
//!
//! A replica that lags usually lacks only the newest writes. In a hand-over it may lack keys of any age.

use raftwerk_kv::{Store, StoreError};
use raftwerk_wire::ranges::{HandOver, KeyRange, Phase, Progress, RangeMap};
use std::collections::BTreeMap;

/// The surviving stores, by their groups.
type Stores<'a> = BTreeMap<u32, &'a Store>;

/// Gives each store the keys that the map gives it, and ends the hand-over in progress. That goes on only if
/// its target has no store: the source then keeps the sealed keys for the recovery of that range.
pub(super) fn settle(map: &mut RangeMap, mut stores: BTreeMap<u32, &mut Store>) {
    if has_missed_switch(map, &shared(&stores)) {
        let (keys, revision) = (0, 0);
        record(map, Progress::Switch { keys, revision });
    }
    link_leases(map, &mut stores);
    let goes_on = awaited_target(map, &shared(&stores)).is_some();
    let switched = map
        .hand_over
        .as_ref()
        .filter(|it| it.phase == Phase::Switched);
    if let Some(state) = switched {
        deliver(map, state, &mut stores);
    }
    for (group, store) in stores {
        if !(goes_on && switched.is_some_and(|state| state.source == group)) {
            store.forget_hand_overs(|key| map.group_of(key) == group);
        }
        if let Some(state) = map.arriving_at(group)
            && store.revision() < state.revision
        {
            store.skip_to(state.revision);
        }
        if let Some(range) = map.group(group) {
            store.recover_hand_overs(map.hand_overs, range.fence());
        }
    }
    if !goes_on {
        record(map, Progress::End);
    }
}

/// Tells each store of the copies of its leases that a seal has made without it.
fn link_leases(map: &RangeMap, stores: &mut BTreeMap<u32, &mut Store>) {
    let all = Vec::from_iter(stores.values().map(|store| Store::clone(store)));
    for (group, store) in stores {
        for other in &all {
            store.link_leases(other, |key| map.group_of(key) == *group);
        }
    }
}

/// The target, if it has no store while the source still has the keys that the map has given to it.
pub(super) fn awaited_target(map: &RangeMap, stores: &Stores) -> Option<u32> {
    let state = map.hand_over.as_ref()?;
    let has_keys = stores.get(&state.source)?.ended_hand_over() < state.id;
    let is_awaited = state.phase == Phase::Switched && !stores.contains_key(&state.target);
    (has_keys && is_awaited).then_some(state.target)
}

/// Lets the source seal the keys, and gives the target those that it lacks.
fn deliver(map: &RangeMap, state: &HandOver, stores: &mut BTreeMap<u32, &mut Store>) {
    let Some(source) = stores.get_mut(&state.source) else {
        return;
    };
    let is_complete = staged(source, state.id).is_some();
    if source.last_hand_over() < state.id {
        source.forget_hand_overs(|key| [state.source, state.target].contains(&map.group_of(key)));
        let (whole, home) = (state.is_spare(state.source), map.key_of(state.source));
        source.seal_late(state.id, state.parts(), whole, &home);
    }
    let source = source.clone();
    let target = stores.get_mut(&state.target);
    if let Some(target) = target.filter(|it| it.ended_hand_over() < state.id) {
        target.forget_hand_overs(|key| map.group_of(key) == state.target);
        if is_complete {
            // It may have missed an earlier hand-over, too, in which it gave these keys away.
            target.discard(&state.parts());
        }
        target.receive_all(&source);
    }
}

/// Whether a store shows that the interval has changed hands, although the map does not.
fn has_missed_switch(map: &RangeMap, stores: &Stores) -> bool {
    let Some(state) = map
        .hand_over
        .as_ref()
        .filter(|it| it.phase == Phase::Copying)
    else {
        return false;
    };
    let ended = |group| {
        stores
            .get(&group)
            .filter(|it| it.ended_hand_over() == state.id)
    };
    let interval = KeyRange {
        from: state.from.clone(),
        to: state.to.clone(),
        ..KeyRange::default()
    };
    let has_dropped = |store: &&Store| store.check_keys(&interval.keys()) == Err(StoreError::Moved);
    ended(state.source).is_some_and(has_dropped)
        || ended(state.target).is_some_and(|store| store.has_received(state.id))
}

fn record(map: &mut RangeMap, progress: Progress) {
    if let Some(decision) = map.record(progress) {
        map.apply(&decision);
    }
}

fn shared<'a>(stores: &'a BTreeMap<u32, &mut Store>) -> Stores<'a> {
    stores
        .iter()
        .map(|(group, store)| (*group, &**store))
        .collect()
}

/// The keys that a new cluster of these stores may lack, one sentence each.
pub(super) fn lost(map: &RangeMap, stores: &Stores) -> Vec<String> {
    let mut lost = Vec::new();
    for (group, store) in stores {
        let (name, id) = (map.name_of(*group), store.last_hand_over());
        let phase = map.hand_over.as_ref().filter(|state| state.id == id);
        let phase = phase.map(|state| state.phase);
        if id > map.hand_overs || (phase == Some(Phase::Copying) && staged(store, id).is_none()) {
            lost.push(format!(
                "{name} is further along in a key migration than this directory's range map, so \
                 migrated keys may be missing"
            ));
        } else if (phase.is_none() && store.is_receiving())
            || map
                .group(*group)
                .is_some_and(|it| store.ended_hand_over() < it.received)
        {
            lost.push(format!(
                "{name} missed the end of a key migration, so migrated keys may be missing"
            ));
        }
    }
    if let Some(state) = map.hand_over.as_ref()
        && state.phase == Phase::Switched
    {
        let source = stores.get(&state.source);
        let target = stores.get(&state.target);
        let target = target.filter(|target| target.last_hand_over() == state.id);
        let has = match source.and_then(|it| staged(it, state.id)) {
            Some(sealed) => sealed,
            None => target.map_or(0, |it| staged(it, state.id).unwrap_or(state.keys)),
        };
        if has < state.keys {
            let (name, keys) = (map.name_of(state.target), state.keys);
            lost.push(format!(
                "{name} has only {has} of the {keys} keys that migrated to it"
            ));
        }
    }
    lost
}

/// How many keys a store has staged; `None` before and after this hand-over.
fn staged(store: &Store, id: u64) -> Option<u64> {
    store
        .piece(id, Default::default(), 0)
        .map(|piece| piece.keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, HandOverStep, Keys, Request};
    use raftwerk_wire::ranges::range_keys;

    fn after(commands: &[Command]) -> Store {
        let mut store = Store::new();
        for (index, command) in (1..).zip(commands) {
            store.apply(index, 0, &Request::from(command.clone()).encode());
        }
        store
    }

    /// Range 1 hands the keys from `m` on to the new range 2. The map is in this phase, or after the end.
    fn map(phase: Option<Phase>) -> RangeMap {
        let range = |group, from: &str| KeyRange {
            group,
            from: from.into(),
            ..KeyRange::default()
        };
        let mut map = RangeMap {
            ranges: vec![range(1, "a")],
            ..RangeMap::default()
        };
        let state = HandOver {
            id: 1,
            source: 1,
            target: 2,
            from: "m".into(),
            spare: Some(range(2, "m")),
            ..HandOver::default()
        };
        record(&mut map, Progress::Begin(state.into()));
        if phase != Some(Phase::Copying) {
            let (keys, revision) = (1, 9);
            record(&mut map, Progress::Switch { keys, revision });
        }
        if phase.is_none() {
            record(&mut map, Progress::End);
        }
        map
    }

    #[test]
    fn keys_of_its_own_in_the_target_are_no_sign_of_a_switch() {
        let step = HandOverStep::Drop { fence: false };
        let mut target = after(&[Command::put("o", "own"), Command::HandOver { id: 1, step }]);
        let (mut map, mut source) = (map(Some(Phase::Copying)), after(&[Command::put("n", "v")]));
        settle(&mut map, [(1, &mut source), (2, &mut target)].into());
        assert_eq!((map.group_of(b"n"), source.keys()), (1, 1));
    }

    #[test]
    fn a_target_goes_on_above_the_revisions_of_a_source_that_is_lost() {
        let (mut map, mut target) = (map(Some(Phase::Switched)), Store::new());
        settle(&mut map, [(2, &mut target)].into());
        assert!(target.revision() >= 9);
    }

    #[test]
    fn keys_that_were_handed_over_are_kept_or_reported() {
        let step = |step| Command::HandOver { id: 1, step };
        let (parts, whole) = (range_keys("m", ""), false);
        let steps = [
            Command::put("n", "v"),
            step(HandOverStep::Seal {
                parts,
                whole,
                home: b"a"[..].into(),
            }),
            step(HandOverStep::Drop { fence: true }),
        ];
        let [unsealed, sealed, dropped] = [1, 2, 3].map(|count| after(&steps[..count]));
        let (parts, items) = (range_keys("m", ""), unsealed.range(b"", None, 1).items);
        let leases = Vec::new();
        let steps = [
            step(HandOverStep::Receive { parts }),
            step(HandOverStep::Add { leases, items }),
            step(HandOverStep::Keep { revision: 9 }),
        ];
        let [new, receiving, copied, kept] = [0, 1, 2, 3].map(|count| after(&steps[..count]));
        let (copying, switched) = (Some(Phase::Copying), Some(Phase::Switched));
        // The last column is the group that has the key afterwards.
        for (phase, source, target, loss, owner) in [
            (copying, &sealed, &copied, None, Some(1)),
            (copying, &sealed, &kept, Some("further"), Some(2)),
            (copying, &dropped, &copied, Some("further"), Some(2)),
            (switched, &sealed, &new, None, Some(2)),
            (switched, &sealed, &receiving, None, Some(2)),
            (switched, &unsealed, &kept, None, Some(2)),
            (switched, &dropped, &copied, None, Some(2)),
            (switched, &unsealed, &new, Some("only 0 of the 1"), Some(2)),
            (
                switched,
                &dropped,
                &receiving,
                Some("only 0 of the 1"),
                None,
            ),
            (None, &unsealed, &kept, None, Some(2)),
            (None, &dropped, &copied, Some("missed the end"), Some(2)),
            (None, &dropped, &new, Some("missed the end"), None),
        ] {
            let (mut map, mut source, mut target) = (map(phase), source.clone(), target.clone());
            let lost = lost(&map, &Stores::from([(1, &source), (2, &target)]));
            assert_eq!(lost.len(), usize::from(loss.is_some()), "{lost:?}");
            assert!(loss.is_none_or(|loss| lost[0].contains(loss)), "{lost:?}");

            settle(&mut map, [(1, &mut source), (2, &mut target)].into());
            assert_eq!(map.hand_over, None);
            assert_eq!(map.group_of(b"n"), owner.unwrap_or(2));
            let is_fenced = source.check_keys(&Keys::prefix(b"n")) == Err(StoreError::Moved);
            assert_eq!(is_fenced, owner != Some(1));
            for (group, store) in [(1, source), (2, target)] {
                assert_eq!(store.keys(), usize::from(owner == Some(group)));
                assert_eq!(Store::decode(&store.encode()).as_ref(), Ok(&store));
            }
        }
        assert!(lost(&RangeMap::default(), &Stores::from([(0, &dropped)]))[0].contains("further"));

        for mut source in [unsealed, sealed] {
            let mut map = map(switched);
            settle(&mut map, [(1, &mut source)].into());
            assert!(map.arriving_at(2).is_some() && staged(&source, 1) == Some(1));
        }
    }
}
