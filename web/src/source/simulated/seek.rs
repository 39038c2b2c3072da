//! Seeking: by event, by notable event, by time, and between branches.

use super::{Driver, Model};
use crate::model::cluster::Undo;
use raftwerk_sim::scenario::Advance;

/// How far ahead to search for a notable event, in simulated microseconds.
const SEARCH_LIMIT: u64 = 10_000_000;

impl<M: Model> Driver<M> {
    /// Steps back one event. Returns false at the start.
    pub fn back(&mut self) -> bool {
        let moved = self.history.back();
        self.sync_playhead();
        moved
    }

    /// Steps forward one event. Returns false if there is none.
    pub fn forward(&mut self) -> bool {
        let moved = M::advance(self, u64::MAX) != Advance::NotDue;
        self.sync_playhead();
        moved
    }

    /// Seeks to the previous notable event. Returns false if there is none.
    pub fn previous_notable_event(&mut self) -> bool {
        let moved = M::previous_notable_event(self);
        self.sync_playhead();
        moved
    }

    /// Seeks to the next notable event. Returns false if there is none soon.
    pub fn next_notable_event(&mut self) -> bool {
        let moved = M::next_notable_event(self);
        self.sync_playhead();
        moved
    }

    /// Steps until a condition holds or a lesson pauses. If neither happens soon, returns false and
    /// leaves the run as it was.
    pub(super) fn step_until(&mut self, found: impl Fn(&Self) -> bool) -> bool {
        let until = self.history.now() + SEARCH_LIMIT;
        // Seeking back would keep the idle time that was searched, on the timeline and in links.
        let before = self.history.clone();
        loop {
            match M::advance(self, until) {
                Advance::Played if !found(self) => {}
                Advance::NotDue => {
                    self.history = before;
                    return false;
                }
                _ => return true,
            }
        }
    }

    /// Seeks to an event number.
    pub fn seek(&mut self, position: u64) {
        self.history.seek(position);
        self.sync_playhead();
    }

    /// Seeks to the last recorded event of the current branch.
    pub fn seek_end(&mut self) {
        let end = self.history.end();
        self.seek(end);
    }

    /// Pauses and moves the playhead by a signed number of microseconds.
    pub fn shift(&mut self, delta: f64) {
        self.pause_by_user();
        self.seek_time((self.playhead + delta).max(0.0) as u64);
    }

    /// Seeks to a time. Past the end of the recording, it simulates as far as one frame's budget
    /// allows.
    pub fn seek_time(&mut self, time: u64) {
        // What a seek reveals is no reason to wait.
        if let Some(reader) = &mut self.reader {
            reader.look_away();
        }
        let position = self.history.position_of_time(time);
        self.history.seek(position);
        self.playhead = time as f64;
        self.run_to(time as f64);
        self.refresh();
    }

    /// Switches to where another branch was left. If an action in its past has left it, that is its
    /// end, so that all of its events are shown.
    pub fn switch(&mut self, branch: usize) {
        self.left_at
            .insert(self.history.branch(), self.history.position());
        self.history.switch(branch);
        let position = self.left_at.remove(&branch);
        self.seek(position.unwrap_or(self.history.end()));
    }

    /// Returns to the position before an action that started a branch.
    pub fn undo(&mut self, undo: Undo) {
        self.left_at.remove(&undo.branch);
        self.history.switch(undo.branch);
        self.seek(undo.position);
    }
}
