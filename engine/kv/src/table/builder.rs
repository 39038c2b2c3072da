//! Bulk-loads a table from sorted rows, leaf by leaf.

use super::slots::{Slots, WIDTH};
use super::{Child, Node, Row, Table};

/// A table under construction.
pub(crate) struct Builder<R: Row> {
    leaves: Vec<Child<R>>,
    /// The rows of the next leaf.
    rows: Vec<R>,
}

impl<R: Row> Builder<R> {
    pub fn new() -> Self {
        Self {
            leaves: Vec::new(),
            rows: Vec::new(),
        }
    }

    /// Adds a row, whose key must be above all others.
    pub fn push(&mut self, row: R) {
        if self.rows.len() == WIDTH {
            let rows = std::mem::replace(&mut self.rows, Vec::with_capacity(WIDTH));
            self.leaves
                .push(Child::new(Node::Leaf(Slots::new(rows)).into()));
        }
        self.rows.push(row);
    }

    pub fn finish(self) -> Table<R> {
        if self.rows.is_empty() {
            return Table::new();
        }
        let mut level = self.leaves;
        level.push(Child::new(Node::Leaf(Slots::new(self.rows)).into()));
        while level.len() > 1 {
            let mut above = Vec::new();
            for children in level.chunks(WIDTH) {
                above.push(Child::new(
                    Node::Inner(Slots::new(children.to_vec())).into(),
                ));
            }
            level = above;
        }
        let Child { node, rows, .. } = level.swap_remove(0);
        Table { root: node, rows }
    }
}
