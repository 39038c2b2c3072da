//! Which keys a saved store is known to hold, given that it may have missed a key migration.

use super::{KeyMigration, KeyRange, MigrationPhase, RangeMap};
use crate::ids::GroupId;
use raftwerk_kv::Keys;

impl RangeMap {
    /// The migration whose keys this group already owns, although its store may still lack them.
    #[must_use]
    pub fn incoming_migration(&self, group: GroupId) -> Option<&KeyMigration> {
        let state = self.migration.as_deref()?;
        (state.phase == MigrationPhase::Switched && state.target == group).then_some(state)
    }

    /// The part of a range's interval for which a backup of its store has all keys, or `None` if
    /// no part is known to be complete.
    #[must_use]
    pub fn complete_bounds(
        &self,
        range: &KeyRange,
        last_finished: u64,
    ) -> Option<(String, String)> {
        // The backup has finished the key migrations up to ID `last_finished`, and lacks the keys
        // that later migrations brought in. `range.received` is the last migration into the range
        // that has ended. If the backup has missed it, any key may be missing, because the map does
        // not keep the bounds of a migration that has ended.
        if last_finished < range.received {
            return None;
        }
        // The backup may also have missed the migration in progress. For example, the range `b..m`
        // has just grown to `b..x` by a merge. A backup from before is complete only for `b..m`.
        let missed_migration = self
            .incoming_migration(range.group)
            .filter(|migration| migration.id > last_finished);
        let (from, to) = match missed_migration {
            None => (&range.from, &range.to),
            // The missing keys are at the range's upper end.
            Some(missed) if missed.from != range.from => (&range.from, &missed.from),
            // The missing keys are at the range's lower end.
            Some(missed) if missed.to != range.to => (&missed.to, &range.to),
            // The migration brings in all keys of the range.
            Some(_) => return None,
        };
        Some((from.clone(), to.clone()))
    }
}

/// Subtracts `others` from `parts`.
#[must_use]
pub fn subtract(parts: &[Keys], others: &[Keys]) -> Vec<Keys> {
    others.iter().fold(parts.to_vec(), |parts, other| {
        parts.iter().flat_map(|part| part.without(other)).collect()
    })
}
