//! Checks the marks on log cells, and the note on a lost write.

use super::truth::Truth;
use crate::model::entry::Status;
use raftwerk_wire::view::{EntryView, LostEntry};

#[derive(Debug, PartialEq)]
pub enum Mark {
    /// The (index, term) of a node's solid cells.
    Committed { node: u64, entries: Vec<(u64, u64)> },
    /// The first of a node's cells that "will be overwritten". Deleting it deletes the later ones.
    Conflicting { node: u64, entry: EntryView },
    Lost {
        lost: LostEntry,
        deleted_by: Vec<u64>,
    },
}

impl Mark {
    pub fn of_row<'a>(
        node: u64,
        cells: impl Iterator<Item = (&'a EntryView, Status)>,
    ) -> impl Iterator<Item = Mark> {
        let mut entries = Vec::new();
        let mut conflicting = None;
        for (entry, status) in cells {
            match status {
                // The initial configuration has term 0, and is committed by definition.
                Status::Committed if entry.term > 0 => entries.push((entry.index, entry.term)),
                Status::Conflicting => {
                    _ = conflicting.get_or_insert_with(|| Mark::Conflicting {
                        node,
                        entry: entry.clone(),
                    })
                }
                _ => {}
            }
        }
        conflicting
            .into_iter()
            .chain([Mark::Committed { node, entries }])
    }
}

impl Truth {
    pub fn mark_holds(&self, mark: &Mark) -> bool {
        match mark {
            Mark::Committed { entries, .. } => entries
                .iter()
                .all(|(index, term)| self.is_committed(*index, *term)),
            Mark::Conflicting { node, entry } => self.has(*node, entry),
            Mark::Lost { lost, deleted_by } => {
                let entry = &lost.entry;
                self.is_committed(entry.index, entry.term) == lost.committed
                    && self
                        .nodes()
                        .all(|node| self.running(node).is_none() || !self.has(node, entry))
                    && deleted_by
                        .iter()
                        .all(|node| self.has_ever_had(*node, entry))
            }
        }
    }

    pub fn mark_comes_true(&self, mark: &Mark) -> bool {
        match mark {
            Mark::Conflicting { node, entry } => self.is_overwritten_eventually(*node, entry),
            Mark::Committed { .. } | Mark::Lost { .. } => true,
        }
    }
}
