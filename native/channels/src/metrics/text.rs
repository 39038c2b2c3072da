//! The metric names and text format of `GET /metrics`.

use super::{Gauge, KINDS, Metrics};
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::sync::Arc;

pub(super) const SYNCS: &str = "Latency of writing and fsyncing one WAL batch";

/// What only the server knows when it is asked for its metrics.
pub struct Scrape<'a> {
    /// The id of the node.
    pub node: u64,
    /// The version of etcd that it reports.
    pub etcd_version: &'a str,
    /// `--quota-bytes`.
    pub quota: Option<u64>,
    /// Name, help and value of the gauges that are only worked out now.
    pub gauges: Vec<(&'static str, &'static str, usize)>,
    /// All ranges of the cluster.
    pub ranges: Vec<RangeScrape>,
}

/// What it knows about one range.
pub struct RangeScrape {
    /// Its name.
    pub name: String,
    /// The node that leads it; 0 if none was heard lately.
    pub leader: u64,
    /// The numbers of its replica on this node.
    pub replica: Option<Arc<Metrics>>,
}

/// Name and help of a number, and where a replica has it.
type OfReplica<T> = (&'static str, &'static str, fn(&Metrics) -> &T);

#[rustfmt::skip]
const GAUGES_OF_A_REPLICA: [OfReplica<Gauge>; 15] = [
    ("term", "Current Raft term", |all| &all.term),
    ("role", "Raft role: 0 follower, 1 pre-candidate, 2 candidate, 3 leader", |all| &all.role),
    ("log_last_index", "Index of the last log entry", |all| &all.last),
    ("log_durable_index", "Index of the last fsynced log entry", |all| &all.durable),
    ("commit_index", "Commit index", |all| &all.commit),
    ("applied_index", "Applied index", |all| &all.applied),
    ("store_revision", "Current store revision", |all| &all.revision),
    ("store_compacted_revision", "Oldest readable revision, or 0 before the first compaction", |all| &all.compacted),
    ("store_history_bytes", "Estimated memory used by MVCC history", |all| &all.history_bytes),
    ("store_keys", "Number of keys", |all| &all.keys),
    ("store_bytes", "Size of keys and values, including history", |all| &all.bytes),
    ("open_requests", "Requests waiting for Raft", |all| &all.open),
    ("suspect", "1 while the node is recovering lost log entries", |all| &all.suspect),
    ("watches", "Number of open watches", |all| &all.watches),
    ("snapshot_index", "Last log index in the newest snapshot, or 0", |all| &all.snapshot),
];

/// Each name gets the ending `_total`.
#[rustfmt::skip]
const COUNTERS_OF_A_REPLICA: [OfReplica<Counter>; 12] = [
    ("leader_changes", "Leader changes observed", |all| &all.leaders),
    ("proposals", "Proposals accepted into the log", |all| &all.proposals),
    ("refused", "Proposals and reads rejected", |all| &all.refused),
    ("damaged", "AppendEntries and writes rejected for a checksum mismatch", |all| &all.damaged),
    ("reads", "Reads served", |all| &all.reads),
    ("elections", "Elections and PreVote rounds started", |all| &all.elections),
    ("forwarded", "Requests forwarded to the leader", |all| &all.forwarded),
    ("snapshots_taken", "Snapshots written", |all| &all.taken),
    ("snapshots_failed", "Snapshots that could not be written", |all| &all.not_taken),
    ("snapshots_installed", "Snapshots installed from a leader", |all| &all.installed),
    ("compactions_forced", "Early compactions due to memory pressure", |all| &all.forced_compactions),
    ("comparisons", "Replica comparisons completed as the leader", |all| &all.comparisons),
];

impl Metrics {
    /// The text, in version 0.0.4 of the format of Prometheus.
    #[must_use]
    pub fn render(&self, scrape: &Scrape) -> String {
        let mut registry = Registry::default();
        let node = ("node".into(), scrape.node.to_string().into());
        let ours = registry.sub_registry_with_prefix("raftwerk");
        let ours = ours.sub_registry_with_label(node.clone());
        self.register_gauges(ours);
        for (name, help, value) in &scrape.gauges {
            gauge(ours, name, help, *value as u64);
        }
        self.register_counters(ours);
        ours.register("log_sync_seconds", SYNCS, self.sync_seconds.metric());
        register_ranges(ours.sub_registry_with_prefix("range"), &scrape.ranges);
        self.register_etcd(&mut registry, scrape, node);
        let mut text = String::new();
        encode_registry(&mut text, &registry).expect("every value can be encoded");
        classic(&text)
    }

    fn register_gauges(&self, registry: &mut Registry) {
        for (name, help, of) in GAUGES_OF_A_REPLICA {
            gauge(registry, name, help, of(self).get());
        }
        #[rustfmt::skip]
        let gauges = [
            ("leader", "Node ID of the known leader, or 0", &self.leader),
            ("learner", "1 while the node is a learner", &self.learner),
            ("fenced", "1 if the node has stopped after a fatal error", &self.fenced),
            ("disk_low", "1 while the disk is full and the reserve is in use", &self.low),
            ("peers_connected", "Peers with an open connection", &self.connected),
            ("members", "Number of voters and learners", &self.members),
            ("observers", "Number of /v1/observe subscribers", &self.observers),
        ];
        for (name, help, value) in gauges {
            gauge(registry, name, help, value.get());
        }
    }

    fn register_counters(&self, registry: &mut Registry) {
        for (name, help, of) in COUNTERS_OF_A_REPLICA {
            registry.register(name, help, of(self).clone());
        }
        registry.register("log_writes", "WAL writes made durable", self.writes.clone());
        for (fate, counts) in [
            ("sent", &self.sent),
            ("received", &self.received),
            ("dropped", &self.dropped),
        ] {
            let series = KINDS.iter().zip(&counts.0);
            let series =
                series.map(|(kind, count)| (vec![("kind", kind.to_string())], count.get()));
            let (name, help) = (format!("messages_{fate}"), format!("Peer messages {fate}"));
            registry.register(name, help, Counts(series.collect()));
        }
        let series = self.http.counts().into_iter();
        let series = series.map(|(status, count)| (vec![("status", status.to_string())], count));
        let help = "HTTP requests by status";
        registry.register("http_requests", help, Counts(series.collect()));
    }
}

/// The ranges have names of their own, so that a query for `main` does not begin to match them.
fn register_ranges(registry: &mut Registry, ranges: &[RangeScrape]) {
    if ranges.is_empty() {
        return;
    }
    let label = |range: &RangeScrape| vec![("range", range.name.clone())];
    let leaders = ranges.iter().map(|range| (label(range), range.leader));
    let help = "Node ID of the range leader, or 0 if none has reported recently";
    registry.register("leader", help, Gauges(leaders.collect()));
    let series = |value: &dyn Fn(&Metrics) -> u64| {
        let of = |range: &RangeScrape| Some((label(range), value(range.replica.as_deref()?)));
        ranges.iter().filter_map(of).collect()
    };
    for (name, help, of) in GAUGES_OF_A_REPLICA {
        registry.register(name, help, Gauges(series(&|all| of(all).get())));
    }
    for (name, help, of) in COUNTERS_OF_A_REPLICA {
        registry.register(name, help, Counts(series(&|all| of(all).get())));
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

/// Turns the OpenMetrics of the library into the older format, which every scraper reads: there the
/// comments name a counter with its `_total`. Bounds of buckets get six decimals, as in all
/// releases, since they are labels: another spelling would be another series.
fn classic(open_metrics: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for line in open_metrics.lines() {
        let counter = line.strip_prefix("# TYPE ");
        if let Some(name) = counter.and_then(|rest| rest.strip_suffix(" counter")) {
            let total = format!("{name}_total");
            let help = lines.pop().unwrap_or_default();
            lines.push(help.replacen(name, &total, 1));
            lines.push(format!("# TYPE {total} counter"));
        } else if let Some((start, rest)) = line.split_once(",le=\"")
            && let Some((bound, end)) = rest.split_once('"')
            && let Some(bound) = bound.parse().ok().filter(|bound: &f64| bound.is_finite())
        {
            lines.push(format!("{start},le=\"{bound:.6}\"{end}"));
        } else {
            lines.push(line.to_string());
        }
    }
    lines.join("\n") + "\n"
}
