//! Reads the source's staged keys and leases in chunks, which the coordinator sends to the target.

use crate::leases::{Lease, Leases};
use crate::result::KeyValue;
use crate::store::Store;

/// The metadata overhead of a key in a chunk.
const ITEM_BYTES: u64 = 48;

/// A chunk of the source's sealed data. Keys come first, then leases without keys, then an empty
/// chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MigrationChunk {
    /// The leases, in ascending order.
    pub leases: Vec<Lease>,
    /// The keys, in ascending order.
    pub items: Vec<KeyValue>,
    /// The number of keys in all chunks of this migration.
    pub keys: u64,
    /// An upper bound of the revisions at which clients have seen these keys.
    pub revision: u64,
}

/// Where a [`MigrationChunk`] starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkCursor {
    /// The number of keys already copied.
    pub keys: u64,
    /// Leases without keys are copied after all keys. This is the ID of the last one copied so far.
    pub lease: Option<i64>,
}

impl Store {
    /// The next chunk of the keys and leases that this store has set aside (staged) for migration
    /// `id`. It starts at `cursor`, and has as many items as fit in `max_bytes`, but at least one
    /// unless all are copied. Returns `None` unless that migration is in progress on this replica.
    pub fn migration_chunk(
        &self,
        id: u64,
        cursor: ChunkCursor,
        max_bytes: u64,
    ) -> Option<MigrationChunk> {
        let state = self.migrations().filter(|state| state.latest_id == id)?;
        let staged = &state.active.as_ref()?.staged;
        let total_keys = staged.keys.len() as u64;
        let mut chunk = MigrationChunk {
            keys: total_keys,
            revision: self.revision,
            ..MigrationChunk::default()
        };
        let mut leases = Leases::new();
        let mut size = 0;
        // Continue after the keys that were already copied. Each key brings its lease along.
        let copied_keys = cursor.keys.min(total_keys);
        for item in staged.keys.rows(copied_keys as usize..staged.keys.len()) {
            let lease = staged.leases.get(item.header().lease);
            size += item.bytes() + ITEM_BYTES + lease.as_ref().map_or(0, Lease::bytes);
            if size > max_bytes && !chunk.items.is_empty() {
                break;
            }
            if let Some(lease) = lease {
                leases.insert(lease);
            }
            chunk.items.push(item.item());
        }
        // Once all keys are copied, the remaining chunks carry the leases that have no keys.
        if cursor.keys >= total_keys {
            let last_copied_lease = cursor.lease;
            let has_no_keys = |lease: &Lease| staged.leases.keys(lease.id).len() == 0;
            for lease in staged.leases.after(last_copied_lease).filter(has_no_keys) {
                size += lease.bytes();
                if size > max_bytes && leases.rows() > 0 {
                    break;
                }
                leases.insert(lease);
            }
        }
        chunk.leases = leases.iter().collect();
        Some(chunk)
    }
}
