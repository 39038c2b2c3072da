//! Keeps the runs that are not on screen.
//!
//! A user has two runs, the playground's and the sharded one, and a URL holds at most one. The browser's
//! history entry holds the rest, so that a reload loses neither. An opened range is a third run: a copy
//! that takes the playground's place until the user returns to the ranges.

use super::App;
use super::url_state::EntryState;
use crate::pages::learn::progress;
use crate::source::ranges::link::Link;
use raftwerk_sim::Recording;

impl App {
    fn shows_range_copy(&self) -> bool {
        self.shared
            .borrow()
            .driver
            .replicas
            .copied_group()
            .is_some()
    }

    /// Call this before loading a run that may be the copy of a range.
    pub(super) fn set_own_run_aside(&mut self) {
        if !self.shows_range_copy() {
            self.own_run = Some(self.shared.borrow().driver.recording());
        }
    }

    /// Replaces the copy of a range with the user's own run.
    pub(super) fn close_range_copy(&mut self) {
        if self.shows_range_copy()
            && let Some(run) = self.own_run.take()
        {
            self.reopen(&run);
        }
    }

    fn reopen(&mut self, run: &Recording) {
        let driver = &mut self.shared.borrow_mut().driver;
        // The user has already seen any notice about this run.
        driver.open(run);
        driver.mark_borrowed(&progress::own_work());
        self.stage.names = driver.names().into();
    }

    /// What the history entry must hold besides its URL.
    pub(super) fn entry_state(&self, url_has_run: bool, location: Option<u64>) -> EntryState {
        let shared = self.shared.borrow();
        let run = if self.shows_range_copy() {
            self.own_run.as_ref().map(Recording::to_token)
        } else if !url_has_run {
            Some(shared.driver.recording().to_token())
        } else {
            None
        };
        let shows_sharded_run = self.router.shows_ranges && shared.live.is_none();
        let ranges = shared.sharded_link().filter(|_| !shows_sharded_run);
        EntryState {
            location,
            playing: self.playing(),
            is_borrowed: shared.driver.is_borrowed(),
            run,
            ranges: ranges.and_then(|link| link.to_token()),
        }
    }

    /// Only for a page that has just loaded. After Back or Forward, the runs in memory are newer.
    pub(super) fn restore_hidden_runs(&mut self, entry: &EntryState) {
        if let Some(Ok(run)) = entry.run.as_deref().map(Recording::from_token) {
            self.reopen(&run);
            // It then starts like the run of a new page, unless the view pauses it.
            self.shared.borrow_mut().driver.play(true);
        }
        if let Some(Ok(link)) = entry.ranges.as_deref().map(Link::from_token) {
            self.shared.borrow_mut().restored_ranges = Some(link);
        }
    }
}
