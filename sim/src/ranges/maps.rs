//! The maps that `main` has committed, and the writes that it has refused.
//!
//! Which entries apply is decided by the server's own rule, `settings::admits`. Only the encoding
//! differs: the server's entry holds the map as JSON, which the page has no room for, so here it is a
//! put of the map's number. The world of `main` only puts entries in order. Their effect depends on
//! nothing but that order, so it is computed once, and a node has the map of the index that it has
//! applied.

use crate::{Op, World};
use raftwerk_kv::{Command, Keys, Request, Store};
use raftwerk_node::settings::{Effect, admits};
use raftwerk_wire::ranges::RangeMap;

/// A write to this key proposes the map whose number is its value.
pub(super) const MAP_KEY: &str = "#map";

#[derive(Clone)]
pub(super) struct Maps {
    /// All maps that were proposed, the empty one first; and whether `main` has accepted each.
    proposed: Vec<(RangeMap, Option<bool>)>,
    /// For each generation, its index in the log and its number among the proposed maps.
    generations: Vec<(u64, usize)>,
    /// The keys that `main` has accepted.
    pub store: Store,
    /// The revisions of the world whose writes were refused.
    pub refused: Vec<u64>,
    /// Moves that began.
    pub moves: u64,
    /// How many changes of the world were applied.
    applied: usize,
}

impl Maps {
    pub fn new() -> Maps {
        Maps {
            proposed: vec![(RangeMap::default(), Some(true))],
            generations: vec![(0, 0)],
            store: Store::new(),
            refused: Vec::new(),
            moves: 0,
            applied: 0,
        }
    }

    /// The map after an index of the log.
    pub fn at(&self, index: u64) -> &RangeMap {
        let found = self.generations.iter().rfind(|(since, _)| *since <= index);
        &self.proposed[found.map_or(0, |(_, number)| *number)].0
    }

    /// The number of a new map, and the write that proposes it.
    pub fn propose(&mut self, map: RangeMap) -> (usize, Op) {
        let number = self.proposed.len();
        self.proposed.push((map, None));
        let (key, value) = (MAP_KEY.to_string(), number.to_string());
        (number, Op::Put { key, value })
    }

    /// Whether `main` has accepted a map; `None` until its entry is committed.
    pub fn verdict(&self, number: usize) -> Option<bool> {
        self.proposed[number].1
    }

    /// Applies what `main` has committed since the last call.
    pub fn follow(&mut self, main: &World) {
        while let Some(change) = main.model_change(self.applied) {
            self.applied += 1;
            let (index, Some(item)) = (change.index, change.after) else {
                continue;
            };
            let map = self.at(index);
            let admits = |effect: Effect| {
                admits(
                    map,
                    effect,
                    &self.store,
                    #[cfg(feature = "sabotage")]
                    main.setup().planted,
                )
            };
            if *item.key == *MAP_KEY.as_bytes() {
                let number = String::from_utf8_lossy(&item.value).parse().unwrap_or(0);
                let next = &self.proposed[number].0;
                let accepted = next.follows(map) && admits(Effect::Map(next));
                let moving = |map: &RangeMap| map.ranges.iter().filter(|it| it.moving > 0).count();
                if accepted {
                    self.moves += u64::from(moving(next) > moving(map));
                    self.generations.push((index, number));
                }
                self.proposed[number].1 = Some(accepted);
            } else if admits(Effect::Keys(&[Keys::One(item.key.clone())])) {
                let put = Command::put(&item.key, &item.value);
                self.store.apply(index, 0, &Request::from(put).encode());
            } else {
                self.refused.push(item.mod_revision);
            }
        }
    }
}
