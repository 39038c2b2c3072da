//! Health problems appear in every report, and the remedies that they suggest work.

use crate::common::Cluster;

const SINGLE_NODE: &str = "--listen @1 --initial-cluster 1=@1";
const CHECK: &str = "status --check --endpoint @1";
const SUCCESS: &str = "status: 0";

/// Asserts that a problem appears in `status`, the console's data, the metrics and the log.
fn assert_reported(cluster: &Cluster, kind: &str, severity: &str, text: &str) {
    cluster.expect_cli(CHECK, text);
    cluster.expect_cli(
        CHECK,
        if severity == "warning" {
            SUCCESS
        } else {
            "status: 1"
        },
    );
    cluster.expect_cli("status --json --endpoint @1", kind);
    cluster.expect_curl("@1/v1/figures", kind);
    cluster.expect_curl(
        "@1/metrics",
        &format!("problems_{severity}{{node=\"1\"}} 1"),
    );
    cluster.expect_log(1, text);
}

/// Raises an etcd alarm on behalf of the member `node`.
fn raise_alarm_for_node(cluster: &Cluster, alarm: &str, node: u64) {
    let body = format!(r#"{{"action":"ACTIVATE","alarm":"{alarm}","memberID":{node}}}"#);
    cluster.expect_curl(&format!("-d {body} @1/v3/maintenance/alarm"), "200 OK");
}

#[test]
fn a_full_store_is_reported_and_recovers_without_etcdctl() {
    for range in ["main", "zoo"] {
        let cluster = Cluster::reserve_addresses(4);
        let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} --quota-bytes 100000"));
        let run =
            |line: &str, expected| cluster.expect_cli(&format!("{line} --endpoint @1"), expected);
        if range != "main" {
            cluster.expect_change("range add zoo z.. --endpoint @1", SUCCESS);
        }
        let put = |key| format!("put {key} {} --timeout 1", "x".repeat(60_000));
        // The second value exceeds the quota. Its error names the remedy, which the test then
        // follows.
        run(&put("z1"), SUCCESS);
        run(&put("z2"), "raftwerk compact");
        if range == "main" {
            assert_reported(&cluster, "alarm_nospace", "critical", "NOSPACE");
            run("alarm list", "1\tNOSPACE");
        } else {
            assert_reported(&cluster, "quota_exceeded", "critical", "zoo has reached");
            run("put flag on", SUCCESS);
        }
        cluster.expect_curl("@1/readyz", "200 OK");
        run("del z1", SUCCESS);
        run("compact 999999", "status: 1");
        for _repeated in 0..2 {
            run(&format!("compact --range {range}"), "compacted to");
        }
        if range == "main" {
            run("alarm disarm", SUCCESS);
        }
        run(&put("z2"), SUCCESS);
        cluster.expect_cli(CHECK, SUCCESS);
        cluster.expect_log(1, "resolved: ");
    }
}

#[test]
fn corruption_and_unfinished_restores_are_critical() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    raise_alarm_for_node(&cluster, "CORRUPT", 1);
    assert_reported(&cluster, "alarm_corrupt", "critical", "CORRUPT");
    cluster.expect_curl("@1/readyz", "503 Service");
    raise_alarm_for_node(&cluster, "NOSPACE", 1);
    cluster.expect_cli(
        "alarm disarm --endpoint @1",
        "1\tNOSPACE\nCORRUPT is still active",
    );
    cluster.expect_cli("alarm list --endpoint @1", "1\tCORRUPT");
    cluster.expect_cli("alarm disarm corrupt --endpoint @1", SUCCESS);
    cluster.expect_curl("-X POST @1/v1/restore?do=begin&id=1", "204 No");
    assert_reported(
        &cluster,
        "restore_unfinished",
        "critical",
        "unfinished restore",
    );
    cluster.expect_change("restore --abort --endpoint @1", SUCCESS);
    cluster.expect_cli(CHECK, SUCCESS);
}

#[test]
fn a_failing_backup_is_a_warning_until_one_succeeds() {
    let cluster = Cluster::reserve_addresses(4);
    // A file takes the place of the directory, which the node would create at its first attempt.
    std::fs::write(cluster.directory().join("saved"), "").unwrap();
    let _node = cluster.launch_node(
        1,
        &format!("{SINGLE_NODE} --backup-dir saved --backup-interval 1"),
    );
    cluster.expect_cli("put a 1 --endpoint @1", SUCCESS);
    assert_reported(&cluster, "backup_failing", "warning", "File exists");
    std::fs::remove_file(cluster.directory().join("saved")).unwrap();
    cluster.expect_cli("status --json --endpoint @1", r#""problems": []"#);
}

#[test]
fn an_invalid_dns_record_is_a_warning_until_it_is_corrected() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, &format!("{SINGLE_NODE} --dns 127.0.0.1:0"));
    let put = |port| format!(r#"put /skydns/test/db {{"host":"a","port":{port}}} --endpoint @1"#);
    cluster.expect_cli(&put(r#""5432""#), SUCCESS);
    assert_reported(&cluster, "dns_record_invalid", "warning", "/skydns/test/db");
    cluster.expect_cli(&put("5432"), SUCCESS);
    cluster.expect_cli("status --json --endpoint @1", r#""problems": []"#);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn memory_monitor_recovers_and_warns_before_limit() {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
    let cluster = Cluster::start(1, &["--memory-bytes=144MiB"]);
    cluster.leader().await;
    let pid = Pid::from_raw(cluster.pid(1).cast_signed());
    // Without free file descriptors, the node cannot read its own memory usage.
    let no_files = Rlimit {
        current: Some(3),
        ..getrlimit(Resource::Nofile)
    };
    let normal = prlimit(pid, Resource::Nofile, no_files).unwrap();
    cluster.expect_log(1, "memory limit is not enforced");
    prlimit(pid, Resource::Nofile, normal).unwrap();
    // Fill the node to just over the warning threshold, 70% of its limit.
    for key in 0.. {
        if cluster.memory(1) > (144 << 20) / 100 * 72 {
            break;
        }
        cluster
            .put_with_retry(1, &key.to_string(), &"v".repeat(200_000))
            .await;
    }
    assert_reported(
        &cluster,
        "memory_high",
        "warning",
        "over 70% of its 144 MiB",
    );
}

#[test]
fn nospace_alarm_is_cleared_when_member_is_removed() {
    let cluster = Cluster::reserve_addresses(4);
    let _node = cluster.launch_node(1, SINGLE_NODE);
    raise_alarm_for_node(&cluster, "NOSPACE", 2);
    cluster.expect_change("member add 2 @2 --endpoint @1", SUCCESS);
    cluster.expect_cli("alarm list --endpoint @1", "2\tNOSPACE");
    cluster.expect_change("member remove 2 --endpoint @1", SUCCESS);
    cluster.expect_cli("put a 1 --endpoint @1", SUCCESS);
}
