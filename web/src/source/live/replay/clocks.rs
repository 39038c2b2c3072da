//! Estimates how the nodes' clocks differ, from the messages between them.
//!
//! A message cannot arrive before it is sent. If A sends at 100 by its clock and B receives at 5,130 by
//! its own, B is at most 5,030 ahead. If B's reply leaves at 5,140 and arrives at 170, B is at least
//! 4,970 ahead. As in NTP, the estimate is the middle: 5,000.

use std::collections::BTreeMap;

/// A node ID and its boot ID. Each process may have its own clock.
pub type Process = (u64, u64);

/// Without bounds from messages, clocks closer than this are assumed to be on one host
/// (microseconds).
const SAME_HOST: i64 = 100_000;

/// For each sender and receiver, the smallest difference between the two timestamps of a message.
pub type Transits = BTreeMap<(Process, Process), i64>;

/// What to add to each process's clock to get a common time.
///
/// `estimates` are rough offsets, which include the time that it took to collect the recordings.
pub fn offsets(estimates: &BTreeMap<Process, i64>, transits: &Transits) -> BTreeMap<Process, i64> {
    let mut offsets = BTreeMap::from_iter(estimates.iter().take(1).map(|(id, at)| (*id, *at)));
    // Pairs with messages in only one direction rank after all round trips, and those with none
    // rank last.
    let round_trip =
        |(a, b): &(Process, Process)| match (transits.get(&(*a, *b)), transits.get(&(*b, *a))) {
            (Some(there), Some(back)) => there + back,
            (None, None) => i64::MAX,
            _ => i64::MAX - 1,
        };
    // The first process keeps its estimate. Each round aligns one more process (`new`) with one
    // that is already aligned (`known`). The fastest round trip gives the tightest bounds.
    loop {
        let remaining = estimates.keys().filter(|id| !offsets.contains_key(id));
        let pairs = remaining.flat_map(|new| offsets.keys().map(move |known| (*known, *new)));
        let Some((known, new)) = pairs.min_by_key(round_trip) else {
            return offsets;
        };
        // These bound how far the clock of `new` is ahead of the clock of `known`.
        let at_least = transits.get(&(new, known)).map(|transit| -transit);
        let at_most = transits.get(&(known, new)).copied();
        let clock_skew = clock_skew(estimates[&known] - estimates[&new], at_least, at_most);
        offsets.insert(new, offsets[&known] - clock_skew);
    }
}

/// How far one clock is ahead of another, given an estimate and the bounds that messages imply.
fn clock_skew(estimate: i64, at_least: Option<i64>, at_most: Option<i64>) -> i64 {
    match (at_least, at_most) {
        // The bounds allow a skew of 0. Assume that the processes run on one host and share its
        // clock.
        (Some(..=0), Some(0..)) => 0,
        (Some(low), Some(high)) => low.midpoint(high),
        _ => {
            let estimate = if estimate.abs() < SAME_HOST {
                0
            } else {
                estimate
            };
            let estimate = at_least.map_or(estimate, |low| estimate.max(low));
            at_most.map_or(estimate, |high| estimate.min(high))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_bound_the_estimate() {
        // The arguments are the estimate, the lower bound and the upper bound. Two bounds give
        // their midpoint, or 0 if they allow a shared clock.
        assert_eq!(clock_skew(9_000, Some(4_970), Some(5_030)), 5_000);
        assert_eq!(clock_skew(9_000, Some(-10), Some(500)), 0);
        // A single bound clamps the estimate.
        assert_eq!(clock_skew(900_000, None, Some(800_000)), 800_000);
        assert_eq!(clock_skew(900_000, None, None), 900_000);
        // A small estimate means that both processes run on one host.
        assert_eq!(clock_skew(2_000, None, None), 0);
    }
}
