//! The timeline clock, which counts microseconds in the browser, and its conversion to the Unix time
//! that links carry.

use super::Live;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;

/// The timeline clock's value at page load (microseconds). It is over a year, so that earlier
/// events have positive times, and small enough to be exact in an `f64`.
pub const PAGE_LOAD_TIME: u64 = 1 << 45;

/// When the page was opened, in microseconds since 1970 by the browser's clock.
pub fn page_load_unix_time() -> u64 {
    let clock = web_sys::window().and_then(|window| window.performance());
    clock.map_or(0, |clock| (clock.time_origin() * 1_000.0) as u64)
}

/// Now on the clock of the timeline, microseconds.
#[must_use]
pub fn browser_now() -> u64 {
    PAGE_LOAD_TIME + (crate::base::browser::real_now() * 1_000.0) as u64
}

impl Live {
    /// The time being viewed in Unix milliseconds, or `None` for the present.
    #[must_use]
    pub fn wall_clock_ms(&self) -> Option<u64> {
        if let Some(unix_time) = self.0.pending_seek.get() {
            return Some(unix_time);
        }
        let moment = self.0.cursor.get().paused_at?;
        // The timeline clock counts microseconds, and reads `PAGE_LOAD_TIME` when the page loads.
        // `page_loaded_at` is the Unix time of the page load.
        let unix_time = moment.saturating_add(self.0.page_loaded_at.get());
        // Rounded up: a link to an event must not lead to the moment before it.
        Some(unix_time.saturating_sub(PAGE_LOAD_TIME).div_ceil(1_000))
    }

    /// Seeks to the time in a shared URL, in Unix milliseconds. The seek is deferred until the
    /// nodes' history has been fetched.
    #[must_use]
    pub fn seek_wall_clock(&self, unix_time: u64) -> SeekOutcome {
        if !self.0.is_backfilled.get() {
            self.0.pending_seek.set(Some(unix_time));
            return SeekOutcome::Moved;
        }
        // Convert to the timeline clock, which counts microseconds and reads `PAGE_LOAD_TIME` at
        // the Unix time `page_loaded_at`.
        let moment = unix_time
            .saturating_mul(1_000)
            .saturating_add(PAGE_LOAD_TIME);
        let moment = moment.saturating_sub(self.0.page_loaded_at.get());
        // `from` is 0 while the history is empty. URLs have millisecond precision, so allow for 1
        // ms of rounding.
        let from = self.0.aggregator.borrow().history().complete_from();
        let is_in_history = from > 0 && moment + 1_000 > from;
        if !is_in_history || moment > browser_now() {
            return SeekOutcome::Failed(t!("live.link_expired"));
        }
        self.seek(&Action::SeekTime(moment))
    }
}
