//! Which keys a saved store is known to hold, given that it may have missed a key migration.

use super::{KeyMigration, KeyRange, MigrationPhase, RangeMap};
use raftwerk_kv::Keys;

impl RangeMap {
    /// The migration whose keys this group already owns, although its store may still lack them.
    #[must_use]
    pub fn incoming_migration(&self, group: u32) -> Option<&KeyMigration> {
        let state = self.migration.as_deref()?;
        (state.phase == MigrationPhase::Switched && state.target == group).then_some(state)
    }

    /// The key bounds within which a saved copy of this range's store is complete, or `None` if
    /// there are none. The copy has finished the key migrations up to ID `last_finished`, and lacks
    /// the keys of later ones.
    #[must_use]
    pub fn complete_bounds(
        &self,
        range: &KeyRange,
        last_finished: u64,
    ) -> Option<(String, String)> {
        // The saved store has missed a completed migration, whose bounds are no longer known.
        if last_finished < range.received {
            return None;
        }
        let unfinished = self
            .incoming_migration(range.group)
            .filter(|migration| migration.id > last_finished);
        let (from, to) = match unfinished {
            None => (&range.from, &range.to),
            // Exclude the incoming interval, which is at the range's upper or lower end.
            Some(state) if state.from != range.from => (&range.from, &state.from),
            Some(state) if state.to != range.to => (&state.to, &range.to),
            // The incoming interval covers the whole range.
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
