//! Saves and restores lesson progress for links and files.

use super::{Lesson, LessonStatus, Note, Pace};
use crate::history::History;
use crate::recording::Progress;
use crate::scenario::file::File;
use std::sync::Arc;

impl Lesson {
    /// The progress on this history, or `None` if one of the lesson's branches was evicted.
    #[must_use]
    pub fn progress(&self, history: &History) -> Option<Progress> {
        let branches = history.branches();
        let place = |id| branches.iter().position(|branch| branch.id == id);
        let ways = self.taken.iter();
        let ways = ways.map(|(branch, name)| Some((place(*branch)?, name.clone())));
        let remarks = self.remarks.iter().enumerate();
        Some(Progress {
            lesson: self.file.id.clone(),
            ways: ways.collect::<Option<_>>()?,
            notes: self.remarks.len(),
            over: self.status == LessonStatus::Over,
            answers: remarks
                .filter_map(|(at, remark)| Some((at, remark.chosen?)))
                .collect(),
        })
    }

    /// Restores a lesson for a recorded history by replaying it on a separate one. Captions may
    /// have been added or moved since it was saved. Returns `None` if the file now produces a
    /// different run.
    #[must_use]
    pub fn resume(file: Arc<File>, saved: &Progress, history: &mut History) -> Option<Lesson> {
        let (mut lesson, mut copy) = Lesson::begin(file).ok()?;
        if lesson.is_challenge() {
            if history.setup() != copy.setup() {
                return None;
            }
            lesson.check_goals(history);
            return Some(lesson);
        }
        for (_, name) in &saved.ways {
            let leaves = |lesson: &Lesson| {
                let way = lesson.ways.iter().find(|way| way.name == *name);
                way.map(|way| way.position)
            };
            // Several forks may share a position.
            while leaves(&lesson).is_none_or(|place| copy.position() <= place)
                && lesson.play_on(&mut copy)
            {}
            lesson.take(&mut copy, name).ok()?;
        }
        let branch_of = |own: usize| match own.checked_sub(1) {
            None => Some(0),
            Some(way) => saved.ways.get(way).map(|(branch, _)| *branch),
        };
        let branch = branch_of(saved.ways.len())?;
        let known = history.branches();
        let end = known.iter().find(|one| one.id == branch)?.end;
        while copy.position() < end && lesson.play_on(&mut copy) {}
        // The run may have continued after the lesson ended.
        if copy.position() > end || history.hash_at(branch, copy.position()) != copy.hash() {
            return None;
        }
        if lesson.directive.is_none() && lesson.status == LessonStatus::Running {
            lesson.prepare(&copy);
        }
        for (at, choice) in &saved.answers {
            // A caption added since the save shifts the question to a later index.
            let mut later = lesson.remarks.iter_mut().skip(*at);
            let question = later.find(|remark| matches!(remark.note, Note::Ask(..)))?;
            question.chosen = Some(*choice);
        }
        for way in &mut lesson.ways {
            way.branch = branch_of(way.branch)?;
        }
        (lesson.branch, lesson.taken) = (branch, saved.ways.clone());
        Some(lesson)
    }

    /// Advances without waiting for the reader. Returns false at the end.
    fn play_on(&mut self, history: &mut History) -> bool {
        self.perform_task();
        matches!(self.advance(history, u64::MAX), Pace::Played | Pace::Stop)
    }
}
