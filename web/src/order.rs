//! Lists in order. The sort of the standard library costs several kilobytes of the page for every type
//! that it sorts: short lists do without it, and long ones share one.

/// The items in order of a key; those of the same key stay as they were. Takes time by the square
/// of how many there are.
pub fn in_order<T, K: PartialOrd>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<T> {
    let mut list: Vec<T> = Vec::new();
    for item in items {
        let own = key(&item);
        let at = list.iter().rposition(|other| key(other) <= own);
        list.insert(at.map_or(0, |at| at + 1), item);
    }
    list
}

/// The same for a long list whose key is a time.
pub fn by_time<T: Copy>(items: &[T], time: impl Fn(&T) -> u64) -> Vec<T> {
    let mut order: Vec<(u64, u64)> = items.iter().map(time).zip(0..).collect();
    order.sort_unstable();
    order.iter().map(|(_, at)| items[*at as usize]).collect()
}

#[cfg(test)]
mod tests {
    use super::{by_time, in_order};

    #[test]
    fn what_is_equal_stays_as_it_was() {
        let list = in_order([(2, 'a'), (1, 'b'), (2, 'c'), (1, 'd')], |one| one.0);
        assert_eq!(list, [(1, 'b'), (1, 'd'), (2, 'a'), (2, 'c')]);
        assert_eq!(
            by_time(&[(2, 'a'), (1, 'b'), (2, 'c'), (1, 'd')], |one| one.0),
            list
        );
    }
}
