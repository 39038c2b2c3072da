//! The range maps that `main` has committed.

use super::Notice;
use crate::base::cluster_error::ClusterError;
use crate::world::group::Group;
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

    /// Adds the next version of the routing table that the Raft group `main` has applied. The table
    /// is part of the cluster settings, a JSON document in that group's store. Returns false if
    /// there is no new version, and fails if the version does not directly follow the previous one.
    pub fn add_next(
        &mut self,
        main: &Group,
        notices: &mut Vec<Notice>,
    ) -> Result<bool, ClusterError> {
        // `all` has one map per settings revision, plus the initial empty map.
        let added_revision_count = self.all.len() - 1;
        let Some((index, json)) = main.checks.settings().get(added_revision_count) else {
            return Ok(false);
        };
        let unused_revision = 0;
        let settings = Settings::read(unused_revision, json);
        // Each write of the settings must increment the map's generation by one, unless the write
        // changes something else and leaves the map as it is. Such a write is possible only if the
        // settings also hold reserved node IDs (`last_id`) or users.
        let has_other_settings = settings.last_id > 0 || !settings.access.users.is_empty();
        let old_map = self.at(*index);
        let new_map = settings.ranges;
        let is_unrelated_change = new_map == *old_map && has_other_settings;
        if !new_map.follows(old_map) && !is_unrelated_change {
            let next = new_map.generation;
            let before = old_map.generation;
            return Err(ClusterError::Violation(format!(
                "map {next} at index {index} does not follow map {before}"
            )));
        }
        // `range.moving` is 0 unless one of the range's replicas is being moved.
        let move_count =
            |map: &RangeMap| map.ranges.iter().filter(|range| range.moving > 0).count();
        let begins_move = move_count(&new_map) > move_count(old_map);
        // A key migration leaves its copying phase either by *switching* the keys to the target
        // group, or by aborting.
        if let (Some(old_migration), Some(migration)) = (&old_map.migration, &new_map.migration) {
            match migration.phase {
                phase if phase == old_migration.phase => {}
                MigrationPhase::Switched => {
                    notices.push(Notice::MigrationSwitched {
                        source: migration.source,
                        target: migration.target,
                        index: *index,
                    });
                    self.switches += 1;
                }
                _ => self.aborts += 1,
            }
        }
        self.moves += u64::from(begins_move);
        self.all.push((*index, new_map));
        Ok(true)
    }
}
