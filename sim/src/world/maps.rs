//! The range maps that `main` has committed.

use super::Notice;
use crate::Group;
use crate::ranges::ClusterError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::ranges::{MigrationPhase, RangeMap};

/// Every version of the range map, the routing table that Raft group `main` stores in its settings.
#[derive(Clone, Debug)]
pub(crate) struct Maps {
    /// One (log index, map) pair per settings revision.
    all: Vec<(u64, RangeMap)>,
    /// Counts of started replica moves, and of switched and aborted key migrations.
    pub moves: u64,
    pub switches: u64,
    pub aborts: u64,
}

impl Default for Maps {
    fn default() -> Maps {
        Maps {
            all: vec![(0, RangeMap::default())],
            moves: 0,
            switches: 0,
            aborts: 0,
        }
    }
}

impl Maps {
    /// The newest committed map.
    pub fn newest(&self) -> &RangeMap {
        self.at(u64::MAX)
    }

    /// The map in effect at a log index.
    pub fn at(&self, index: u64) -> &RangeMap {
        let position = self.all.partition_point(|(since, _)| *since <= index) - 1;
        let (_, map) = &self.all[position];
        map
    }

    /// Adds the next map that `main` has applied, and returns false if there is none. Fails if it
    /// is not a valid successor of the previous map.
    pub fn add_next(
        &mut self,
        main: &Group,
        notices: &mut Vec<Notice>,
    ) -> Result<bool, ClusterError> {
        // `all` starts with the empty map, which has no settings revision.
        let Some((index, json)) = main.checks.settings().get(self.all.len() - 1) else {
            return Ok(false);
        };
        let unused_revision = 0;
        let settings = Settings::read(unused_revision, json);
        // The map is one part of the cluster settings. A write that reserves a node ID or changes
        // permissions also creates a settings revision, but leaves the map unchanged.
        let has_other_writers = settings.last_id > 0 || !settings.access.users.is_empty();
        let map = self.at(*index);
        let next = settings.ranges;
        let is_unrelated_change = next == *map && has_other_writers;
        if !next.follows(map) && !is_unrelated_change {
            let next = next.generation;
            let before = map.generation;
            return Err(ClusterError::Violation(format!(
                "map {next} at index {index} does not follow map {before}"
            )));
        }
        // Counts the ranges with a replica move in progress. `range.moving` is 0 for all others.
        let moving = |map: &RangeMap| map.ranges.iter().filter(|range| range.moving > 0).count();
        let begins_move = moving(&next) > moving(map);
        // A key migration leaves its copying phase either by *switching* the keys to the target
        // group, or by aborting.
        if let (Some(before), Some(state)) = (&map.migration, &next.migration) {
            match state.phase {
                phase if phase == before.phase => {}
                MigrationPhase::Switched => {
                    notices.push(Notice::MigrationSwitched {
                        source: state.source,
                        target: state.target,
                        index: *index,
                    });
                    self.switches += 1;
                }
                _ => self.aborts += 1,
            }
        }
        self.moves += u64::from(begins_move);
        self.all.push((*index, next));
        Ok(true)
    }
}
