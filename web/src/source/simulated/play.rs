//! Playback: the events that one animation frame runs.

use super::{Driver, Model};
use crate::base::browser::real_now;
use crate::model::reading::Reader;
use crate::model::speed::rate;
use raftwerk_sim::scenario::Advance;

/// The simulation's time budget per frame, in milliseconds.
pub(super) const FRAME_BUDGET_MS: f64 = 4.0;
/// Events to run between checks of the budget.
const BATCH_EVENTS: u64 = 16;
/// A longer gap between frames, as in a hidden tab, is capped at this many milliseconds.
const MAX_FRAME_MS: f64 = 100.0;
/// The interval between the pictures of reduced motion, in milliseconds. At the default speed, a
/// message takes about as long.
const REDUCED_MOTION_STEP_MS: f64 = 600.0;

impl<M: Model> Driver<M> {
    /// Plays one animation frame. Returns whether an event ran, or a wait for the reader ended.
    pub fn frame(&mut self, real_ms: f64) -> bool {
        if !self.playing {
            return false;
        }
        if self.is_waiting_for_reader()
            && let Some(reader) = &mut self.reader
        {
            reader.read_for(real_ms.max(0.0));
            self.is_skipping_idle = false;
            return !reader.is_reading();
        }
        let real_ms = real_ms.clamp(0.0, MAX_FRAME_MS);
        if !self.reduced_motion {
            return self.play_for(real_ms);
        }
        if self.is_skipping_to_caption {
            return self.play_for(REDUCED_MOTION_STEP_MS);
        }
        self.step_wait_ms += real_ms;
        if self.step_wait_ms < REDUCED_MOTION_STEP_MS {
            return false;
        }
        // Pacing changes from frame to frame, so play the frames that were not shown.
        let mut has_played = false;
        while self.playing && self.step_wait_ms > 0.0 {
            let frame_ms = self.step_wait_ms.min(MAX_FRAME_MS);
            self.step_wait_ms -= frame_ms;
            has_played |= self.play_for(frame_ms);
        }
        has_played
    }

    fn play_for(&mut self, real_ms: f64) -> bool {
        M::play(self, real_ms * 1_000.0 * rate(self.speed))
    }

    /// Whether time stands still until the user has read what is new.
    pub(super) fn is_waiting_for_reader(&self) -> bool {
        self.playing && self.reader.as_ref().is_some_and(Reader::is_reading)
    }

    /// Runs events up to `target`, within the frame's budget. Returns whether a redraw is needed.
    pub(super) fn run_to(&mut self, target: f64) -> bool {
        // With reduced motion, Skip is a jump, so there is no animation to keep smooth.
        let budget_ms = if self.reduced_motion && self.is_skipping_to_caption {
            MAX_FRAME_MS
        } else {
            FRAME_BUDGET_MS
        };
        let started_at = real_now();
        let start_position = self.history.position();
        let mut played = 0;
        let mut lesson_paused;
        loop {
            let count;
            (count, lesson_paused) = self.run_batch(target as u64, BATCH_EVENTS);
            played += count;
            if lesson_paused {
                self.playing = false;
                self.is_skipping_idle = false;
                break;
            }
            if count < BATCH_EVENTS {
                self.playhead = target;
                break;
            }
            // Out of time: let the playhead lag, and continue in the next frame.
            if real_now() - started_at > budget_ms {
                self.playhead = self.history.now() as f64;
                break;
            }
        }
        self.clamp_playhead();
        if played > 0 || lesson_paused {
            self.stop_at_annotation(start_position);
            M::after_playback(self);
            self.refresh();
        }
        played > 0 || lesson_paused
    }

    /// Runs at most `limit` events up to a time. Returns their number, and whether a lesson paused.
    fn run_batch(&mut self, until: u64, limit: u64) -> (u64, bool) {
        for played in 0..limit {
            match M::advance(self, until) {
                Advance::Played => {}
                result => return (played, result == Advance::Stop),
            }
        }
        (limit, false)
    }

    /// Pauses at the first user annotation that playback has passed since `start_position`.
    pub(super) fn stop_at_annotation(&mut self, start_position: u64) {
        let next = self.history.annotation_after(start_position);
        if let Some(at) = next.filter(|at| *at <= self.history.position()) {
            self.playing = false;
            self.is_skipping_idle = false;
            self.history.seek(at);
            self.playhead = self.history.now() as f64;
        }
    }

    /// Keeps the playhead between the last event and the next.
    pub(super) fn clamp_playhead(&mut self) {
        self.playhead = self.playhead.max(self.history.now() as f64);
        if let Some(next) = self.history.next_time() {
            self.playhead = self.playhead.min(next as f64);
        }
    }
}
