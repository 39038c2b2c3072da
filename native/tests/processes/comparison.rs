//! Leaders compare their replicas: a flipped bit is reported, and migrations under load are not.

use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Cluster, TIMEOUT, Writers, wait_for};
use raftwerk_wire::ids::NodeId;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use tokio::time::timeout;

/// The value of the `role` metric for a leader.
const LEADER: u64 = 3;

/// Flips a bit in every copy of `value` on a node's heap, as faulty RAM would in one.
fn corrupt_memory(cluster: &Cluster, id: u64, value: &str) {
    let process = format!("/proc/{}", cluster.pid(id));
    let mut options = File::options();
    options.read(true).write(true);
    let memory = options.open(format!("{process}/mem")).unwrap();
    let maps = std::fs::read_to_string(format!("{process}/maps")).unwrap();
    let pagemap = File::open(format!("{process}/pagemap")).unwrap();
    let mut page = vec![0; page_size()];
    let size = page.len() as u64;
    let mut flipped = 0;
    for region in maps.lines().filter(|line| line.contains(" rw-p ")) {
        let (start, rest) = region.split_once('-').unwrap();
        let bounds = [start, rest.split(' ').next().unwrap()];
        let [start, end] = bounds.map(|bound| u64::from_str_radix(bound, 16).unwrap());
        // The page map has one 8-byte entry per page.
        let mut entries = vec![0; ((end - start) / size * 8) as usize];
        pagemap
            .read_exact_at(&mut entries, start / size * 8)
            .unwrap();
        for (offset, entry) in (start..end).step_by(page.len()).zip(entries.chunks(8)) {
            // Allocators reserve far more than they touch. The entry's top two bits say whether the
            // page is present or swapped.
            let is_untouched = entry[7] >> 6 == 0;
            if is_untouched || memory.read_exact_at(&mut page, offset).is_err() {
                continue;
            }
            // Searching text is much faster than searching bytes in an unoptimized build.
            if !String::from_utf8_lossy(&page).contains(value) {
                continue;
            }
            let windows = (offset..).zip(page.windows(value.len()));
            for (address, found) in windows.filter(|(_, found)| *found == value.as_bytes()) {
                memory.write_all_at(&[found[0] ^ 1], address).unwrap();
                flipped += 1;
            }
        }
    }
    assert!(flipped > 0);
}

fn page_size() -> usize {
    let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
    let (_, rest) = maps.split_once("KernelPageSize:").unwrap();
    let kibibytes = rest.split_whitespace().next().unwrap();
    kibibytes.parse::<usize>().unwrap() << 10
}

async fn diverged(cluster: &Cluster, id: u64) -> Vec<String> {
    let problems = cluster.status(id).await.problems.into_iter();
    let diverged = problems.filter(|problem| problem.kind == "replica_diverged");
    diverged.map(|problem| problem.message).collect()
}

/// The nodes periodically compare the replicas of each Raft group to detect divergence. Returns the
/// total number of completed comparisons for `main` and for the range `zoo`.
async fn comparisons(cluster: &Cluster) -> [u64; 2] {
    let mut counts = [0; 2];
    for id in cluster.ids() {
        let of_range = cluster.range_metric(id, "zoo", "comparisons_total").await;
        counts[0] += cluster.metric(id, "comparisons_total").await;
        counts[1] += of_range.unwrap_or(0);
    }
    counts
}

/// The node rejects reads of its replica of `main`, and serves `zoo` from another replica.
fn expect_no_wrong_data(cluster: &Cluster, node: u64, value: &str) {
    let expect =
        |request: &str, text: &str| cluster.expect_curl(&format!("@{node}{request}"), text);
    for mode in ["follower", "quorum", "stale"] {
        for route in [
            "kv/KEY?",
            "kv?prefix=KEY&",
            "versions?key=KEY&",
            "browse?prefix=KEY&",
            "backup?prefix=KEY&",
        ] {
            let request = format!("/v1/{route}read={mode}");
            expect(&request.replace("KEY", "apple"), "serves no data");
            expect(&request.replace("KEY", "zebra"), value);
        }
    }
    for request in [
        "/v1/watch?key=apple",
        "/v1/access",
        "/v1/backup?read=stale&uncommitted=true -H raftwerk-range:zoo",
        r#"/v3/kv/range -d {"key":"YXBwbGU="}"#,
        "/ranges/main/v3/maintenance/snapshot -d {}",
    ] {
        expect(request, "serves no data");
    }
    // Clients do not retry gRPC's `DataLoss`.
    expect("/ranges/main/v3/maintenance/snapshot -d {}", r#"code":15"#);
    expect("/v1/kv/apple", value);
    expect("/v3/maintenance/alarm -d {}", "CORRUPT");
    expect("/ranges/zoo/v3/maintenance/status -d {}", "CORRUPT");
    expect("/v3/maintenance/hashkv -d {}", "200 OK");
}

/// One follower's memory is corrupted in two Raft groups. Every node must report that, until a
/// restart rebuilds the follower's state from its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_is_critical_until_the_replica_agrees_again() {
    let mut cluster = Cluster::start(3, &[]);
    let leader = cluster.leader().await;
    cluster.expect_change("range add zoo z.. --endpoint @1", "status: 0");
    cluster.expect_cli("status --check --endpoint @1", "status: 0");
    let victim = leader % 3 + 1;
    let pattern = "a value that only this test writes";
    for key in ["apple", "zebra"] {
        // The search in memory misses a copy that crosses a page boundary, so write two.
        cluster
            .put_with_retry(leader, key, &pattern.repeat(2))
            .await;
        let path = format!("/v1/kv/{key}?read=follower");
        assert_eq!(cluster.client(victim).get(&path).await.status, 200);
    }
    let mut watches = Vec::new();
    for (group, key) in [("main", "apple"), ("zoo", "zebra")] {
        let client = cluster
            .client(victim)
            .with_headers(&[("raftwerk-range", group)]);
        let request = watch_key_request(key);
        let mut watch = client.grpc("etcdserverpb.Watch/Watch", request).await;
        assert!(!response::<pb::WatchResponse>(&mut watch).await.canceled);
        watches.push((client, watch));
    }
    corrupt_memory(&cluster, victim, pattern);
    let writers = Writers::with_pause(&cluster, Duration::from_millis(25));
    for id in cluster.ids() {
        wait_for("both groups are reported as diverged", async || {
            diverged(&cluster, id).await.len() == 2
        })
        .await;
        let expected = ["main", "zoo"].map(|name| {
            format!(
                "the replica of {name} on node {victim} differs from the majority, so its data \
                 is wrong"
            )
        });
        assert_eq!(diverged(&cluster, id).await, expected);
    }
    writers.wait_for_writes(10).await;
    cluster.expect_cli("status --check --endpoint @1", "CRITICAL: node");
    cluster.expect_cli("status --check --endpoint @1", "status: 1");
    cluster.expect_curl("@1/metrics", "replica_diverged{node=\"1\"} 2");
    cluster.expect_curl(&format!("@{victim}/readyz"), "differs from the majority");
    cluster.expect_curl(&format!("@{victim}/health"), r#""health":"false""#);
    cluster.expect_curl(&format!("@{victim}/health?serializable=true"), "200 OK");
    cluster.expect_curl(&format!("@{leader}/readyz"), "200 OK");
    for (_client, mut watch) in watches {
        let end = timeout(TIMEOUT, watch.next()).await.unwrap();
        assert!(format!("{end:?}").contains("serves no data"), "{end:?}");
    }
    expect_no_wrong_data(&cluster, victim, &pattern.repeat(2));

    // No snapshot was taken, so the log on its disk is intact.
    cluster.kill(victim);
    assert_eq!(diverged(&cluster, leader).await.len(), 2);
    cluster.restart(victim);
    cluster.expect_cli("status --check --endpoint @1", "status: 0");
    writers.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migrations_and_snapshots_raise_no_alarm() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries=50", "--snapshot-keep=5"]);
    let leader = cluster.leader().await;
    cluster.expect_change("range add zoo z.. --endpoint @1", "status: 0");
    let restarted = leader % 3 + 1;
    let migrate = async |cluster: &Cluster| {
        for key in ["apple", "zebra", "zulu"] {
            cluster.put_with_retry(leader, key, "1").await;
        }
        for change in ["split zoo zm --new top", "merge top zoo"] {
            let line = format!("range {change} --endpoint @{leader}");
            cluster.expect_change(&line, "status: 0");
        }
    };
    migrate(&cluster).await;
    cluster.kill(restarted);
    for key in ["apple", "zebra"].repeat(60) {
        cluster.put_with_retry(leader, key, "2").await;
    }
    cluster.restart(restarted);
    cluster.expect_cli("status --check --endpoint @1", "status: 0");
    let before = comparisons(&cluster).await;
    wait_for("both groups are compared", async || {
        migrate(&cluster).await;
        let now = comparisons(&cluster).await;
        now[0] > before[0] && now[1] > before[1]
    })
    .await;
    for id in cluster.ids() {
        assert_eq!(diverged(&cluster, id).await, Vec::<String>::new());
        assert!(!cluster.log(id).contains("differs from"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_node_stops_leading_and_writing_backups() {
    let backups = tempfile::tempdir().unwrap();
    let backup_dir = format!("--backup-dir={}", backups.path().display());
    let cluster = Cluster::start(3, &[&backup_dir, "--backup-interval=5"]);
    let victim = cluster.leader().await;
    cluster.expect_change("range add zoo z.. --endpoint @1", "status: 0");
    cluster.expect_cli(
        &format!("transfer {victim} --range zoo --endpoint @1"),
        "status: 0",
    );
    let pattern = "a value that only this test writes";
    // `apple` is in `main`, and `zebra` is in the range `zoo`. The victim leads both groups.
    for key in ["apple", "zebra"] {
        cluster
            .put_with_retry(victim, key, &pattern.repeat(2))
            .await;
        let path = format!("/v1/kv/{key}?read=follower");
        for id in cluster.ids() {
            assert_eq!(cluster.client(id).get(&path).await.status, 200);
        }
    }
    corrupt_memory(&cluster, victim, pattern);
    let other = victim % 3 + 1;
    let is_reported = async || diverged(&cluster, other).await.len() == 2;
    wait_for("both groups are reported as diverged", is_reported).await;
    wait_for("both groups have other leaders", async || {
        let role = cluster.range_metric(victim, "zoo", "role").await;
        let leader = cluster.status(other).await.leader;
        leader.is_some_and(|leader| leader != NodeId(victim))
            && role.is_some_and(|role| role != LEADER)
    })
    .await;
    cluster.expect_log(
        victim,
        "cannot write a backup; will try again: the replica of",
    );
}
