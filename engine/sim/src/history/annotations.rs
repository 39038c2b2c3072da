//! Annotations: notes that a user attaches to positions in a run.

use super::{History, HistoryError, Simulation};
use crate::history::recording::{MAX_ANNOTATION_CHARS, MAX_ANNOTATIONS};

impl<S: Simulation> History<S> {
    /// Attaches a user's note to the current position. An empty text removes it.
    ///
    /// # Errors
    /// The text is too long, or there are too many annotations. The history is unchanged.
    pub fn annotate(&mut self, text: &str) -> Result<(), HistoryError> {
        let position = self.position();
        let count: usize = self
            .branches
            .iter()
            .map(|branch| branch.annotations.len())
            .sum();
        let existing = self
            .visible_annotations()
            .find(|(_, at, _)| *at == position);
        let existing = existing.map(|(branch, _, _)| branch);
        let text = text.trim();
        if text.chars().count() > MAX_ANNOTATION_CHARS {
            return Err(HistoryError::AnnotationTooLong);
        }
        if count >= MAX_ANNOTATIONS && existing.is_none() && !text.is_empty() {
            return Err(HistoryError::TooManyAnnotations);
        }
        // Edit an existing annotation on its own branch. A new one goes to the branch that recorded
        // this position.
        let owner = existing.unwrap_or(self.branch_owning(position).id);
        let owner = self.branches.iter_mut().find(|branch| branch.id == owner);
        let annotations = &mut owner
            .expect("the owner is this branch or an ancestor")
            .annotations;
        if text.is_empty() {
            annotations.remove(&position);
        } else {
            annotations.insert(position, text.to_string());
        }
        Ok(())
    }

    /// The annotation at this position.
    #[must_use]
    pub fn annotation_here(&self) -> Option<&str> {
        let here = self.position();
        let found = self.visible_annotations().find(|(_, at, _)| *at == here);
        found.map(|(_, _, text)| text)
    }

    /// The position of the first annotation after `position`.
    #[must_use]
    pub fn annotation_after(&self, position: u64) -> Option<u64> {
        let positions = self.visible_annotations().map(|(_, at, _)| at);
        positions.filter(|at| *at > position).min()
    }

    /// The annotations visible on this branch, as (branch, position, text).
    fn visible_annotations(&self) -> impl Iterator<Item = (usize, u64, &str)> {
        // Walk from this branch up to the root. An ancestor's annotations are visible only up to
        // the earliest fork on the way to it.
        let mut last_visible = u64::MAX;
        self.ancestry().flat_map(move |(branch, last_position)| {
            last_visible = last_visible.min(last_position);
            let visible = branch.annotations.range(..=last_visible);
            visible.map(|(at, text)| (branch.id, *at, text.as_str()))
        })
    }
}
