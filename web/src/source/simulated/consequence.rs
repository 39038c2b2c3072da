//! Playback of what follows a decision in "Be a node". The verdict describes the last recorded
//! event, so playback never goes beyond it.

use super::Driver;
use crate::base::text::t;
use crate::model::decisions::Story;
use crate::model::setup;
use raftwerk_sim::{History, TimelineMarker, TimelineMarkerKind};
use std::mem::{replace, take};
use std::rc::Rc;

/// 1:80, so that a message takes most of a second.
const SPEED: i32 = -3;
/// The revealed cluster stands still for as long as it takes to play this many microseconds.
const REVEAL_SPAN: f64 = 15_000.0;

/// The moment of a decision.
#[derive(Clone, Copy)]
pub(super) struct Decision {
    position: u64,
    time: u64,
    /// What is left of [`REVEAL_SPAN`].
    reveal_span: f64,
    /// The settings to restore afterward.
    playground_speed: i32,
    playground_skips_idle: bool,
}

impl Decision {
    pub(super) fn marker(self) -> TimelineMarker {
        TimelineMarker {
            time: self.time,
            position: self.position,
            kind: TimelineMarkerKind::Fault,
            text: t!("be.your_decision").to_string(),
            action: None,
            nodes: Vec::new(),
        }
    }
}

impl Driver {
    /// Opens a run that is positioned at a decision, and plays whatever is recorded after it.
    pub fn open_decision(&mut self, history: History, story: Option<Rc<Story>>) {
        let (playground_speed, playground_skips_idle) = match self.model.decision {
            Some(previous) => (previous.playground_speed, previous.playground_skips_idle),
            // A crash and a restart would flash by if the time between them were skipped.
            None => (replace(&mut self.speed, SPEED), take(&mut self.skips_idle)),
        };
        self.restart(history.setup().clone());
        self.model.decision = Some(Decision {
            position: history.position(),
            time: history.now(),
            reveal_span: REVEAL_SPAN,
            playground_speed,
            playground_skips_idle,
        });
        self.model.story = story;
        self.history = history;
        self.play(!self.has_consequence_ended());
        self.sync_playhead();
    }

    /// Replaces a decision's run, which cannot continue, with the playground's default run.
    pub fn close_decision(&mut self) {
        if let Some(decision) = self.model.decision {
            self.speed = decision.playground_speed;
            self.skips_idle = decision.playground_skips_idle;
            self.restart(setup::default_setup());
            self.skip_first_election();
        }
    }

    /// Counts a frame toward the pause after the answer. Returns whether the pause continues.
    pub(super) fn waits_after_reveal(&mut self, span: f64) -> bool {
        self.model.decision.as_mut().is_some_and(|decision| {
            decision.reveal_span -= span;
            decision.reveal_span > 0.0 && self.history.position() == decision.position
        })
    }

    #[must_use]
    pub fn story(&self) -> Option<&Story> {
        self.model.story.as_deref()
    }

    #[must_use]
    pub fn has_decision(&self) -> bool {
        self.model.decision.is_some()
    }

    #[must_use]
    pub fn has_consequence_ended(&self) -> bool {
        self.has_decision() && self.history.position() == self.history.end()
    }

    pub fn rewind_to_decision(&mut self) {
        if let Some(decision) = self.model.decision {
            self.seek(decision.position);
        }
    }
}
