//! `raftwerk inspect` on intact and corrupt data directories. It must never modify them.

use super::corruption::{
    contents, corrupt_command, corrupt_snapshots, fill_until_snapshot, large_value,
    options_with_initial_members, write_until_trimmed,
};
use crate::common::{Cluster, WITHOUT_ENTRIES};
use raftwerk_core::{HardState, Index, Suspicion, Term};
use raftwerk_disk::inspect::{CorruptionReport, Inspection, inspect};
use raftwerk_disk::wal::older_versions::suspect_file::{SUSPECT_FILE, SuspectRecord};
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::record::{HEADER_BYTES, Header};
use std::ops::RangeInclusive;

/// Inspects a node's directory and asserts that no byte changed.
fn inspect_unchanged(
    cluster: &Cluster,
    id: u64,
    entries: Option<RangeInclusive<u64>>,
) -> Inspection {
    let before = contents(&cluster.data(id));
    let found = inspect(&cluster.data(id), entries).expect("the path should be readable");
    assert_eq!(contents(&cluster.data(id)), before, "nothing was changed");
    found
}

/// The location of each corruption that was found.
fn corrupt_locations(found: &Inspection) -> Vec<&str> {
    found
        .damage
        .iter()
        .map(|entry| entry.place.as_str())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intact_directory_is_described() {
    let mut cluster = Cluster::started(3).await;
    for n in 10..40 {
        assert_eq!(
            cluster.put(1, &format!("key{n}"), b"value").await.status,
            200
        );
    }
    // Only the leader is certain to have voted, and to have all entries.
    let leader = cluster.leader().await;
    assert!(
        inspect(&cluster.data(leader), WITHOUT_ENTRIES)
            .expect("the path should be readable")
            .in_use
    );
    let status = cluster.status(leader).await;
    for id in [leader % 3 + 1, (leader + 1) % 3 + 1, leader] {
        cluster.stop(id).await;
    }
    // List only the log entry at index 1, which is the initial membership.
    let found = inspect_unchanged(&cluster, leader, Some(1..=1));
    let identity = found.identity.as_ref().expect("there");
    assert_eq!(
        (identity.node, &identity.initial_members[..]),
        (NodeId(leader), &[1, 2, 3].map(NodeId)[..])
    );
    assert!(!found.in_use && !found.removed && found.suspect.is_none());
    // `kept` lists the copies of corrupt files that earlier repairs have saved.
    assert!(
        found.damage.is_empty() && found.kept.is_empty(),
        "{found:?}"
    );
    assert!(
        found.term >= status.term && found.vote.is_some(),
        "{found:?}"
    );
    assert_eq!(found.log.first, 1);
    assert!(found.log.last >= status.last && found.log.last_term >= 1);
    let members = found.members.as_ref().expect("known");
    assert_eq!((&members.voters[..], members.index), (&[1, 2, 3][..], 1));
    assert_eq!(found.entries.len(), 1);
    assert_eq!(found.entries[0].kind, "members");
    let all = inspect_unchanged(&cluster, leader, Some(0..=u64::MAX));
    assert_eq!(all.entries.len() as u64, all.log.last);
    let texts: Vec<&str> = all
        .entries
        .iter()
        .map(|entry| entry.text.as_str())
        .collect();
    assert!(texts.contains(&"put key10=value"), "{texts:?}");
}

/// Each kind of corruption is reported with its location.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_is_reported_with_its_location() {
    let mut cluster = Cluster::new(1);
    let mut options = cluster.options(1);
    options.snapshot_entries = Some(20);
    cluster.start_with(options);
    cluster.leader().await;
    fill_until_snapshot(&cluster, 1, "value").await;
    cluster.stop(1).await;
    let found = inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES);
    assert!(corrupt_locations(&found).is_empty(), "{found:?}");
    let snapshot = found.snapshots.first().expect("a snapshot");
    assert!(snapshot.keys > 10 && snapshot.revision > 10 && snapshot.last > 20);

    corrupt_snapshots(&cluster, 1);
    std::fs::write(cluster.data(1).join("members.json"), "{").expect("the path should be writable");
    corrupt_command(&cluster, 1, "k30");
    let found = inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES);
    let all = corrupt_locations(&found);
    assert!(all.contains(&"members.json"), "{all:?}");
    let has = |start: &str| all.iter().any(|place| place.starts_with(start));
    assert!(has("snapshots/") && has("log, entry "), "{all:?}");

    // Corrupt the third record, which has entry 1. Later records still supply the term and vote.
    let name = "log-0000000000000001.rwl";
    let path = cluster.data(1).join("log").join(name);
    let mut bytes = std::fs::read(&path).expect("the log");
    let second = Header::read(&bytes).expect("a record").record_bytes();
    let third = second
        + Header::read(&bytes[second..])
            .expect("a record")
            .record_bytes();
    bytes[third + HEADER_BYTES] ^= 1;
    std::fs::write(&path, &bytes).expect("the path should be writable");
    let corrupted = inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES);
    let place = format!("log/{name}, byte {third}");
    let report = corrupted.damage.iter().find(|entry| entry.place == place);
    let description = &report.unwrap_or_else(|| panic!("{corrupted:?}")).what;
    assert!(description.contains("as suspect"), "{description}");
    assert_eq!((corrupted.term, corrupted.vote), (found.term, found.vote));
    assert_eq!(corrupted.log.last, 0, "no entry precedes the corruption");
}

/// Asserts that `inspect` reports corruption at `place`, and that startup fails. The array holds a
/// part of each message.
fn assert_reported_and_fatal(
    cluster: &mut Cluster,
    options: NodeOptions,
    place: &str,
    [in_report, in_startup_error]: [&str; 2],
) {
    let found = inspect_unchanged(cluster, 1, WITHOUT_ENTRIES);
    let is_match =
        |entry: &&CorruptionReport| entry.place == place && entry.what.contains(in_report);
    assert_eq!(found.damage.iter().filter(is_match).count(), 1, "{found:?}");
    let message = cluster
        .try_start_with(options)
        .expect_err("it does not start");
    assert!(message.to_string().contains(in_startup_error), "{message}");
}

/// A deleted snapshot leaves no corrupt file, only a log that depends on it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_snapshot_is_reported() {
    let mut cluster = Cluster::new(1);
    let options = options_with_initial_members(&cluster, 1, &[1]);
    cluster.start_with(options.clone());
    cluster.leader().await;
    fill_until_snapshot(&cluster, 1, &large_value()).await;
    write_until_trimmed(&cluster, 1).await;
    cluster.stop(1).await;
    let found = inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES);
    assert!(found.log.first > 1 && found.damage.is_empty(), "{found:?}");
    let snapshots = cluster.data(1).join("snapshots");
    std::fs::remove_dir_all(&snapshots).expect("the path should be writable");
    let expected = ["no usable snapshot", "no other voter"];
    assert_reported_and_fatal(&mut cluster, options, "log", expected);
}

/// Files that are intact, but missing or inconsistent with each other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inconsistent_files_are_reported() {
    let mut cluster = Cluster::started(1).await;
    cluster.stop(1).await;
    let options = cluster.options(1);
    let dir = cluster.data(1);
    let identity = dir.join("identity.json");
    let suspect_file = dir.join("log").join(SUSPECT_FILE);

    // The suspect file marks a log that may have lost entries. This file is from an earlier term
    // than the log, so it cannot belong to it. Each `expected` pair below holds a part of the
    // report of `inspect` and a part of the startup error.
    let foreign = SuspectRecord {
        suspicion: Suspicion {
            from: Index(1),
            to: None,
            since: Term(0),
        },
        hard_state: HardState::default(),
        is_truncated: false,
    };
    std::fs::write(&suspect_file, foreign.encode()).expect("the path should be writable");
    let expected = ["does not belong to this log", "does not belong to this log"];
    assert_reported_and_fatal(&mut cluster, options.clone(), "log/suspect", expected);
    std::fs::remove_file(&suspect_file).expect("the path should be writable");
    assert!(
        inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES)
            .damage
            .is_empty()
    );

    // The identity file is missing, then names another node, and finally has no log.
    let text = std::fs::read_to_string(&identity).expect("the path should be readable");
    std::fs::remove_file(&identity).expect("the path should be writable");
    let expected = ["although there is a log", "identity.json is missing"];
    assert_reported_and_fatal(&mut cluster, options.clone(), "identity.json", expected);

    let other = text.replace("\"node\": 1", "\"node\": 2");
    assert_ne!(other, text);
    std::fs::write(&identity, other).expect("the path should be writable");
    let expected = ["does not match the log", "belongs to node 2"];
    assert_reported_and_fatal(&mut cluster, options.clone(), "identity.json", expected);
    std::fs::write(&identity, text).expect("the path should be writable");
    assert!(
        inspect_unchanged(&cluster, 1, WITHOUT_ENTRIES)
            .damage
            .is_empty()
    );

    std::fs::remove_dir_all(dir.join("log")).expect("the path should be writable");
    let expected = ["the log is empty", "the log is empty"];
    assert_reported_and_fatal(&mut cluster, options, "identity.json", expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_data_directory_is_rejected() {
    let cluster = Cluster::new(1);
    let message = inspect(&cluster.path, WITHOUT_ENTRIES)
        .expect_err("nothing is there")
        .to_string();
    assert!(message.contains("is not a directory"), "{message}");
    std::fs::create_dir_all(&cluster.path).expect("the path should be writable");
    let message = inspect(&cluster.path, WITHOUT_ENTRIES)
        .expect_err("it is empty")
        .to_string();
    assert!(
        message.contains("not the data directory of a node"),
        "{message}"
    );
}
