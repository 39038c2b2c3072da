//! Maps simulated time to vertical position. Idle periods are collapsed to a fixed height, so that
//! hours of heartbeats do not push the interesting events off the screen.

/// The context drawn at full scale around a notable event, in microseconds. It covers the messages
/// that caused the event.
const CONTEXT_BEFORE: u64 = 50_000;
const CONTEXT_AFTER: u64 = 40_000;
/// The context drawn at full scale around the playhead. It moves in steps, so that the diagram does
/// not shift on every frame.
const PLAYHEAD_CONTEXT: u64 = 60_000;
const PLAYHEAD_STEP: u64 = 200_000;
/// Shorter idle periods are not collapsed.
const MIN_COLLAPSED: u64 = 100_000;
/// The height of a collapsed period, in pixels.
const COLLAPSED_HEIGHT: f64 = 28.0;

/// A period of time and its vertical extent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Segment {
    /// In microseconds.
    pub start_time: u64,
    pub end_time: u64,
    /// In pixels from the top of the axis.
    pub top: f64,
    pub bottom: f64,
    /// Whether the period is idle, and so collapsed.
    pub is_collapsed: bool,
}

/// The time axis of one branch.
#[derive(Clone, Debug, Default)]
pub struct Axis {
    /// The periods around notable events, sorted and disjoint.
    busy: Vec<(u64, u64)>,
    segments: Vec<Segment>,
}

/// The period around the playhead that is never collapsed.
#[must_use]
pub fn playhead_period(now: u64) -> (u64, u64) {
    let step = |time: u64| time / PLAYHEAD_STEP * PLAYHEAD_STEP;
    (
        step(now.saturating_sub(PLAYHEAD_CONTEXT)),
        step(now + PLAYHEAD_CONTEXT) + PLAYHEAD_STEP,
    )
}

/// Appends an interval, merging it with the last one if they are close. Starts must not decrease.
fn push_interval(list: &mut Vec<(u64, u64)>, (from, to): (u64, u64)) {
    match list.last_mut() {
        Some((_, last_end)) if from <= *last_end + MIN_COLLAPSED => *last_end = to.max(*last_end),
        // A short gap at the start of the run is not worth collapsing either.
        None if from <= MIN_COLLAPSED => list.push((0, to)),
        _ => list.push((from, to)),
    }
}

impl Axis {
    /// Records a notable event. Times must not decrease.
    pub fn add_event(&mut self, time: u64) {
        push_interval(
            &mut self.busy,
            (time.saturating_sub(CONTEXT_BEFORE), time + CONTEXT_AFTER),
        );
    }

    /// Lays out the axis up to `end`, at `scale` pixels per microsecond.
    pub fn lay_out(&mut self, now: u64, end: u64, scale: f64) {
        const COLLAPSED: bool = true;
        const FULL_SCALE: bool = false;
        // Merge the period around the playhead into the busy periods, keeping them sorted.
        let (playhead_from, playhead_to) = playhead_period(now);
        let at = self.busy.partition_point(|(from, _)| *from < playhead_from);
        let mut expanded = Vec::with_capacity(self.busy.len() + 1);
        for interval in self.busy[..at]
            .iter()
            .chain([&(playhead_from, playhead_to)])
            .chain(&self.busy[at..])
        {
            push_interval(&mut expanded, *interval);
        }
        self.segments.clear();
        // Alternate between a collapsed gap and a period at full scale.
        for (from, to) in expanded {
            self.push_segment(from, COLLAPSED, scale);
            self.push_segment(to, FULL_SCALE, scale);
        }
        self.push_segment(end, COLLAPSED, scale);
    }

    /// Appends the segment from the end of the last one to `to`.
    fn push_segment(&mut self, to: u64, is_collapsed: bool, scale: f64) {
        let last = self.segments.last();
        let (from, top) = last.map_or((0, 0.0), |segment| (segment.end_time, segment.bottom));
        if to <= from {
            return;
        }
        let height = (to - from) as f64 * scale;
        let height = if is_collapsed {
            height.min(COLLAPSED_HEIGHT)
        } else {
            height
        };
        self.segments.push(Segment {
            start_time: from,
            end_time: to,
            top,
            bottom: top + height,
            is_collapsed,
        });
    }

    /// The segments that overlap a vertical range.
    pub fn between(&self, top: f64, bottom: f64) -> impl Iterator<Item = &Segment> {
        let first = self
            .segments
            .partition_point(|segment| segment.bottom < top);
        let segments = self.segments[first..].iter();
        segments.take_while(move |segment| segment.top <= bottom)
    }

    /// The total height in pixels.
    #[must_use]
    pub fn height(&self) -> f64 {
        self.segments.last().map_or(0.0, |segment| segment.bottom)
    }

    /// The vertical position of a time.
    #[must_use]
    pub fn position(&self, time: f64) -> f64 {
        let at = self
            .segments
            .partition_point(|segment| (segment.end_time as f64) < time);
        let Some(segment) = self.segments.get(at) else {
            return self.height();
        };
        let from = segment.start_time as f64;
        let to = segment.end_time as f64;
        segment.top + (time - from) / (to - from) * (segment.bottom - segment.top)
    }

    /// The time at a vertical position.
    #[must_use]
    pub fn time(&self, y: f64) -> u64 {
        let at = self.segments.partition_point(|segment| segment.bottom < y);
        let Some(segment) = self.segments.get(at) else {
            return self.segments.last().map_or(0, |segment| segment.end_time);
        };
        let fraction = ((y - segment.top) / (segment.bottom - segment.top)).clamp(0.0, 1.0);
        segment.start_time + (fraction * (segment.end_time - segment.start_time) as f64) as u64
    }

    /// Whether a time is in a collapsed period.
    #[must_use]
    pub fn is_collapsed(&self, time: u64) -> bool {
        let at = self
            .segments
            .partition_point(|segment| segment.end_time < time);
        self.segments
            .get(at)
            .is_some_and(|segment| segment.is_collapsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000_000;
    const PIXELS_PER_MICROSECOND: f64 = 0.002;

    /// A two-hour run with notable events near its start and after one hour.
    fn axis(now: u64) -> Axis {
        let mut axis = Axis::default();
        for time in [200_000, 230_000, HOUR] {
            axis.add_event(time);
        }
        axis.lay_out(now, 2 * HOUR, PIXELS_PER_MICROSECOND);
        axis
    }

    #[test]
    fn idle_hours_are_collapsed() {
        let axis = axis(2 * HOUR);
        assert!(axis.height() < 2_500.0, "{}", axis.height());
        assert!(axis.is_collapsed(HOUR / 2) && axis.is_collapsed(0));
        assert!(!axis.is_collapsed(HOUR) && !axis.is_collapsed(200_000));
        // The 40 ms before a notable event take 80 pixels, which is the full scale.
        assert!(axis.position(HOUR as f64) - axis.position(HOUR as f64 - 40_000.0) > 79.0);
    }

    #[test]
    fn playhead_is_never_collapsed() {
        for now in [0, 777_777, HOUR / 2, HOUR + 5, 2 * HOUR] {
            let axis = axis(now);
            let is_expanded = |time| !axis.is_collapsed(time);
            assert!(
                is_expanded(now)
                    && is_expanded(now + PLAYHEAD_CONTEXT)
                    && is_expanded(now.saturating_sub(PLAYHEAD_CONTEXT))
            );
        }
    }

    #[test]
    fn time_and_position_round_trip() {
        let axis = axis(HOUR / 2);
        let mut before = -1.0;
        for time in [0, 100_000, 260_000, HOUR / 2, HOUR - 9, HOUR, 2 * HOUR] {
            let position = axis.position(time as f64);
            assert!(position > before);
            before = position;
            let error = axis.time(position).abs_diff(time);
            assert!(error < 1_000, "{time} is off by {error}");
        }
    }
}
