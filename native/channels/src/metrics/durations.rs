//! A lock-free duration histogram. The one in `prometheus-client` locks for each sample.

use super::text::Labels;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Upper bounds, in seconds. etcd's alerts need some on both sides of 0.15, 0.5 and 1.
#[rustfmt::skip]
const BOUNDS: [f64; 17] = [
    0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
    10.0, f64::INFINITY,
];

/// A duration histogram.
#[derive(Debug, Default)]
pub struct Durations {
    counts: [AtomicU64; BOUNDS.len()],
    nanoseconds: AtomicU64,
}

impl Durations {
    /// Records a sample.
    pub fn add(&self, took: Duration) {
        let seconds = took.as_secs_f64();
        self.counts[BOUNDS.partition_point(|bound| *bound < seconds)].fetch_add(1, Relaxed);
        self.nanoseconds.fetch_add(took.as_nanos() as u64, Relaxed);
    }

    /// The number of samples, and their sum.
    pub(super) fn totals(&self) -> (u64, Duration) {
        let count = self.counts.iter().map(|count| count.load(Relaxed)).sum();
        (count, Duration::from_nanos(self.nanoseconds.load(Relaxed)))
    }

    /// A snapshot of the histogram, as a series with these labels.
    pub(super) fn series(&self, labels: Labels) -> Series {
        let counts = self.counts.iter().map(|count| count.load(Relaxed));
        Series {
            labels,
            total_seconds: self.nanoseconds.load(Relaxed) as f64 / 1e9,
            buckets: BOUNDS.into_iter().zip(counts).collect(),
        }
    }

    /// A snapshot of the histogram, as an unlabeled metric.
    pub(super) fn metric(&self) -> Histogram {
        Histogram(vec![self.series(Vec::new())])
    }
}

/// A snapshot of one histogram.
#[derive(Debug)]
pub(super) struct Series {
    labels: Labels,
    total_seconds: f64,
    /// Each bucket's upper bound in seconds, and its count.
    buckets: Vec<(f64, u64)>,
}

impl Series {
    fn encode(&self, encoder: &mut MetricEncoder) -> std::fmt::Result {
        let count = self.buckets.iter().map(|(_, count)| count).sum();
        encoder.encode_histogram::<NoLabelSet>(self.total_seconds, count, &self.buckets, None)
    }
}

/// The series of one metric.
#[derive(Debug)]
pub(super) struct Histogram(pub Vec<Series>);

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder) -> std::fmt::Result {
        self.0
            .iter()
            .try_for_each(|series| match series.labels.is_empty() {
                true => series.encode(&mut encoder),
                false => series.encode(&mut encoder.encode_family(&series.labels)?),
            })
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}
