//! Metrics under etcd's names, for its dashboards and alerts. A name that has no counterpart here is
//! left out. Single numbers have no labels, since scripts look for the exact line.

use super::Metrics;
use super::durations::{Durations, Histogram};
use super::labeled::Labeled;
use super::text::{Counts, Labels, SYNC_HELP, Scrape, gauge};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use raftwerk_kv::{CommandResult, OperationResult};
use raftwerk_net::grpc::Code;
use std::borrow::Cow;
use std::time::Duration;

/// Counts and times etcd API calls. A *path* names a gRPC method, such as `/etcdserverpb.KV/Put`.
#[derive(Debug, Default)]
pub struct CallCounts {
    /// Bytes of request messages, without framing.
    pub received_bytes: Counter,
    /// Bytes of response messages, without framing.
    pub sent_bytes: Counter,
    /// By path.
    started: Labeled<&'static str>,
    /// By code and path; no code means success.
    ended: Labeled<(Option<Code>, &'static str)>,
    /// By path.
    durations: Labeled<&'static str, Durations>,
}

impl CallCounts {
    /// Counts a call that has started.
    pub fn start(&self, path: &'static str) {
        self.started.count(path);
    }

    /// Counts a call that has ended.
    pub fn count(&self, path: &'static str, code: Option<Code>) {
        self.ended.count((code, path));
    }

    /// Records a call's latency.
    pub fn time(&self, path: &'static str, took: Duration) {
        self.durations.get_or_create(path).add(took);
    }

    fn register(&self, registry: &mut Registry) {
        let started = self.started.counts().into_iter();
        let started = Counts(started.map(|(path, count)| (labels(path), count)).collect());
        registry.register("grpc_server_started", "Started etcd API calls", started);
        let series = self
            .ended
            .counts()
            .into_iter()
            .map(|((code, path), count)| {
                let code = code.map_or("OK".to_string(), |code| format!("{code:?}"));
                ([vec![("grpc_code", code)], labels(path)].concat(), count)
            });
        let help = "Completed etcd API calls";
        registry.register("grpc_server_handled", help, Counts(series.collect()));
        let series = self.durations.all().into_iter();
        let series = series.map(|(path, durations)| durations.series(labels(path)));
        let help = "Latency of etcd key and lease calls";
        registry.register(
            "grpc_server_handling_seconds",
            help,
            Histogram(series.collect()),
        );
    }
}

/// The labels that gRPC servers give a method. `path` has the form `/package.Service/Method`.
fn labels(path: &str) -> Labels {
    let (service, method) = path[1..].split_once('/').unwrap_or_default();
    let rpc_type = match (service, method) {
        ("etcdserverpb.Watch", _) | (_, "LeaseKeepAlive") => "bidi_stream",
        (_, "Observe" | "RangeStream" | "Snapshot" | "Watch") => "server_stream",
        _ => "unary",
    };
    vec![
        ("grpc_method", method.to_string()),
        ("grpc_service", service.to_string()),
        ("grpc_type", rpc_type.to_string()),
    ]
}

impl Metrics {
    /// Counts the puts and deletes of an entry that created a revision.
    pub fn count_changes(&self, result: &CommandResult) {
        // The entry created a revision, so a compare-and-set has succeeded. It was a put if the key
        // exists afterwards (`current`), and otherwise a delete.
        let counter = match result {
            CommandResult::Put { .. }
            | CommandResult::Compared {
                current: Some(_), ..
            } => &self.puts,
            CommandResult::Deleted { .. } | CommandResult::Compared { .. } => &self.deletes,
            CommandResult::Transaction { results, .. } => return self.count_operations(results),
            _ => return,
        };
        counter.inc();
    }

    fn count_operations(&self, results: &[OperationResult]) {
        for result in results {
            match result {
                OperationResult::Put { .. } => _ = self.puts.inc(),
                OperationResult::Deleted { count: 1.., .. } => _ = self.deletes.inc(),
                OperationResult::Transaction { results, .. } => self.count_operations(results),
                OperationResult::Deleted { .. } | OperationResult::Range { .. } => {}
            }
        }
    }

    /// Registers the etcd-compatible metrics. `node` is the label that Raftwerk's own metrics
    /// carry.
    pub(super) fn register_etcd(
        &self,
        registry: &mut Registry,
        scrape: &Scrape,
        node: (Cow<'static, str>, Cow<'static, str>),
    ) {
        self.calls.register(registry);
        let etcd = registry.sub_registry_with_prefix("etcd");
        // The `role` gauge is 3 for a leader. The `leader` gauge is 0 if no leader is known.
        let is_leader = self.role.get() == 3;
        let has_leader = self.leader.get() != 0;
        let pending = self.last.get().saturating_sub(self.commit.get());
        #[rustfmt::skip]
        let gauges = [
            ("server_has_leader", "1 if a leader is known", has_leader.into()),
            ("server_is_leader", "1 if this node is the leader", is_leader.into()),
            ("server_is_learner", "1 if this node is a learner", self.learner.get()),
            ("server_proposals_committed_total", "Commit index", self.commit.get()),
            ("server_proposals_applied_total", "Applied index", self.applied.get()),
            ("server_proposals_pending", "Uncommitted log entries", pending),
            ("mvcc_db_total_size_in_bytes", "Store size, including history", self.bytes.get()),
            ("mvcc_db_total_size_in_use_in_bytes", "Store size, including history", self.bytes.get()),
            ("debugging_mvcc_keys_total", "Number of keys", self.keys.get()),
            ("debugging_mvcc_current_revision", "Current store revision", self.revision.get()),
            ("debugging_mvcc_compact_revision", "Revision of the last compaction", self.compacted.get()),
            ("debugging_mvcc_watcher_total", "Open watches", self.watches.get()),
        ];
        for (name, help, value) in gauges {
            gauge(etcd, name, help, value);
        }
        for (name, help, counter) in [
            (
                "server_leader_changes_seen",
                "Leader changes observed",
                &self.leader_changes,
            ),
            (
                "server_proposals_failed",
                "Proposals rejected",
                &self.failed_proposals,
            ),
            ("mvcc_put", "Puts applied", &self.puts),
            ("mvcc_delete", "Deletes that removed keys", &self.deletes),
            (
                "network_client_grpc_received_bytes",
                "Size of etcd API requests",
                &self.calls.received_bytes,
            ),
            (
                "network_client_grpc_sent_bytes",
                "Size of etcd API responses",
                &self.calls.sent_bytes,
            ),
            (
                "network_peer_received_bytes",
                "Size of Raft messages and snapshots received from peers",
                &self.peer_received_bytes,
            ),
            (
                "network_peer_sent_bytes",
                "Size of Raft messages and snapshots sent to peers",
                &self.peer_sent_bytes,
            ),
        ] {
            etcd.register(name, help, counter.clone());
        }
        let dropped = ConstCounter::new(self.dropped.0.iter().map(Counter::get).sum::<u64>());
        etcd.register(
            "network_peer_sent_failures",
            "Peer messages dropped",
            dropped,
        );
        let name = "network_peer_round_trip_time_seconds";
        let help = "Round-trip time to peers";
        etcd.register(name, help, self.round_trips.metric());
        let name = "server_quota_backend_bytes";
        let help = "Storage quota. Infinite without --quota-bytes";
        match scrape.quota {
            Some(quota) => gauge(etcd, name, help, quota),
            // etcd's dashboard divides the store's size by this value.
            None => etcd.register(name, help, ConstGauge::new(f64::INFINITY)),
        }
        let full = scrape.etcd_version;
        let (major_minor, _patch) = full.rsplit_once('.').unwrap_or_default();
        for (name, version) in [("server_version", full), ("cluster_version", major_minor)] {
            let labeled = etcd.sub_registry_with_label((name.into(), version.to_string().into()));
            gauge(labeled, name, "etcd version reported to clients", 1);
        }
        let name = "disk_wal_fsync_duration_seconds";
        let syncs = &self.sync_seconds;
        etcd.sub_registry_with_label(node)
            .register(name, SYNC_HELP, syncs.metric());
    }
}
