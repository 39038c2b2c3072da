//! Writing a snapshot in one pass, and decoding it while it arrives.

use super::*;
use crate::progress::Progress;
use crate::snapshots::decoder::Decoder;
use crate::snapshots::writer::encode_header;
use raftwerk_wire::snapshot::SnapshotHeader;
use std::assert_matches;

const TIMEOUT: Duration = Duration::from_secs(20);

/// A snapshot that takes several writes and reads.
fn large_snapshot() -> (SnapshotMeta, Vec<u8>, Store) {
    snapshot_with_values_of(60_000)
}

fn snapshot_with_values_of(bytes: usize) -> (SnapshotMeta, Vec<u8>, Store) {
    let mut store = Store::new();
    for index in 1..=40 {
        let put = Command::put(index.to_string(), vec![index as u8; bytes]);
        store.apply(index, 0, &Request::from(put).encode());
    }
    let state = store.encode();
    assert!(state.len() > 2 * SNAPSHOT_WRITE_BYTES);
    let (mut meta, _) = snapshot(TERM, 40);
    set_length_and_hash(&mut meta, &state);
    (meta, state, store)
}

/// A harness, and the file offsets that its decoder reaches.
fn observed_harness() -> (Harness, Receiver<u64>) {
    let (sender, offsets) = channel();
    let progress = Progress::new(move |offset, _| {
        let _ = sender.send(offset);
    });
    (harness_with(progress), offsets)
}

fn assert_staged(harness: &Harness, expected: &Store) {
    let SnapshotEvent::Staged {
        store: Some(store), ..
    } = harness.report()
    else {
        panic!("the snapshot should be staged");
    };
    assert!(*store == *expected);
}

#[test]
fn header_size_is_independent_of_length_and_hash() {
    let (mut meta, _) = snapshot(1, 1);
    let size = encode_header(CLUSTER, &meta).unwrap().len();
    for value in (0..64).map(|bit| 1 << bit).chain([0, u64::MAX]) {
        meta.bytes = value;
        meta.hash = !value;
        let header = encode_header(CLUSTER, &meta).unwrap();
        let expected = SnapshotHeader::new(CLUSTER, meta.clone());
        assert_eq!(SnapshotHeader::read(&header), Ok((expected, size)));
    }
}

#[test]
fn large_snapshot_is_durable_when_reported() {
    let harness = harness();
    let (meta, _, store) = large_snapshot();
    harness.snapshots.take(snapshot(TERM, 40).0, store.clone());
    assert_matches!(harness.report(), SnapshotEvent::Taken(taken, _) if *taken == meta);
    let dir = snapshot_dir(&harness.files.crash(Crash::Lose));
    let loaded = dir.load(&active_name(meta.last), &Store::new()).unwrap();
    assert!(loaded == Ok((meta, store)));
}

#[test]
fn snapshot_leaves_half_the_reserve_free() {
    // Returns the number of disk operations of an attempt that lacks one byte.
    let calls_until_failure = |store: Store| {
        let harness = harness();
        let (meta, _) = snapshot(TERM, 40);
        let needed = RESERVE_BYTES / 2 + store.encode().len() as u64;
        harness.files.set_space(Some(needed - 1));
        harness.snapshots.take(meta.clone(), store.clone());
        assert_matches!(
            harness.report(), SnapshotEvent::Failed(err) if err.to_string().contains("not enough space")
        );
        assert_eq!(harness.files.used(), 0);
        let calls = harness.files.calls();
        harness.files.set_space(Some(needed));
        harness.snapshots.take(meta, store);
        assert_matches!(harness.report(), SnapshotEvent::Taken(..));
        calls
    };
    let mut store = Store::new();
    let grant = Command::GrantLease {
        lease: 1,
        seconds: 9,
    };
    store.apply(1, 0, &Request::from(grant).encode());
    // The size estimate misses leases, so only the check during the write notices.
    calls_until_failure(store.clone());
    store.apply(
        2,
        0,
        &Request::from(Command::put("key", [7; 9_000])).encode(),
    );
    assert_eq!(calls_until_failure(store), 0);
}

#[test]
fn snapshot_is_decoded_once_while_it_arrives() {
    let (harness, offsets) = observed_harness();
    let (meta, state, store) = large_snapshot();
    let half = state.len() / 2;
    harness.exchange(TERM, &meta, 0, &state[..half]);
    let first = offsets.recv_timeout(TIMEOUT).unwrap();
    harness.exchange(TERM, &meta, half, &state[half..]);
    assert_staged(&harness, &store);
    assert!(offsets.try_iter().all(|offset| offset > first));
    let dir = snapshot_dir(&harness.files.crash(Crash::Lose));
    assert!(dir.load(&staged_name(meta.last), &store).unwrap().is_ok());
}

#[test]
fn slow_decoder_reports_its_progress() {
    let pause = std::sync::Once::new();
    let harness = harness_with(Progress::new(move |_, _| {
        pause.call_once(|| std::thread::sleep(SNAPSHOT_DECODER_REPORT));
    }));
    // This is more than the reader can queue during the pause.
    let (meta, state, store) = snapshot_with_values_of(160_000);
    harness.send(TERM, &meta, 0, &state);
    assert_staged(&harness, &store);
    let acks = harness.acks.try_iter();
    let mut acks = Vec::from_iter(acks.map(|ack| (ack.received_bytes, ack.staged)));
    acks.dedup();
    assert_eq!(acks, [(meta.bytes, false), (meta.bytes, true)]);
}

#[test]
fn decoding_restarts_only_when_the_store_is_replaced() {
    for is_installed in [false, true] {
        let (harness, offsets) = observed_harness();
        let (older, older_state) = snapshot(1, 9);
        if is_installed {
            harness.exchange(TERM, &older, 0, &older_state);
            assert_matches!(harness.report(), SnapshotEvent::Staged { .. });
            offsets.try_iter().for_each(drop);
        }
        let (meta, state, store) = large_snapshot();
        let half = state.len() / 2;
        harness.exchange(TERM, &meta, 0, &state[..half]);
        let first = offsets.recv_timeout(TIMEOUT).unwrap();
        harness.snapshots.set_active(older.last);
        harness.exchange(TERM, &meta, half, &state[half..]);
        assert_staged(&harness, &store);
        let has_restarted = offsets.try_iter().any(|offset| offset == first);
        assert_eq!(has_restarted, is_installed);
    }
}

/// A sender notices corruption only at the end, so the next leader may resume after a bad prefix.
#[test]
fn corrupt_prefix_from_an_earlier_leader_is_discarded() {
    let harness = harness();
    let (meta, state, store) = large_snapshot();
    let half = state.len() / 2;
    let mut prefix = state[..half].to_vec();
    prefix[30_000] ^= 1;
    harness.exchange(TERM, &meta, 0, &prefix);
    assert_eq!(
        harness.exchange(TERM + 1, &meta, half, &state[half..]),
        Ack::Partial(0)
    );
    assert_matches!(harness.report(), SnapshotEvent::Warning(_));
    assert_eq!(harness.files.used(), 0);
    harness.exchange(TERM + 1, &meta, 0, &state);
    assert_staged(&harness, &store);
}

#[test]
fn decoder_of_an_abandoned_transfer_ends() {
    let files = MemFiles::default();
    write(&files, 1, 9).unwrap();
    let name = "9-1.snap";
    let start = |idle_timeout| {
        let length = files.bytes(name).len() as u64;
        Decoder::start(
            files.open(name).unwrap(),
            length,
            idle_timeout,
            move |file| load::load(file, name, CLUSTER, &Store::new(), &Progress::default()),
        )
        .unwrap()
    };
    assert!(start(Duration::ZERO).finish(|| {}).is_err());
    // Dropping a decoder joins its thread, which must not wait for the timeout.
    drop(start(Duration::MAX));
}
