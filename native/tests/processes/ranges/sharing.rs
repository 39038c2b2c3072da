//! All Raft groups on a node share one WAL, one fsync and their socket writes.

use super::NodeCount;
use crate::common::{Cluster, WITHOUT_ENTRIES, wait_until};
use raftwerk_disk::inspect::Inspection;
use raftwerk_disk::inspect::inspect;
use raftwerk_wire::ranges::RangesView;
use raftwerk_wire::record::HEADER_BYTES;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

fn files(dir: impl AsRef<Path>) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap();
    entries.flatten().map(|entry| entry.path()).collect()
}

fn has_range_leader(view: &RangesView) -> bool {
    !view.reports.is_empty()
}

/// Flips a bit `after` bytes past the first occurrence of `text` in a file.
fn flip_bit(file: &Path, text: &str, after: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    let mut slices = bytes.windows(text.len());
    let offset = slices
        .position(|candidate| candidate == text.as_bytes())
        .unwrap();
    bytes[offset + after] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

impl Cluster {
    fn log_threads(&self, node: u64) -> usize {
        let threads = files(format!("/proc/{}/task", self.pid(node))).into_iter();
        let names = threads.flat_map(|thread| std::fs::read_to_string(thread.join("comm")));
        names.filter(|name| name == "raft log\n").count()
    }

    /// Counts the AppendEntries messages that the nodes have sent, and the TCP data segments on each
    /// open connection to a node. With Nagle's algorithm off, each small socket write is one segment.
    async fn appends_and_segments(&self) -> (u64, BTreeMap<String, u64>) {
        let mut appends = 0;
        let mut segments = BTreeMap::new();
        for node in self.ids() {
            appends += self.messages_sent(node, "Append").await;
            let to = ["-tinHO", "dst", &self.url(node)["http://".len()..]];
            let sockets = Command::new("ss").args(to).output().unwrap();
            for line in str::from_utf8(&sockets.stdout).unwrap().lines() {
                let fields = Vec::from_iter(line.split_whitespace());
                let addresses = fields[3..5].join(" ");
                let count = fields
                    .iter()
                    .find_map(|field| field.strip_prefix("data_segs_out:"));
                segments.insert(addresses, count.map_or(0, |count| count.parse().unwrap()));
            }
        }
        (appends, segments)
    }
}

#[tokio::test]
async fn directory_with_ranges_is_inspected_and_must_be_complete() {
    let mut cluster = Cluster::start(1, &["--snapshot-entries=5"]);
    let data = cluster.data(1);
    cluster.run(1, "put a before").unwrap();
    // `shared` describes the replicas of ranges in the WAL. There are none yet.
    assert!(
        inspect(&data, WITHOUT_ENTRIES).unwrap().shared.is_none() && !data.join("ranges").exists()
    );
    cluster.run(1, "range add low b..f").unwrap();
    cluster.wait_for_ranges(1, has_range_leader).await;
    for key in ["b", "x", "y", "z", "x", "y", "z"] {
        cluster.run(1, &format!("put {key} after")).unwrap();
    }
    while cluster.try_metric(1, "snapshot_index").await == Some(0) {
        cluster.run(1, "put x after").unwrap();
    }
    let last = cluster.status(1).await.commit;
    cluster.kill(1);
    let found = inspect(&data, WITHOUT_ENTRIES).unwrap();
    assert!(
        found.damage.is_empty() && found.log.last >= last,
        "{found:?}"
    );
    assert!(
        found.identity.unwrap().format > 1,
        "the format must be one that older releases reject"
    );
    // `main` and the range share one WAL. The range's last entry, at index 5, is the put of `b`.
    let shared = found.shared.unwrap();
    assert!(shared.holds_main && shared.replicas.len() == 1 && shared.replicas[0].last == 5);
    assert_eq!(shared.replicas[0].range.as_deref(), Some("low"));
    let mut command = std::process::Command::new(cluster.program(1));
    command.args(["inspect", "--entries", "3..", "--of", "low"]);
    let printed = String::from_utf8(command.arg(&data).output().unwrap().stdout).unwrap();
    let last = printed.lines().last().unwrap();
    assert!(
        printed.contains("range low: term 1, vote for node 1"),
        "{printed}"
    );
    assert!(
        last.starts_with("5\t") && last.contains("after"),
        "{printed}"
    );

    // Without its log or its identity, the directory is reported as corrupt and the node does not
    // start.
    for (part, expected) in [
        ("log", "its files were deleted"),
        ("identity.json", "identity.json is missing"),
    ] {
        // There is no node 2, so its data path is free to hold the part that is moved away.
        std::fs::rename(data.join(part), cluster.data(2)).unwrap();
        assert!(
            !inspect(&data, WITHOUT_ENTRIES).unwrap().damage.is_empty(),
            "{part}"
        );
        cluster.restart(1);
        let last_line = cluster.last_log_line(1).await;
        assert!(last_line.contains(expected), "{last_line}");
        let _ = std::fs::remove_dir_all(data.join(part));
        std::fs::rename(cluster.data(2), data.join(part)).unwrap();
    }
    cluster.restart(1);
    for (key, value) in [("a", "before"), ("b", "after"), ("z", "after")] {
        assert_eq!(cluster.run(1, &format!("get {key}")).unwrap(), value);
    }
    cluster.kill(1);
    // `RWL1` starts a WAL record. The first one holds nothing that later ones lack.
    let (oldest_segment, _) = &shared.files[0];
    let log = data.join("log").join(oldest_segment);
    flip_bit(&log, "RWL1", HEADER_BYTES);
    let found = inspect(&data, WITHOUT_ENTRIES).unwrap();
    assert!(found.damage[0].place.starts_with("log/"), "{found:?}");
    cluster.restart(1);
    assert!(cluster.disk_status(1).await.starts_with("repaired"));
    assert_eq!(cluster.run(1, "get b").unwrap(), "after");
}

/// Whether `main` and the only range are marked suspect, meaning that they may have lost
/// acknowledged entries.
fn suspects(found: &Inspection) -> [bool; 2] {
    let mut replicas = found.shared.iter().flat_map(|log| &log.replicas);
    [
        found.suspect.is_some(),
        replicas.any(|candidate| candidate.suspect.is_some()),
    ]
}

/// Waits until inspecting a running node's data directory satisfies `accept`.
async fn until_on_disk(data: &Path, accept: impl Fn(&Inspection) -> bool) {
    let probe = async || inspect(data, WITHOUT_ENTRIES);
    let found = wait_until(probe, |found| found.as_ref().is_ok_and(&accept));
    found.await.unwrap();
}

/// Starts three nodes with the key `c` in the range `b..f` and the key `a` in `main`.
async fn with_a_range(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(3, &[&["--ranges=low=b..f", "--expect=3"], flags].concat());
    cluster.leader().await;
    cluster.wait_for_ranges(1, has_range_leader).await;
    cluster.run(1, "put c early").unwrap();
    cluster.run(1, "put a later").unwrap();
    assert_eq!(cluster.run(3, "get c --read follower").unwrap(), "early");
    assert_eq!(cluster.run(3, "get a --read follower").unwrap(), "later");
    cluster
}

/// Waits until node 3 has recovered all its data.
async fn wait_for_recovery(cluster: &Cluster) {
    until_on_disk(&cluster.data(3), |found| suspects(found) == [false; 2]).await;
    assert_eq!(cluster.run(3, "get c --read follower").unwrap(), "early");
    assert_eq!(cluster.run(3, "get a --read follower").unwrap(), "later");
}

#[tokio::test]
async fn corrupt_range_record_is_repaired_without_voting() {
    let mut cluster = with_a_range(&[]).await;
    let data = cluster.data(3);
    until_on_disk(&data, |found| found.log.last >= 3).await;
    // No node may reach a term that node 3 has not stored. Stopping node 3 first could transfer
    // leadership, and killing a leader while another node runs would start an election.
    for id in [1, 2] {
        cluster.signal(id, Signal::STOP);
    }
    cluster.kill(1);
    cluster.kill(2);
    cluster.signal(3, Signal::TERM);
    cluster.wait_for_exit(3).await;
    let before = inspect(&data, WITHOUT_ENTRIES).unwrap();
    // Corrupt the first byte of the values that were written to the range and to `main`.
    let (oldest_segment, _) = &before.log.files[0];
    flip_bit(&data.join("log").join(oldest_segment), "early", 0);
    flip_bit(&data.join("log").join(oldest_segment), "later", 0);

    cluster.restart(3);
    cluster.restart(2);
    assert!(cluster.disk_status(3).await.starts_with("suspect"));
    // These writes would succeed if the suspect node voted, because two nodes are a quorum.
    for key in ["z", "d"] {
        let mut put = Command::new(cluster.program(2));
        put.args([
            "put",
            key,
            "x",
            "--timeout",
            "2",
            "--endpoint",
            &cluster.url(2),
        ]);
        assert!(!put.output().unwrap().status.success());
    }
    let found = inspect(&data, WITHOUT_ENTRIES).unwrap();
    assert_eq!(suspects(&found), [true; 2], "both groups should be suspect");
    let votes = |inspected: &Inspection| {
        let range = &inspected.shared.as_ref().unwrap().replicas[0];
        [(inspected.term, inspected.vote), (range.term, range.vote)]
    };
    assert_eq!(votes(&found), votes(&before));
    cluster.restart(1);
    wait_for_recovery(&cluster).await;
}

#[tokio::test]
async fn lost_snapshots_are_refetched_for_all_groups() {
    let mut cluster = with_a_range(&["--snapshot-entries=5", "--snapshot-keep=1"]).await;
    let data = cluster.data(3);
    let value = "v".repeat(50_000);
    // Write until node 3 has discarded the start of the log, in both `main` and the range.
    let is_trimmed = |found: Inspection| {
        found.log.first > 1 && found.shared.is_some_and(|log| log.replicas[0].first > 1)
    };
    while !inspect(&data, WITHOUT_ENTRIES).is_ok_and(is_trimmed) {
        cluster.run(1, &format!("put x {value}")).unwrap();
        cluster.run(1, &format!("put d {value}")).unwrap();
    }
    cluster.kill(3);
    std::fs::remove_dir_all(data.join("snapshots")).unwrap();
    std::fs::remove_dir_all(data.join("ranges")).unwrap();
    cluster.restart(3);
    assert!(cluster.disk_status(3).await.starts_with("suspect"));
    until_on_disk(&data, |found| found.damage.is_empty()).await;
    wait_for_recovery(&cluster).await;
}

#[tokio::test]
async fn groups_share_the_wal_thread_and_socket_writes() {
    const GROUPS: u64 = 48;
    let ranges = (10..10 + GROUPS).map(|n| format!("r{n}={n}..{}", n + 1));
    let ranges = format!("--ranges={}", ranges.collect::<Vec<_>>().join(","));
    let cluster = Cluster::start(3, &[&ranges, "--autopilot-stable-ms=500"]);
    cluster
        .wait_for_ranges(1, |view| view.reports.len() as u64 == GROUPS)
        .await;
    cluster.wait_until_settled(1, NodeCount(3)).await;
    assert_eq!(cluster.log_threads(1), 1);
    // Wait for about 30 heartbeats per group.
    let (appends_before, mut previous) = cluster.appends_and_segments().await;
    let mut appends = 0;
    let mut segments = 0;
    while appends < 30 * GROUPS {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let (total, sockets) = cluster.appends_and_segments().await;
        appends = total - appends_before;
        // Count each connection separately, because nodes on a busy host may reconnect.
        for (socket, count) in &sockets {
            segments += count - previous.get(socket).unwrap_or(&0);
        }
        previous = sockets;
    }
    println!("{appends} heartbeats and their replies in {segments} writes");
    // Without batching, each heartbeat and each reply would need its own segment.
    assert!(segments > 0 && segments < appends / 2);
}
