//! Saves and restores lesson progress for links and files.

use super::{Advance, Lesson, LessonStatus, Note};
use crate::history::recording::LessonProgress;
use crate::history::{History, Simulation};
use crate::scenario::file::ScenarioFile;
use std::sync::Arc;

impl Lesson {
    /// The progress on this history, or `None` if one of the lesson's branches was evicted.
    #[must_use]
    pub fn progress(&self, history: &History) -> Option<LessonProgress> {
        let branches = history.branches();
        let index_of = |id| branches.iter().position(|branch| branch.id == id);
        let forks = self
            .taken_forks
            .iter()
            .map(|(branch, name)| Some((index_of(*branch)?, name.clone())));
        let notes = self.notes_shown.iter().enumerate();
        Some(LessonProgress {
            lesson: self.file.id.clone(),
            forks: forks.collect::<Option<_>>()?,
            notes: self.notes_shown.len(),
            is_finished: self.status == LessonStatus::Finished,
            answers: notes
                .filter_map(|(index, shown)| Some((index, shown.chosen?)))
                .collect(),
        })
    }

    /// Restores the lesson that belongs to a saved run. `history` holds that run, but not the
    /// lesson's state, so the script is played again on a scratch history (`replay`) up to the same
    /// point.
    ///
    /// Captions may have been added or moved since the run was saved. Returns `None` if the script
    /// now produces a different run.
    #[must_use]
    pub fn resume(
        file: Arc<ScenarioFile>,
        saved: &LessonProgress,
        history: &mut History,
    ) -> Option<Lesson> {
        let (mut lesson, mut replay) = Lesson::begin(file).ok()?;
        // A challenge has no script to replay. Its progress follows from the reader's actions in
        // `history`.
        if lesson.is_challenge() {
            if history.setup() != replay.setup() {
                return None;
            }
            lesson.check_goals(history);
            return Some(lesson);
        }
        // Take the same forks as the reader did.
        for (_, name) in &saved.forks {
            let fork_position = |lesson: &Lesson| {
                let fork = lesson.forks.iter().find(|fork| fork.name == *name);
                fork.map(|fork| fork.position)
            };
            // Play until the lesson has offered this fork and moved past its position. Stopping as
            // soon as it is offered could miss other forks at the same position.
            while fork_position(&lesson).is_none_or(|position| replay.position() <= position)
                && lesson.advance_unattended(&mut replay)
            {}
            lesson.take_fork(&mut replay, name).ok()?;
        }
        // In the replay, branch 0 is the main path and branch n is the nth fork taken. The saved
        // history may also have the reader's own branches, so its branch IDs can differ.
        let saved_branch_id = |replayed_branch: usize| match replayed_branch.checked_sub(1) {
            None => Some(0),
            Some(fork) => saved.forks.get(fork).map(|(branch, _)| *branch),
        };
        let branch = saved_branch_id(saved.forks.len())?;
        let branches = history.branches();
        let end = branches.iter().find(|info| info.id == branch)?.end;
        // Play to the end of the saved branch or of the lesson, whichever comes first: the reader
        // may have let the run continue after the lesson ended.
        while replay.position() < end && lesson.advance_unattended(&mut replay) {}
        // If the lesson does not reach the same state as the saved run, its script has changed.
        if replay.position() > end
            || history.read_at(branch, replay.position(), Simulation::hash) != replay.hash()
        {
            return None;
        }
        // Fetch the next instruction, so that a caption at this last position is shown too.
        if lesson.directive.is_none() && lesson.status == LessonStatus::Running {
            lesson.fetch_directive(&replay);
        }
        for (note_index, choice) in &saved.answers {
            // Restore the reader's answer. `note_index` was the question's index in `notes_shown`.
            // If captions have since been added to the lesson, the question now comes later.
            let mut later = lesson.notes_shown.iter_mut().skip(*note_index);
            let question = later.find(|shown| matches!(shown.note, Note::Question(..)))?;
            question.chosen = Some(*choice);
        }
        // Replace the replay's branch numbers with the branch IDs of the saved history.
        for fork in &mut lesson.forks {
            fork.branch = saved_branch_id(fork.branch)?;
        }
        lesson.branch = branch;
        lesson.taken_forks = saved.forks.clone();
        Some(lesson)
    }

    /// Advances without waiting for the reader. Returns false at the end.
    fn advance_unattended(&mut self, history: &mut History) -> bool {
        self.perform_task();
        matches!(
            self.advance(history, u64::MAX),
            Advance::Played | Advance::Stop
        )
    }
}
