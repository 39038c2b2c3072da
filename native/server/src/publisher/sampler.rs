//! Decides which routine events and messages a node records: all of them around an election, and
//! otherwise a limited number per period while the node has viewers.

use crate::limits::{OBSERVE_ROUTINE, OBSERVE_SAMPLE};
use raftwerk_channels::limits::ELECTION_ITEMS;
use raftwerk_core::{Span, Time};

const PERIOD: Span = Span::millis(500);

/// Counts the items of a period.
#[derive(Default)]
pub(super) struct Sampler {
    period_start: Time,
    count: u64,
    /// How many more items are exempt from sampling because of an election.
    election_items: usize,
    /// Whether the previous period had more than `OBSERVE_ROUTINE` items (events and messages). If
    /// so, this period records only `OBSERVE_SAMPLE` of them.
    pub busy: bool,
}

impl Sampler {
    /// Starts a new period if the current one is over.
    pub fn advance(&mut self, now: Time) {
        if now.since(self.period_start) >= PERIOD {
            self.busy = self.count > OBSERVE_ROUTINE;
            self.period_start = now;
            self.count = 0;
        }
    }

    /// Whether this period still records items. It records its first items rather than scattered
    /// ones, because only consecutive items show which event caused which.
    pub fn has_capacity(&self) -> bool {
        let limit = if self.busy {
            OBSERVE_SAMPLE
        } else {
            OBSERVE_ROUTINE
        };
        self.count < limit
    }

    /// Records the next `ELECTION_ITEMS` items regardless of the limit, even without viewers.
    pub fn on_election(&mut self) {
        self.election_items = ELECTION_ITEMS;
    }

    /// Counts an item, and returns whether to record it. Without viewers, only the items around
    /// an election are recorded.
    pub fn should_record(&mut self, has_viewers: bool) -> bool {
        let is_recorded = self.election_items > 0 || (has_viewers && self.has_capacity());
        self.election_items = self.election_items.saturating_sub(1);
        // The limit per period applies only while there are viewers.
        self.count += u64::from(has_viewers);
        is_recorded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_node_samples_until_its_load_drops() {
        let mut sampler = Sampler::default();
        let mut now = Time(0);
        let has_viewers = true;
        let recorded_per_period = [900, 9_000, 9_000, 900, 900].map(|items| {
            now = now + PERIOD;
            sampler.advance(now);
            (0..items)
                .filter(|_| sampler.should_record(has_viewers))
                .count()
        });
        // A period records up to 1,000 items, but only 100 if the previous period exceeded 1,000.
        assert_eq!(recorded_per_period, [900, 1_000, 100, 100, 900]);
    }

    #[test]
    fn an_election_is_recorded_in_full_for_a_bounded_number_of_items() {
        for has_viewers in [false, true] {
            let mut sampler = Sampler::default();
            let count_recorded = |sampler: &mut Sampler| {
                (0..9_000)
                    .filter(|_| sampler.should_record(has_viewers))
                    .count()
            };
            // Use up this period's limit.
            count_recorded(&mut sampler);
            assert_eq!(count_recorded(&mut sampler), 0);
            sampler.on_election();
            assert_eq!(count_recorded(&mut sampler), ELECTION_ITEMS);
        }
    }
}
