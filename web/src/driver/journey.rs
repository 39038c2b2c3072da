//! Jumps through a history: by events, by interesting events, to a moment, to another branch.

use super::{Driver, Model, Undo};
use raftwerk_sim::scenario::Pace;

/// How far ahead to search for a notable event, in simulated microseconds.
const SEARCH_LIMIT: u64 = 10_000_000;

impl<M: Model> Driver<M> {
    /// Back one event.
    pub fn back(&mut self) -> bool {
        let moved = self.history.back();
        self.settle();
        moved
    }

    /// Forward one event.
    pub fn forward(&mut self) -> bool {
        let moved = M::advance(self, u64::MAX) != Pace::Later;
        self.settle();
        moved
    }

    /// To the previous interesting event.
    pub fn previous_landmark(&mut self) -> bool {
        let moved = M::previous_landmark(self);
        self.settle();
        moved
    }

    /// To the next interesting event.
    pub fn next_landmark(&mut self) -> bool {
        let moved = M::next_landmark(self);
        self.settle();
        moved
    }

    /// Steps until a condition holds or a lesson pauses. Returns false if neither happens soon.
    pub(super) fn step_until(&mut self, found: impl Fn(&Self) -> bool) -> bool {
        let until = self.history.now() + SEARCH_LIMIT;
        loop {
            match M::advance(self, until) {
                Pace::Played if !found(self) => {}
                pace => return pace != Pace::Later,
            }
        }
    }

    /// To an event number.
    pub fn seek(&mut self, position: u64) {
        self.history.seek(position);
        self.settle();
    }

    /// To the last recorded event of this branch.
    pub fn seek_end(&mut self) {
        let end = self.history.end();
        self.seek(end);
    }

    /// So many microseconds on, or back.
    pub fn shift(&mut self, by: f64) {
        self.play(false);
        self.seek_time((self.playhead + by).max(0.0) as u64);
    }

    /// To a moment of the recorded run; beyond its end by playing on, as far as a frame allows.
    pub fn seek_time(&mut self, time: u64) {
        let position = self.history.position_of_time(time);
        self.history.seek(position);
        self.playhead = time as f64;
        self.run_to(time as f64);
        self.refresh();
    }

    /// Goes to another branch, to its end.
    pub fn switch(&mut self, branch: usize) {
        self.history.switch(branch);
        self.settle();
    }

    /// Goes back to where a branch was begun.
    pub fn undo(&mut self, undo: Undo) {
        self.history.switch(undo.branch);
        self.seek(undo.position);
    }
}
