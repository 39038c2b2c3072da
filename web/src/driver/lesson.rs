//! A lesson that plays on the driver's history: it decides which event comes next at its end and how
//! fast time runs, and the clock stops where there is something to read or to do.

use super::Driver;
use crate::action::Course;
use crate::{lessons, text};
use raftwerk_sim::Setup;
use raftwerk_sim::scenario::{File, Lesson, LessonView, Pace};
use std::sync::Arc;

/// *Skip* plays this much faster: the longest way to the next text takes a quarter of a second.
const HURRY: f64 = 32.0;

impl Driver {
    /// A lesson at its first text.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn of_lesson(id: &str) -> Result<Driver, String> {
        let mut driver = Driver::new(Setup::playground(1, 0));
        driver.begin_lesson(lessons::find(id)?).map(|()| driver)
    }

    /// Carries out what a reader does with lessons.
    ///
    /// # Errors
    /// Why that is not possible.
    pub fn follow(&mut self, course: &Course) -> Result<(), String> {
        match course {
            Course::Begin(id) => self.begin_lesson(lessons::find(id)?)?,
            Course::Choose(choice) => self.choose_answer(*choice),
            Course::Way(name) => self.take_way(name)?,
            Course::On => self.go_on(),
            Course::Skip => self.hurry(),
            Course::Previous => self.back_in_lesson(),
            Course::Return => self.return_to_lesson(),
            Course::Leave => self.model.lesson = None,
        }
        Ok(())
    }

    /// Begins a lesson, keeping speed and the like.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn begin_lesson(&mut self, file: Arc<File>) -> Result<(), String> {
        let (lesson, history) = Lesson::begin(file)?;
        self.restart(history.setup().clone());
        self.history = history;
        self.model.lesson = Some(lesson);
        self.play(false);
        self.settle();
        Ok(())
    }

    /// What the lesson under way shows here.
    #[must_use]
    pub fn lesson(&self) -> Option<LessonView> {
        let lesson = self.model.lesson.as_ref()?;
        Some(lesson.view(&self.history, text::language()))
    }

    /// What a figure of the paper calls the nodes of this lesson.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let lesson = self.model.lesson.as_ref();
        lesson.map_or(Vec::new(), |lesson| lesson.names().to_vec())
    }

    /// Chooses an answer to the question of the lesson.
    fn choose_answer(&mut self, choice: usize) {
        if let Some(lesson) = &mut self.model.lesson {
            lesson.choose(&self.history, choice);
        }
    }

    /// Goes on with the lesson; what it asks the reader to do is done.
    fn go_on(&mut self) {
        if let Some(lesson) = &mut self.model.lesson {
            lesson.perform_task();
        }
        self.play(true);
    }

    /// Plays fast up to the next text. A press that comes just after that text must not skip it, too.
    fn hurry(&mut self) {
        self.hurried = self.playing;
    }

    /// Goes back to where another way of the lesson leaves, and along it.
    ///
    /// # Errors
    /// Why that is not possible.
    fn take_way(&mut self, name: &str) -> Result<(), String> {
        if let Some(lesson) = &mut self.model.lesson {
            lesson.take(&mut self.history, name)?;
        }
        self.settle();
        self.play(true);
        Ok(())
    }

    /// Goes back to the branch of the lesson, to its end.
    fn return_to_lesson(&mut self) {
        if let Some(branch) = self.model.lesson.as_ref().map(Lesson::branch) {
            self.play(false);
            self.history.switch(branch);
            self.seek_end();
        }
    }

    /// Back to the text before, or to the first one.
    fn back_in_lesson(&mut self) {
        self.play(false);
        if let Some(position) = self
            .model
            .lesson
            .as_ref()
            .map(|lesson| lesson.before(&self.history))
        {
            self.seek(position);
        }
    }

    /// Where a lesson takes the playhead in so many microseconds at normal speed.
    pub(super) fn paced(&self, by: f64) -> Option<f64> {
        let by = if self.hurried { by * HURRY } else { by };
        let lesson = self.model.lesson.as_ref()?;
        let at = lesson.reach(&self.history, self.playhead as u64, by as u64)?;
        Some(at as f64)
    }

    /// One event at or before a time, by the lesson if there is one.
    pub(super) fn one(&mut self, until: u64) -> Pace {
        let paced = self.model.lesson.as_mut();
        match paced.map_or(Pace::Free, |lesson| {
            lesson.advance(&mut self.history, until)
        }) {
            Pace::Free if self.history.run_until(until, 1) == 1 => Pace::Played,
            Pace::Free => Pace::Later,
            pace => pace,
        }
    }
}
