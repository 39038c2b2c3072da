//! The maps that `main` has committed, and its store.
//!
//! Which entries apply is decided by the server's own rule, `settings::admits`. Only the encoding
//! differs: the server's entry holds the map as JSON, which the page has no room for, so here it is a
//! put of the map's number. The world of `main` only puts entries in order. Their effect depends on
//! nothing but that order, so it is computed once, and a node has the map of the index that it has
//! applied. The same goes for the store of `main`: its keys, and its part in hand-overs.

use super::steps::{MAIN_STEP_KEY, step_in};
use super::writers::Writers;
use crate::node_events::{LABORATORY, LabOnly};
use crate::{Op, World};
use raftwerk_kv::{Answer, Command, Payload, Request, Store, StoreError, keys_of};
use raftwerk_node::settings::{Effect, admits};
use raftwerk_wire::ranges::{Phase, RangeMap};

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
    /// The same after each entry.
    pub stores: LabOnly<Vec<Store>>,
    /// Those entries, with their answers.
    pub entries: LabOnly<Vec<(Payload, Answer)>>,
    /// The answer to each change of the world that was applied; `None` for a map.
    answers: Vec<Option<Answer>>,
    /// Moves that began, and hand-overs that switched or were aborted.
    pub moves: u64,
    pub switches: u64,
    pub aborts: u64,
}

impl Maps {
    pub fn new() -> Maps {
        Maps {
            proposed: vec![(RangeMap::default(), Some(true))],
            generations: vec![(0, 0)],
            store: Store::new(),
            stores: LabOnly::new(|| Some(vec![Store::new()])),
            entries: LabOnly::default(),
            answers: Vec::new(),
            moves: 0,
            switches: 0,
            aborts: 0,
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

    /// The answer to the put that has this revision in the world.
    pub fn answer(&self, revision: u64) -> Option<&Answer> {
        // The world has only puts, and the first has revision 2.
        self.answers[revision as usize - 2].as_ref()
    }

    /// Applies what `main` has committed since the last call.
    pub fn follow(&mut self, main: &World, writers: &mut Writers) {
        while let Some(change) = main.model_change(self.answers.len()) {
            let (index, item) = (change.index, change.after.expect("it is a put"));
            let (map, value) = (self.at(index), String::from_utf8_lossy(&item.value));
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
                let number = value.parse().unwrap_or(0);
                let next = &self.proposed[number].0;
                let accepted = next.follows(map) && admits(Effect::Map(next));
                if accepted {
                    self.accept(index, number, writers);
                }
                self.proposed[number].1 = Some(accepted);
                self.answers.push(None);
                continue;
            }
            let step = step_in(&value).filter(|_| *item.key == *MAIN_STEP_KEY.as_bytes());
            let command = step.unwrap_or_else(|| Command::put(&item.key, &item.value));
            let mut answer = Answer::Refused(StoreError::Moved);
            if admits(Effect::Keys(&keys_of(&command))) {
                let entry = Request::from(command).encode();
                answer = self.store.apply(index, 0, &entry);
                if LABORATORY {
                    self.entries
                        .or_default()
                        .push((entry.into(), answer.clone()));
                    self.stores.or_default().push(self.store.clone());
                }
            }
            self.answers.push(Some(answer));
        }
    }

    fn accept(&mut self, index: u64, number: usize, writers: &mut Writers) {
        let (map, next) = (self.at(index), &self.proposed[number].0);
        let moving = |map: &RangeMap| map.ranges.iter().filter(|it| it.moving > 0).count();
        let begins_move = moving(next) > moving(map);
        if let (Some(before), Some(state)) = (&map.hand_over, &next.hand_over) {
            match state.phase {
                phase if phase == before.phase => {}
                Phase::Switched => {
                    writers.follow(state.source, state.target, next);
                    self.switches += 1;
                }
                _ => self.aborts += 1,
            }
        }
        self.moves += u64::from(begins_move);
        self.generations.push((index, number));
    }
}
