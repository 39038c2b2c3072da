//! Adjusts a lesson's playback speed so that the next caption is at most ten seconds away.
//!
//! The interval between two captions is first played on a copy of the world. Playback runs at
//! normal speed around notable events and faster between them. If that still takes too long, the
//! whole interval is sped up.

/// The longest playback time between two captions. Playback time is measured in the simulated
/// microseconds that would pass at normal speed. The UI's default speed is 40 times slower than
/// real time, so the reader waits eight seconds for these 200 ms.
const MAX_INTERVAL: u64 = 200_000;
/// The speedup between notable events.
const QUIET_SPEEDUP: u64 = 20;
/// Microseconds at normal speed before a notable event, to show the messages that cause it.
const LEAD_IN: u64 = 25_000;
/// Microseconds at normal speed after a notable event.
const LEAD_OUT: u64 = 5_000;

/// `Segment::rate` at normal speed.
const NORMAL_RATE: u64 = 1_000;

/// An interval with constant speed.
#[derive(Clone, Copy, Debug)]
struct Segment {
    from: u64,
    until: u64,
    /// Simulated microseconds per 1,000 microseconds of playback.
    rate: u64,
}

/// The playback speeds computed so far.
#[derive(Clone, Debug, Default)]
pub struct Tempo {
    segments: Vec<Segment>,
}

impl Tempo {
    /// Adds an interval. `notable_times` are the sorted times of its notable events; the last one
    /// ends it.
    pub fn add(&mut self, from: u64, notable_times: &[u64]) {
        let first_new_segment = self.segments.len();
        let end = notable_times.last().copied().unwrap_or(from);
        let mut at = from;
        for time in notable_times {
            // Play at normal speed shortly before and after the event, and faster until then.
            let slow_from = time.saturating_sub(LEAD_IN).max(at);
            let slow_until = (time + LEAD_OUT).clamp(slow_from, end.max(slow_from));
            self.push_segment(at, slow_from, NORMAL_RATE * QUIET_SPEEDUP);
            self.push_segment(slow_from, slow_until, NORMAL_RATE);
            at = slow_until;
        }
        // If playing the interval would still take longer than `MAX_INTERVAL`, speed up all of its
        // segments by the same factor, so that it takes that long.
        let playback_time: u64 = self.segments[first_new_segment..]
            .iter()
            .map(Segment::playback_time)
            .sum();
        for segment in &mut self.segments[first_new_segment..] {
            segment.rate = segment.rate * playback_time.max(MAX_INTERVAL) / MAX_INTERVAL;
        }
    }

    fn push_segment(&mut self, from: u64, until: u64, rate: u64) {
        if until > from {
            self.segments.push(Segment { from, until, rate });
        }
    }

    /// The simulated time reached from `from` after `elapsed` microseconds of playback, or `None`
    /// if no speed is set there.
    #[must_use]
    pub fn time_after(&self, from: u64, elapsed: u64) -> Option<u64> {
        // Walk through the segments, each of which has one speed, until `elapsed` is used up. `at`
        // is in simulated time, and `remaining` in playback time.
        let mut at = from;
        let mut remaining = elapsed;
        let is_ahead = |segment: &&Segment| segment.until > from;
        let mut ahead = self.segments.iter().filter(is_ahead).peekable();
        // No speed is set unless a segment contains `from`.
        if ahead.peek()?.from > from {
            return None;
        }
        for segment in ahead {
            let rest_of_segment = Segment {
                from: at,
                ..*segment
            };
            if rest_of_segment.playback_time() > remaining {
                // The time runs out within this segment. Advance by at least a microsecond, so that
                // playback never stalls.
                return Some(at + (remaining * segment.rate / NORMAL_RATE).max(1));
            }
            remaining -= rest_of_segment.playback_time();
            at = segment.until;
        }
        // After the last segment, continue at normal speed.
        Some(at + remaining)
    }

    /// Discards everything after a time.
    pub fn truncate(&mut self, time: u64) {
        for segment in &mut self.segments {
            segment.until = segment.until.min(time);
        }
        self.segments.retain(|segment| segment.from < segment.until);
    }
}

impl Segment {
    /// The playback duration in microseconds.
    fn playback_time(&self) -> u64 {
        (self.until - self.from) * NORMAL_RATE / self.rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn playback_is_faster_between_notable_events() {
        let mut tempo = Tempo::default();
        tempo.add(1_000, &[201_000]);
        // The interval runs from 1 ms to a notable event at 201 ms. One millisecond of playback
        // covers 20 ms at its start, but only 1 ms close to the event. All values are in
        // microseconds.
        assert_eq!(tempo.time_after(1_000, 1_000), Some(21_000));
        assert_eq!(tempo.time_after(180_000, 1_000), Some(181_000));
        // The first 175 ms play 20 times faster, in 8.75 ms. The last 25 ms, which lead up to the
        // event, play at normal speed.
        assert_eq!(tempo.time_after(1_000, 8_750 + 25_000), Some(201_000));
        // No speed is set before or after the interval.
        assert_eq!(tempo.time_after(0, 1_000), None);
        assert_eq!(tempo.time_after(300_000, 1_000), None);
    }

    #[test]
    fn playback_time_per_interval_is_capped() {
        // An interval of 30 simulated seconds, with a notable event every 100 ms. It must take no
        // more than `MAX_INTERVAL` to play, give or take rounding.
        let notable_times: Vec<u64> = (1..=300).map(|at| at * 100_000).collect();
        let mut tempo = Tempo::default();
        tempo.add(0, &notable_times);
        let end = tempo.time_after(0, MAX_INTERVAL + 1_000);
        assert!(end >= Some(30_000_000), "{end:?}");
    }
}
