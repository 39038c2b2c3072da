//! Playback: the events that one animation frame runs.

use super::{Driver, Model, real_now};
use crate::speed::rate;
use raftwerk_sim::scenario::Pace;

/// Work on the simulation in one frame (milliseconds).
pub(super) const BUDGET: f64 = 4.0;
/// Events played between two looks at the clock.
const BATCH: u64 = 16;
/// A longer gap between frames (a hidden tab) counts as this much (milliseconds).
const LONGEST_FRAME: f64 = 100.0;
/// With reduced motion the run goes from landmark to landmark this often (milliseconds).
const CALM_STEP: f64 = 1_200.0;

impl<M: Model> Driver<M> {
    /// One animation frame; true when an event happened.
    pub fn frame(&mut self, real_ms: f64) -> bool {
        if !self.playing {
            return false;
        }
        let mut real_ms = real_ms.clamp(0.0, LONGEST_FRAME);
        if self.calm {
            self.calm_wait += real_ms;
            if self.calm_wait < CALM_STEP {
                return false;
            }
            (self.calm_wait, real_ms) = (0.0, CALM_STEP);
        }
        let left = real_ms * 1_000.0 * rate(self.notch);
        M::play(self, left)
    }

    /// Plays events up to a time, within the budget of a frame.
    pub(super) fn run_to(&mut self, target: f64) -> bool {
        let (begun, since) = (real_now(), self.history.position());
        let mut played = 0;
        let mut narrated;
        loop {
            let count;
            (count, narrated) = self.several(target as u64, BATCH);
            played += count;
            if narrated {
                (self.playing, self.skipping) = (false, false);
                break;
            }
            if count < BATCH {
                self.playhead = target;
                break;
            }
            if real_now() - begun > BUDGET {
                self.playhead = self.history.now() as f64;
                break;
            }
        }
        self.clamp();
        if played > 0 || narrated {
            self.stop_at_remark(since);
            M::after_playback(self);
            self.refresh();
        }
        played > 0 || narrated
    }

    /// Runs at most `most` events up to a time. Returns their number, and whether a lesson paused.
    fn several(&mut self, until: u64, most: u64) -> (u64, bool) {
        for played in 0..most {
            match M::advance(self, until) {
                Pace::Played => {}
                pace => return (played, pace == Pace::Stop),
            }
        }
        (most, false)
    }

    /// Stops the clock at the first remark after an event, if it was reached.
    pub(super) fn stop_at_remark(&mut self, since: u64) {
        let next = self.history.remark_after(since);
        if let Some(at) = next.filter(|at| *at <= self.history.position()) {
            (self.playing, self.skipping) = (false, false);
            self.history.seek(at);
            self.playhead = self.history.now() as f64;
        }
    }

    pub(super) fn clamp(&mut self) {
        self.playhead = self.playhead.max(self.history.now() as f64);
        if let Some(next) = self.history.next_time() {
            self.playhead = self.playhead.min(next as f64);
        }
    }
}
