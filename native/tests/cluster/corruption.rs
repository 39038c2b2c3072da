//! Recovery from corrupt local storage: which peers can restore the lost data (protocol-aware
//! recovery, FAST 2018), and commands that were corrupted before they were written
//! (`engine/kv/src/entry.rs`).

use crate::common::{Cluster, wait_until};
use crate::launcher::with_stable_leader;
use raftwerk_core::{ClusterId, Entry, EntryBody, LogId, Members, Write, WriteSeq};
use raftwerk_disk::wal::{DirFiles, MAIN, Sizes, Wal};
use raftwerk_kv::Request;
use raftwerk_server::options::ClusterInfo;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::record::{self, FORMAT, FileIdentity, Header, Record, RecordKind};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Reserves addresses for `node_count` nodes, and starts only the initial members. They snapshot
/// every few entries.
async fn with_snapshots(initial_members: &[u64], node_count: usize) -> Cluster {
    let mut cluster = Cluster::new(node_count);
    for id in initial_members {
        let mut node_options = options_with_initial_members(&cluster, *id, initial_members);
        // A sole voter cannot lose its leadership.
        if initial_members.len() > 1 {
            node_options = with_stable_leader(node_options);
        }
        cluster.start_with(node_options);
    }
    cluster.leader_of(initial_members).await;
    cluster
}

/// The options of an initial member that snapshots every 20 entries, and keeps no entries behind a
/// snapshot.
pub fn options_with_initial_members(
    cluster: &Cluster,
    id: u64,
    initial_members: &[u64],
) -> NodeOptions {
    let mut options = cluster.options(id);
    options
        .initial_cluster
        .retain(|(id, _)| initial_members.contains(&id.0));
    options.snapshot_entries = Some(20);
    options.snapshot_keep = Some(0);
    options
}

pub const NO_REPLY_FROM_SEED: Option<ClusterInfo> = None;

/// The options of node `id` if it joins through node `seed`. `cluster_info` is the seed's reply.
pub fn options_to_join_via(
    cluster: &Cluster,
    id: u64,
    seed: u64,
    cluster_info: Option<ClusterInfo>,
) -> NodeOptions {
    let mut options = options_with_initial_members(cluster, id, &[seed]);
    options.initial_cluster.clear();
    options.join = vec![cluster.url(seed).to_string()];
    options.advertise = Some(cluster.url(id).to_string());
    options.cluster_info = cluster_info;
    options
}

/// Waits until a directory contains a file whose path satisfies `is_match`.
async fn wait_for_file(path: &Path, is_match: impl Fn(&str) -> bool) {
    let files = async || Vec::from_iter(contents(path).into_keys());
    wait_until(files, |all| {
        all.iter().any(|file| is_match(&file.to_string_lossy()))
    })
    .await;
}

/// A value large enough that snapshots make WAL files worth deleting.
pub fn large_value() -> String {
    "value".repeat(2_000)
}

/// Writes the keys `k0` to `k59`, and waits until the node has saved a snapshot and its member
/// list.
pub async fn fill_until_snapshot(cluster: &Cluster, id: u64, value: &str) {
    for n in 0..60 {
        let put = cluster.put(id, &format!("k{n}"), value.as_bytes()).await;
        assert_eq!(put.status, 200);
    }
    let is_snapshot = |path: &str| path.ends_with(".snap");
    wait_for_file(&cluster.data(id).join("snapshots"), is_snapshot).await;
    let is_members_file = |path: &str| path.ends_with("members.json");
    wait_for_file(&cluster.data(id), is_members_file).await;
}

/// Writes until the node deletes its first WAL file. That takes a second snapshot, which a slow
/// disk may delay until after the last write.
pub async fn write_until_trimmed(cluster: &Cluster, id: u64) {
    let first_wal_file = cluster.data(id).join("log/log-0000000000000001.rwl");
    let deadline = Instant::now() + Duration::from_secs(60);
    while first_wal_file.exists() {
        assert!(
            Instant::now() < deadline,
            "{} was not deleted",
            first_wal_file.display()
        );
        let put = cluster.put(id, "more", large_value().as_bytes()).await;
        assert_eq!(put.status, 200);
    }
}

/// Reads all files under a directory, recursively.
pub fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for found in std::fs::read_dir(path).into_iter().flatten() {
        let path = found.expect("the path should be readable").path();
        if path.is_dir() {
            all.extend(contents(&path));
        } else if let Ok(bytes) = std::fs::read(&path) {
            // A file that cannot be read has just been deleted.
            all.insert(path, bytes);
        }
    }
    all
}

/// Flips a bit in the middle of each snapshot.
pub fn corrupt_snapshots(cluster: &Cluster, id: u64) {
    let snapshots = contents(&cluster.data(id).join("snapshots"));
    assert!(!snapshots.is_empty());
    for (path, mut bytes) in snapshots {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(path, bytes).expect("the path should be writable");
    }
}

/// A node that has lost its snapshot may start only if another voter can resend the data. That must
/// depend on the membership, and not on the addresses in the node's options.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_recovers_lost_snapshot_without_peer_addresses() {
    let initial_members = [1, 2, 3];
    let mut cluster = with_snapshots(&initial_members, initial_members.len()).await;
    let victim = cluster.leader().await % 3 + 1;
    fill_until_snapshot(&cluster, victim, &large_value()).await;
    write_until_trimmed(&cluster, victim).await;
    cluster.stop(victim).await;
    corrupt_snapshots(&cluster, victim);
    // Restart the node with `--join` instead of the initial members' addresses.
    let seed = victim % 3 + 1;
    let rejoining = options_to_join_via(&cluster, victim, seed, NO_REPLY_FROM_SEED);
    cluster.start_with(with_stable_leader(rejoining));
    // The node is "suspect" (it may have lost acknowledged entries) until it has caught up.
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    cluster
        .wait_for_status(victim, "trusted", |status| status.suspect.is_none())
        .await;
    cluster.leader().await;
    assert_eq!(
        cluster.get(victim, "k59?read=follower").await.body,
        large_value()
    );
    let is_quarantined = |path: &str| path.contains("damaged-");
    wait_for_file(&cluster.data(victim).join("snapshots"), is_quarantined).await;
    cluster.stop(victim).await;
    let usual_options = options_with_initial_members(&cluster, victim, &initial_members);
    cluster.start_with(usual_options);
    assert_eq!(cluster.status(victim).await.disk, "clean");
}

/// The node knows a learner's address, but only a voter can restore its data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_cannot_recover_from_a_learner() {
    let initial_members = [1];
    let node_count = 2;
    let mut cluster = with_snapshots(&initial_members, node_count).await;
    let cluster_info = ClusterInfo {
        initial_members: vec![NodeId(1)],
        urls: cluster.urls[..1].to_vec(),
    };
    let seed = 1;
    let second = options_to_join_via(&cluster, 2, seed, Some(cluster_info));
    cluster.start_with(second);
    let is_learner = |status: &Status| status.members.iter().any(|member| member.kind == "learner");
    cluster.wait_for_status(1, "a learner", is_learner).await;
    fill_until_snapshot(&cluster, 1, &large_value()).await;
    write_until_trimmed(&cluster, 1).await;
    wait_for_file(&cluster.data(1), |path| path.ends_with("addresses.json")).await;
    cluster.stop(2).await;
    cluster.stop(1).await;
    corrupt_snapshots(&cluster, 1);
    assert_startup_fails(&mut cluster, LOST_SNAPSHOT);
}

/// Parts of the startup error of a sole voter that has lost its snapshot or a command.
const LOST_SNAPSHOT: &[&str] = &["cannot be used", "no other voter", "raftwerk recover"];
const LOST_COMMAND: &[&str] = &["failed its checksum"];

/// Asserts that node 1 repeatedly fails to start and leaves its data directory unchanged.
fn assert_startup_fails(cluster: &mut Cluster, expected: &[&str]) {
    let before = contents(&cluster.data(1));
    for _ in 0..2 {
        let again = options_with_initial_members(cluster, 1, &[1]);
        let message = cluster
            .try_start_with(again)
            .expect_err("it does not start")
            .to_string();
        assert!(
            expected.iter().all(|expected| message.contains(expected)),
            "{message}"
        );
        assert_eq!(contents(&cluster.data(1)), before, "nothing was changed");
    }
}

/// Flips a bit in the logged command that writes `key`, and recomputes the WAL record's checksum.
/// This simulates corruption in memory before the write.
pub fn corrupt_command(cluster: &Cluster, id: u64, key: &str) {
    let path = cluster.data(id).join("log/log-0000000000000001.rwl");
    let mut bytes = std::fs::read(&path).expect("the log");
    let mut offset = 0;
    while let Some(header) = Header::read(&bytes[offset..]) {
        let body = header.body(&bytes[offset..]).expect("whole");
        let found = record::read_body(body).filter(|_| header.kind == RecordKind::Record);
        if let Some(Record::Change { group, mut change }) = found {
            for entry in &mut change.append {
                let EntryBody::Command(command) = &entry.body else {
                    continue;
                };
                let mut command = command.to_vec();
                let has_key = command
                    .windows(key.len())
                    .any(|part| part == key.as_bytes());
                if has_key && Request::is_intact(&command) {
                    // The command ends in a 4-byte checksum of its own. Flip a bit in the byte
                    // before it, so that this checksum fails while the WAL record's passes.
                    let last = command.len() - 5;
                    command[last] ^= 1;
                    entry.body = EntryBody::Command(command.into());
                    let mut record = Vec::new();
                    let number = header.number;
                    let changed = Record::Change { group, change };
                    record::push(
                        &mut record,
                        RecordKind::Record,
                        number,
                        header.synced,
                        &changed,
                    );
                    record::pad(&mut record, 0, header.padding);
                    assert_eq!(record.len(), header.record_bytes());
                    bytes[offset..offset + record.len()].copy_from_slice(&record);
                    return std::fs::write(&path, &bytes).expect("the path should be writable");
                }
            }
        }
        offset += header.record_bytes();
    }
    panic!("{key} is not in the log of node {id}");
}

/// The node truncates its log at the corrupt command, and does not vote until its peers have resent
/// the entries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_command_is_refetched_from_peers() {
    let mut cluster = Cluster::started(3).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    let victim = cluster.leader().await % 3 + 1;
    let leader_commit = cluster.status(cluster.leader().await).await.commit;
    cluster
        .wait_for_status(victim, "applied", |status| status.applied >= leader_commit)
        .await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    corrupt_command(&cluster, victim, "key20");
    cluster.start(victim);
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    // The node keeps copies of the corrupt entry and its WAL file for diagnosis.
    let copies = contents(&cluster.data(victim).join("log"));
    let is_copy = |path: &PathBuf| path.to_string_lossy().contains("damaged-1-entry-");
    assert!(copies.keys().any(is_copy), "{:?}", copies.keys());
    let is_log_copy = |path: &PathBuf| path.to_string_lossy().contains("damaged-1-log-");
    assert!(copies.keys().any(is_log_copy), "{:?}", copies.keys());

    // The victim cannot vote, so no leader is elected until both other nodes are up.
    for id in (1..=3).filter(|id| *id != victim) {
        assert!(cluster.status(victim).await.suspect.is_some());
        cluster.start(id);
    }
    cluster.leader().await;
    cluster
        .wait_for_status(victim, "trusted", |status| status.suspect.is_none())
        .await;
    for n in 10..40 {
        let read = cluster.get(victim, &format!("key{n}?read=follower")).await;
        assert_eq!(read.body, "value", "key{n}");
    }
    cluster.stop(victim).await;
    cluster.start(victim);
    let status = cluster.status(victim).await;
    assert_eq!((status.disk.as_str(), status.suspect), ("clean", None));
}

/// No peer can resend the command, so the node refuses to start and changes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_with_corrupt_command_does_not_start() {
    let mut cluster = Cluster::started(1).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    cluster.stop(1).await;
    corrupt_command(&cluster, 1, "key20");
    assert_startup_fails(&mut cluster, LOST_COMMAND);
}

/// Appends a membership entry that adds a second voter to a stopped node's log.
fn append_second_voter(cluster: &Cluster, id: u64) {
    let files = DirFiles::new(&cluster.data(id).join("log")).expect("there");
    let identity = FileIdentity {
        format: FORMAT,
        cluster: ClusterId(0xfeed),
        node: NodeId(id),
    };
    let (mut wal, _) = Wal::open(files, identity, Sizes::default()).expect("a good log");
    let last = wal.group(MAIN).last_index();
    let members = Members::of_voters([1, 2].map(ReplicaId));
    let entry = Entry {
        id: LogId {
            term: wal.group(MAIN).hard_state.term,
            index: last.next(),
        },
        body: EntryBody::Membership(members.into()),
    };
    let write = Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: None,
        cut_from: None,
        append: [entry].into(),
        trim_to: None,
        must_sync: true,
    };
    wal.append(&[(MAIN, write)]).expect("it has space");
}

/// A voter that is added only after the corrupt entry may never have received anything, so the node
/// must not truncate its log in the hope of recovering from it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_added_after_corrupt_command_is_not_trusted() {
    let mut cluster = Cluster::started(1).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    wait_for_file(&cluster.data(1), |path| path.ends_with("members.json")).await;
    cluster.stop(1).await;
    append_second_voter(&cluster, 1);
    corrupt_command(&cluster, 1, "key20");
    assert_startup_fails(&mut cluster, LOST_COMMAND);
}

/// Likewise, a voter that is added only after a lost snapshot may have no data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_added_after_lost_snapshot_is_not_trusted() {
    let initial_members = [1];
    let node_count = 1;
    let mut cluster = with_snapshots(&initial_members, node_count).await;
    fill_until_snapshot(&cluster, 1, &large_value()).await;
    write_until_trimmed(&cluster, 1).await;
    cluster.stop(1).await;
    append_second_voter(&cluster, 1);
    corrupt_snapshots(&cluster, 1);
    assert_startup_fails(&mut cluster, LOST_SNAPSHOT);
}

/// An entry that a snapshot covers is never read again, so its corruption is harmless.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_command_covered_by_snapshot_is_harmless() {
    let mut cluster = Cluster::new(1);
    let mut node_options = options_with_initial_members(&cluster, 1, &[1]);
    node_options.snapshot_keep = Some(19);
    cluster.start_with(node_options.clone());
    cluster.leader().await;
    fill_until_snapshot(&cluster, 1, "v").await;
    cluster.stop(1).await;
    corrupt_command(&cluster, 1, "k0");
    cluster.start_with(node_options);
    cluster.leader().await;
    assert_eq!(cluster.status(1).await.disk, "clean");
    assert_eq!(cluster.get(1, "k0").await.body, "v");
    assert_eq!(cluster.put(1, "after", b"1").await.status, 200);
}
