//! Converts a run to and from the [`Recording`] that links and files store.

use super::Driver;
use crate::base::text::{UserError, t};
use crate::model::lessons;
use raftwerk_sim::scenario::Lesson;
use raftwerk_sim::{History, Recording};

impl Driver {
    /// Captures the run's setup, actions and annotations, and the playhead position.
    #[must_use]
    pub fn recording(&self) -> Recording {
        let mut recording = self.history.recording();
        recording.position.at = self.playhead as u64;
        recording.claim = self.model.reported_violation.clone();
        let lesson = self.model.lesson.as_ref();
        recording.lesson = lesson.and_then(|lesson| lesson.progress(&self.history));
        recording
    }

    /// Attaches a user's note to the current position. Empty text removes it.
    ///
    /// # Errors
    /// Fails if the note is too long or the run has too many.
    pub fn annotate(&mut self, text: &str) -> Result<(), UserError> {
        self.history.annotate(text).map_err(UserError::new)
    }

    /// Opens a recording, paused at its saved position. Returns a notice for the user, if any.
    pub fn open(&mut self, recording: &Recording) -> Option<String> {
        self.restart(recording.setup.clone());
        self.playing = false;
        self.history = History::of(recording);
        let position = &recording.position;
        // A recording from a command-line tool has no saved position, so it opens at its last event.
        let at = if position.event.is_some() {
            position.at
        } else {
            self.history.now()
        };
        self.playhead = at as f64;
        self.clamp_playhead();
        // A recording from a command-line tool may claim that the run violates a check.
        let claim = recording.claim.as_ref();
        let confirmed_claim = claim.filter(|claim| self.history.confirms(claim));
        self.model.reported_violation = confirmed_claim.cloned();
        if let Some(saved) = &recording.lesson {
            // The lesson may have changed since the run was recorded. Use the first of its released
            // versions that matches the recorded actions.
            let resume = |file| Lesson::resume(file, saved, &mut self.history);
            self.model.lesson = lessons::versions(&saved.lesson).find_map(resume);
        }
        self.refresh();
        let claim_differs = recording.claim.is_some() && confirmed_claim.is_none();
        if claim_differs || !position.allows(self.history.fingerprint()) {
            return Some(t!("app.replay-differs").to_string());
        }
        if recording.lesson.is_some() && self.model.lesson.is_none() {
            return Some(t!("app.lesson-changed").to_string());
        }
        // Only a recording from a command-line tool gets an introductory notice. Unlike those
        // tools, the UI saves an event number with the position.
        let is_saved_by_ui = position.event.is_some();
        match confirmed_claim {
            _ if is_saved_by_ui => None,
            Some(claim) => Some(t!("app.claim", check = claim.check, detail = claim.detail)),
            None => Some(t!("app.recorded-run").to_string()),
        }
    }
}
