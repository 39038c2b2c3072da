//! Warns of a disk or link that is slow, but still works.

use raftwerk_wire::client::health::Severity::Warning;
use raftwerk_wire::client::health::summary::describe_latency;
use raftwerk_wire::client::health::{FSYNC_SLOW, HealthProblem, LINK_SLOW};
use raftwerk_wire::ids::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A second is slow if the fsyncs that ended in it took longer than this on average.
pub const SLOW_FSYNC: Duration = Duration::from_millis(100);

/// A round trip is slow if it takes longer than this, and than half of `election_min`.
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(250);

/// A warning begins once [`SLOW_SAMPLES`] of the last [`RECENT_SAMPLES`] were slow.
const RECENT_SAMPLES: usize = 10;
const SLOW_SAMPLES: usize = 4;
/// It ends once none has been slow for this long, so that it does not flap.
const RECOVERY_SECONDS: usize = 10;

/// The latest measurements of a disk or a link. Each second has at most one.
#[derive(Default)]
struct Window {
    samples: VecDeque<Duration>,
    seconds_since_slow: usize,
    is_slow: bool,
}

impl Window {
    /// Adds a second. While the warning lasts, returns the median slow sample in rounded
    /// milliseconds. A second without a sample is no evidence, because a quiet cluster has many.
    fn push(&mut self, sample: Option<Duration>, limit: Duration) -> Option<u64> {
        self.seconds_since_slow += 1;
        if let Some(sample) = sample {
            self.samples.push_front(sample);
            self.samples.truncate(RECENT_SAMPLES);
            if sample > limit {
                self.seconds_since_slow = 0;
            } else if self.is_slow && self.seconds_since_slow >= RECOVERY_SECONDS {
                *self = Window::default();
            }
        }
        let mut slow = Vec::from_iter(self.samples.iter().filter(|sample| **sample > limit));
        slow.sort();
        self.is_slow |= slow.len() >= SLOW_SAMPLES;
        let median = slow.get(slow.len() / 2).filter(|_| self.is_slow)?;
        Some(rounded(median.as_millis() as u64))
    }
}

/// Keeps one significant digit, or two if the first is 1, so that similar nodes report the same.
fn rounded(millis: u64) -> u64 {
    let unit = 10_u64.pow((millis / 2).max(1).ilog10());
    (millis + unit / 2) / unit * unit
}

#[derive(Default)]
pub struct Slowness {
    /// The number of fsyncs and their total time, as of the previous sample.
    sync_totals: (u64, Duration),
    disk: Window,
    links: BTreeMap<NodeId, Window>,
}

impl Slowness {
    /// Call this once per second, with the number of WAL fsyncs so far and their total time, and
    /// the latency of a test write that has ended in that second.
    pub fn sample_disk(
        &mut self,
        totals: (u64, Duration),
        probe: Option<Duration>,
    ) -> Option<HealthProblem> {
        let before = std::mem::replace(&mut self.sync_totals, totals);
        let count = (totals.0 - before.0) as u32;
        let mean = (totals.1 - before.1).checked_div(count);
        self.push_disk(mean.or(probe))
    }

    /// Adds the result of a test that has repeated its slow writes, and so needs no further samples.
    pub fn sample_disk_test(&mut self, latency: Option<Duration>) -> Option<HealthProblem> {
        for _ in 1..SLOW_SAMPLES {
            self.disk.push(latency, SLOW_FSYNC);
        }
        self.push_disk(latency)
    }

    fn push_disk(&mut self, latency: Option<Duration>) -> Option<HealthProblem> {
        let millis = self.disk.push(latency, SLOW_FSYNC)?;
        let message = format!("its fsyncs take {}", describe_latency(millis, millis));
        let remedy = "Check the disks, and what else writes to them.";
        Some(HealthProblem {
            latency_ms: Some(millis),
            ..Warning.problem(FSYNC_SLOW, &message, remedy)
        })
    }

    /// Call this once per second, with that second's longest round trip to each connected peer.
    pub fn sample_links(
        &mut self,
        round_trips: Vec<(NodeId, Duration)>,
        election_min: Duration,
    ) -> Vec<HealthProblem> {
        let limit = SLOW_ROUND_TRIP.max(election_min / 2);
        let mut previous = std::mem::take(&mut self.links);
        let mut problems = Vec::new();
        for (peer, round_trip) in round_trips {
            let mut window = previous.remove(&peer).unwrap_or_default();
            if let Some(millis) = window.push(Some(round_trip), limit) {
                let latency = describe_latency(millis, millis);
                let message = format!("its round trips to node {peer} take {latency}");
                let remedy = "Check the network and the CPU load. If the nodes are that far \
                              apart, raise --election-ms-min.";
                problems.push(HealthProblem {
                    peer: Some(peer),
                    latency_ms: Some(millis),
                    ..Warning.problem(LINK_SLOW, &message, remedy)
                });
            }
            self.links.insert(peer, window);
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
            slowness.sample_disk(totals, /* probe */ None).is_some()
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
    fn quiet_disk_is_reported_with_its_latency_until_a_probe_is_fast() {
        let mut slowness = Slowness::default();
        let mut five_seconds = |millis| {
            let probes = [None, None, None, None, Some(Duration::from_millis(millis))];
            let [.., last] = probes.map(|probe| slowness.sample_disk((0, Duration::ZERO), probe));
            last.map_or_default(|problem| problem.message)
        };
        let slow = "its fsyncs take about 2 s";
        let messages = [2_010, 2_020, 2_010, 2_300, 1, 1, 1].map(&mut five_seconds);
        assert_eq!(messages, ["", "", "", slow, slow, "", ""]);
    }

    #[test]
    fn one_test_suffices_for_a_warning() {
        let test = |millis| {
            let problem = Slowness::default().sample_disk_test(Some(Duration::from_millis(millis)));
            problem.and_then(|problem| problem.latency_ms)
        };
        assert_eq!([5, 2_000].map(test), [None, Some(2_000)]);
    }

    #[test]
    fn measurements_are_rounded() {
        let millis = [104, 149, 260, 960, 1_240, 1_990, 2_700, 12_400];
        let expected = [100, 150, 300, 1_000, 1_200, 2_000, 3_000, 12_000];
        assert_eq!(millis.map(rounded), expected);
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
            "its round trips to node 3 take about 300 ms"
        );
    }

    #[test]
    fn slow_link_stays_reported_while_other_peers_come_and_go() {
        let mut slowness = Slowness::default();
        let millis = Duration::from_millis;
        for visitor in 3..200 {
            let round_trips = vec![(NodeId(2), millis(300)), (NodeId(visitor), millis(1))];
            let problems = slowness.sample_links(round_trips, millis(500));
            assert_eq!(problems.len(), usize::from(visitor >= 6));
        }
        assert_eq!(slowness.links.len(), 2);
    }
}
