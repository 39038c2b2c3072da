//! Maps playback positions to the timeline, on which the phases are drawn to scale.
//!
//! Playback lingers on messages, so a phase's share of it says little about its duration. The
//! playhead therefore changes its speed, so that it passes each step at that step's measured time.
//!
//! ```text
//! playback  |--|--|----------|------|--|
//! timeline  |--|------------|---|-|--|     before, detection, election, first commit, after
//! ```

use std::ops::Range;

/// The part before the phases and the part after them each take this fraction of the timeline.
const MARGIN_DIVISOR: u64 = 8;
/// A phase is shortened to this multiple of all others together, which would otherwise be too
/// narrow to click. An election timeout can be a thousand times as long as the election.
const MAX_RATIO: u64 = 8;

/// Where a phase is on the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    pub offsets: Range<u64>,
    /// Whether it is narrower than its duration.
    pub is_shortened: bool,
}

/// Positions and timeline offsets both run from 0 to the replay's length.
#[derive(Default)]
pub struct Axis {
    /// Pairs of (position, offset), in order. The mapping is linear between them.
    points: Vec<(u64, u64)>,
    pub phases: Vec<Extent>,
}

impl Axis {
    /// Takes the positions and the measured duration of consecutive phases, and the position and
    /// measured time of each step. Times count from the start of the first phase.
    pub fn new(phases: &[(Range<u64>, u64)], steps: &[(u64, u64)], length: u64) -> Axis {
        // A duration can be zero, or anything in a corrupt file.
        let duration = |(_, micros): &(Range<u64>, u64)| (*micros).clamp(1, 1 << 56);
        let total: u64 = phases.iter().map(duration).sum();
        // A phase's width is proportional to its weight, which is its duration up to a limit.
        let weight = |phase| match total - duration(phase) {
            0 => total,
            others => duration(phase).min(others * MAX_RATIO),
        };
        let total_weight: u64 = phases.iter().map(weight).sum();
        let margin = length / MARGIN_DIVISOR;
        let offset = |weight| margin + scale(weight, length - 2 * margin, total_weight);

        let mut axis = Axis::default();
        axis.points.push((0, 0));
        let mut weight_before = 0;
        let mut time_before: u64 = 0;
        for phase @ (positions, micros) in phases {
            let offsets = offset(weight_before)..offset(weight_before + weight(phase));
            weight_before += weight(phase);
            axis.points.push((positions.start, offsets.start));
            for (position, time) in steps.iter().filter(|(at, _)| positions.contains(at)) {
                let elapsed = time.saturating_sub(time_before).min(duration(phase));
                let distance = scale(elapsed, offsets.end - offsets.start, duration(phase));
                axis.points.push((*position, offsets.start + distance));
            }
            time_before = time_before.saturating_add(*micros);
            axis.points.push((positions.end, offsets.end));
            axis.phases.push(Extent {
                offsets,
                is_shortened: weight(phase) < duration(phase),
            });
        }
        axis.points.push((length, length));
        axis
    }

    /// The timeline offset of a playback position.
    pub fn offset(&self, position: u64) -> u64 {
        interpolate(self.points.iter().copied(), position)
    }

    /// The playback position of a timeline offset.
    pub fn position(&self, offset: u64) -> u64 {
        let points = self.points.iter();
        interpolate(points.map(|&(position, offset)| (offset, position)), offset)
    }
}

/// The value at `x` of the line through `points`, which is constant after the last.
pub fn interpolate(points: impl Iterator<Item = (u64, u64)>, x: u64) -> u64 {
    let (mut x0, mut y0) = (0, 0);
    for (x1, y1) in points {
        if x < x1 {
            return y0 + scale(x - x0, y1.saturating_sub(y0), x1 - x0);
        }
        (x0, y0) = (x1, y1);
    }
    y0
}

/// `value * numerator / denominator`, for a `value` of at most `denominator`.
fn scale(value: u64, numerator: u64, denominator: u64) -> u64 {
    (u128::from(value) * u128::from(numerator) / u128::from(denominator)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A failover of these durations, whose playback spends most of its time on the election.
    fn failover([detection, election, commit]: [u64; 3]) -> Axis {
        let phases = [
            (100..200, detection),
            (200..1_000, election),
            (1_000..1_200, commit),
        ];
        Axis::new(&phases, &[], 1_600)
    }

    fn widths(axis: &Axis) -> Vec<(u64, bool)> {
        let width = |phase: &Extent| (phase.offsets.end - phase.offsets.start, phase.is_shortened);
        axis.phases.iter().map(width).collect()
    }

    #[test]
    fn phases_are_drawn_to_scale() {
        let axis = failover([9_000, 2_000, 1_000]);
        // The timeline is 1,600 long and has two margins of 200, so the phases share 1,200. Each
        // pair is a phase's width and whether it was shortened.
        assert_eq!(widths(&axis), [(900, false), (200, false), (100, false)]);
        // Playback reaches the first phase at position 100, and the middle of the election at 600.
        for (position, offset) in [(0, 0), (100, 200), (600, 1_200), (1_600, 1_600)] {
            assert_eq!(axis.offset(position), offset);
            assert_eq!(axis.position(offset), position);
        }
    }

    #[test]
    fn a_timeout_is_shortened_and_the_other_phases_keep_their_ratio() {
        let axis = failover([1_000_000, 2_000, 1_000]);
        // Detection is capped at eight times the other phases together, so the ratio is 24:2:1.
        assert_eq!(widths(&axis), [(1_066, true), (89, false), (45, false)]);
    }

    #[test]
    fn without_phases_the_timeline_is_the_playback() {
        assert_eq!(Axis::new(&[], &[], 1_600).offset(700), 700);
    }
}
