//! Loads parts of a table into the CPU cache before they are used. Nothing here affects a result.
//!
//! A lookup among millions of keys takes several cache misses, and each must finish before the next
//! address is known. Lookups of different keys are independent, so advancing many of them one step
//! at a time lets the CPU overlap their misses. Safe Rust has no prefetch instruction, so this uses
//! ordinary reads, in loops that are short enough for the CPU to run many iterations ahead.

use super::{Child, Node, Row, Table, child_for_key};
use crate::payload::Payload;
use std::hint::black_box;
use std::sync::Arc;

/// The most keys to prefetch at once. Their nodes must stay in the cache until they are used.
pub(crate) const PREFETCH_KEYS: usize = 128;

/// A smaller table is likely to be in the cache already.
const MIN_ROWS: usize = 1 << 14;

impl<R: Row<Key = Payload>> Table<R> {
    /// Prefetches the nodes that writing these keys will touch. Only the first [`PREFETCH_KEYS`]
    /// keys are used.
    pub fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]> + Clone) {
        let keys = keys.take(PREFETCH_KEYS);
        // A single lookup has nothing to overlap with.
        if self.rows < MIN_ROWS || keys.clone().nth(1).is_none() {
            return;
        }
        let mut nodes = Vec::from_iter(keys.clone().map(|_| &self.root));
        let mut chosen: Vec<&Child<R>> = Vec::with_capacity(nodes.len());
        while !nodes.is_empty() {
            for node in &nodes {
                black_box(Arc::strong_count(node));
                match &***node {
                    Node::Leaf(rows) => rows.prefetch_hints(),
                    Node::Inner(children) => children.prefetch_hints(),
                }
            }
            // All leaves have the same depth, so either all lookups continue or none does.
            for (node, key) in nodes.drain(..).zip(keys.clone()) {
                match &**node {
                    Node::Leaf(rows) => rows.prefetch_slots(),
                    Node::Inner(children) => chosen.push(&children[child_for_key(children, key)]),
                }
            }
            for child in chosen.drain(..) {
                black_box((child.rows, Arc::as_ptr(&child.node)));
                nodes.push(&child.node);
            }
        }
    }
}

impl<R: Row> Table<R> {
    /// Like [`Table::iter`], but first calls `prefetch` for all rows of each leaf.
    pub fn iter_prefetching(&self, prefetch: impl Fn(&R)) -> impl Iterator<Item = &R> {
        let mut index = 0;
        let leaves = std::iter::from_fn(move || {
            let (leaf, _) = (index < self.rows).then(|| self.leaf(index))?;
            index += leaf.len();
            leaf.iter().for_each(&prefetch);
            Some(leaf)
        });
        leaves.flatten()
    }
}
