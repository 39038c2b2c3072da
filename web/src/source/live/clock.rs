//! The timeline clock, which counts microseconds in the browser, and its conversion to the Unix time
//! that links carry.

use super::Live;
use super::node::signed;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;

/// The timeline clock's value at page load (microseconds). It is over a year, so that earlier
/// events have positive times, and small enough to be exact in an `f64`.
pub const PAGE_LOAD_TIME: u64 = 1 << 45;

/// A smaller difference between two estimates of the cluster's clock is taken for a delay
/// (microseconds).
const MAX_CLOCK_ERROR: u64 = 2_000_000;
/// Older jumps of the clock are forgotten.
const MAX_ALIGNMENTS: usize = 64;

/// Converts between the timeline clock and Unix time, in microseconds. It follows the cluster's clock
/// once that is known, so that a link refers to the same time in every browser.
///
/// Except on Windows, the timeline clock stops while the computer sleeps, so the offset between the
/// two clocks changes.
pub struct WallClock {
    /// Each timeline time from which an offset applies, and Unix time minus timeline time. Oldest
    /// first, and never empty.
    alignments: Vec<(u64, i64)>,
    /// When the cluster's clock was last seen.
    aligned_at: Option<u64>,
}

impl WallClock {
    /// Follows the browser's clock, on which the page was loaded at this Unix time.
    pub fn new(page_loaded_at: u64) -> WallClock {
        WallClock {
            alignments: vec![(0, signed(page_loaded_at) - signed(PAGE_LOAD_TIME))],
            aligned_at: None,
        }
    }

    /// Takes note that the cluster's clock was `offset` ahead of the timeline clock at `now`.
    pub fn align(&mut self, now: u64, offset: i64) {
        let Some(since) = self.aligned_at.replace(now) else {
            self.alignments = vec![(0, offset)];
            return;
        };
        let agrees = |known: i64| known.abs_diff(offset) <= MAX_CLOCK_ERROR;
        match self.alignments[..] {
            [.., (_, last)] if agrees(last) => {}
            // The last estimate came from a slow response.
            [.., (_, earlier), _] if agrees(earlier) => drop(self.alignments.pop()),
            _ => self.alignments.push((since, offset)),
        }
        if self.alignments.len() > MAX_ALIGNMENTS {
            self.alignments.remove(0);
        }
    }

    fn to_unix(&self, moment: u64) -> u64 {
        let found = self.alignments.iter().rfind(|(from, _)| *from < moment);
        moment.saturating_add_signed(found.unwrap_or(&self.alignments[0]).1)
    }

    fn to_timeline(&self, unix_time: u64) -> u64 {
        let moment = |offset: i64| unix_time.saturating_add_signed(offset.saturating_neg());
        let mut alignments = self.alignments.iter();
        let found = alignments.rfind(|(from, offset)| *from < moment(*offset));
        moment(found.unwrap_or(&self.alignments[0]).1)
    }
}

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
    /// See [`WallClock::align`].
    pub fn align_clock(&self, now: u64, offset: i64) {
        self.0.wall_clock.borrow_mut().align(now, offset);
    }

    /// The time being viewed in Unix milliseconds, or `None` for the present.
    #[must_use]
    pub fn wall_clock_ms(&self) -> Option<u64> {
        if let Some(unix_time) = self.0.pending_seek.get() {
            return Some(unix_time);
        }
        let moment = self.0.cursor.get().paused_at?;
        let unix_time = self.0.wall_clock.borrow().to_unix(moment);
        // Rounded up: a link to an event must not lead to the moment before it.
        Some(unix_time.div_ceil(1_000))
    }

    /// Seeks to the time in a shared URL, in Unix milliseconds. The seek is deferred until the
    /// nodes' history has been fetched.
    #[must_use]
    pub fn seek_wall_clock(&self, unix_time: u64) -> SeekOutcome {
        if !self.0.is_backfilled.get() {
            self.0.pending_seek.set(Some(unix_time));
            return SeekOutcome::Moved;
        }
        let moment = (self.0.wall_clock.borrow()).to_timeline(unix_time.saturating_mul(1_000));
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

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn moments_on_both_sides_of_a_sleep_keep_their_times() {
        let mut clock = WallClock::new(0);
        // The response at second 2 is slow, and the computer sleeps for 600 seconds after second 4.
        for (now, offset) in [(1, 100), (2, 94), (3, 100), (4, 100), (5, 700), (6, 700)] {
            clock.align(now * SECOND, offset * signed(SECOND));
        }
        for (moment, unix_time) in [(0, 100), (2, 102), (4, 104), (5, 705), (9, 709)] {
            assert_eq!(clock.to_unix(moment * SECOND), unix_time * SECOND);
            assert_eq!(clock.to_timeline(unix_time * SECOND), moment * SECOND);
        }
    }

    #[test]
    fn alignment_outlives_many_slow_responses_and_sleeps_are_bounded() {
        let mut clock = WallClock::new(0);
        let count = 2 * MAX_ALIGNMENTS as u64;
        clock.align(SECOND, 0);
        clock.align(2 * SECOND, 600 * signed(SECOND));
        for round in 2..count {
            clock.align(2 * round * SECOND, 590 * signed(SECOND));
            clock.align((2 * round + 1) * SECOND, 600 * signed(SECOND));
        }
        assert_eq!(clock.to_unix(SECOND), SECOND);
        assert_eq!(clock.to_unix(2 * SECOND), 602 * SECOND);

        for sleep in 2..=count {
            clock.align((1_000 + sleep) * SECOND, signed(600 * sleep * SECOND));
        }
        assert_eq!(clock.alignments.len(), MAX_ALIGNMENTS);
        assert_eq!(
            clock.to_unix(2_000 * SECOND),
            (2_000 + 600 * count) * SECOND
        );
    }
}
