//! Tests the metrics output, and the alerts and dashboard that use it.

use super::*;
use raftwerk_kv::{CommandResult, OperationResult};

fn render(metrics: &Metrics) -> String {
    let range = |name: &str, replica| RangeScrape {
        name: name.to_string(),
        leader: 2,
        replica,
    };
    metrics.render(&Scrape {
        node: 7,
        version: "0.5.0+1a2b3c4d",
        etcd_version: "3.4.23",
        quota: Some(900),
        gauges: vec![
            ("certificates_expiring", "Files", 0),
            ("certificate_seconds_left", "Time", 9),
            ("backup_age_seconds", "Age", 0),
            ("alarms", "Alarms", 0),
            ("memory_full", "Full", 0),
            ("memory_limit_bytes", "Limit", 0),
            ("problems_critical", "Problems", 0),
            ("problems_degraded", "Problems", 0),
            ("problems_warning", "Problems", 0),
            ("certificate_rejected", "Problems", 0),
            ("disk_stalled", "Problems", 0),
            ("dns_record_invalid", "Problems", 0),
            ("memory_high", "Problems", 0),
            ("replica_diverged", "Problems", 0),
            ("task_failed", "Problems", 0),
        ],
        ranges: vec![
            range("here", Some(Default::default())),
            range("there", None),
        ],
    })
}

#[test]
fn renders_prometheus_text_format() {
    let metrics = Metrics::default();
    metrics.record_sync(Duration::from_micros(300), 4);
    metrics.record_sync(Duration::from_secs(9), 1);
    for status in [503, 200, 200] {
        metrics.record_response(status);
    }
    metrics.calls.count("/etcdserverpb.KV/Put", None);
    metrics.sent.count(&Body::ReadIndex { request: 1 });
    let text = render(&metrics);
    for line in [
        "# HELP raftwerk_reads_total Reads served.",
        "# TYPE raftwerk_reads_total counter",
        "# TYPE etcd_server_proposals_applied_total gauge",
        "raftwerk_http_requests_total{node=\"7\",status=\"200\"} 2",
        "etcd_disk_wal_fsync_duration_seconds_bucket{node=\"7\",le=\"1.000000\"} 1",
        "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Put\",\
         grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
        "raftwerk_term{node=\"7\"} 0",
        "raftwerk_range_term{node=\"7\",range=\"here\"} 0",
        "raftwerk_range_reads_total{node=\"7\",range=\"here\"} 0",
        "raftwerk_range_leader{node=\"7\",range=\"there\"} 2",
        "raftwerk_log_writes_total{node=\"7\"} 5",
        "raftwerk_log_sync_seconds_bucket{node=\"7\",le=\"0.000250\"} 0",
        "raftwerk_log_sync_seconds_bucket{node=\"7\",le=\"0.000500\"} 1",
        "raftwerk_log_sync_seconds_bucket{node=\"7\",le=\"+Inf\"} 2",
        "raftwerk_log_sync_seconds_sum{node=\"7\"} 9.0003",
        "raftwerk_messages_sent_total{node=\"7\",kind=\"ReadIndex\"} 1",
        "raftwerk_http_requests_total{node=\"7\",status=\"503\"} 1",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} in\n{text}");
    }
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (name, value) = line.rsplit_once(' ').expect("a name and a value");
        assert!(
            !name.contains(' ') && value.parse::<f64>().is_ok(),
            "{line}"
        );
    }
}

#[test]
fn etcd_metrics_have_no_node_label() {
    let metrics = Metrics::default();
    metrics.leader_changes.inc_by(2);
    // The leader has the largest possible node ID, which does not fit the library's `i64` gauges.
    metrics.leader.set(u64::MAX);
    let revision = 2;
    let succeeded = true;
    let put = OperationResult::Put {
        revision,
        previous: None,
    };
    let results = vec![
        put.clone(),
        OperationResult::Deleted {
            revision,
            count: 5,
            previous: Vec::new(),
        },
    ];
    // The transaction has a put, and a nested transaction with another put and a delete. That
    // delete counts once, although it removes five keys.
    let results = vec![put, OperationResult::Transaction { succeeded, results }];
    metrics.count_changes(&CommandResult::Transaction {
        succeeded,
        revision,
        results,
    });
    let text = render(&metrics);
    for line in [
        "etcd_mvcc_put_total 2",
        "etcd_mvcc_delete_total 1",
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 0",
        "etcd_server_leader_changes_seen_total 2",
        "etcd_server_quota_backend_bytes 900",
        "etcd_server_version{server_version=\"3.4.23\"} 1",
        "etcd_cluster_version{cluster_version=\"3.4\"} 1",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} in\n{text}");
    }
}

/// etcd's standard Prometheus alerts (its "mixin") read these series. The histograms need bucket
/// bounds on both sides of each alert's threshold.
#[test]
fn exports_series_used_by_etcd_alerts() {
    let metrics = Metrics::default();
    let took = Duration::from_millis(200);
    metrics.record_sync(Duration::from_secs(2), 1);
    metrics.round_trips.add(took);
    metrics.calls.time("/etcdserverpb.KV/Put", took);
    metrics.dropped.count(&Body::ReadIndex { request: 1 });
    let text = render(&metrics);
    for line in [
        "etcd_disk_wal_fsync_duration_seconds_bucket{node=\"7\",le=\"0.500000\"} 0",
        "etcd_disk_wal_fsync_duration_seconds_bucket{node=\"7\",le=\"2.500000\"} 1",
        "etcd_network_peer_round_trip_time_seconds_bucket{le=\"0.1\"} 0",
        "etcd_network_peer_round_trip_time_seconds_bucket{le=\"0.25\"} 1",
        "etcd_network_peer_sent_failures_total 1",
        "etcd_server_proposals_failed_total 0",
        "grpc_server_handling_seconds_bucket{le=\"0.25\",grpc_method=\"Put\",\
         grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} in\n{text}");
    }
    let has_memory = text.contains("\nprocess_resident_memory_bytes ");
    assert_eq!(has_memory, cfg!(target_os = "linux"));
}

#[test]
fn quota_gauge_is_infinite_without_a_quota() {
    let text = Metrics::default().render(&Scrape {
        node: 7,
        version: "0.5.0",
        etcd_version: "3.4.23",
        quota: None,
        gauges: Vec::new(),
        ranges: Vec::new(),
    });
    let line = "\netcd_server_quota_backend_bytes inf\n";
    assert!(text.contains(line), "{text}");
}

#[test]
fn exports_build_traffic_and_process_metrics() {
    let metrics = Metrics::default();
    metrics.calls.received_bytes.inc_by(1);
    metrics.calls.sent_bytes.inc_by(2);
    metrics.peer_received_bytes.inc_by(3);
    metrics.peer_sent_bytes.inc_by(4);
    let text = render(&metrics);
    for line in [
        "raftwerk_build_info{node=\"7\",version=\"0.5.0+1a2b3c4d\"} 1",
        "etcd_network_client_grpc_received_bytes_total 1",
        "etcd_network_client_grpc_sent_bytes_total 2",
        "etcd_network_peer_received_bytes_total 3",
        "etcd_network_peer_sent_bytes_total 4",
        "# TYPE process_cpu_seconds_total counter",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} in\n{text}");
    }
    for name in ["open_fds", "start_time_seconds", "virtual_memory_bytes"] {
        let is_exported = text.contains(&format!("\nprocess_{name} "));
        assert_eq!(is_exported, cfg!(target_os = "linux"), "{name}");
    }
}

#[test]
fn alerts_and_dashboard_use_existing_metrics() {
    let metrics = Metrics::default();
    metrics.record_response(200);
    let text = render(&metrics);
    let known: Vec<&str> = text
        .lines()
        .filter_map(|line| line.split(['{', ' ']).next())
        .collect();
    let dashboard = include_str!("../../../../docs/monitoring/grafana.json");
    serde_json::from_str::<serde_json::Value>(dashboard).unwrap();
    for file in [
        include_str!("../../../../docs/monitoring/alerts.yml"),
        dashboard,
    ] {
        let words = file.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let names = words.filter(|word| word.starts_with("raftwerk_") || word.starts_with("etcd_"));
        assert!(names.clone().count() > 10);
        for name in names {
            assert!(known.contains(&name), "there is no metric {name}");
        }
    }
}

#[test]
fn dashboard_panels_cover_ranges_unless_they_name_main() {
    let text = render(&Metrics::default());
    let dashboard = include_str!("../../../../docs/monitoring/grafana.json");
    let dashboard: serde_json::Value = serde_json::from_str(dashboard).unwrap();
    let counterparts = text.lines().filter_map(|line| {
        let (name, _) = line.strip_prefix("raftwerk_range_")?.split_once('{')?;
        Some(name)
    });
    assert!(counterparts.clone().count() > 10);
    for panel in dashboard["panels"].as_array().unwrap() {
        let title = panel["title"].as_str().unwrap();
        let queries = panel["targets"].to_string();
        for name in counterparts.clone().filter(|_| !title.contains("main")) {
            assert_eq!(
                queries.contains(&format!("raftwerk_{name}{{")),
                queries.contains(&format!("raftwerk_range_{name}{{")),
                "{title}: {name}"
            );
        }
    }
}
