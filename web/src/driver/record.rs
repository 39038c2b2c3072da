//! The run as a link or a file holds it, and back.

use super::Driver;
use crate::lessons;
use crate::text::t;
use raftwerk_sim::scenario::Lesson;
use raftwerk_sim::{History, Recording};

impl Driver {
    /// What was set, done and said, and the moment shown.
    #[must_use]
    pub fn recording(&self) -> Recording {
        let mut recording = self.history.recording();
        recording.here.at = self.playhead as u64;
        recording.claim = self.model.claim.clone();
        let lesson = self.model.lesson.as_ref();
        recording.lesson = lesson.and_then(|lesson| lesson.progress(&self.history));
        recording
    }

    /// Says something about this moment; an empty text removes it.
    ///
    /// # Errors
    /// It is too long, or there are too many.
    pub fn remark(&mut self, text: &str) -> Result<(), String> {
        Ok(self.history.remark(text)?)
    }

    /// Shows a recording, stopped at its moment. Returns what there is to say about it.
    pub fn open(&mut self, recording: &Recording) -> Option<String> {
        self.restart(recording.setup.clone());
        self.playing = false;
        self.history = History::of(recording);
        let here = &recording.here;
        // A tool names no event: its moment is the last one played.
        let at = here.event.map_or(self.history.now(), |_| here.at);
        self.playhead = at as f64;
        self.clamp();
        // A claim holds only if this is the same run.
        let claim = recording.claim.as_ref();
        let claim = claim.filter(|claim| self.history.hash_at(0, claim.event) == claim.hash);
        self.model.claim = claim.cloned();
        if let Some(saved) = &recording.lesson {
            let resume = |file| Lesson::resume(file, saved, &mut self.history);
            self.model.lesson = lessons::editions(&saved.lesson).find_map(resume);
        }
        self.refresh();
        let same = recording.claim.is_some() == claim.is_some()
            && (here.hash == 0 || here.hash == self.history.hash() as u32);
        if !same {
            return Some(t!("app.replay-differs").to_string());
        }
        if recording.lesson.is_some() && self.model.lesson.is_none() {
            return Some(t!("app.lesson-changed").to_string());
        }
        // What a tool found is said once, where it happened.
        match claim {
            _ if here.event.is_some() => None,
            Some(claim) => Some(t!("app.claim", check = claim.check, detail = claim.detail)),
            None => Some(t!("app.recorded-run").to_string()),
        }
    }
}
