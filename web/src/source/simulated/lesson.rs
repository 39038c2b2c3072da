//! Lesson playback. A lesson's script chooses the events and their speed, and pauses at each caption
//! or task. The script records one branch of the history. If the reader departs from the script,
//! the run continues on a new branch, which the lesson does not control.

use super::Driver;
use crate::base::text::{self, UserError, t};
use crate::model::action::LessonCommand;
use crate::model::lessons;
use raftwerk_sim::Setup;
use raftwerk_sim::scenario::{Advance, Lesson, LessonView, ScenarioFile};
use raftwerk_wire::record::checksum;
use serde_json::json;
use std::sync::Arc;

/// The speedup of the Skip button. The longest gap between captions then takes a quarter of a
/// second.
const SKIP_SPEEDUP: f64 = 32.0;

impl Driver {
    /// Opens a lesson at its first caption.
    ///
    /// # Errors
    /// The lesson is unknown or invalid.
    pub fn of_lesson(id: &str) -> Result<Driver, UserError> {
        // This setup is a placeholder, which the lesson replaces.
        let mut driver = Driver::new(Setup::playground(1, 0));
        driver.begin_lesson(lessons::find(id)?).map(|()| driver)
    }

    /// Handles a lesson control.
    ///
    /// # Errors
    /// The lesson or fork is unknown or invalid.
    pub fn handle_lesson_command(&mut self, command: &LessonCommand) -> Result<(), UserError> {
        match command {
            LessonCommand::Start(id) => self.begin_lesson(lessons::find(id)?)?,
            LessonCommand::ChooseAnswer(choice) => self.choose_answer(*choice),
            LessonCommand::TakeFork(name) => self.take_fork(name)?,
            LessonCommand::Continue => self.continue_lesson(),
            LessonCommand::Skip => self.skip_to_caption(),
            LessonCommand::Previous => self.back_in_lesson(),
            LessonCommand::Return => self.return_to_lesson(),
            LessonCommand::Leave => self.model.lesson = None,
        }
        Ok(())
    }

    /// Starts a lesson. Playback settings such as the speed are kept.
    ///
    /// # Errors
    /// The lesson is invalid.
    pub fn begin_lesson(&mut self, file: Arc<ScenarioFile>) -> Result<(), UserError> {
        let (lesson, history) = Lesson::begin(file).map_err(UserError::new)?;
        self.restart(history.setup().clone());
        self.history = history;
        self.model.lesson = Some(lesson);
        self.play(false);
        self.sync_playhead();
        Ok(())
    }

    /// Plays a lesson that has just begun up to the caption with this text key, and stays paused.
    ///
    /// # Errors
    /// The main script has no such caption. The lesson then stays at its beginning.
    pub fn jump_to_caption(&mut self, key: &str) -> Result<(), UserError> {
        let unknown = || UserError::new(t!("lesson.unknown_caption"));
        let lesson = self
            .model
            .lesson
            .as_mut()
            .filter(|lesson| !lesson.is_challenge())
            .ok_or_else(unknown)?;
        let id = lesson.view(&self.history, text::language()).id;
        while lesson
            .caption(&self.history)
            .is_none_or(|caption| caption.key != key)
        {
            lesson.perform_task();
            if !matches!(
                lesson.advance(&mut self.history, u64::MAX),
                Advance::Played | Advance::Stop
            ) {
                self.begin_lesson(lessons::find(&id)?)?;
                return Err(unknown());
            }
        }
        self.sync_playhead();
        Ok(())
    }

    /// The active lesson's view at the current position.
    #[must_use]
    pub fn lesson(&self) -> Option<LessonView> {
        let lesson = self.model.lesson.as_ref()?;
        Some(lesson.view(&self.history, text::language()))
    }

    /// Identifies the work in this run: the actions in a challenge, or a lesson's answers and whether
    /// it is finished. `None` if there is none yet.
    fn work(&self) -> Option<u32> {
        let lesson = self.model.lesson.as_ref()?;
        let history = &self.history;
        let saved = lesson.progress(history)?;
        let work = match lesson.view(history, text::language()).challenge {
            Some(progress) => {
                let branches = history.recording().branches;
                let actions = Vec::from_iter(branches.iter().flat_map(|branch| &branch.actions));
                let has_acted = actions.iter().any(|action| action.event > progress.start);
                has_acted.then(|| json!([saved.lesson, actions]))?
            }
            None if saved.is_finished || !saved.answers.is_empty() => {
                json!([saved.lesson, saved.answers, saved.is_finished])
            }
            None => return None,
        };
        Some(checksum(work.to_string().as_bytes()))
    }

    /// Identifies the work in this run, if the reader has done it.
    #[must_use]
    pub fn own_work(&self) -> Option<u32> {
        self.work().filter(|_| !self.model.is_borrowed)
    }

    /// Notes that an opened run is someone else's, if it has work that is not among the reader's
    /// [`Driver::own_work`]. The reader's own action in an open challenge undoes that.
    pub fn mark_borrowed(&mut self, own_work: &[u32]) {
        self.model.is_borrowed = self.work().is_some_and(|work| !own_work.contains(&work));
    }

    /// See [`Driver::mark_borrowed`].
    #[must_use]
    pub fn is_borrowed(&self) -> bool {
        self.model.is_borrowed
    }

    /// Whether reaching the end counts toward the reader's progress: the run is their own, and they
    /// have answered as many questions as the lesson's main script asks.
    #[must_use]
    pub fn earns_credit(&self) -> bool {
        !self.model.is_borrowed && self.is_lesson_answered()
    }

    fn is_lesson_answered(&self) -> bool {
        let lesson = self.model.lesson.as_ref();
        let progress = lesson.and_then(|lesson| lesson.progress(&self.history));
        progress.is_none_or(|progress| {
            let Ok(file) = lessons::find(&progress.lesson) else {
                return true;
            };
            let questions = file.steps.iter().filter(|step| step.question.is_some());
            progress.answers.len() >= questions.count()
        })
    }

    /// The node names that this lesson borrows from a figure in the paper.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let lesson = self.model.lesson.as_ref();
        lesson.map_or(Vec::new(), |lesson| lesson.names().to_vec())
    }

    fn choose_answer(&mut self, choice: usize) {
        if let Some(lesson) = &mut self.model.lesson {
            lesson.choose(&self.history, choice);
        }
    }

    /// Resumes playback, first performing the reader's pending task for them.
    fn continue_lesson(&mut self) {
        if let Some(lesson) = &mut self.model.lesson {
            lesson.perform_task();
        }
        self.play(true);
    }

    /// Fast-forwards to the next caption. Does nothing while paused, so that a click that arrives
    /// just after a caption does not skip that one too.
    fn skip_to_caption(&mut self) {
        self.is_skipping_to_caption = self.playing;
    }

    /// Plays one of the lesson's alternative endings (forks), after rewinding to where it begins.
    fn take_fork(&mut self, name: &str) -> Result<(), UserError> {
        if let Some(lesson) = &mut self.model.lesson {
            lesson
                .take_fork(&mut self.history, name)
                .map_err(UserError::new)?;
        }
        self.sync_playhead();
        self.play(true);
        Ok(())
    }

    /// Returns to the end of the lesson's branch.
    fn return_to_lesson(&mut self) {
        if let Some(branch) = self.model.lesson.as_ref().map(Lesson::branch) {
            self.play(false);
            self.history.switch(branch);
            self.seek_end();
        }
    }

    /// Seeks to the previous caption, or to the first one.
    fn back_in_lesson(&mut self) {
        self.play(false);
        if let Some(position) = self
            .model
            .lesson
            .as_ref()
            .map(|lesson| lesson.previous_caption(&self.history))
        {
            self.seek(position);
        }
    }

    /// Where the playhead should be after `span` microseconds of playback. A lesson can speed up or
    /// slow down parts of its run. Returns `None` if no lesson sets a speed at the playhead.
    pub(super) fn lesson_target(&self, span: f64) -> Option<f64> {
        let span = if self.is_skipping_to_caption {
            span * SKIP_SPEEDUP
        } else {
            span
        };
        let lesson = self.model.lesson.as_ref()?;
        let at = lesson.time_after(&self.history, self.playhead as u64, span as u64)?;
        Some(at as f64)
    }

    /// Runs the next event if it is due by `until`. An active lesson chooses the event.
    pub(super) fn run_next_event(&mut self, until: u64) -> Advance {
        if self.has_consequence_ended() {
            return Advance::Stop;
        }
        let active = self.model.lesson.as_mut();
        match active.map_or(Advance::Uncontrolled, |lesson| {
            lesson.advance(&mut self.history, until)
        }) {
            // No lesson controls playback here, so play one event of the run if it is due.
            Advance::Uncontrolled => {
                let max_events = 1;
                match self.history.run_until(until, max_events) {
                    0 => Advance::NotDue,
                    _ => Advance::Played,
                }
            }
            result => result,
        }
    }
}
