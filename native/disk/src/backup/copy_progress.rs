//! How far a key migration had copied its keys when the target's store was saved.

use raftwerk_kv::{ChunkCursor, Store};
use raftwerk_wire::ranges::KeyMigration;
use serde::{Deserialize, Serialize};

/// The position of an unfinished migration in its target. A saved store does not show it, because
/// copied keys look like any others there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyProgress {
    /// The migration ID.
    pub migration: u64,
    /// The highest copied key, or empty if there is none.
    pub last_key: Vec<u8>,
    /// Whether all keys were copied.
    pub is_complete: bool,
}

impl CopyProgress {
    /// Reads the position from a target whose migration state has not been cleared.
    #[must_use]
    pub fn of(target: &Store, migration: &KeyMigration) -> CopyProgress {
        // Even the smallest chunk has one key, and reports how many are staged.
        let max_bytes = 0;
        let chunk_at = |keys| {
            target.migration_chunk(migration.id, ChunkCursor { keys, lease: None }, max_bytes)
        };
        let copied = chunk_at(0).map_or(0, |chunk| chunk.keys);
        let last = chunk_at(copied.saturating_sub(1)).and_then(|mut chunk| chunk.items.pop());
        CopyProgress {
            migration: migration.id,
            last_key: last.map_or_default(|item| item.key.to_vec()),
            is_complete: copied >= migration.keys,
        }
    }

    /// Whether the copy, which runs in ascending order, had reached `key`. If the target lacks such
    /// a key, it was deleted before the migration.
    #[must_use]
    pub fn covers(&self, key: &[u8]) -> bool {
        self.is_complete || key <= &self.last_key[..]
    }
}
