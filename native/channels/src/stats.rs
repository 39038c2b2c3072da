//! Per-second statistics for the console's charts.
//!
//! Each node keeps its own samples for ten minutes. [`seconds`] sums the samples of all nodes.

mod histogram;
pub mod usage;

pub use histogram::Buckets;

use histogram::Histogram;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::metrics::{HISTORY_SECONDS, MetricsSample};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// A node's activity since its last [`Sample`]. Taking a sample resets it.
#[derive(Debug, Default)]
pub struct Activity {
    /// Latencies of successful client requests.
    pub requests: Timer,
    /// The number of failed client requests.
    pub failed: AtomicU64,
    /// WAL fsync latencies.
    pub syncs: Timer,
}

impl Activity {
    /// Records a client request for keys or leases.
    pub fn record_request(&self, took: Duration, failed: bool) {
        if failed {
            self.failed.fetch_add(1, Relaxed);
        } else {
            self.requests.add(took);
        }
    }
}

/// Accumulates durations between two samples.
#[derive(Debug, Default)]
pub struct Timer {
    count: AtomicU64,
    micros: AtomicU64,
    longest: AtomicU64,
    histogram: Histogram,
}

/// The durations that a [`Timer`] has accumulated, in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The number of durations.
    pub count: u64,
    /// Their sum.
    pub micros: u64,
    /// The longest.
    pub longest: u64,
    /// Their distribution.
    pub buckets: Buckets,
}

impl Timer {
    /// Records a duration.
    pub fn add(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Relaxed);
        self.micros.fetch_add(micros, Relaxed);
        self.longest.fetch_max(micros, Relaxed);
        self.histogram.add(micros);
    }

    /// Returns the accumulated durations, and resets the timer.
    pub fn take(&self) -> Times {
        Times {
            count: self.count.swap(0, Relaxed),
            micros: self.micros.swap(0, Relaxed),
            longest: self.longest.swap(0, Relaxed),
            buckets: self.histogram.take(),
        }
    }
}

impl Times {
    fn plus(self, other: &Times) -> Times {
        Times {
            count: self.count.saturating_add(other.count),
            micros: self.micros.saturating_add(other.micros),
            longest: self.longest.max(other.longest),
            buckets: self.buckets.plus(&other.buckets),
        }
    }

    /// The median and the 99th percentile.
    fn percentiles(&self) -> (u64, u64) {
        let percentile = |percent| self.buckets.percentile(percent).min(self.longest);
        (percentile(50), percentile(99))
    }

    fn mean_and_longest(&self) -> (u64, u64) {
        let mean = self.micros.checked_div(self.count).unwrap_or(0);
        (mean, self.longest)
    }
}

/// One node's activity during one second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// The node.
    pub node: u64,
    /// The start of the second, in Unix time. It refers to the clock of the node that currently
    /// holds the sample, which need not be the node that took it.
    pub at: u64,
    /// Latencies of successful client requests.
    pub requests: Times,
    /// The number of failed client requests.
    pub failed: u64,
    /// WAL fsync latencies.
    pub syncs: Times,
    /// One sample for each Raft group that has a replica on the node, including `main`.
    pub groups: Vec<GroupSample>,
}

/// One replica's activity during one second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSample {
    /// Its group; 0 is `main`.
    pub group: GroupId,
    /// Keys in its store.
    pub keys: u64,
    /// Size of its store.
    pub bytes: u64,
    /// Revisions that it has applied.
    pub writes: u64,
    /// Reads that it has served.
    pub reads: u64,
}

/// The samples that a node keeps, oldest first.
#[derive(Debug, Default)]
pub struct History(VecDeque<Sample>);

impl History {
    /// Adds a sample, and drops those older than `HISTORY_SECONDS`. If the clock was set back,
    /// existing samples are from the same second or later, and these are dropped too.
    pub fn push(&mut self, sample: Sample) {
        let samples = &mut self.0;
        let oldest = sample.at.saturating_sub(HISTORY_SECONDS);
        while samples.pop_back_if(|last| last.at >= sample.at).is_some() {}
        while samples.pop_front_if(|first| first.at < oldest).is_some() {}
        samples.push_back(sample);
    }

    /// The samples from the second `first` on, newest first.
    #[must_use]
    pub fn since(&self, first: u64) -> Vec<Sample> {
        let newer = self.0.iter().rev().take_while(|sample| sample.at >= first);
        newer.cloned().collect()
    }
}

/// Groups samples by second.
#[must_use]
pub fn by_second(samples: Vec<Sample>) -> BTreeMap<u64, Vec<Sample>> {
    let mut all: BTreeMap<u64, Vec<Sample>> = BTreeMap::new();
    for sample in samples {
        all.entry(sample.at).or_default().push(sample);
    }
    all
}

/// Combines all nodes' samples for one second into one sample per Raft group.
///
/// Each read is served by one replica, so reads are summed. Each write is applied by every replica,
/// so writes use the median, which ignores a replica that is catching up.
#[must_use]
pub fn groups(second: &[Sample]) -> Vec<GroupSample> {
    let mut all: Vec<&GroupSample> = second.iter().flat_map(|sample| &sample.groups).collect();
    all.sort_by_key(|replica| replica.group);
    let group = |replicas: &[&GroupSample]| {
        let numbers =
            |field: fn(&GroupSample) -> u64| replicas.iter().map(move |sample| field(sample));
        let mut writes: Vec<u64> = numbers(|sample| sample.writes).collect();
        writes.sort_unstable();
        GroupSample {
            group: replicas[0].group,
            keys: numbers(|sample| sample.keys).max().unwrap_or(0),
            bytes: numbers(|sample| sample.bytes).max().unwrap_or(0),
            writes: writes[(writes.len() - 1) / 2],
            reads: total(numbers(|sample| sample.reads)),
        }
    };
    all.chunk_by(|a, b| a.group == b.group).map(group).collect()
}

/// Sums the samples of all nodes into one cluster-wide sample per second.
#[must_use]
pub fn seconds(samples: &BTreeMap<u64, Vec<Sample>>) -> Vec<MetricsSample> {
    let second = |(at, all): (&u64, &Vec<Sample>)| {
        let times = |field: fn(&Sample) -> &Times| {
            all.iter().map(field).fold(Times::default(), Times::plus)
        };
        let requests = times(|sample| &sample.requests);
        let syncs = times(|sample| &sample.syncs);
        let groups = groups(all);
        MetricsSample {
            at: *at,
            requests: requests.count,
            failed: total(all.iter().map(|sample| sample.failed)),
            latency: requests.mean_and_longest(),
            sync: syncs.mean_and_longest(),
            latency_percentiles: requests.percentiles(),
            sync_percentiles: syncs.percentiles(),
            bytes: total(groups.iter().map(|group| group.bytes)),
        }
    };
    samples.iter().map(second).collect()
}

/// A saturating sum, because the numbers come from other nodes.
pub fn total(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sample of node 1 without requests or writes.
    fn idle_sample(at: u64) -> Sample {
        Sample {
            node: 1,
            at,
            groups: vec![GroupSample::default()],
            ..Sample::default()
        }
    }

    /// What one node did during a second.
    struct Activity {
        node: u64,
        requests: u64,
        total_micros: u64,
        writes: u64,
    }

    impl Activity {
        /// The longest request takes half of the total time. The store has `1_000 + node` bytes.
        fn sample(self, at: u64) -> Sample {
            let main = GroupSample {
                bytes: 1_000 + self.node,
                writes: self.writes,
                ..GroupSample::default()
            };
            Sample {
                node: self.node,
                at,
                requests: Times {
                    count: self.requests,
                    micros: self.total_micros,
                    longest: self.total_micros / 2,
                    ..Times::default()
                },
                groups: vec![main],
                ..Sample::default()
            }
        }
    }

    #[test]
    fn duplicates_count_once_and_means_are_weighted() {
        let at = 7;
        let leader = Activity {
            node: 1,
            requests: 30,
            total_micros: 3_000,
            writes: 50,
        }
        .sample(at);
        let follower = Activity {
            node: 2,
            requests: 10,
            total_micros: 5_000,
            writes: 50,
        }
        .sample(at);
        let catching_up = Activity {
            node: 3,
            requests: 0,
            total_micros: 0,
            writes: 9_000,
        }
        .sample(at);
        let all = by_second(vec![leader, follower, catching_up]);
        let expected = MetricsSample {
            at,
            requests: 40,
            // The mean is 8,000 microseconds over 40 requests, and node 2 has the longest.
            latency: (200, 2_500),
            // The largest of the three replicas.
            bytes: 1_003,
            ..MetricsSample::default()
        };
        assert_eq!(seconds(&all), [expected]);
        // The median ignores the 9,000 writes of the replica that is catching up.
        assert_eq!(groups(&all[&at])[0].writes, 50);
    }

    #[test]
    fn the_history_has_limits_and_follows_a_clock_that_is_set_back() {
        let mut history = History::default();
        for at in 0..2 * HISTORY_SECONDS {
            history.push(idle_sample(at));
        }
        assert_eq!(history.since(0).len(), HISTORY_SECONDS as usize + 1);
        // After a long gap, all earlier samples have expired.
        history.push(idle_sample(3 * HISTORY_SECONDS));
        assert_eq!(history.since(0).len(), 1);
        // The clock is set back to second 5, and later from 7 to 6. Each time, the new sample
        // replaces all samples from its second on. That leaves 5 and 6, listed newest first.
        for at in [5, 6, 7, 6] {
            history.push(idle_sample(at));
        }
        let samples: Vec<u64> = history.since(0).iter().map(|sample| sample.at).collect();
        assert_eq!(samples, [6, 5]);
    }
}
