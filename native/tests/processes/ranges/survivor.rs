//! Stale reads and backups from the last surviving node of a cluster with ranges.

use super::{NodeCount, RangeCount};
use crate::common::{Cluster, WITHOUT_ENTRIES, wait_until};
use raftwerk_disk::backup::Reader;
use raftwerk_disk::inspect::inspect;
use raftwerk_wire::client::ListPage;
use rustix::process::Signal;
use serde_json::Value;

/// Each group, and the prefix of its keys.
const GROUPS: [(&str, &str); 2] = [("main", "a"), ("users", "u")];

const NO_FLAGS: &str = "";

impl Cluster {
    /// Starts three nodes with the range `users`. A long election timeout lets an isolated leader
    /// accept writes for a while.
    async fn with_range_named_users() -> Cluster {
        let cluster = Cluster::start(3, &["--ranges=users=u..v", "--election-ms-min=1500"]);
        cluster.leader().await;
        cluster.wait_for_range_leaders(1, RangeCount(1)).await;
        cluster
    }

    async fn write_to_both_groups(&self, numbers: std::ops::Range<u64>) {
        for number in numbers {
            for (_, prefix) in GROUPS {
                self.run(1, &format!("put {prefix}{number} v")).unwrap();
            }
        }
    }

    /// Waits until the node serves a stale list, and returns its key count.
    async fn stale_key_count(&self, node: u64, prefix: &str) -> usize {
        let path = format!("/v1/kv?read=stale&prefix={prefix}");
        let send = || self.client(node).try_get(&path);
        let response = wait_until(send, |sent| {
            sent.as_ref().is_ok_and(|reply| reply.status == 200)
        });
        let page: ListPage = serde_json::from_slice(&response.await.unwrap().body).unwrap();
        page.items.len()
    }

    /// Waits until a node lists at least `keys` keys.
    async fn until_listed(&self, node: u64, keys: usize) {
        wait_until(|| self.stale_key_count(node, ""), |count| *count >= keys).await;
    }

    /// Takes a stale backup. Returns its key count and the number of log entries that it reports as
    /// omitted.
    fn stale_backup(&self, node: u64, range: &str, flags: &str) -> (u64, u64) {
        let file = self.scratch_file();
        let line = format!(
            "backup {} --force --json --read stale --range {range}{flags}",
            file.display()
        );
        let printed: Value = serde_json::from_str(&self.run(node, &line).unwrap()).unwrap();
        let reader = Reader::open(std::fs::File::open(file).unwrap()).unwrap();
        assert_eq!(
            printed["omitted_entries"],
            reader.preamble.header.omitted_entries
        );
        (
            reader.preamble.header.keys,
            reader.preamble.header.omitted_entries,
        )
    }
}

/// Node 3 receives most entries in a single append, and nothing is written after them.
#[tokio::test]
async fn survivor_serves_the_same_data_after_restart() {
    let mut cluster = Cluster::with_range_named_users().await;
    cluster.write_to_both_groups(0..2).await;
    cluster.signal(3, Signal::TERM);
    cluster.wait_for_exit(3).await;
    cluster.write_to_both_groups(2..10).await;
    cluster.restart(3);
    // Each of the two groups has ten keys.
    let key_count = 20;
    cluster.until_listed(3, key_count).await;
    cluster.kill(1);
    cluster.kill(2);
    cluster.signal(3, Signal::TERM);
    cluster.wait_for_exit(3).await;
    cluster.restart(3);
    let any_prefix = "";
    assert_eq!(cluster.stale_key_count(3, any_prefix).await, key_count);
    for (range, prefix) in GROUPS {
        let get = format!("get {prefix}9 --read stale");
        assert_eq!(cluster.run(3, &get).unwrap(), "v");
        let (keys, omitted_entries) = cluster.stale_backup(3, range, NO_FLAGS);
        assert_eq!((keys, omitted_entries), (10, 0), "{range}");
    }
}

/// An isolated leader cannot tell whether its last entry was committed.
#[tokio::test]
async fn stale_backup_reports_or_includes_uncommitted_entries() {
    let mut cluster = Cluster::with_range_named_users().await;
    cluster.write_to_both_groups(0..2).await;
    let view = cluster.wait_until_settled(1, NodeCount(3)).await;
    let range = view.map.named("users").unwrap();
    let leader_report = &view.reports[0];
    let leader_replica = range
        .replicas
        .iter()
        .find(|candidate| candidate.id == leader_report.replica);
    let leader = leader_replica.unwrap().node;
    for node in cluster.ids().into_iter().filter(|node| *node != leader.0) {
        cluster.kill(node);
    }
    // The isolated leader appends this write, but cannot commit it.
    let write = cluster.client(leader.0).put("/v1/kv/u2", "v").await;
    assert_eq!(write.status, 504);
    cluster.kill(leader.0);
    cluster.restart(leader.0);
    assert_eq!(cluster.stale_key_count(leader.0, "u").await, 2);
    let (keys, omitted_entries) = cluster.stale_backup(leader.0, "users", " --uncommitted");
    assert_eq!((keys, omitted_entries), (3, 0));
    assert_eq!(
        cluster.stale_key_count(leader.0, "u").await,
        2,
        "only the backup should have the uncommitted key"
    );
    let (keys, omitted_entries) = cluster.stale_backup(leader.0, "users", NO_FLAGS);
    assert_eq!((keys, omitted_entries), (2, 1));

    let warning = |cluster: &Cluster, node, line: &str| {
        let output = cluster.command(node, line).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let file = cluster.scratch_file().display().to_string();
    for target in [&format!("{file} --force"), "-"] {
        let line = format!("backup {target} --read stale --range users");
        let printed = warning(&cluster, leader.0, &line);
        assert!(printed.contains("omits 1 entry") && printed.contains("--uncommitted"));
    }
    // An operator picks the most up-to-date survivor by the term and index that `backup` prints.
    // They must be those of the last log entry, although it is uncommitted. `replicas[0]` is the
    // node's replica of the range `users`.
    let log = inspect(&cluster.data(leader.0), WITHOUT_ENTRIES)
        .unwrap()
        .shared
        .unwrap();
    let term = log.replicas[0].term;
    let index = log.replicas[0].last;
    let copy = cluster.other_scratch_file().display().to_string();
    let line = format!("backup {copy} --read stale --uncommitted --range users");
    let output = cluster.run(leader.0, &line).unwrap();
    assert!(
        output.contains(&format!("in term {term} at index {index}")),
        "{output}"
    );
    // `--uncommitted` is allowed only together with a stale read.
    let linearizable = cluster.run(leader.0, "backup - --range users --uncommitted");
    assert!(linearizable.unwrap_err().contains("read=stale"));
    // Restoring the backup that lacks the uncommitted entry repeats the warning.
    let new = Cluster::start(1, &[]);
    assert!(warning(&new, 1, &format!("restore {file}")).contains("omits 1 entry"));
}
