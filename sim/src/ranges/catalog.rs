//! The state machine of `main`: it makes the maps, and refuses writes to the keys of ranges.
//!
//! The world of `main` only puts entries in order. Their effect depends on nothing but that order, so it
//! is computed once here, and a node has the map of the index that it has applied.

use crate::{Op, World};
use raftwerk_kv::{Command, KeyValue, Keys, Request, Store};
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// A write to this key proposes the map whose number is its value.
pub(super) const MAP_KEY: &str = "#map";

#[derive(Clone)]
pub(super) struct Catalog {
    /// All maps that were proposed, the empty one first.
    proposed: Vec<RangeMap>,
    /// For each generation, its index in the log and its number among the proposed maps.
    generations: Vec<(u64, u64)>,
    /// The keys that `main` has accepted.
    store: Store,
    /// The revisions of the world whose writes were refused.
    pub refused: Vec<u64>,
    /// How many changes of the world were applied.
    applied: usize,
}

impl Catalog {
    pub fn new() -> Catalog {
        Catalog {
            proposed: vec![RangeMap::default()],
            generations: vec![(0, 0)],
            store: Store::new(),
            refused: Vec::new(),
            applied: 0,
        }
    }

    /// The map after an index of the log.
    pub fn at(&self, index: u64) -> &RangeMap {
        let found = self.generations.iter().rfind(|(since, _)| *since <= index);
        &self.proposed[found.map_or(0, |(_, number)| *number as usize)]
    }

    /// The write that proposes a map.
    pub fn propose(&mut self, map: RangeMap) -> Op {
        let value = self.proposed.len().to_string();
        self.proposed.push(map);
        Op::Put {
            key: MAP_KEY.to_string(),
            value,
        }
    }

    /// Whether the map that was proposed last is in force.
    pub fn has_accepted(&self) -> bool {
        self.generations
            .last()
            .is_some_and(|(_, number)| *number as usize + 1 == self.proposed.len())
    }

    pub fn has_keys_in(&self, range: &KeyRange) -> bool {
        range.hides_keys_of(&self.store)
    }

    /// Applies what `main` has committed since the last call.
    pub fn follow(&mut self, main: &World) {
        while let Some(change) = main.model_change(self.applied) {
            self.applied += 1;
            if let Some(item) = change.after {
                self.apply(change.index, item);
            }
        }
    }

    fn apply(&mut self, index: u64, item: &KeyValue) {
        let map = self.at(index);
        if *item.key == *MAP_KEY.as_bytes() {
            let number = String::from_utf8_lossy(&item.value).parse().unwrap_or(0);
            let next = &self.proposed[number as usize];
            let new = next.group(map.ranges.len() as u32 + 1);
            if next.generation == map.generation + 1
                && !new.is_some_and(|new| self.has_keys_in(new))
            {
                self.generations.push((index, number));
            }
        } else if map.claims(&[Keys::One(item.key.clone())]).is_some() {
            self.refused.push(item.mod_revision);
        } else {
            let put = Command::put(&item.key, &item.value);
            self.store.apply(index, 0, &Request::from(put).encode());
        }
    }
}
