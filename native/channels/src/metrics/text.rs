//! The metric names and text format of `GET /metrics`.

use super::{Gauge, KINDS, Metrics, process};
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::sync::Arc;

pub(super) const SYNC_HELP: &str = "Latency of writing and fsyncing one WAL batch";

/// Values that the server supplies for each scrape.
pub struct Scrape<'a> {
    /// The id of the node.
    pub node: u64,
    /// Raftwerk's version, with its build metadata.
    pub version: &'a str,
    /// The etcd version reported to clients.
    pub etcd_version: &'a str,
    /// `--quota-bytes`.
    pub quota: Option<u64>,
    /// The name, help text and value of each gauge that is computed at scrape time.
    pub gauges: Vec<(&'static str, &'static str, usize)>,
    /// All ranges of the cluster.
    pub ranges: Vec<RangeScrape>,
}

/// The scrape-time values of one range.
pub struct RangeScrape {
    /// The range's name.
    pub name: String,
    /// The leader's node ID, or 0 if none has reported recently.
    pub leader: u64,
    /// The metrics of the local replica, if there is one.
    pub replica: Option<Arc<Metrics>>,
}

/// A per-replica metric: its name, help text and accessor.
type ReplicaMetric<T> = (&'static str, &'static str, fn(&Metrics) -> &T);

#[rustfmt::skip]
const REPLICA_GAUGES: [ReplicaMetric<Gauge>; 15] = [
    ("term", "Current Raft term", |metrics| &metrics.term),
    ("role", "Raft role: 0 follower, 1 pre-candidate, 2 candidate, 3 leader", |metrics| &metrics.role),
    ("log_last_index", "Index of the last log entry", |metrics| &metrics.last),
    ("log_durable_index", "Index of the last fsynced log entry", |metrics| &metrics.durable),
    ("commit_index", "Commit index", |metrics| &metrics.commit),
    ("applied_index", "Applied index", |metrics| &metrics.applied),
    ("store_revision", "Current store revision", |metrics| &metrics.revision),
    ("store_compacted_revision", "Oldest readable revision, or 0 before the first compaction", |metrics| &metrics.compacted),
    ("store_history_bytes", "Estimated memory used by MVCC history", |metrics| &metrics.history_bytes),
    ("store_keys", "Number of keys", |metrics| &metrics.keys),
    ("store_bytes", "Size of keys and values, including history", |metrics| &metrics.bytes),
    ("open_requests", "Requests waiting for Raft", |metrics| &metrics.open),
    ("suspect", "1 while the node is recovering lost log entries", |metrics| &metrics.suspect),
    ("watches", "Number of open watches", |metrics| &metrics.watches),
    ("snapshot_index", "Last log index in the newest snapshot, or 0", |metrics| &metrics.snapshot),
];

/// The library appends `_total` to each name.
#[rustfmt::skip]
const REPLICA_COUNTERS: [ReplicaMetric<Counter>; 12] = [
    ("leader_changes", "Leader changes observed", |metrics| &metrics.leader_changes),
    ("proposals", "Proposals accepted into the log", |metrics| &metrics.proposals),
    ("refused", "Proposals and reads rejected", |metrics| &metrics.rejected),
    ("damaged", "AppendEntries and writes rejected for a checksum mismatch", |metrics| &metrics.corrupt),
    ("reads", "Reads served", |metrics| &metrics.reads),
    ("elections", "Elections and PreVote rounds started", |metrics| &metrics.elections),
    ("forwarded", "Requests forwarded to the leader", |metrics| &metrics.forwarded),
    ("snapshots_taken", "Snapshots written", |metrics| &metrics.snapshots_taken),
    ("snapshots_failed", "Snapshots that could not be written", |metrics| &metrics.snapshots_failed),
    ("snapshots_installed", "Snapshots installed from a leader", |metrics| &metrics.snapshots_installed),
    ("compactions_forced", "Early compactions due to memory pressure", |metrics| &metrics.forced_compactions),
    ("comparisons", "Replica comparisons completed as the leader", |metrics| &metrics.comparisons),
];

impl Metrics {
    /// Renders the Prometheus text format, version 0.0.4.
    #[must_use]
    pub fn render(&self, scrape: &Scrape) -> String {
        let mut registry = Registry::default();
        let node = ("node".into(), scrape.node.to_string().into());
        // Raftwerk's own metrics have a prefix and a `node` label. Those for etcd's dashboards
        // follow below.
        let ours = registry.sub_registry_with_prefix("raftwerk");
        let ours = ours.sub_registry_with_label(node.clone());
        self.register_gauges(ours);
        for (name, help, value) in &scrape.gauges {
            gauge(ours, name, help, *value as u64);
        }
        let build = Gauges(vec![(vec![("version", scrape.version.to_string())], 1)]);
        ours.register(
            "build_info",
            "Always 1, labeled with the server's version",
            build,
        );
        self.register_counters(ours);
        ours.register("log_sync_seconds", SYNC_HELP, self.sync_seconds.metric());
        register_ranges(ours.sub_registry_with_prefix("range"), &scrape.ranges);
        self.register_etcd(&mut registry, scrape, node);
        process::register(&mut registry);
        let mut text = String::new();
        encode_registry(&mut text, &registry).expect("every value can be encoded");
        to_prometheus_text(&text)
    }

    fn register_gauges(&self, registry: &mut Registry) {
        for (name, help, metric) in REPLICA_GAUGES {
            gauge(registry, name, help, metric(self).get());
        }
        #[rustfmt::skip]
        let gauges = [
            ("leader", "Node ID of the known leader, or 0", &self.leader),
            ("learner", "1 while the node is a learner", &self.learner),
            ("fenced", "1 if the node has stopped after a fatal error", &self.fenced),
            ("disk_low", "1 while the disk is full and the reserve is in use", &self.disk_low),
            ("peers_connected", "Peers with an open connection", &self.connected),
            ("members", "Number of voters and learners", &self.members),
            ("observers", "Number of /v1/observe subscribers", &self.observers),
        ];
        for (name, help, value) in gauges {
            gauge(registry, name, help, value.get());
        }
    }

    fn register_counters(&self, registry: &mut Registry) {
        for (name, help, metric) in REPLICA_COUNTERS {
            registry.register(name, help, metric(self).clone());
        }
        registry.register("log_writes", "WAL writes made durable", self.writes.clone());
        for (direction, counts) in [
            ("sent", &self.sent),
            ("received", &self.received),
            ("dropped", &self.dropped),
        ] {
            let series = KINDS.iter().zip(&counts.0);
            let series =
                series.map(|(kind, count)| (vec![("kind", kind.to_string())], count.get()));
            let name = format!("messages_{direction}");
            let help = format!("Peer messages {direction}");
            registry.register(name, help, Counts(series.collect()));
        }
        let series = self.http.counts().into_iter();
        let series = series.map(|(status, count)| (vec![("status", status.to_string())], count));
        let help = "HTTP requests by status";
        registry.register("http_requests", help, Counts(series.collect()));
        let series = raftwerk_net::rejections::counts();
        let series = series.map(|(limit, count)| (vec![("limit", limit.to_string())], count));
        let help = "Requests and connections that a limit rejected or cut off";
        registry.register("limit_rejections", help, Counts(series.collect()));
    }
}

/// Registers the metrics of the ranges, the Raft groups other than `main`. They have their own name
/// prefix, so that a query such as `raftwerk_term` matches only `main`.
fn register_ranges(registry: &mut Registry, ranges: &[RangeScrape]) {
    if ranges.is_empty() {
        return;
    }
    let label = |range: &RangeScrape| vec![("range", range.name.clone())];
    let leaders = ranges.iter().map(|range| (label(range), range.leader));
    let help = "Node ID of the range leader, or 0 if none has reported recently";
    registry.register("leader", help, Gauges(leaders.collect()));
    // Collects one metric from each range that has a replica on this node.
    let series = |value: &dyn Fn(&Metrics) -> u64| {
        let metric = |range: &RangeScrape| Some((label(range), value(range.replica.as_deref()?)));
        ranges.iter().filter_map(metric).collect()
    };
    for (name, help, metric) in REPLICA_GAUGES {
        registry.register(name, help, Gauges(series(&|metrics| metric(metrics).get())));
    }
    for (name, help, metric) in REPLICA_COUNTERS {
        registry.register(name, help, Counts(series(&|metrics| metric(metrics).get())));
    }
}

/// Registers a gauge. The library encodes no integer above `i64::MAX`, but ids may be that large.
pub(super) fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    match i64::try_from(value) {
        Ok(value) => registry.register(name, help, ConstGauge::new(value)),
        Err(_) => registry.register(name, help, ConstGauge::new(value as f64)),
    }
}

pub(super) type Labels = Vec<(&'static str, String)>;

/// The series of a counter with labels.
#[derive(Debug)]
pub(super) struct Counts(pub Vec<(Labels, u64)>);

impl EncodeMetric for Counts {
    fn encode(&self, mut encoder: MetricEncoder) -> std::fmt::Result {
        for (labels, count) in &self.0 {
            let mut series = encoder.encode_family(labels)?;
            series.encode_counter::<Labels, u64, u64>(count, None)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Counter
    }
}

/// The series of a gauge with labels.
#[derive(Debug)]
struct Gauges(Vec<(Labels, u64)>);

impl EncodeMetric for Gauges {
    fn encode(&self, mut encoder: MetricEncoder) -> std::fmt::Result {
        for (labels, value) in &self.0 {
            let value = i64::try_from(*value).unwrap_or(i64::MAX);
            encoder.encode_family(labels)?.encode_gauge(&value)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

/// Converts the library's OpenMetrics output to the older Prometheus format, which every scraper
/// reads. Two things change:
///
/// - In `# HELP` and `# TYPE` lines, the name of a counter gets its `_total` suffix.
/// - A bucket bound that follows another label gets six decimals, as in earlier releases:
///   `le="0.5"` becomes `le="0.500000"`. A different spelling would start a new series.
fn to_prometheus_text(open_metrics: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for line in open_metrics.lines() {
        let counter = line.strip_prefix("# TYPE ");
        if let Some(name) = counter.and_then(|rest| rest.strip_suffix(" counter")) {
            let total = format!("{name}_total");
            // The previous line is this counter's `# HELP`.
            let help = lines.pop().unwrap_or_default();
            lines.push(help.replacen(name, &total, 1));
            lines.push(format!("# TYPE {total} counter"));
        } else if let Some((start, rest)) = line.split_once(",le=\"")
            && let Some((bound, end)) = rest.split_once('"')
            && let Some(bound) = bound.parse().ok().filter(|bound: &f64| bound.is_finite())
        {
            // This is a finite bucket bound, so rewrite it with six decimals.
            lines.push(format!("{start},le=\"{bound:.6}\"{end}"));
        } else {
            lines.push(line.to_string());
        }
    }
    lines.join("\n") + "\n"
}
