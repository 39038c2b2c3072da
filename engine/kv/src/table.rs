//! A copy-on-write ordered table.
//!
//! It is a B+ tree whose inner nodes store the row count and weight of each child. Lookup by key or
//! index, and counting or weighing a key range, take O(log n). Cloning increments a reference count, and the first
//! write afterwards copies one node per level. Equality compares only rows, because the tree's
//! shape depends on the order of updates.

mod builder;
mod prefetch;
mod slots;

pub(crate) use builder::Builder;
pub(crate) use prefetch::PREFETCH_KEYS;
pub(crate) use slots::Key;

use slots::{Slots, WIDTH};
use std::borrow::Borrow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// A row of a table, which knows its own key.
pub(crate) trait Row: Clone {
    type Key: Key + Clone;
    fn key(&self) -> &Self::Key;

    /// The number that the table adds up, such as the row's size.
    fn weight(&self) -> u64 {
        0
    }
}

/// Rows in ascending order of their keys, with each key at most once.
pub(crate) struct Table<R: Row> {
    root: Arc<Node<R>>,
    rows: usize,
}

/// All leaves have the same depth, and only a table without rows has an empty node.
#[derive(Clone)]
enum Node<R: Row> {
    Leaf(Slots<R>),
    Inner(Slots<Child<R>>),
}

/// An inner node's entry for one of its subtrees.
#[derive(Clone)]
struct Child<R: Row> {
    /// No row in this subtree has a lower key.
    lower_bound: R::Key,
    /// The number of rows in this subtree.
    rows: usize,
    /// The sum of their weights.
    weight: u64,
    node: Arc<Node<R>>,
}

impl<R: Row> Row for Child<R> {
    type Key = R::Key;
    fn key(&self) -> &R::Key {
        &self.lower_bound
    }

    fn weight(&self) -> u64 {
        self.weight
    }
}

impl<R: Row> Child<R> {
    /// Creates the entry for a subtree, which must not be empty.
    fn new(node: Arc<Node<R>>) -> Self {
        let (lower_bound, rows, weight) = match &*node {
            Node::Leaf(rows) => (rows[0].key().separator(), rows.len(), total_weight(rows)),
            Node::Inner(children) => (
                children[0].lower_bound.clone(),
                total_rows(children),
                total_weight(children),
            ),
        };
        Self {
            lower_bound,
            rows,
            weight,
            node,
        }
    }
}

impl<R: Row> Table<R> {
    pub fn new() -> Self {
        Self {
            root: Arc::new(Node::Leaf(Slots::new(Vec::new()))),
            rows: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.rows
    }

    pub fn get<Q: Key + ?Sized>(&self, key: &Q) -> Option<&R>
    where
        R::Key: Borrow<Q>,
    {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Leaf(rows) => return rows.get(rows.search(key).ok()?),
                Node::Inner(children) => node = &children[child_for_key(children, key)].node,
            }
        }
    }

    /// The index of the row with this key, or where it would be inserted. This is faster than
    /// [`Table::rank`], because it first compares the key fragments (hints) that each node caches.
    pub fn search(&self, key: &R::Key) -> Result<usize, usize> {
        let mut node = &self.root;
        let mut rank = 0;
        loop {
            match &**node {
                Node::Leaf(rows) => {
                    return rows.search(key).map(|at| rank + at).map_err(|at| rank + at);
                }
                Node::Inner(children) => {
                    let at = child_for_key(children, key);
                    rank += total_rows(&children[..at]);
                    node = &children[at].node;
                }
            }
        }
    }

    /// The row at a zero-based index.
    pub fn at(&self, index: usize) -> Option<&R> {
        self.rows(index..index + 1).next()
    }

    /// The number of leading rows whose key satisfies `before`, like `slice::partition_point`.
    pub fn rank(&self, before: impl Fn(&R::Key) -> bool) -> usize {
        let mut node = &self.root;
        let mut rank = 0;
        loop {
            match &**node {
                Node::Leaf(rows) => return rank + rows.partition_point(|row| before(row.key())),
                Node::Inner(children) => {
                    // Find the last child whose lower bound satisfies `before`, or else the first
                    // child.
                    let at = children[1..].partition_point(|child| before(&child.lower_bound));
                    rank += total_rows(&children[..at]);
                    node = &children[at].node;
                }
            }
        }
    }

    /// The total weight of the rows before an index, which is at most the table's length.
    pub fn weight_before(&self, mut index: usize) -> u64 {
        let is_end = index == self.rows;
        let mut node = &self.root;
        let mut weight = 0;
        loop {
            match &**node {
                Node::Leaf(rows) => return weight + total_weight(&rows[..index]),
                Node::Inner(children) if is_end => return total_weight(children),
                Node::Inner(children) => {
                    let at = child_for_index(children, &mut index);
                    weight += total_weight(&children[..at]);
                    node = &children[at].node;
                }
            }
        }
    }

    /// The first row at which the running total of the weights exceeds `weight`.
    pub fn at_weight(&self, mut weight: u64) -> Option<&R> {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Leaf(rows) => return find_by_weight(rows, &mut weight),
                Node::Inner(children) => node = &find_by_weight(children, &mut weight)?.node,
            }
        }
    }

    /// Inserts a row; returns the row that had the same key.
    pub fn insert(&mut self, row: R) -> Option<R> {
        let key = row.key().clone();
        self.insert_with::<R::Key>(&key, |_| row)
    }

    /// Like [`Table::insert`], for a row that depends on the one it replaces. `make_row` must
    /// return a row with this key.
    pub fn insert_with<Q: Key + ?Sized>(
        &mut self,
        key: &Q,
        make_row: impl FnOnce(Option<&R>) -> R,
    ) -> Option<R>
    where
        R::Key: Borrow<Q>,
    {
        let (old, upper) = insert(&mut self.root, key, make_row, &mut 0);
        self.rows += usize::from(old.is_none());
        // If the root was split, its two parts become the children of a new root.
        if let Some(upper) = upper {
            let lower = Child::new(Arc::clone(&self.root));
            self.root = Arc::new(Node::Inner(Slots::new(vec![lower, upper])));
        }
        old
    }

    pub fn remove(&mut self, key: &R::Key) -> Option<R> {
        self.search(key).ok().map(|index| self.remove_at(index))
    }

    /// Removes the row at an index, which must exist.
    pub fn remove_at(&mut self, index: usize) -> R {
        let row = remove(&mut self.root, index);
        self.rows -= 1;
        if self.rows == 0 {
            *self = Self::new();
        }
        // A root with a single child is redundant, so that child becomes the root.
        while let Node::Inner(children) = &*self.root
            && let [only] = &children[..]
        {
            self.root = Arc::clone(&only.node);
        }
        row
    }

    /// Changes the row with this key in place. Its key and weight must stay the same.
    pub fn update<T>(&mut self, key: &R::Key, change: impl FnOnce(&mut R) -> T) -> Option<T> {
        // `get_mut` copies the shared nodes on its path, so first check that the row exists.
        self.get(key)?;
        let row = self.get_mut(key)?;
        let weight = row.weight();
        let result = change(row);
        debug_assert!(row.key() == key, "a row must keep its key");
        debug_assert!(row.weight() == weight, "a row must keep its weight");
        Some(result)
    }

    /// The row with this key. The caller must not change the key. Shared nodes on the search path
    /// are copied even if the row does not exist.
    fn get_mut(&mut self, key: &R::Key) -> Option<&mut R> {
        let mut node = &mut self.root;
        loop {
            match Arc::make_mut(node) {
                Node::Leaf(rows) => {
                    let index_in_node = rows.search(key).ok()?;
                    return rows.get_mut(index_in_node);
                }
                Node::Inner(children) => {
                    let at = child_for_key(children, key);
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

    /// The rows in an index range, clamped to the table's length.
    pub fn rows(&self, indexes: Range<usize>) -> Rows<'_, R> {
        let end = indexes.end.min(self.rows);
        Rows {
            table: self,
            remaining: indexes.start.min(end)..end,
            front: &[],
            back: &[],
        }
    }

    /// The leaf that holds the row at an index, and the row's offset in it.
    fn leaf(&self, mut index: usize) -> (&[R], usize) {
        let mut node = &self.root;
        loop {
            match &**node {
                Node::Leaf(rows) => return (rows, index),
                Node::Inner(children) => {
                    node = &children[child_for_index(children, &mut index)].node;
                }
            }
        }
    }
}

/// A double-ended iterator over rows.
pub(crate) struct Rows<'a, R: Row> {
    table: &'a Table<R>,
    /// The indexes not yet visited.
    remaining: Range<usize>,
    /// The unvisited rows of the leaf that `next` is reading. Empty until that leaf is looked up.
    front: &'a [R],
    /// The same for `next_back`.
    back: &'a [R],
}

impl<'a, R: Row> Iterator for Rows<'a, R> {
    type Item = &'a R;

    fn next(&mut self) -> Option<&'a R> {
        if self.remaining.is_empty() {
            return None;
        }
        if self.front.is_empty() {
            let (leaf, at) = self.table.leaf(self.remaining.start);
            self.front = &leaf[at..];
        }
        self.remaining.start += 1;
        let (row, rest) = self.front.split_first()?;
        self.front = rest;
        Some(row)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining.len(), Some(self.remaining.len()))
    }
}

impl<R: Row> DoubleEndedIterator for Rows<'_, R> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.remaining.is_empty() {
            return None;
        }
        if self.back.is_empty() {
            let (leaf, at) = self.table.leaf(self.remaining.end - 1);
            self.back = &leaf[..=at];
        }
        self.remaining.end -= 1;
        let (row, rest) = self.back.split_last()?;
        self.back = rest;
        Some(row)
    }
}

impl<R: Row> ExactSizeIterator for Rows<'_, R> {}

/// The last child that begins at this key or before it, or else the first one.
fn child_for_key<R: Row, Q: Key + ?Sized>(children: &Slots<Child<R>>, key: &Q) -> usize
where
    R::Key: Borrow<Q>,
{
    let index_in_node = children.search(key);
    index_in_node.unwrap_or_else(|next| next.saturating_sub(1))
}

/// Finds the child that holds the row at an index, and makes the index relative to that child.
fn child_for_index<R: Row>(children: &[Child<R>], index: &mut usize) -> usize {
    let mut at = 0;
    while *index >= children[at].rows {
        *index -= children[at].rows;
        at += 1;
    }
    at
}

fn total_rows<R: Row>(children: &[Child<R>]) -> usize {
    children.iter().map(|child| child.rows).sum()
}

fn total_weight<R: Row>(rows: &[R]) -> u64 {
    rows.iter().map(Row::weight).sum()
}

/// Finds the row at which the running total exceeds `weight`, and makes that relative to the row.
fn find_by_weight<'a, R: Row>(rows: &'a [R], weight: &mut u64) -> Option<&'a R> {
    for row in rows {
        if *weight < row.weight() {
            return Some(row);
        }
        *weight -= row.weight();
    }
    None
}

/// Inserts a row into a subtree, and stores its weight in `new_weight`. Returns the replaced row,
/// and the new right sibling if the node was split.
fn insert<R: Row, Q: Key + ?Sized>(
    node: &mut Arc<Node<R>>,
    key: &Q,
    make_row: impl FnOnce(Option<&R>) -> R,
    new_weight: &mut u64,
) -> (Option<R>, Option<Child<R>>)
where
    R::Key: Borrow<Q>,
{
    match Arc::make_mut(node) {
        Node::Leaf(rows) => match rows.search(key) {
            Ok(found) => {
                let row = make_row(Some(&rows[found]));
                *new_weight = row.weight();
                (Some(std::mem::replace(&mut rows[found], row)), None)
            }
            Err(index_in_node) => {
                let row = make_row(None);
                *new_weight = row.weight();
                let upper = rows.insert_or_split(index_in_node, row).map(Node::Leaf);
                (None, upper.map(|node| Child::new(node.into())))
            }
        },
        Node::Inner(children) => {
            let position = children.search(key);
            let at = position.unwrap_or_else(|next| next.saturating_sub(1));
            let (replaced, upper) = insert(&mut children[at].node, key, make_row, new_weight);
            let child = &mut children[at];
            child.weight += *new_weight;
            if let Some(old) = &replaced {
                child.weight -= old.weight();
                return (replaced, None);
            }
            child.rows += 1;
            // If the key is below every bound, the first child's bound must be lowered. A node
            // caches parts of its keys for searching, so the child is reinserted instead of being
            // changed in place.
            if position == Err(0) {
                let Child {
                    rows, weight, node, ..
                } = children.remove(0);
                children.insert(
                    0,
                    Child {
                        rows,
                        weight,
                        ..Child::new(node)
                    },
                );
            }
            let Some(upper) = upper else {
                return (None, None);
            };
            // The child was split. Its upper part becomes the next child, which may split this
            // node.
            children[at].rows -= upper.rows;
            children[at].weight -= upper.weight;
            let upper = children.insert_or_split(at + 1, upper).map(Node::Inner);
            (None, upper.map(|node| Child::new(node.into())))
        }
    }
}

/// Removes a row from a subtree, and merges underfull siblings.
fn remove<R: Row>(node: &mut Arc<Node<R>>, mut index: usize) -> R {
    match Arc::make_mut(node) {
        Node::Leaf(rows) => rows.remove(index),
        Node::Inner(children) => {
            let at = child_for_index(children, &mut index);
            let row = remove(&mut children[at].node, index);
            children[at].rows -= 1;
            children[at].weight -= row.weight();
            if children[at].rows == 0 {
                children.remove(at);
            } else {
                // Try to merge the child with its right sibling, or else with its left sibling.
                let has_merged = merge_with_next(children, at);
                if !has_merged && at > 0 {
                    merge_with_next(children, at - 1);
                }
            }
            row
        }
    }
}

/// Merges child `at` with its right sibling if together they fill at most half a node. Returns
/// whether it did.
fn merge_with_next<R: Row>(children: &mut Slots<Child<R>>, at: usize) -> bool {
    let Some(next) = children.get(at + 1) else {
        return false;
    };
    if children[at].node.width() + next.node.width() > WIDTH / 2 {
        return false;
    }
    let next = children.remove(at + 1);
    let here = &mut children[at];
    here.rows += next.rows;
    here.weight += next.weight;
    match (
        Arc::make_mut(&mut here.node),
        Arc::unwrap_or_clone(next.node),
    ) {
        (Node::Leaf(rows), Node::Leaf(more)) => rows.append(more),
        (Node::Inner(nodes), Node::Inner(more)) => nodes.append(more),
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
mod tests;
