//! Compares the table with `BTreeMap` and `BTreeSet`.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::command::Payload;

impl Key for u16 {}

impl Row for Payload {
    type Key = Payload;
    fn key(&self) -> &Payload {
        self
    }
}

impl Row for (u16, u16) {
    type Key = u16;
    fn key(&self) -> &u16 {
        &self.0
    }

    fn weight(&self) -> u64 {
        u64::from(self.1 % 100)
    }
}

impl<R: Row> Table<R> {
    fn check(&self) {
        let is_root = true;
        let (rows, _height) = check(&self.root, is_root);
        assert_eq!(rows, self.rows);
        let keys: Vec<_> = self.iter().map(Row::key).collect();
        assert!(keys.is_sorted_by(|a, b| a < b));
        for key in keys {
            assert!(self.get(key).is_some_and(|row| row.key() == key));
        }
        let mut weight = 0;
        for (index, row) in self.iter().enumerate() {
            assert_eq!(self.weight_before(index), weight);
            if row.weight() > 0 {
                assert!(self.at_weight(weight).unwrap().key() == row.key());
            }
            weight += row.weight();
        }
        assert_eq!(self.weight_before(self.rows), weight);
        assert!(self.at_weight(weight).is_none());
    }
}

/// Checks a subtree's invariants. Returns its row count and height.
fn check<R: Row>(node: &Node<R>, is_root: bool) -> (usize, usize) {
    let min_width = if is_root { 0 } else { 1 };
    assert!((min_width..=WIDTH).contains(&node.width()));
    match node {
        Node::Leaf(rows) => (rows.len(), 0),
        Node::Inner(children) => {
            let check_child = |child: &Child<R>| {
                let is_root = false;
                let (rows, height) = check(&child.node, is_root);
                assert_eq!(rows, child.rows);
                assert!(child.lower_bound <= Child::new(child.node.clone()).lower_bound);
                height
            };
            let heights: Vec<usize> = children.iter().map(check_child).collect();
            assert!(heights.iter().all(|height| *height == heights[0]));
            (total_rows(children), heights[0] + 1)
        }
    }
}

/// Applies (is insert, key, value) steps to a table and a `BTreeMap`.
fn apply_to_both(steps: &[(bool, u16, u16)]) -> (Table<(u16, u16)>, BTreeMap<u16, u16>) {
    let mut table = Table::new();
    let mut map = BTreeMap::new();
    for &(insert, key, value) in steps {
        if insert {
            let old = table.insert((key, value));
            assert_eq!(old.map(|row| row.1), map.insert(key, value));
        } else {
            assert_eq!(table.remove(&key).map(|row| row.1), map.remove(&key));
        }
    }
    table.check();
    (table, map)
}

/// Enough rows for three levels.
fn steps() -> impl Strategy<Value = Vec<(bool, u16, u16)>> {
    prop::collection::vec((prop::bool::weighted(0.7), 0..2000u16, 0..9u16), 0..3000)
}

/// A node compares four cached bytes of each key (a hint) before the key itself. These keys stress
/// that: long shared prefixes, keys that are prefixes of others, and zero bytes that look like
/// padding.
fn similar_key() -> impl Strategy<Value = Payload> {
    let segment = prop::sample::select(vec![
        &b"\0"[..],
        b"a",
        b"b",
        b"\xff",
        b"/pods/",
        b"\0\0\0\0",
    ]);
    prop::collection::vec(segment, 0..6).prop_map(|segments| segments.concat().into())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn behaves_like_an_ordered_map(steps in steps(), from in 0..2010u16, span in 0..2010u16) {
        let (table, map) = apply_to_both(&steps);
        prop_assert!(table.iter().copied().eq(map.iter().map(|(k, v)| (*k, *v))));
        prop_assert!(table.iter().rev().copied().eq(map.iter().rev().map(|(k, v)| (*k, *v))));
        prop_assert_eq!(table.len(), map.len());
        prop_assert_eq!(table.get(&from).map(|row| row.1), map.get(&from).copied());
        prop_assert_eq!(table.first().map(|row| row.0), map.keys().next().copied());
        prop_assert_eq!(table.last().map(|row| row.0), map.keys().last().copied());
        let to = from.saturating_add(span);
        let indexes = table.rank(|key| *key < from)..table.rank(|key| *key < to);
        let rows = table.rows(indexes);
        prop_assert_eq!(rows.len(), map.range(from..to).count());
        prop_assert!(rows.map(|row| row.0).eq(map.range(from..to).map(|(k, _)| *k)));
    }

    /// A search takes a shortcut through key bytes that each node caches. It must find the same
    /// rows as `rank`, which compares whole keys, and as a `BTreeSet`.
    #[test]
    fn search_finds_similar_keys(
        steps in prop::collection::vec((prop::bool::weighted(0.8), similar_key()), 0..4000),
        // All inserted keys start with this many `a`s. A node stores up to 40 bytes of its keys'
        // shared prefix inline, so try lengths on both sides of that.
        prefix_len in prop_oneof![Just(0), 30..45_usize],
    ) {
        let mut table = Table::<Payload>::new();
        let mut set = BTreeSet::new();
        for (insert, suffix) in steps {
            let key: Payload = [&vec![b'a'; prefix_len][..], &suffix].concat().into();
            // Also look for the suffix alone, which lacks the shared prefix.
            for sought in [&suffix, &key] {
                let index = table.rank(|other| other < sought);
                let expected = if set.contains(sought) { Ok(index) } else { Err(index) };
                prop_assert_eq!(table.search(sought), expected);
                prop_assert_eq!(table.get(&sought[..]), set.get(sought));
            }
            if insert {
                prop_assert_eq!(table.insert(key.clone()), set.replace(key));
            } else {
                prop_assert_eq!(table.remove(&key), set.take(&key));
            }
        }
        table.check();
        prop_assert!(table.iter().eq(&set));
        // Each key must still be found while the table shrinks and its nodes merge.
        for key in &set {
            prop_assert_eq!(table.get(key), Some(key));
            table.remove(key);
        }
    }

    #[test]
    fn double_ended_iteration_visits_each_row_once(steps in steps(), directions: Vec<bool>) {
        let (table, map) = apply_to_both(&steps);
        let mut rows = table.iter();
        let mut keys = map.keys();
        for from_front in directions.into_iter().cycle().take(map.len() + 2) {
            let (row, key) = if from_front {
                (rows.next(), keys.next())
            } else {
                (rows.next_back(), keys.next_back())
            };
            prop_assert_eq!(row.map(|row| &row.0), key);
        }
    }

    #[test]
    fn equality_ignores_tree_shape(steps in steps()) {
        let (table, map) = apply_to_both(&steps);
        let mut fresh = Table::new();
        for (key, value) in &map {
            fresh.insert((*key, *value));
        }
        prop_assert_eq!(&table, &fresh);
        let unused_key = 5000;
        fresh.insert((unused_key, 0));
        prop_assert_ne!(&table, &fresh);
    }

    #[test]
    fn clone_is_isolated_from_writes(steps in steps(), more in steps()) {
        let (mut table, map) = apply_to_both(&steps);
        let kept = table.clone();
        // The original values are below 100, so every write below would show in the clone.
        for (insert, key, value) in more {
            if insert {
                table.insert((key, value + 100));
            } else {
                table.remove(&key);
            }
            let neighbor = key ^ 1;
            table.update(&neighbor, |(_, value)| *value = *value % 100 + 200);
        }
        table.check();
        prop_assert!(kept.iter().copied().eq(map.into_iter()));
    }
}

/// Ascending inserts fill every leaf. After most rows are removed, sparse leaves have been merged.
#[test]
fn ascending_rows_fill_nodes_and_removal_leaves_few() {
    fn leaves<R: Row>(node: &Node<R>) -> usize {
        match node {
            Node::Leaf(_) => 1,
            Node::Inner(children) => children.iter().map(|child| leaves(&child.node)).sum(),
        }
    }
    let mut table = Table::new();
    for key in 0..3200 {
        table.insert((key, 0));
    }
    assert_eq!(leaves(&table.root), 3200 / WIDTH);
    // Each leaf has 32 rows. Keep only one of them.
    for key in (0..3200).filter(|key| key % 32 != 5) {
        table.remove(&key);
    }
    assert_eq!(table.len(), 100);
    let leaf_count = leaves(&table.root);
    // Two neighboring leaves are merged if they fit in half a node, so each remaining pair has more
    // rows than that.
    let max_leaves = 2 * table.len() / (WIDTH / 2) + 1;
    assert!(leaf_count <= max_leaves, "{leaf_count}");
    table.check();
}

#[test]
fn bulk_loaded_table_accepts_inserts() {
    // A leaf holds 32 rows, and a tree of two levels 1,024.
    for rows in [0, 1, 32, 33, 1_024, 1_025, 1_100] {
        let key = |number: u32| Payload::from(format!("key-{number:05}").as_bytes());
        let mut builder = Builder::new();
        (0..rows).for_each(|row| builder.push(key(2 * row)));
        let mut table = builder.finish();
        table.check();
        (0..rows).for_each(|row| assert_eq!(table.insert(key(2 * row + 1)), None));
        table.check();
        assert!(table.iter().cloned().eq((0..2 * rows).map(key)));
    }
}

/// Prefetching walks the tree by itself, so it must cope with any key and any number of them.
#[test]
fn prefetching_handles_missing_keys_and_visits_every_row() {
    let key = |number: u32| Payload::from(number.wrapping_mul(2_654_435_761).to_be_bytes());
    for rows in [0, 1, 20_000] {
        let mut table = Table::new();
        for number in 1..=rows {
            table.insert(key(number));
        }
        let keys = Vec::from_iter((0..300).map(|number| key(number * 200)));
        let extremes: [&[u8]; 2] = [&[], &[0xff; 9]];
        table.prefetch(extremes.into_iter().chain(keys.iter().map(|key| &key[..])));
        assert!(table.iter_prefetching(|_| {}).eq(table.iter()));
        table.check();
    }
}
