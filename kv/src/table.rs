//! An ordered table whose clones share what they have in common.
//!
//! It is a B+ tree: the rows are in the leaves, and every other node knows how many rows each of its
//! children holds. So a row is found by its key or by its place, and the rows between two keys are
//! counted, in a time that grows with the height of the tree. A clone costs one counter, and the
//! first write after it copies one node of each level. Equality compares only the rows: the shape of
//! the tree depends on the past and must not matter.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// Most rows in a leaf, and most children of any other node.
const WIDTH: usize = 32;

/// A row of a table, which knows its own key.
pub(crate) trait Row: Clone {
    type Key: Ord + Clone;
    fn key(&self) -> &Self::Key;
}

/// Rows in ascending order of their keys, with each key at most once.
pub(crate) struct Table<R: Row> {
    root: Arc<Node<R>>,
    rows: usize,
}

/// All leaves have the same depth, and only a table without rows has an empty node.
#[derive(Clone)]
enum Node<R: Row> {
    Leaf(Vec<R>),
    Inner(Vec<Child<R>>),
}

#[derive(Clone)]
struct Child<R: Row> {
    /// No row below this child has a lower key. It has no meaning for the first child of a node,
    /// which also takes all lower keys.
    from: R::Key,
    rows: usize,
    node: Arc<Node<R>>,
}

impl<R: Row> Table<R> {
    pub fn new() -> Self {
        Self {
            root: Arc::new(Node::Leaf(Vec::new())),
            rows: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.rows
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&R>
    where
        R::Key: Borrow<Q>,
    {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Leaf(rows) => return rows.get(place(rows, key).ok()?),
                Node::Inner(children) => {
                    node = &children[child_of(children, |from| from.borrow() <= key)].node;
                }
            }
        }
    }

    /// The row at this place, counted from 0.
    pub fn at(&self, place: usize) -> Option<&R> {
        self.rows(place..place + 1).next()
    }

    /// How many rows come before the first one whose key is not `before`. No key that is `before` may
    /// follow one that is not.
    pub fn rank(&self, before: impl Fn(&R::Key) -> bool) -> usize {
        self.rank_by(&before)
    }

    /// One copy for all questions, which keeps the page small.
    fn rank_by(&self, before: &dyn Fn(&R::Key) -> bool) -> usize {
        let (mut node, mut rank) = (&self.root, 0);
        loop {
            match &**node {
                Node::Leaf(rows) => return rank + rows.partition_point(|row| before(row.key())),
                Node::Inner(children) => {
                    let at = child_of(children, before);
                    rank += count(&children[..at]);
                    node = &children[at].node;
                }
            }
        }
    }

    /// Inserts a row; returns the row that had the same key.
    pub fn insert(&mut self, row: R) -> Option<R> {
        let (old, upper) = insert(&mut self.root, row);
        self.rows += usize::from(old.is_none());
        if let Some(upper) = upper {
            let lower = Child {
                from: upper.from.clone(),
                rows: self.rows - upper.rows,
                node: Arc::clone(&self.root),
            };
            self.root = Arc::new(Node::Inner(vec![lower, upper]));
        }
        old
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<R>
    where
        R::Key: Borrow<Q>,
    {
        let place = self.rank(|other| other.borrow() < key);
        (self.at(place)?.key().borrow() == key).then(|| self.remove_at(place))
    }

    /// Removes the row at this place, which must exist.
    pub fn remove_at(&mut self, place: usize) -> R {
        let row = remove(&mut self.root, place);
        self.rows -= 1;
        if self.rows == 0 {
            *self = Self::new();
        }
        while let Node::Inner(children) = &*self.root
            && let [only] = &children[..]
        {
            self.root = Arc::clone(&only.node);
        }
        row
    }

    /// Changes the row with this key in place. Its key must stay the same.
    pub fn update<T>(&mut self, key: &R::Key, change: impl FnOnce(&mut R) -> T) -> Option<T> {
        // Nothing is copied for a key that does not exist.
        self.get(key)?;
        let row = self.get_mut(key)?;
        let result = change(row);
        debug_assert!(row.key() == key, "a row must keep its key");
        Some(result)
    }

    /// The row with this key, which must stay the same. Shared nodes on the way to it are copied,
    /// even if there is no such row.
    pub fn get_mut(&mut self, key: &R::Key) -> Option<&mut R> {
        let mut node = &mut self.root;
        loop {
            match Arc::make_mut(node) {
                Node::Leaf(rows) => {
                    let place = place(rows, key).ok()?;
                    return rows.get_mut(place);
                }
                Node::Inner(children) => {
                    let at = child_of(children, |from| from <= key);
                    node = &mut children[at].node;
                }
            }
        }
    }

    pub fn first(&self) -> Option<&R> {
        self.at(0)
    }

    pub fn last(&self) -> Option<&R> {
        self.at(self.rows.checked_sub(1)?)
    }

    pub fn iter(&self) -> Rows<'_, R> {
        self.rows(0..self.rows)
    }

    /// The rows at these places; those beyond the end are left out.
    pub fn rows(&self, places: Range<usize>) -> Rows<'_, R> {
        let end = places.end.min(self.rows);
        Rows {
            table: self,
            left: places.start.min(end)..end,
            front: &[],
            back: &[],
        }
    }

    /// The leaf that holds the row at this place, and the place of the row in it.
    fn leaf(&self, mut place: usize) -> (&[R], usize) {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Leaf(rows) => return (rows, place),
                Node::Inner(children) => {
                    node = &children[child_at(children, &mut place)].node;
                }
            }
        }
    }
}

/// Rows of a table, from both ends.
pub(crate) struct Rows<'a, R: Row> {
    table: &'a Table<R>,
    /// The places that are left.
    left: Range<usize>,
    /// The rest of the leaf at the front, and of the one at the back.
    front: &'a [R],
    back: &'a [R],
}

impl<'a, R: Row> Iterator for Rows<'a, R> {
    type Item = &'a R;

    fn next(&mut self) -> Option<&'a R> {
        if self.left.is_empty() {
            return None;
        }
        if self.front.is_empty() {
            let (leaf, at) = self.table.leaf(self.left.start);
            self.front = &leaf[at..];
        }
        self.left.start += 1;
        let (row, rest) = self.front.split_first()?;
        self.front = rest;
        Some(row)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left.len(), Some(self.left.len()))
    }
}

impl<R: Row> DoubleEndedIterator for Rows<'_, R> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.left.is_empty() {
            return None;
        }
        if self.back.is_empty() {
            let (leaf, at) = self.table.leaf(self.left.end - 1);
            self.back = &leaf[..=at];
        }
        self.left.end -= 1;
        let (row, rest) = self.back.split_last()?;
        self.back = rest;
        Some(row)
    }
}

impl<R: Row> ExactSizeIterator for Rows<'_, R> {}

/// The place of a key in a leaf, or where it would be inserted.
fn place<R: Row, Q: Ord + ?Sized>(rows: &[R], key: &Q) -> Result<usize, usize>
where
    R::Key: Borrow<Q>,
{
    rows.binary_search_by(|row| row.key().borrow().cmp(key))
}

/// The last child that begins `before`, or the first one.
fn child_of<R: Row>(children: &[Child<R>], before: impl Fn(&R::Key) -> bool) -> usize {
    children[1..].partition_point(|child| before(&child.from))
}

/// The child that holds the row at this place, which becomes its place below that child.
fn child_at<R: Row>(children: &[Child<R>], place: &mut usize) -> usize {
    let mut at = 0;
    while *place >= children[at].rows {
        *place -= children[at].rows;
        at += 1;
    }
    at
}

fn count<R: Row>(children: &[Child<R>]) -> usize {
    children.iter().map(|child| child.rows).sum()
}

/// Inserts a row below a node. Returns the row that had the same key. If the node was full, its upper
/// part becomes a node of its own, which is returned, too.
fn insert<R: Row>(node: &mut Arc<Node<R>>, row: R) -> (Option<R>, Option<Child<R>>) {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => match place(rows, row.key()) {
            Ok(found) => (Some(std::mem::replace(&mut rows[found], row)), None),
            Err(place) => {
                let upper = add(rows, place, row).map(|rows| Child {
                    from: rows[0].key().clone(),
                    rows: rows.len(),
                    node: Arc::new(Node::Leaf(rows)),
                });
                (None, upper)
            }
        },
        Node::Inner(children) => {
            let at = child_of(children, |from| from <= row.key());
            let (old, upper) = insert(&mut children[at].node, row);
            if old.is_some() {
                return (old, None);
            }
            children[at].rows += 1;
            let Some(upper) = upper else {
                return (None, None);
            };
            children[at].rows -= upper.rows;
            let upper = add(children, at + 1, upper).map(|children| Child {
                from: children[0].from.clone(),
                rows: count(&children),
                node: Arc::new(Node::Inner(children)),
            });
            (None, upper)
        }
    }
}

/// Adds a part to a node. If the node is full, its upper part is returned. Parts that arrive in
/// ascending order fill each node completely.
fn add<T>(parts: &mut Vec<T>, place: usize, part: T) -> Option<Vec<T>> {
    if parts.len() < WIDTH {
        // Doubling would leave a third of a large table empty.
        if parts.len() == parts.capacity() && place < parts.len() {
            parts.reserve_exact(4);
        }
        parts.insert(place, part);
        return None;
    }
    let middle = if place == WIDTH { WIDTH } else { WIDTH / 2 };
    let mut upper = parts.split_off(middle);
    match place.checked_sub(middle) {
        Some(place) => add(&mut upper, place, part),
        None => add(parts, place, part),
    };
    parts.shrink_to_fit();
    Some(upper)
}

/// Removes a row below a node. Small neighbours are joined, so that nodes stay few.
fn remove<R: Row>(node: &mut Arc<Node<R>>, mut place: usize) -> R {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => rows.remove(place),
        Node::Inner(children) => {
            let at = child_at(children, &mut place);
            let row = remove(&mut children[at].node, place);
            children[at].rows -= 1;
            if children[at].rows == 0 {
                children.remove(at);
            } else if !join_with_next(children, at) && at > 0 {
                join_with_next(children, at - 1);
            }
            row
        }
    }
}

fn join_with_next<R: Row>(children: &mut Vec<Child<R>>, at: usize) -> bool {
    let Some(next) = children.get(at + 1) else {
        return false;
    };
    if children[at].node.width() + next.node.width() > WIDTH / 2 {
        return false;
    }
    let next = children.remove(at + 1);
    let here = &mut children[at];
    here.rows += next.rows;
    match (
        Arc::make_mut(&mut here.node),
        Arc::unwrap_or_clone(next.node),
    ) {
        (Node::Leaf(rows), Node::Leaf(more)) => rows.extend(more),
        (Node::Inner(nodes), Node::Inner(mut more)) => {
            more[0].from = next.from;
            nodes.extend(more);
        }
        _ => panic!("all leaves have the same depth"),
    }
    true
}

impl<R: Row> Node<R> {
    fn width(&self) -> usize {
        match self {
            Node::Leaf(rows) => rows.len(),
            Node::Inner(children) => children.len(),
        }
    }
}

impl<R: Row> Clone for Table<R> {
    fn clone(&self) -> Self {
        Self {
            root: Arc::clone(&self.root),
            rows: self.rows,
        }
    }
}

impl<R: Row + PartialEq> PartialEq for Table<R> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.root, &other.root)
            || (self.rows == other.rows && self.iter().eq(other.iter()))
    }
}

impl<R: Row + Eq> Eq for Table<R> {}

impl<R: Row + fmt::Debug> fmt::Debug for Table<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    impl Row for (u16, u16) {
        type Key = u16;
        fn key(&self) -> &u16 {
            &self.0
        }
    }

    impl<R: Row> Table<R> {
        fn check(&self) {
            assert_eq!(check(&self.root, true).0, self.rows);
            let keys: Vec<_> = self.iter().map(Row::key).collect();
            assert!(keys.is_sorted_by(|a, b| a < b));
            for key in keys {
                assert!(self.get(key).is_some_and(|row| row.key() == key));
            }
        }
    }

    /// Rows below a node, and its height.
    fn check<R: Row>(node: &Node<R>, root: bool) -> (usize, usize) {
        let least = if root { 0 } else { 1 };
        assert!((least..=WIDTH).contains(&node.width()));
        match node {
            Node::Leaf(rows) => (rows.len(), 0),
            Node::Inner(children) => {
                let below = |child: &Child<R>| {
                    let (rows, height) = check(&child.node, false);
                    assert_eq!(rows, child.rows);
                    height
                };
                let heights: Vec<usize> = children.iter().map(below).collect();
                assert!(heights.iter().all(|height| *height == heights[0]));
                (count(children), heights[0] + 1)
            }
        }
    }

    /// A table and an ordered map from the standard library, after the same steps.
    fn both(steps: &[(bool, u16, u16)]) -> (Table<(u16, u16)>, BTreeMap<u16, u16>) {
        let (mut table, mut map) = (Table::new(), BTreeMap::new());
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

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn behaves_like_an_ordered_map(steps in steps(), from in 0..2010u16, many in 0..2010u16) {
            let (table, map) = both(&steps);
            prop_assert!(table.iter().copied().eq(map.iter().map(|(k, v)| (*k, *v))));
            prop_assert!(table.iter().rev().copied().eq(map.iter().rev().map(|(k, v)| (*k, *v))));
            prop_assert_eq!(table.len(), map.len());
            prop_assert_eq!(table.get(&from).map(|row| row.1), map.get(&from).copied());
            prop_assert_eq!(table.first().map(|row| row.0), map.keys().next().copied());
            prop_assert_eq!(table.last().map(|row| row.0), map.keys().last().copied());
            let to = from.saturating_add(many);
            let places = table.rank(|key| *key < from)..table.rank(|key| *key < to);
            let rows = table.rows(places);
            prop_assert_eq!(rows.len(), map.range(from..to).count());
            prop_assert!(rows.map(|row| row.0).eq(map.range(from..to).map(|(k, _)| *k)));
        }

        #[test]
        fn both_ends_meet_once(steps in steps(), turns: Vec<bool>) {
            let (table, map) = both(&steps);
            let (mut rows, mut keys) = (table.iter(), map.keys());
            for front in turns.into_iter().cycle().take(map.len() + 2) {
                let (row, key) = if front {
                    (rows.next(), keys.next())
                } else {
                    (rows.next_back(), keys.next_back())
                };
                prop_assert_eq!(row.map(|row| &row.0), key);
            }
        }

        #[test]
        fn equality_does_not_see_the_shape(steps in steps()) {
            let (table, map) = both(&steps);
            let mut fresh = Table::new();
            for (key, value) in &map {
                fresh.insert((*key, *value));
            }
            prop_assert_eq!(&table, &fresh);
            fresh.insert((5000, 0));
            prop_assert_ne!(&table, &fresh);
        }

        #[test]
        fn a_clone_is_not_touched_by_its_original(steps in steps(), more in steps()) {
            let (mut table, map) = both(&steps);
            let kept = table.clone();
            for (insert, key, value) in more {
                if insert {
                    table.insert((key, value + 100));
                } else {
                    table.remove(&key);
                }
                table.update(&(key ^ 1), |row| row.1 = 200);
            }
            table.check();
            prop_assert!(kept.iter().copied().eq(map.into_iter()));
        }
    }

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
        for key in (0..3200).filter(|key| key % 32 != 5) {
            table.remove(&key);
        }
        assert_eq!(table.len(), 100);
        let left = leaves(&table.root);
        assert!(left <= 2 * 100 / (WIDTH / 2) + 1, "{left}");
        table.check();
    }
}
