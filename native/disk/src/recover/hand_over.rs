//! Compares the surviving stores with the map, since each may have stopped at another step of a hand-over.
//!
//! A replica that lags usually lacks only the newest writes. In a hand-over it may lack keys of any age.

use raftwerk_kv::Store;
use raftwerk_wire::ranges::{Phase, RangeMap};
use std::collections::BTreeMap;

/// The surviving stores, by their groups.
type Stores<'a> = BTreeMap<u32, &'a Store>;

/// The source, if it still has the keys that the map has given to the target.
pub(super) fn complete_source<'a>(map: &RangeMap, stores: &Stores<'a>) -> Option<&'a Store> {
    let state = map.hand_over.as_ref()?;
    let source = *stores.get(&state.source)?;
    (state.phase == Phase::Switched && staged(source, state.id).is_some()).then_some(source)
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
                "{name} has gone further in a hand-over than the map in this directory, so the keys \
                 that were handed over may be missing"
            ));
        } else if phase.is_none() && store.is_receiving() {
            lost.push(format!(
                "{name} has missed the end of a hand-over, so keys that it was given may be missing"
            ));
        }
    }
    if let Some(state) = map.hand_over.as_ref()
        && state.phase == Phase::Switched
    {
        let target = stores.get(&state.target);
        let target = target.filter(|target| target.last_hand_over() == state.id);
        let has = target.map_or(0, |it| match complete_source(map, stores) {
            Some(_) => state.keys,
            None => staged(it, state.id).unwrap_or(state.keys),
        });
        if has < state.keys {
            let (name, keys) = (map.name_of(state.target), state.keys);
            lost.push(format!(
                "{name} has only {has} of the {keys} keys that were handed over to it"
            ));
        }
    }
    lost
}

/// How many keys a store has staged; `None` before and after this hand-over.
fn staged(store: &Store, id: u64) -> Option<u64> {
    store.piece(id, 0, 0).map(|piece| piece.keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, HandOverStep, Keys, Request};
    use raftwerk_wire::ranges::HandOver;

    fn after(commands: &[Command]) -> Store {
        let mut store = Store::new();
        for (index, command) in (1..).zip(commands) {
            store.apply(index, 0, &Request::from(command.clone()).encode());
        }
        store
    }

    #[test]
    fn keys_that_were_handed_over_are_kept_or_reported() {
        let step = |step| Command::HandOver { id: 1, step };
        let (parts, whole) = (vec![Keys::all()], false);
        let receiving = after(&[step(HandOverStep::Receive {
            parts: parts.clone(),
        })]);
        let steps = [
            Command::put("k", "v"),
            step(HandOverStep::Seal { parts, whole }),
            step(HandOverStep::Drop { fence: false }),
        ];
        let (sealed, dropped) = (after(&steps[..2]), after(&steps));
        let map = |phase: Option<Phase>| RangeMap {
            hand_overs: 1,
            hand_over: phase.map(|phase| {
                Box::new(HandOver {
                    id: 1,
                    target: 1,
                    keys: 1,
                    phase,
                    ..HandOver::default()
                })
            }),
            ..RangeMap::default()
        };
        let (copying, switched) = (map(Some(Phase::Copying)), map(Some(Phase::Switched)));
        for (map, source, target, loss) in [
            (&copying, &sealed, &receiving, None),
            (&switched, &sealed, &receiving, None),
            (&switched, &sealed, &Store::new(), Some("only 0 of the 1")),
            (&switched, &dropped, &receiving, Some("only 0 of the 1")),
            (&copying, &dropped, &receiving, Some("further")),
            (
                &RangeMap::default(),
                &dropped,
                &Store::new(),
                Some("further"),
            ),
            (&map(None), &dropped, &receiving, Some("missed the end")),
        ] {
            let lost = lost(map, &Stores::from([(0, source), (1, target)]));
            assert_eq!(lost.len(), usize::from(loss.is_some()), "{lost:?}");
            assert!(loss.is_none_or(|loss| lost[0].contains(loss)), "{lost:?}");
        }

        let stores = Stores::from([(0, &sealed)]);
        assert!(complete_source(&copying, &stores).is_none());
        let mut target = receiving.clone();
        target.receive_all(complete_source(&switched, &stores).unwrap());
        target.forget_hand_overs(|_| true);
        assert_eq!(target.keys(), 1);
    }
}
