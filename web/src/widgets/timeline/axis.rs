//! The timeline's scale. A simulation's idle periods are shortened, so that a lecturer can leave it
//! running without squeezing the elections and writes.

use super::axis_end;
use crate::model::periods::periods;
use raftwerk_sim::Timeline;

/// An idle period is drawn to scale up to this many microseconds, and never more than twice as long.
const FULL_SCALE_IDLE: f64 = 200_000.0;

/// Converts between times and fractions of the timeline's width. A *length* is a distance on the
/// timeline, in microseconds at full scale.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    /// The time and length at each mark and at the start of each period, in order. Empty if the
    /// axis is linear.
    anchors: Vec<(f64, f64)>,
    /// The time of the last recorded event.
    end_time: f64,
    /// The length of the whole width.
    width: f64,
}

impl Axis {
    /// An axis that fills the width with `duration`.
    #[must_use]
    pub fn linear(duration: u64) -> Axis {
        Axis {
            anchors: Vec::new(),
            end_time: 0.0,
            width: duration.max(1) as f64,
        }
    }

    /// The axis of a simulated run. That of the Ranges view is linear, because its replica moves
    /// last much longer than [`FULL_SCALE_IDLE`].
    #[must_use]
    pub fn simulated(data: &Timeline, shows_ranges: bool) -> Axis {
        if shows_ranges {
            return Axis::linear(axis_end(data.end_time));
        }
        let marks = data.marks.iter().map(|mark| mark.time);
        let starts = periods(&data.lanes).into_iter().map(|period| period.from);
        let mut times = Vec::from_iter(marks.chain(starts));
        times.sort_unstable();
        let mut axis = Axis {
            anchors: vec![(0.0, 0.0)],
            end_time: data.end_time as f64,
            width: 0.0,
        };
        for time in times {
            let time = time as f64;
            axis.anchors.push((time, axis.length_at(time)));
        }
        axis.width = axis_end(axis.length_at(axis.end_time) as u64) as f64;
        axis
    }

    /// The position of a time, as a fraction of the width.
    #[must_use]
    pub fn fraction(&self, time: f64) -> f64 {
        self.length_at(time) / self.width
    }

    /// The time at a fraction of the width.
    #[must_use]
    pub fn time_at(&self, fraction: f64) -> u64 {
        let length = fraction * self.width;
        let beyond_end = length - self.length_at(self.end_time);
        let time = match self.last_anchor(|(_, anchor)| *anchor <= length) {
            Some((time, anchor)) if beyond_end < 0.0 => time + lengthen(length - anchor),
            _ => self.end_time + beyond_end,
        };
        time.round() as u64
    }

    fn length_at(&self, time: f64) -> f64 {
        let anchor = self.last_anchor(|(anchor, _)| *anchor <= time);
        anchor.map_or(time, |(anchor, length)| length + shorten(time - anchor))
    }

    fn last_anchor(&self, is_before: impl Fn(&(f64, f64)) -> bool) -> Option<(f64, f64)> {
        let count = self.anchors.partition_point(is_before);
        self.anchors[..count].last().copied()
    }
}

/// The length of an idle period.
fn shorten(idle: f64) -> f64 {
    if idle <= FULL_SCALE_IDLE {
        return idle;
    }
    FULL_SCALE_IDLE * (2.0 - FULL_SCALE_IDLE / idle)
}

/// The inverse of [`shorten`].
fn lengthen(length: f64) -> f64 {
    if length <= FULL_SCALE_IDLE {
        return length;
    }
    FULL_SCALE_IDLE / (2.0 - length / FULL_SCALE_IDLE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::setup::default_setup;
    use raftwerk_sim::{Action, History};

    #[test]
    fn idle_time_leaves_room_for_elections() {
        let mut history = History::new(default_setup());
        history.run_until(10_000_000, u64::MAX);
        let leader = history.world().main().leaders().next().unwrap();
        let crash = history.now();
        history.act(Action::Crash(leader.0), crash).unwrap();
        history.run_until(20_000_000, u64::MAX);
        let axis = Axis::simulated(&history.timeline(), false);
        // The first 150 ms without a leader would take under 1% of a linear axis.
        let after_crash = |offset: u64| axis.fraction((crash + offset) as f64);
        assert!(after_crash(150_000) - after_crash(0) > 0.07);
        for time in [0, 100_000, 5_000_000, crash, 15_000_000, history.now()] {
            assert_eq!(axis.time_at(axis.fraction(time as f64)), time);
        }
        assert!(axis.time_at(1.0) > history.now());
    }
}
