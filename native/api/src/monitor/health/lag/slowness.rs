//! Warns of a disk or link that is slow, but still works.

use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::health::Severity::Warning;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A second is slow if the fsyncs that ended in it took longer than this on average.
const SLOW_FSYNC: Duration = Duration::from_millis(100);

/// A round trip is slow if it takes longer than this, and than half of `election_min`.
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(250);

/// A warning begins once [`SLOW_SECONDS`] of the last [`RECENT_SECONDS`] were slow.
const RECENT_SECONDS: u32 = 10;
const SLOW_SECONDS: u32 = 4;

/// Which of the last [`RECENT_SECONDS`] were slow, with the newest in the lowest bit.
#[derive(Clone, Copy, Default)]
struct Window {
    slow_seconds: u16,
    is_slow: bool,
}

impl Window {
    /// Adds a second. A warning lasts until no recent second is slow, so that it does not flap.
    fn push(&mut self, is_slow: bool) {
        let recent = (1 << RECENT_SECONDS) - 1;
        self.slow_seconds = (self.slow_seconds << 1 | u16::from(is_slow)) & recent;
        let threshold = if self.is_slow { 1 } else { SLOW_SECONDS };
        self.is_slow = self.slow_seconds.count_ones() >= threshold;
    }
}

#[derive(Default)]
pub struct Slowness {
    /// The number of fsyncs and their total time, as of the previous sample.
    sync_totals: (u64, Duration),
    disk: Window,
    links: BTreeMap<NodeId, Window>,
}

impl Slowness {
    /// Call this once per second, with the number of fsyncs so far and their total time.
    pub fn sample_disk(&mut self, totals: (u64, Duration)) -> Option<HealthProblem> {
        let before = std::mem::replace(&mut self.sync_totals, totals);
        let count = (totals.0 - before.0) as u32;
        let mean = (totals.1 - before.1).checked_div(count);
        self.disk.push(mean > Some(SLOW_FSYNC));
        self.disk.is_slow.then(|| {
            let message = format!("its fsyncs take over {} ms", SLOW_FSYNC.as_millis());
            let remedy = "Check its disk, and what else writes to it.";
            Warning.problem("fsync_slow", &message, remedy)
        })
    }

    /// Call this once per second, with that second's longest round trip to each connected peer.
    pub fn sample_links(
        &mut self,
        round_trips: Vec<(NodeId, Duration)>,
        election_min: Duration,
    ) -> Vec<HealthProblem> {
        let limit = SLOW_ROUND_TRIP.max(election_min / 2);
        let previous = std::mem::take(&mut self.links);
        let mut problems = Vec::new();
        for (peer, round_trip) in round_trips {
            let mut window = previous.get(&peer).copied().unwrap_or_default();
            window.push(round_trip > limit);
            self.links.insert(peer, window);
            if window.is_slow {
                let millis = limit.as_millis();
                let message = format!("its round trips to node {peer} take over {millis} ms");
                let remedy = "Check the network between the two, and their CPU load. If the nodes \
                              are that far apart, raise --election-ms-min.";
                problems.push(Warning.problem("link_slow", &message, remedy));
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the disk is reported after each second. A second with 0 has no fsync.
    fn disk_warnings(fsync_millis: &[u64]) -> Vec<bool> {
        let mut slowness = Slowness::default();
        let mut totals = (0, Duration::ZERO);
        let sample = |millis: &u64| {
            totals.0 += u64::from(*millis > 0);
            totals.1 += Duration::from_millis(*millis);
            slowness.sample_disk(totals).is_some()
        };
        fsync_millis.iter().map(sample).collect()
    }

    #[test]
    fn lasting_slowness_is_reported_until_it_ends() {
        assert!(!disk_warnings(&[1, 900, 900, 1, 900, 1, 1, 1]).contains(&true));
        let every_other_second = [2_000, 0, 2_000, 0, 2_000, 0, 2_000];
        let warnings = disk_warnings(&[&every_other_second[..], &[1; 10]].concat());
        assert_eq!(warnings, [&[false; 6][..], &[true; 10], &[false]].concat());
    }

    #[test]
    fn only_the_slow_link_is_named() {
        let mut slowness = Slowness::default();
        let millis = Duration::from_millis;
        let mut sample = || {
            let round_trips = vec![(NodeId(2), millis(240)), (NodeId(3), millis(300))];
            slowness.sample_links(round_trips, millis(500))
        };
        assert_eq!([sample(), sample(), sample()].concat(), []);
        let problems = sample();
        assert_eq!(problems.len(), 1);
        assert_eq!(
            problems[0].message,
            "its round trips to node 3 take over 250 ms"
        );
    }
}
