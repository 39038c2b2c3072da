//! Snapshots under disk faults, and with lost, duplicated or corrupt chunks.

mod streaming;

use super::boot::{Lookup, find};
use super::directory::{active_name, staged_name};
use super::*;
use crate::limits::RESERVE_BYTES;
use crate::wal::State;
use crate::wal::faulty::{Crash, MemFiles};
use raftwerk_core::{ClusterId, Index, Members, Membership, Term};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::snapshot::set_length_and_hash;
use std::assert_matches;
use std::sync::mpsc::Receiver as Reports;
use std::time::Duration;

const CLUSTER: ClusterId = ClusterId(5);

fn snapshot_dir(files: &MemFiles) -> SnapshotDir<MemFiles> {
    SnapshotDir::new(files.clone(), CLUSTER)
}

fn store(upto: u64) -> Store {
    let mut store = Store::new();
    for index in 1..=upto {
        let put = Command::put(format!("key {index}"), format!("value {index}"));
        store.apply(index, 0, &Request::from(put).encode());
    }
    store
}

/// The metadata and encoded state of a snapshot with `index` keys.
fn snapshot(term: u64, index: u64) -> (SnapshotMeta, Vec<u8>) {
    let mut meta = SnapshotMeta {
        last: LogId::new(term, index),
        membership: Membership {
            id: LogId::new(0, 1),
            members: Members::of_voters((1..=3).map(ReplicaId)),
        },
        ..SnapshotMeta::default()
    };
    let state = store(index).encode();
    set_length_and_hash(&mut meta, &state);
    (meta, state)
}

fn write(files: &MemFiles, term: u64, index: u64) -> std::io::Result<()> {
    let (meta, state) = snapshot(term, index);
    snapshot_dir(files).write(&meta, &state)
}

/// An empty log that is compacted up to index `base`.
fn log_after(base: u64) -> State {
    log_after_install(base, None)
}

/// Like [`log_after`]. `installed` is the last entry of the snapshot that the WAL has installed.
fn log_after_install(base: u64, installed: Option<LogId>) -> State {
    State {
        base: Index(base),
        installed,
        ..State::default()
    }
}

/// The snapshot that a starting node selects.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Selected {
    NotNeeded,
    UpTo(u64),
    Lost,
}

/// Returns the snapshot that startup selects, and the number of corrupt snapshots.
fn startup_snapshot(files: &MemFiles, log: &State) -> (Selected, usize) {
    let (found, corrupt_files) = find(&snapshot_dir(files), log).unwrap();
    let found = match found {
        Lookup::NotNeeded => Selected::NotNeeded,
        Lookup::Snapshot(meta, found) => {
            assert_eq!(
                *found,
                store(meta.last.index.0),
                "state and meta belong together"
            );
            assert_eq!(meta.membership.members.voters.len(), 3);
            Selected::UpTo(meta.last.index.0)
        }
        Lookup::Lost => Selected::Lost,
        other => panic!("{other:?}"),
    };
    (found, corrupt_files.len())
}

/// Startup skips corrupt snapshots, and uses an older one only if it reaches the start of the log.
#[test]
fn s4_newest_readable_snapshot_without_gap_is_used() {
    // The second value of each result is the number of corrupt snapshots.
    let files = MemFiles::default();
    assert_eq!(
        startup_snapshot(&files, &log_after(0)),
        (Selected::NotNeeded, 0)
    );
    assert_eq!(
        startup_snapshot(&files, &log_after(1)),
        (Selected::Lost, 0),
        "the snapshot is missing"
    );
    for index in [9, 20, 100] {
        write(&files, 1, index).unwrap();
    }
    let all = files.crash(Crash::Lose);
    assert_eq!(
        startup_snapshot(&all, &log_after(15)),
        (Selected::UpTo(100), 0)
    );
    // Startup has deleted the older snapshots.
    assert_eq!(all.names().unwrap(), ["100-1.snap"]);
    let corrupt_file = |name: &str| {
        let mut corrupt = files.bytes(name);
        let middle = corrupt.len() / 2;
        corrupt[middle] ^= 1;
        files.set_bytes(name, corrupt);
    };
    // With snapshot 100 corrupt, snapshot 20 is used unless the log is compacted beyond it.
    corrupt_file("100-1.snap");
    for (base, expected) in [
        (20, Selected::UpTo(20)),
        (21, Selected::Lost),
        (0, Selected::UpTo(20)),
    ] {
        let copy = files.crash(Crash::Lose);
        assert_eq!(
            startup_snapshot(&copy, &log_after(base)),
            (expected, 1),
            "{base}"
        );
    }
    corrupt_file("20-1.snap");
    corrupt_file("9-1.snap");
    assert_eq!(
        startup_snapshot(&files, &log_after(0)),
        (Selected::NotNeeded, 3),
        "an uncompacted log needs no snapshot"
    );
    let names = files.names().unwrap();
    assert_eq!(
        names.len(),
        3,
        "corrupt files are left for the caller to move"
    );
}

#[test]
fn any_bit_flip_or_truncation_is_detected() {
    let files = MemFiles::default();
    let name = "2-1.snap";
    write(&files, 1, 2).unwrap();
    let original = files.bytes(name);
    let is_corrupt = |bytes: Vec<u8>| {
        files.set_bytes(name, bytes);
        let loaded = snapshot_dir(&files).load(name, &Store::new()).unwrap();
        matches!(loaded, Err(directory::SnapshotError::Corrupt(_)))
    };
    for offset in 0..original.len() {
        let mut corrupt = original.clone();
        corrupt[offset] ^= 1 << (offset % 8);
        assert!(
            is_corrupt(corrupt) && is_corrupt(original[..offset].to_vec()),
            "{offset}"
        );
    }
    assert!(is_corrupt([&original[..], &[0]].concat()) && !is_corrupt(original));
}

#[test]
fn multi_block_snapshot_loads() {
    let files = MemFiles::default();
    write(&files, 1, 5_000).unwrap();
    assert!(files.bytes("5000-1.snap").len() > 3 * SnapshotHasher::BLOCK);
    assert_eq!(
        startup_snapshot(&files, &log_after(0)),
        (Selected::UpTo(5_000), 0)
    );
}

/// A snapshot from a newer version or another cluster is intact, so it must cause an error and stay
/// untouched.
#[test]
fn foreign_or_newer_snapshot_is_not_treated_as_corrupt() {
    let (meta, state) = snapshot(1, 100);
    let other_files = MemFiles::default();
    let other = SnapshotDir::new(other_files.clone(), ClusterId(6));
    other.write(&meta, &state).unwrap();
    let other_cluster = other_files.bytes(&active_name(meta.last));
    write(&other_files, 1, 100).unwrap();
    let mut newer_format = other_files.bytes(&active_name(meta.last));
    // Increment the header's format version, and recompute its checksum. The header's length is in
    // bytes 8..12 and its checksum in 12..16. The header starts at byte 16, with the version.
    let length = u32::from_le_bytes([
        newer_format[8],
        newer_format[9],
        newer_format[10],
        newer_format[11],
    ]);
    newer_format[16] += 1;
    let sum = raftwerk_wire::record::checksum(&newer_format[16..16 + length as usize]);
    newer_format[12..16].copy_from_slice(&sum.to_le_bytes());
    // The state begins with its version.
    let mut newer = meta.clone();
    let mut state = state;
    state[0] = 9;
    set_length_and_hash(&mut newer, &state);
    snapshot_dir(&other_files).write(&newer, &state).unwrap();
    let newer_store = other_files.bytes(&active_name(meta.last));
    // A store of a known version with unknown trailing data.
    let mut unknown = snapshot(1, 100).1;
    unknown.push(0);
    set_length_and_hash(&mut newer, &unknown);
    snapshot_dir(&other_files).write(&newer, &unknown).unwrap();
    let unknown_content = other_files.bytes(&active_name(meta.last));

    for (bytes, expected) in [
        (other_cluster, "another cluster"),
        (
            newer_format,
            "newer version of raftwerk (snapshot format 2)",
        ),
        (newer_store, "newer version of raftwerk (store format 9)"),
        (unknown_content, "newer version of raftwerk (in its store"),
    ] {
        // The unusable snapshot is either active, or received and recorded as installed in the WAL.
        for (name, installed) in [
            (active_name(meta.last), None),
            (staged_name(meta.last), Some(meta.last)),
        ] {
            let files = MemFiles::default();
            write(&files, 1, 20).unwrap();
            write(&files, 1, 30).unwrap();
            for name in [&name, "40-1.snap.new"] {
                files.create(name).unwrap();
                files.set_bytes(name, bytes.clone());
            }
            let before = files.names().unwrap();
            // It is reported whether or not one of the older snapshots reaches the start of the
            // log.
            for base in [0, 25, 90] {
                let found =
                    find(&snapshot_dir(&files), &log_after_install(base, installed)).unwrap();
                let (Lookup::Incompatible(message), []) = (&found.0, &found.1[..]) else {
                    panic!("{found:?}");
                };
                assert!(message.contains(expected), "{message}");
                assert_eq!(files.names().unwrap(), before);
                assert_eq!(files.bytes(&name), bytes);
            }
        }
    }
}

/// A received snapshot becomes active only when the WAL records its installation.
#[test]
fn s3_staged_snapshot_is_used_only_if_installed() {
    let files = MemFiles::default();
    write(&files, 1, 9).unwrap();
    let (meta, state) = snapshot(2, 50);
    let (mut file, start) = snapshot_dir(&files).create_incoming(&meta).unwrap();
    crate::wal::LogFile::write_at(&mut file, start, &state).unwrap();
    crate::wal::LogFile::sync(&mut file).unwrap();
    snapshot_dir(&files).stage(meta.last, None).unwrap();
    for (log, expected) in [
        // The WAL records no installation, that of another snapshot, or that of the received one.
        // Only in the last case does the node start from the received snapshot, at index 50.
        (log_after(3), Selected::UpTo(9)),
        (
            log_after_install(3, Some(LogId::new(1, 50))),
            Selected::UpTo(9),
        ),
        (log_after_install(50, Some(meta.last)), Selected::UpTo(50)),
    ] {
        for mode in [Crash::Process, Crash::Lose] {
            let copy = files.crash(mode);
            let (selected, _) = startup_snapshot(&copy, &log);
            assert_eq!(selected, expected, "{log:?}");
            assert!(!copy.names().unwrap().contains(&staged_name(meta.last)));
            let (selected_again, _) = startup_snapshot(&copy, &log);
            assert_eq!(selected_again, expected, "a second start should agree");
        }
    }
}

#[test]
fn installing_missing_snapshot_fails() {
    let files = MemFiles::default();
    let (meta, state) = snapshot(2, 50);
    let error = snapshot_dir(&files)
        .install(meta.last)
        .expect_err("the file is missing");
    assert!(error.to_string().contains("2:50"), "{error}");
    snapshot_dir(&files).write(&meta, &state).unwrap();
    snapshot_dir(&files).install(meta.last).unwrap();
}

/// After any failed operation and crash, either the old or the new snapshot is complete.
#[test]
fn snapshot_write_is_atomic() {
    let fault_free = MemFiles::default();
    write(&fault_free, 1, 9).unwrap();
    let before = fault_free.calls();
    write(&fault_free, 1, 30).unwrap();
    for call in 0..fault_free.calls() - before {
        for mode in [
            Crash::Process,
            Crash::Lose,
            Crash::Tear(call),
            Crash::Tear(!call),
        ] {
            let files = MemFiles::default();
            write(&files, 1, 9).unwrap();
            files.fail_after(call);
            assert!(write(&files, 1, 30).is_err());
            let files = files.crash(mode);
            let (found, corrupt_files) = startup_snapshot(&files, &log_after(5));
            assert_matches!(
                found,
                Selected::UpTo(9 | 30),
                "call {call}, {mode:?}: {found:?}"
            );
            assert_eq!(corrupt_files, 0, "call {call}, {mode:?}");
        }
    }
    let files = fault_free.crash(Crash::Lose);
    assert_eq!(
        startup_snapshot(&files, &log_after(5)),
        (Selected::UpTo(30), 0)
    );
}

/// The node that sends the chunks.
const SENDER: NodeId = NodeId(2);

/// Forwards the snapshot thread's reports and acknowledgments to the test.
struct TestObserver(Sender<SnapshotEvent>, Sender<ChunkAck>);

impl SnapshotObserver for TestObserver {
    fn report(&self, report: SnapshotEvent) {
        let _ = self.0.send(report);
    }

    fn acknowledge(&self, to: NodeId, ack: ChunkAck) {
        assert_eq!(to, SENDER);
        let _ = self.1.send(ack);
    }

    fn store(&self) -> Store {
        Store::new()
    }
}

struct Harness {
    files: MemFiles,
    snapshots: Snapshots,
    reports: Reports<SnapshotEvent>,
    acks: Reports<ChunkAck>,
}

fn harness() -> Harness {
    harness_with(crate::progress::Progress::default())
}

fn harness_with(progress: crate::progress::Progress) -> Harness {
    let files = MemFiles::default();
    let (report_sender, reports) = channel();
    let (ack_sender, acks) = channel();
    let observer = TestObserver(report_sender, ack_sender);
    let disk = SnapshotDisk {
        dir: snapshot_dir(&files).with_progress(progress),
        path: PathBuf::new(),
        reserve: RESERVE_BYTES,
    };
    let snapshots = Snapshots::start(disk, observer);
    Harness {
        files,
        snapshots,
        reports,
        acks,
    }
}

/// The term of the first leader that sends a snapshot.
const TERM: u64 = 2;

/// The replication session of the leader of this term.
fn lane(term: u64) -> Lane {
    Lane {
        term: Term(term),
        ..Lane::default()
    }
}

/// What the receiver acknowledges, with the number of bytes that it has.
#[derive(Debug, PartialEq)]
enum Ack {
    Partial(u64),
    /// The snapshot is complete and verified.
    Staged(u64),
}

impl Harness {
    fn send(&self, term: u64, meta: &SnapshotMeta, offset: usize, bytes: &[u8]) {
        self.snapshots.chunks().push(
            SENDER,
            Chunk {
                group: GroupId(0),
                lane: lane(term),
                meta: meta.clone(),
                offset: offset as u64,
                bytes: bytes.to_vec(),
            },
        );
    }

    /// Sends a chunk as the leader of `term`, and waits for the acknowledgment.
    fn exchange(&self, term: u64, meta: &SnapshotMeta, offset: usize, bytes: &[u8]) -> Ack {
        self.send(term, meta, offset, bytes);
        let mut acks = std::iter::from_fn(|| self.acks.recv_timeout(Duration::from_secs(20)).ok());
        // On a busy host, the decoder may report its progress first.
        let ack = acks.find(|ack| ack.staged || ack.received_bytes != meta.bytes);
        let ack = ack.expect("an acknowledgment");
        assert_eq!((ack.lane, ack.last), (lane(term), meta.last));
        if ack.staged {
            Ack::Staged(ack.received_bytes)
        } else {
            Ack::Partial(ack.received_bytes)
        }
    }

    fn report(&self) -> SnapshotEvent {
        let report = self.reports.recv_timeout(Duration::from_secs(20));
        report.expect("a report")
    }
}

/// Sends lost, duplicated and reordered chunks, and restarts the transfer from another leader.
#[test]
fn s7_transfer_resumes_at_received_offset() {
    let harness = harness();
    let (meta, state) = snapshot(2, 40);
    let total = state.len() as u64;
    assert_eq!(
        harness.exchange(TERM, &meta, 0, &[]),
        Ack::Partial(0),
        "an empty chunk is a probe"
    );
    // A chunk that leaves a gap is ignored.
    assert_eq!(
        harness.exchange(TERM, &meta, 100, &state[100..200]),
        Ack::Partial(0)
    );
    assert_eq!(
        harness.exchange(TERM, &meta, 0, &state[..300]),
        Ack::Partial(300)
    );
    assert_eq!(
        harness.exchange(TERM, &meta, 0, &state[..300]),
        Ack::Partial(300),
        "a duplicate is ignored"
    );
    // So is a chunk that overlaps the received bytes, or runs past the end of the snapshot.
    assert_eq!(
        harness.exchange(TERM, &meta, 200, &state[200..500]),
        Ack::Partial(300)
    );
    let oversized = [&state[300..], &[0]].concat();
    assert_eq!(
        harness.exchange(TERM, &meta, 300, &oversized),
        Ack::Partial(300)
    );
    // Another leader has the same snapshot. The old leader is ignored from now on.
    assert_eq!(harness.exchange(TERM + 1, &meta, 0, &[]), Ack::Partial(300));
    harness.send(TERM, &meta, 300, &state[300..]);
    assert_eq!(
        harness.exchange(TERM + 1, &meta, 300, &state[300..]),
        Ack::Staged(total)
    );
    let SnapshotEvent::Staged {
        lane: reported_lane,
        meta: reported,
        store: Some(found),
    } = harness.report()
    else {
        panic!("the snapshot should be staged");
    };
    assert_eq!(
        (reported_lane, &*reported, *found),
        (lane(TERM + 1), &meta, store(40))
    );
    // A repeated probe is acknowledged again, and reported to the core again.
    assert_eq!(
        harness.exchange(TERM + 1, &meta, 0, &[]),
        Ack::Staged(total)
    );
    assert_matches!(harness.report(), SnapshotEvent::Staged { store: None, .. });
    harness.snapshots.set_commit_index(40);
    assert_eq!(
        harness.exchange(TERM + 2, &meta, 0, &[]),
        Ack::Staged(total),
        "a committed snapshot is acknowledged without being stored"
    );
    assert!(harness.reports.try_recv().is_err());
    assert_eq!(harness.files.names().unwrap(), [staged_name(meta.last)]);
}

/// A snapshot that arrives corrupt, or contains no valid state, is discarded as a whole.
#[test]
fn s7_invalid_snapshot_is_never_staged() {
    let harness = harness();
    let (meta, state) = snapshot(2, 40);
    let mut corrupt = state.clone();
    corrupt[90] ^= 4;
    assert_eq!(harness.exchange(TERM, &meta, 0, &corrupt), Ack::Partial(0));
    assert_matches!(
        harness.report(), SnapshotEvent::Warning(message) if message.contains("in transit")
    );
    // The hash is right, but the content is not a state.
    let mut other = meta.clone();
    set_length_and_hash(&mut other, b"no state at all");
    assert_eq!(
        harness.exchange(TERM, &other, 0, b"no state at all"),
        Ack::Partial(0)
    );
    assert_matches!(harness.report(), SnapshotEvent::Warning(_));
    // The state is newer than the snapshot's last entry.
    let mut short = meta.clone();
    short.last.index = Index(39);
    assert_eq!(harness.exchange(TERM, &short, 0, &state), Ack::Partial(0));
    assert_matches!(
        harness.report(), SnapshotEvent::Warning(message) if message.contains("newer than")
    );
    // An oversized snapshot is ignored, and a valid one is still accepted afterwards.
    let huge = SnapshotMeta {
        bytes: SNAPSHOT_BYTES + 1,
        ..meta.clone()
    };
    harness.send(TERM, &huge, 0, &state);
    assert_eq!(
        harness.exchange(TERM, &meta, 0, &state),
        Ack::Staged(meta.bytes)
    );
    assert_eq!(harness.files.names().unwrap(), [staged_name(meta.last)]);
}

#[test]
fn disk_error_fails_only_the_snapshot() {
    let harness = harness();
    let (meta, state) = snapshot(2, 40);
    // Fail each operation of taking a snapshot: create, write state, write header, sync, rename and
    // sync directory. In the last round, none fails.
    let operations = 6;
    for call in 0..=operations {
        harness.files.fail_after(call);
        harness.snapshots.take(meta.clone(), store(40));
        match harness.report() {
            SnapshotEvent::Failed(_) => assert!(call < operations, "{call}"),
            SnapshotEvent::Taken(taken, _) => {
                assert_eq!((call, &*taken), (operations, &meta));
            }
            other => panic!("{other:?}"),
        }
    }
    // Activating a later snapshot deletes the one just taken. Then fail each operation of receiving
    // a snapshot, until one attempt succeeds.
    harness.snapshots.set_active(LogId::new(2, 41));
    for call in 0..5 {
        // An empty chunk makes the receiver create its file, before the fault is scheduled.
        harness.exchange(TERM, &meta, 0, &[]);
        harness.files.fail_after(call);
        if let Ack::Staged(_) = harness.exchange(TERM, &meta, 0, &state) {
            assert_eq!(call, 4, "write, sync, rename and directory sync");
            return;
        }
        assert_matches!(harness.report(), SnapshotEvent::Warning(_), "{call}");
    }
    panic!("the snapshot was never staged");
}

#[test]
fn older_snapshots_are_deleted_on_activation() {
    let harness = harness();
    for index in [9, 20, 30] {
        write(&harness.files, 1, index).unwrap();
    }
    harness.snapshots.set_active(LogId::new(1, 20));
    harness.snapshots.take(snapshot(1, 40).0, store(40));
    assert_matches!(harness.report(), SnapshotEvent::Taken(..));
    let names = harness.files.names().unwrap();
    let left = [20, 30, 40].map(|index| active_name(LogId::new(1, index)));
    assert_eq!(names, left);
}

/// A preloaded snapshot is used without reading its file again, but only if startup selects it.
#[test]
fn preloaded_snapshot_is_used_only_if_selected() {
    let select = |dir: &SnapshotDir<MemFiles>| match find(dir, &log_after(0)).unwrap() {
        (Lookup::Snapshot(_, store), corrupt) if corrupt.is_empty() => *store,
        other => panic!("{other:?}"),
    };
    let files = MemFiles::default();
    let dir = snapshot_dir(&files);
    write(&files, 1, 9).unwrap();
    dir.preload().unwrap();
    // Only the preloading thread still has the content.
    files.remove("9-1.snap").unwrap();
    files.create("9-1.snap").unwrap();
    assert_eq!(select(&dir), store(9));

    write(&files, 1, 20).unwrap();
    dir.preload().unwrap();
    write(&files, 1, 30).unwrap();
    assert_eq!(select(&dir), store(30));

    // A snapshot that ends before the log starts is freed without being used.
    dir.preload().unwrap();
    let (found, _) = find(&dir, &log_after(40)).unwrap();
    assert_matches!(found, Lookup::Lost);
    assert!(dir.take_preloaded().is_none());
}

/// The reader thread must finish the hash although the decoder stops taking blocks. Otherwise
/// loading would hang, or corruption would look like a newer format.
#[test]
fn large_snapshot_is_hashed_to_the_end_after_a_decoding_error() {
    use crate::limits::{SNAPSHOT_READ_BYTES, SNAPSHOT_READS_WAITING};
    use directory::SnapshotError::{Corrupt, Newer};
    let mut store = Store::new();
    for index in 1..=(SNAPSHOT_READ_BYTES * (SNAPSHOT_READS_WAITING + 2) / 50_000) as u64 {
        let put = Command::put(index.to_string(), vec![7; 50_000]);
        store.apply(index, 0, &Request::from(put).encode());
    }
    let files = MemFiles::default();
    let dir = snapshot_dir(&files);
    let (mut meta, _) = snapshot(1, 200);
    let load = |meta: &SnapshotMeta, state: &[u8]| {
        dir.write(meta, state).unwrap();
        dir.load("200-1.snap", &Store::new()).unwrap()
    };
    let mut state = store.encode();
    set_length_and_hash(&mut meta, &state);
    assert!(load(&meta, &state).is_ok_and(|(_, loaded)| loaded == store));
    // The state begins with its version.
    state[0] = 9;
    assert_matches!(load(&meta, &state), Err(Corrupt(_)));
    set_length_and_hash(&mut meta, &state);
    assert_matches!(load(&meta, &state), Err(Newer(_)));
}
