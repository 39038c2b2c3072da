//! What a node does that finds its own disk damaged: who can give back what it lost (FAST 2018),
//! and a command that went to the disk damaged (`kv/src/entry.rs`).

use crate::common::{Cluster, wait_until};
use raftwerk_core::{ClusterId, Entry, EntryBody, LogId, Members, NodeId, Write, WriteSeq};
use raftwerk_disk::wal::{DirFiles, MAIN, Sizes, Wal};
use raftwerk_kv::Request;
use raftwerk_server::options::ClusterInfo;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::client::Status;
use raftwerk_wire::record::{self, FORMAT, Header, Kind, Opening, Record};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A cluster whose nodes take a snapshot every few entries, started in full.
async fn with_snapshots(first: &[u64], all: usize) -> Cluster {
    let mut cluster = Cluster::new(all);
    for id in first {
        cluster.start_with(options(&cluster, *id, first));
    }
    cluster.leader_of(first).await;
    cluster
}

pub fn options(cluster: &Cluster, id: u64, first: &[u64]) -> NodeOptions {
    let mut options = cluster.options(id);
    options.initial_cluster.retain(|(id, _)| first.contains(id));
    (options.snapshot_entries, options.snapshot_keep) = (Some(20), Some(0));
    options
}

/// Flags of a node that joins, with what the cluster tells it; `None`: nobody answers.
pub fn joining(
    cluster: &Cluster,
    id: u64,
    first: &[u64],
    cluster_info: Option<ClusterInfo>,
) -> NodeOptions {
    let mut options = options(cluster, id, first);
    options.initial_cluster.clear();
    options.join = vec![cluster.url(first[0]).to_string()];
    options.advertise = Some(cluster.url(id).to_string());
    options.cluster_info = cluster_info;
    options
}

/// Waits until a node has a file in its data directory, as many other ones come and go.
async fn until_there(path: &Path, so: impl Fn(&str) -> bool) {
    let files = async || Vec::from_iter(contents(path).into_keys());
    wait_until(files, |all| all.iter().any(|it| so(&it.to_string_lossy()))).await;
}

/// A value so large that files of the log are worth replacing by a snapshot.
pub fn large() -> String {
    "value".repeat(2_000)
}

pub async fn fill(cluster: &Cluster, id: u64, value: &str) {
    for n in 0..60 {
        let put = cluster.put(id, &format!("k{n}"), value.as_bytes()).await;
        assert_eq!(put.status, 200);
    }
    let is_snapshot = |path: &str| path.ends_with(".snap");
    until_there(&cluster.data(id).join("snapshots"), is_snapshot).await;
    let is_noted = |path: &str| path.ends_with("members.json");
    until_there(&cluster.data(id), is_noted).await;
}

/// Writes until a node's log does not reach back to the beginning: a file goes with the snapshot after
/// the one that ended it, and on a slow disk there is one only after the last write.
pub async fn until_trimmed(cluster: &Cluster, id: u64) {
    let first = cluster.data(id).join("log/log-0000000000000001.rwl");
    let end = Instant::now() + Duration::from_secs(60);
    while first.exists() {
        assert!(Instant::now() < end, "{} stays", first.display());
        let put = cluster.put(id, "more", large().as_bytes()).await;
        assert_eq!(put.status, 200);
    }
}

/// All files in a folder and below.
pub fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for found in std::fs::read_dir(path).into_iter().flatten() {
        let path = found.expect("readable").path();
        if path.is_dir() {
            all.extend(contents(&path));
        } else if let Ok(bytes) = std::fs::read(&path) {
            // Otherwise it is gone again.
            all.insert(path, bytes);
        }
    }
    all
}

/// Flips a bit in the middle of each snapshot.
pub fn damage_snapshots(cluster: &Cluster, id: u64) {
    let snapshots = contents(&cluster.data(id).join("snapshots"));
    assert!(!snapshots.is_empty());
    for (path, mut bytes) in snapshots {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(path, bytes).expect("writable");
    }
}

/// Members decide whether anybody can help, not addresses: this one knows none but its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_voters_is_helped_although_it_knows_no_address() {
    let first = [1, 2, 3];
    let mut cluster = with_snapshots(&first, 3).await;
    let victim = cluster.leader().await % 3 + 1;
    fill(&cluster, victim, &large()).await;
    until_trimmed(&cluster, victim).await;
    cluster.stop(victim).await;
    damage_snapshots(&cluster, victim);
    let lost = joining(&cluster, victim, &[victim % 3 + 1], None);
    cluster.start_with(lost);
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    cluster
        .wait_for_status(victim, "trusted", |status| status.suspect.is_none())
        .await;
    cluster.leader().await;
    assert_eq!(cluster.get(victim, "k59?read=follower").await.body, large());
    let is_kept = |path: &str| path.contains("damaged-");
    until_there(&cluster.data(victim).join("snapshots"), is_kept).await;
    cluster.stop(victim).await;
    cluster.start_with(options(&cluster, victim, &first));
    assert_eq!(cluster.status(victim).await.disk, "clean");
}

/// And this one knows a learner's address, who cannot help.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_voter_is_not_helped_by_a_learner() {
    let mut cluster = with_snapshots(&[1], 2).await;
    let cluster_info = ClusterInfo {
        founders: vec![1],
        urls: cluster.urls[..1].to_vec(),
    };
    let second = joining(&cluster, 2, &[1], Some(cluster_info));
    cluster.start_with(second);
    let is_learner = |status: &Status| status.members.iter().any(|one| one.kind == "learner");
    cluster.wait_for_status(1, "a learner", is_learner).await;
    fill(&cluster, 1, &large()).await;
    until_trimmed(&cluster, 1).await;
    until_there(&cluster.data(1), |path| path.ends_with("addresses.json")).await;
    cluster.stop(2).await;
    cluster.stop(1).await;
    damage_snapshots(&cluster, 1);
    is_refused_and_unchanged(&mut cluster, LOST_SNAPSHOT);
}

/// What a node says that has lost its snapshot, or a command, and has no other voter.
const LOST_SNAPSHOT: &[&str] = &[
    "cannot be used",
    "no other voter",
    "Restore the data directory",
];
const LOST_COMMAND: &[&str] = &["failed its checksum"];

/// Node 1 does not start, however often it is tried, and nothing on its disk changes.
fn is_refused_and_unchanged(cluster: &mut Cluster, words: &[&str]) {
    let before = contents(&cluster.data(1));
    for _ in 0..2 {
        let again = options(cluster, 1, &[1]);
        let why = cluster
            .try_start_with(again)
            .expect_err("it does not start")
            .to_string();
        assert!(words.iter().all(|words| why.contains(words)), "{why}");
        assert_eq!(contents(&cluster.data(1)), before, "nothing was changed");
    }
}

/// Flips a bit of the command that sets a key, in a node's log, under a checksum of the record that
/// is right: so it came to the disk.
pub fn damage_command(cluster: &Cluster, id: u64, key: &str) {
    let path = cluster.data(id).join("log/log-0000000000000001.rwl");
    let mut bytes = std::fs::read(&path).expect("the log");
    let mut at = 0;
    while let Some(header) = Header::read(&bytes[at..]) {
        let body = header.body(&bytes[at..]).expect("whole");
        let found = record::read_body(body).filter(|_| header.kind == Kind::Record);
        if let Some(Record::Change { group, mut change }) = found {
            for entry in &mut change.append {
                let EntryBody::Command(command) = &entry.body else {
                    continue;
                };
                let mut command = command.to_vec();
                let named = command
                    .windows(key.len())
                    .any(|part| part == key.as_bytes());
                if named && Request::is_intact(&command) {
                    let last = command.len() - 5;
                    command[last] ^= 1;
                    entry.body = EntryBody::Command(command.into());
                    let (mut record, number) = (Vec::new(), header.number);
                    let changed = Record::Change { group, change };
                    record::push(&mut record, Kind::Record, number, header.synced, &changed);
                    record::pad(&mut record, 0, header.padding);
                    assert_eq!(record.len(), header.record_bytes());
                    bytes[at..at + record.len()].copy_from_slice(&record);
                    return std::fs::write(&path, &bytes).expect("writable");
                }
            }
        }
        at += header.record_bytes();
    }
    panic!("{key} is not in the log of node {id}");
}

/// A command went to one disk damaged: it is cut off there with all behind it, and the node does not
/// vote before the others have sent that again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_that_went_to_the_disk_damaged_is_fetched_again() {
    let mut cluster = Cluster::started(3).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    let victim = cluster.leader().await % 3 + 1;
    let until_applied = cluster.status(cluster.leader().await).await.commit;
    cluster
        .wait_for_status(victim, "applied", |status| status.applied >= until_applied)
        .await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    damage_command(&cluster, victim, "key20");
    cluster.start(victim);
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    let copies = contents(&cluster.data(victim).join("log"));
    let is_copy = |path: &PathBuf| path.to_string_lossy().contains("damaged-1-entry-");
    assert!(copies.keys().any(is_copy), "{:?}", copies.keys());
    let is_whole = |path: &PathBuf| path.to_string_lossy().contains("damaged-1-log-");
    assert!(copies.keys().any(is_whole), "{:?}", copies.keys());

    // With one other it is no majority that elects; that one is not elected with its help.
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

/// Nobody can give it back to an only voter: it does not start, and changes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_voter_with_a_damaged_command_does_not_start() {
    let mut cluster = Cluster::started(1).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    cluster.stop(1).await;
    damage_command(&cluster, 1, "key20");
    is_refused_and_unchanged(&mut cluster, LOST_COMMAND);
}

/// Puts an entry behind all that a stopped node's log holds: a second voter, of whom that node never
/// heard more.
fn append_second_voter(cluster: &Cluster, id: u64) {
    let files = DirFiles::new(&cluster.data(id).join("log")).expect("there");
    let opening = Opening {
        format: FORMAT,
        cluster: ClusterId(0xfeed),
        node: NodeId(id),
    };
    let (mut wal, _) = Wal::open(files, opening, Sizes::default()).expect("a good log");
    let last = wal.group(MAIN).end();
    let members = Members::of_voters([1, 2].map(NodeId));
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

/// A second voter that only an entry behind the damage names may have heard of nothing: it is asked
/// before anything is changed, and not taken for one that can help.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_is_named_behind_a_damaged_command_cannot_help() {
    let mut cluster = Cluster::started(1).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    until_there(&cluster.data(1), |path| path.ends_with("members.json")).await;
    cluster.stop(1).await;
    append_second_voter(&cluster, 1);
    damage_command(&cluster, 1, "key20");
    is_refused_and_unchanged(&mut cluster, LOST_COMMAND);
}

/// And so where the snapshot is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_is_named_behind_a_lost_snapshot_cannot_help() {
    let mut cluster = with_snapshots(&[1], 1).await;
    fill(&cluster, 1, &large()).await;
    until_trimmed(&cluster, 1).await;
    cluster.stop(1).await;
    append_second_voter(&cluster, 1);
    damage_snapshots(&cluster, 1);
    is_refused_and_unchanged(&mut cluster, LOST_SNAPSHOT);
}

/// What the snapshot covers nobody needs any more, damaged or not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_command_that_a_snapshot_covers_is_no_loss() {
    let mut cluster = Cluster::new(1);
    let mut keeping = options(&cluster, 1, &[1]);
    keeping.snapshot_keep = Some(19);
    cluster.start_with(keeping.clone());
    cluster.leader().await;
    fill(&cluster, 1, "v").await;
    cluster.stop(1).await;
    damage_command(&cluster, 1, "k0");
    cluster.start_with(keeping);
    cluster.leader().await;
    assert_eq!(cluster.status(1).await.disk, "clean");
    assert_eq!(cluster.get(1, "k0").await.body, "v");
    assert_eq!(cluster.put(1, "after", b"1").await.status, 200);
}
