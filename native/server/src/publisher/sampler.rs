//! Decides which routine events and messages a watched node reports: all, unless it is busy.

use crate::limits::{OBSERVE_ROUTINE, OBSERVE_SAMPLE};
use raftwerk_core::{Span, Time};

const PERIOD: Span = Span::millis(500);

/// Counts the items of a period.
#[derive(Default)]
pub(super) struct Sampler {
    began: Time,
    count: u64,
    /// The period before had too many.
    pub busy: bool,
}

impl Sampler {
    pub fn advance(&mut self, now: Time) {
        if now.since(self.began) >= PERIOD {
            self.busy = self.count > OBSERVE_ROUTINE;
            (self.began, self.count) = (now, 0);
        }
    }

    /// A sample is the beginning of a period: only a stretch without a gap shows causes.
    pub fn is_open(&self) -> bool {
        self.count
            < if self.busy {
                OBSERVE_SAMPLE
            } else {
                OBSERVE_ROUTINE
            }
    }

    /// Counts an item. Returns whether to report it.
    pub fn take(&mut self) -> bool {
        let open = self.is_open();
        self.count += 1;
        open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_node_reports_samples_and_everything_again_when_it_is_calm() {
        let (mut sampler, mut now) = (Sampler::default(), Time(0));
        let reported = [900, 9_000, 9_000, 900, 900].map(|items| {
            now = now + PERIOD;
            sampler.advance(now);
            (0..items).filter(|_| sampler.take()).count()
        });
        assert_eq!(reported, [900, 1_000, 100, 100, 900]);
    }
}
