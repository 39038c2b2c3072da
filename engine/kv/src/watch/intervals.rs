//! An interval tree: finds the intervals that contain a point without visiting the others.
//!
//! It is a treap, ordered by interval start and balanced by a hash of the ID. Each node stores the
//! maximum end in its subtree.

use std::cmp::Ordering;
use std::ops::Range;

use crate::codec::Sink;
use crate::digest::Digest;

/// Intervals, each with an ID of its own.
#[derive(Clone, Debug)]
pub(super) struct Intervals<K> {
    root: Option<Box<Node<K>>>,
}

#[derive(Clone, Debug)]
struct Node<K> {
    id: u64,
    interval: Range<K>,
    /// A hash of the ID. Higher priorities are nearer the root, which keeps the tree balanced.
    priority: u64,
    /// The greatest end of this node and those below it.
    max_end: K,
    left: Intervals<K>,
    right: Intervals<K>,
}

impl<K> Default for Intervals<K> {
    fn default() -> Self {
        Self { root: None }
    }
}

impl<K: Ord + Clone> Intervals<K> {
    pub fn insert(&mut self, id: u64, interval: Range<K>) {
        let (lower, upper) = std::mem::take(self).split(id, &interval.start);
        let mut priority = Digest::new(0);
        priority.number(id);
        let node = Box::new(Node {
            id,
            priority: priority.finish(),
            max_end: interval.end.clone(),
            interval,
            left: Self::default(),
            right: Self::default(),
        });
        *self = lower.join(Self { root: Some(node) }).join(upper);
    }

    pub fn remove(&mut self, id: u64, start: &K) {
        // `split` drops the interval with this start and ID.
        let (lower, upper) = std::mem::take(self).split(id, start);
        *self = lower.join(upper);
    }

    /// Removes the intervals that contain a point, and returns their IDs.
    pub fn take_containing(&mut self, point: &K) -> Vec<u64> {
        let mut ids = Vec::new();
        self.take_into(point, &mut ids);
        ids
    }

    /// Moves the IDs of this subtree's intervals that contain `point` to `ids`.
    fn take_into(&mut self, point: &K, ids: &mut Vec<u64>) {
        // If all intervals in the subtree end at or before the point, none of them contains it.
        let Some(mut node) = self.root.take_if(|node| *point < node.max_end) else {
            return;
        };
        let count_before = ids.len();
        node.left.take_into(point, ids);
        // The intervals in the right subtree start no earlier than this node's, so they can contain
        // the point only if this node's interval starts at or before it.
        if node.interval.start <= *point {
            node.right.take_into(point, ids);
        }
        *self = if node.interval.contains(point) {
            // Remove this node: its two subtrees take its place.
            ids.push(node.id);
            node.left.join(node.right)
        } else if ids.len() > count_before {
            // A descendant was removed, so `max_end` may have changed.
            Self::with_root(node)
        } else {
            Self { root: Some(node) }
        };
    }

    /// Splits the tree into the intervals that sort below and above `(start, id)`. The interval
    /// with exactly this start and ID is dropped if present.
    fn split(self, id: u64, start: &K) -> (Self, Self) {
        let Some(mut node) = self.root else {
            return (Self::default(), Self::default());
        };
        match (&node.interval.start, node.id).cmp(&(start, id)) {
            Ordering::Equal => (node.left, node.right),
            Ordering::Less => {
                let (lower, upper) = node.right.split(id, start);
                node.right = lower;
                (Self::with_root(node), upper)
            }
            Ordering::Greater => {
                let (lower, upper) = node.left.split(id, start);
                node.left = upper;
                (lower, Self::with_root(node))
            }
        }
    }

    /// Joins two trees, where every interval of `upper` sorts after those of `self`. The node with
    /// the higher pseudo-random priority becomes the root, which keeps the tree (a treap) balanced.
    fn join(self, upper: Self) -> Self {
        match (self.root, upper.root) {
            (None, only) | (only, None) => Self { root: only },
            (Some(mut lower), Some(upper)) if lower.priority > upper.priority => {
                lower.right = lower.right.join(Self { root: Some(upper) });
                Self::with_root(lower)
            }
            (lower, Some(mut upper)) => {
                upper.left = Self { root: lower }.join(upper.left);
                Self::with_root(upper)
            }
        }
    }

    /// The tree with `node` as its root. Recomputes `max_end`, because the children have changed.
    fn with_root(mut node: Box<Node<K>>) -> Self {
        let children = node.left.root.iter().chain(&node.right.root);
        let ends = children.map(|child| &child.max_end);
        node.max_end = ends.fold(&node.interval.end, Ord::max).clone();
        Self { root: Some(node) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    thread_local!(static COMPARISONS: Cell<usize> = const { Cell::new(0) });

    /// A number that counts how often it is compared.
    #[derive(Clone, PartialEq, Eq)]
    struct Point(u64);

    impl Ord for Point {
        fn cmp(&self, other: &Self) -> Ordering {
            COMPARISONS.set(COMPARISONS.get() + 1);
            self.0.cmp(&other.0)
        }
    }

    impl PartialOrd for Point {
        fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
            Some(self.cmp(other))
        }
    }

    /// A lookup finds the right intervals with few comparisons, whether the 10,000 intervals are
    /// disjoint, overlapping, unbounded or identical.
    #[test]
    fn lookup_compares_few_intervals() {
        // A shape maps an ID to its interval.
        type Shape = fn(u64) -> Range<u64>;
        let disjoint: Shape = |id| 2 * id..2 * id + 1;
        let overlapping: Shape = |id| id..id + id % 7;
        let unbounded: Shape = |id| 15_000 + id..u64::MAX;
        // 9,700 is a multiple of 97, so it is among the points that are looked up.
        let identical: Shape = |_| 9_700..9_701;
        for shape in [disjoint, overlapping, unbounded, identical] {
            let mut intervals = Intervals::default();
            let mut remaining: Vec<u64> = (0..10_000).collect();
            for &id in &remaining {
                intervals.insert(id, Point(shape(id).start)..Point(shape(id).end));
            }
            // Remove every tenth interval again, so that removal is tested too.
            for id in remaining.extract_if(.., |id| *id % 10 == 3) {
                intervals.remove(id, &Point(shape(id).start));
            }
            for point in (0..20_000).step_by(97) {
                COMPARISONS.set(0);
                let mut found = intervals.take_containing(&Point(point));
                // A search may cost a few paths through the tree, plus a little per result. A scan
                // would take thousands of comparisons.
                assert!(COMPARISONS.get() < 300 + 10 * found.len(), "{point}");
                found.sort_unstable();
                let expected = remaining.extract_if(.., |id| shape(*id).contains(&point));
                assert_eq!(found, expected.collect::<Vec<_>>());
            }
        }
    }
}
