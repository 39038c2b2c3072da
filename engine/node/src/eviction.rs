//! Makes space in a table whose dead entries can be recognized only by their age.

use std::collections::BTreeMap;

/// If `table` has reached `capacity`, drops the quarter of its entries with the earliest `time`.
/// Dropping many at once keeps the average cost of an insertion independent of the capacity.
pub fn evict_oldest<K: Clone + Ord, V, T: Ord>(
    table: &mut BTreeMap<K, V>,
    capacity: usize,
    time: impl Fn(&V) -> T,
) {
    if table.len() < capacity {
        return;
    }
    let mut by_age = Vec::from_iter(table.iter().map(|(key, value)| (time(value), key.clone())));
    by_age.sort_unstable();
    for (_, key) in by_age.iter().take(capacity.div_ceil(4)) {
        table.remove(key);
    }
}
