//! Splits a store into the chunks that an import adds.

use raftwerk_kv::{KeyValue, Lease};

/// Chunks of about `max_bytes`, unless a single key is larger. Leases come before the keys that use them.
pub fn import_chunks<E>(
    leases: &[Lease],
    items: impl Iterator<Item = Result<KeyValue, E>>,
    max_bytes: u64,
) -> impl Iterator<Item = Result<(Vec<Lease>, Vec<KeyValue>), E>> {
    let largest = leases.iter().map(Lease::bytes).max().unwrap_or(1);
    let leases = leases.chunks(max_bytes.div_ceil(largest) as usize);
    let mut items = items.fuse().peekable();
    let keys = std::iter::from_fn(move || {
        items.peek()?;
        let mut bytes = 0_u64;
        let chunk = std::iter::from_fn(|| {
            items.next_if(|item| {
                // The first key is always taken, even if it alone exceeds `max_bytes`.
                let is_first = bytes == 0;
                bytes += item.as_ref().map_or(0, super::record_size);
                is_first || bytes <= max_bytes
            })
        });
        let chunk: Result<Vec<_>, E> = chunk.collect();
        // A chunk is a pair of leases and keys, of which only one is filled.
        Some(chunk.map(|items| (Vec::new(), items)))
    });
    leases
        .map(|chunk| Ok((chunk.to_vec(), Vec::new())))
        .chain(keys)
}
