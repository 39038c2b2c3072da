//! Adjusts a lesson's playback speed so that the next caption is at most ten seconds away.
//!
//! The interval between two captions is first played on a copy of the world. Playback runs at
//! normal speed around notable events and faster between them. If that still takes too long, the
//! whole interval is sped up.

/// The longest interval at normal speed, in simulated microseconds. This is eight seconds at the
/// default speed of 1:40.
const MAX_INTERVAL: u64 = 200_000;
/// The speedup between notable events.
const QUIET: u64 = 20;
/// Microseconds at normal speed before a notable event, to show the messages that cause it.
const LEAD: u64 = 25_000;
/// Microseconds at normal speed after a notable event.
const REST: u64 = 5_000;

/// An interval with constant speed.
#[derive(Clone, Copy, Debug)]
struct Piece {
    from: u64,
    until: u64,
    /// Simulated microseconds per 1,000 microseconds of playback.
    rate: u64,
}

/// The playback speeds computed so far.
#[derive(Clone, Debug, Default)]
pub struct Tempo {
    pieces: Vec<Piece>,
}

impl Tempo {
    /// Adds an interval. `moments` are the sorted times of its notable events; the last one ends
    /// it.
    pub fn add(&mut self, from: u64, moments: &[u64]) {
        let first = self.pieces.len();
        let end = moments.last().copied().unwrap_or(from);
        let mut at = from;
        for moment in moments {
            let near = moment.saturating_sub(LEAD).max(at);
            let after = (moment + REST).clamp(near, end.max(near));
            self.piece(at, near, 1_000 * QUIET);
            self.piece(near, after, 1_000);
            at = after;
        }
        let shown: u64 = self.pieces[first..].iter().map(Piece::shown).sum();
        for piece in &mut self.pieces[first..] {
            piece.rate = piece.rate * shown.max(MAX_INTERVAL) / MAX_INTERVAL;
        }
    }

    fn piece(&mut self, from: u64, until: u64, rate: u64) {
        if until > from {
            self.pieces.push(Piece { from, until, rate });
        }
    }

    /// The simulated time reached from `from` after `by` microseconds of playback, or `None` if no
    /// speed is set there.
    #[must_use]
    pub fn reach(&self, from: u64, by: u64) -> Option<u64> {
        let (mut at, mut left) = (from, by);
        let here = |piece: &&Piece| piece.until > from;
        let mut ahead = self.pieces.iter().filter(here).peekable();
        ahead.peek().filter(|piece| piece.from <= from)?;
        for piece in ahead {
            let rest = Piece { from: at, ..*piece };
            if rest.shown() > left {
                return Some(at + (left * piece.rate / 1_000).max(1));
            }
            left -= rest.shown();
            at = piece.until;
        }
        Some(at + left)
    }

    /// Discards everything after a time.
    pub fn cut(&mut self, time: u64) {
        for piece in &mut self.pieces {
            piece.until = piece.until.min(time);
        }
        self.pieces.retain(|piece| piece.from < piece.until);
    }
}

impl Piece {
    /// The playback duration in microseconds.
    fn shown(&self) -> u64 {
        (self.until - self.from) * 1_000 / self.rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn playback_is_faster_between_notable_events() {
        let mut tempo = Tempo::default();
        tempo.add(1_000, &[201_000]);
        assert_eq!(tempo.reach(1_000, 1_000), Some(21_000));
        assert_eq!(tempo.reach(180_000, 1_000), Some(181_000));
        // 175 ms are quiet and take 8.75 ms.
        assert_eq!(tempo.reach(1_000, 8_750 + 25_000), Some(201_000));
        assert_eq!(tempo.reach(0, 1_000), None);
        assert_eq!(tempo.reach(300_000, 1_000), None);
    }

    #[test]
    fn playback_time_per_interval_is_capped() {
        let moments: Vec<u64> = (1..=300).map(|at| at * 100_000).collect();
        let mut tempo = Tempo::default();
        tempo.add(0, &moments);
        let end = tempo.reach(0, MAX_INTERVAL + 1_000);
        assert!(end >= Some(30_000_000), "{end:?}");
    }
}
