//! Compaction and snapshots, which bound the memory of the history and the log.

use super::*;
use raftwerk_wire::ids::ReplicaId;

/// History is kept for 100 ms. The leader proposes no second compaction before the first is
/// applied.
#[test]
fn only_a_leader_compacts_and_one_step_at_a_time() {
    let time = Some(Span::millis(100));
    let bytes = u64::MAX;
    let mut harness = Harness::leading(ReplicaOptions {
        retention: Some(crate::retention::Retention {
            time,
            spared_bytes: 0,
            bytes,
            ceiling: u64::MAX,
        }),
        ..ReplicaOptions::default()
    });
    // Request format 6 makes the leader, not the store, responsible for compaction.
    let first = raftwerk_kv::Request::upgrade_format(&encoded(Command::put("x", "1")), 6).unwrap();
    assert!(is_applied(
        &harness.call(ReplicaRequest::Write(first.into()))
    ));
    let entries = |harness: &Harness| harness.replica.raft().view().last().index.0;
    let before = entries(&harness);
    for _ in 0..5 {
        harness.now = harness.now + Span::millis(100);
        harness.drain();
    }
    // Nothing was synced, so the first compaction is unapplied and no second one was proposed.
    assert_eq!(entries(&harness), before + 1);
    assert!(is_applied(&harness.call(put())));
    assert_eq!(harness.replica.store().oldest_revision(), 2);
    // A follower proposes no compaction, however old its history is. The two new entries are still
    // the first compaction and the put.
    harness.step_down();
    for _ in 0..5 {
        harness.now = harness.now + Span::millis(100);
        harness.sync();
    }
    assert_eq!(entries(&harness), before + 2);
    // Elected again, it compacts up to the put's revision, 3, without waiting another 100 ms.
    harness
        .replica
        .input(harness.now, ReplicaInput::Fire(Timer::Election));
    (0..2).for_each(|_| assert_eq!(harness.run(), None));
    assert_eq!(
        harness.replica.store().oldest_revision(),
        3,
        "history aged while it was a follower"
    );
}

/// When free memory (headroom) is short, the replica keeps a shorter log. When memory is plentiful
/// again, it returns to the configured snapshot threshold.
#[test]
fn snapshot_threshold_follows_memory_limit() {
    let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
    config.switches.snapshots = true;
    let durable = Durable::bootstrap(&Members::of_voters([ReplicaId(1)]));
    let raft = Raft::boot(config, durable, Time(0)).unwrap();
    let mut harness = Harness::new(ReplicaOptions::default());
    harness.replica = Replica::new(raft, Store::new(), ReplicaOptions::default());
    harness.elect();
    for _ in 0..20 {
        let put = Command::put("x", vec![7; 50_000]);
        assert!(is_applied(
            &harness.call(ReplicaRequest::Write(encoded(put)))
        ));
    }
    // Applies a memory measurement, and returns the number of entries left in the log.
    let fit = |harness: &mut Harness, headroom| {
        let usage = MemoryUsage {
            headroom,
            replicas: 2,
            history: 0,
            watch_bytes: 0,
        };
        harness.replica.fit_memory(harness.now, usage);
        harness.sync();
        let view = harness.replica.raft().view();
        view.last().index.0 - view.base().index.0
    };
    assert!(!harness.replica.wants_snapshot());
    // With 8 MiB of headroom, the log of 1 MB is above the threshold, so a snapshot is due.
    fit(&mut harness, 8 << 20);
    let meta = harness.replica.begin_snapshot(harness.now).unwrap();
    harness
        .replica
        .input(harness.now, ReplicaInput::SnapshotTaken(meta));
    // The two replicas share an eighth of the headroom, so the thresholds are 512 and 128 KiB. The
    // log keeps only as many entries of 50 kB as fit the threshold.
    assert_eq!(fit(&mut harness, 8 << 20), 10);
    assert_eq!(fit(&mut harness, 2 << 20), 2);
    // Unlimited memory restores the configured threshold of 64 MiB.
    fit(&mut harness, u64::MAX);
    assert_eq!(
        harness.replica.raft().view().config().limits.snapshot_bytes,
        64 << 20
    );
}

/// Overwrites one key with 50 kB at a time, on a node with 8 MiB of headroom. Returns the number of
/// writes between two snapshots, once the history has reached its limit of 4 MiB.
fn writes_per_snapshot(configure: impl Fn(&mut Config)) -> u64 {
    let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
    config.switches.snapshots = true;
    configure(&mut config);
    let durable = Durable::bootstrap(&Members::of_voters([ReplicaId(1)]));
    let raft = Raft::boot(config, durable, Time(0)).unwrap();
    let options = ReplicaOptions {
        retention: Some(crate::retention::Retention::default()),
        ..ReplicaOptions::default()
    };
    let mut harness = Harness::new(options);
    harness.replica = Replica::new(raft, Store::new(), options);
    harness.elect();
    let put = encoded(Command::put("x", vec![7; 50_000]));
    let mut snapshots = Vec::new();
    for count in 0..400 {
        let write = raftwerk_kv::Request::upgrade_format(&put, 6).unwrap();
        let reply = harness.call(ReplicaRequest::Write(write.into()));
        assert!(is_applied(&reply));
        let usage = MemoryUsage {
            headroom: 8 << 20,
            replicas: 1,
            history: harness.replica.store().history_bytes(),
            watch_bytes: 0,
        };
        harness.replica.fit_memory(harness.now, usage);
        if let Some(meta) = harness.replica.begin_snapshot(harness.now) {
            let taken = ReplicaInput::SnapshotTaken(meta);
            harness.replica.input(harness.now, taken);
            snapshots.push(count);
        }
        harness.sync();
    }
    assert!(harness.replica.store().history_bytes() > 7 << 19);
    snapshots.pop().unwrap() - snapshots.pop().unwrap()
}

/// The threshold is 1 MiB, or 21 writes. Two thirds of the history take three times that.
#[test]
fn small_node_does_not_rewrite_its_history_for_a_short_log() {
    assert_eq!(writes_per_snapshot(|_| {}), 63);
}

#[test]
fn configured_snapshot_limits_apply_beside_a_large_history() {
    let with_bytes = |bytes| writes_per_snapshot(|config| config.limits.snapshot_bytes = bytes);
    assert_eq!([2 << 20, 1 << 19].map(with_bytes), [42, 11]);
    assert!(writes_per_snapshot(|config| config.limits.snapshot_entries = 10) <= 10);
}

fn put_megabyte(harness: &mut Harness, key: u8) {
    let put = Command::put(vec![key], vec![7; 1_000_000]);
    let reply = harness.call(ReplicaRequest::Write(encoded(put)));
    assert!(is_applied(&reply));
}

/// A leader with a snapshot of 160 MB, which is large enough to postpone the next one.
fn large_store() -> Harness {
    let mut config = Config::server(ReplicaId(1), ClusterId(1), 1);
    config.switches.snapshots = true;
    config.limits.snapshot_bytes = 2 << 20;
    let durable = Durable::bootstrap(&Members::of_voters([ReplicaId(1)]));
    let raft = Raft::boot(config, durable, Time(0)).unwrap();
    let mut harness = Harness::new(ReplicaOptions::default());
    harness.replica = Replica::new(raft, Store::new(), ReplicaOptions::default());
    harness.elect();
    (0..160).for_each(|key| put_megabyte(&mut harness, key));
    let meta = harness.replica.begin_snapshot(harness.now).unwrap();
    harness
        .replica
        .input(harness.now, ReplicaInput::SnapshotTaken(meta));
    harness.sync();
    harness
}

/// Whether a new member can catch up from the last snapshot and the in-memory log.
fn log_continues_snapshot(harness: &Harness) -> bool {
    let view = harness.replica.raft().view();
    view.base().index <= view.snapshot().unwrap().last.index
}

#[test]
fn large_store_evicts_its_log_only_when_it_is_long() {
    let mut harness = large_store();
    for _ in 0..8 {
        put_megabyte(&mut harness, 0);
        assert!(log_continues_snapshot(&harness));
    }
    while log_continues_snapshot(&harness) {
        assert!(!harness.replica.wants_snapshot(), "nothing was evicted");
        put_megabyte(&mut harness, 0);
    }
}

#[test]
fn large_store_evicts_a_short_log_when_memory_is_low() {
    let mut harness = large_store();
    (0..8).for_each(|_| put_megabyte(&mut harness, 0));
    for (headroom, is_kept) in [(1 << 30, true), (32 << 20, false)] {
        let usage = MemoryUsage {
            headroom,
            replicas: 1,
            history: 0,
            watch_bytes: 0,
        };
        harness.replica.fit_memory(harness.now, usage);
        harness.sync();
        assert_eq!(log_continues_snapshot(&harness), is_kept);
        assert!(!harness.replica.wants_snapshot());
    }
}

#[test]
fn the_log_before_a_failed_snapshot_still_counts() {
    let mut harness = Harness::with_lease();
    let logged = harness.replica.snapshots.log_bytes;
    assert!(logged > 0);
    // Reporting a corrupt snapshot forces a new one.
    harness
        .replica
        .input(harness.now, ReplicaInput::SnapshotCorrupt);
    assert!(harness.replica.begin_snapshot(harness.now).is_some());
    harness
        .replica
        .input(harness.now, ReplicaInput::SnapshotFailed);
    assert_eq!(harness.replica.snapshots.log_bytes, logged);
}

/// The histories of four replicas may use 100 bytes together (half of the headroom), and currently
/// use 110. A replica may use whatever the others leave free, but always at least its quarter. For
/// example, if it has 90 bytes, the others have 20, so its limit is 80.
#[test]
fn histories_share_half_the_headroom() {
    let usage = MemoryUsage {
        headroom: 200,
        replicas: 4,
        history: 110,
        watch_bytes: 0,
    };
    assert_eq!(
        [110, 90, 20].map(|current| usage.history_limit(current)),
        [100, 80, 25]
    );
}

#[test]
fn idle_replicas_do_not_reduce_the_allowance_of_a_paused_watch() {
    let mut harness = Harness::with_lease();
    for (watch_bytes, limit) in [(0, 1_000), (1_000, 1_000), (1_001, 10)] {
        let usage = MemoryUsage {
            headroom: 4_000,
            replicas: 100,
            history: 0,
            watch_bytes,
        };
        harness.replica.fit_memory(harness.now, usage);
        assert_eq!(harness.replica.watch_bytes, limit, "{usage:?}");
    }
}

/// Each case has the node's free memory, its number of replicas with their total history, and whether
/// its disk is full. This replica has 100 kB of expired history.
#[test]
fn expired_history_stays_unless_the_node_needs_its_space() {
    for (headroom, replicas, history, is_disk_full, stays) in [
        (u64::MAX, 1, 100_000, false, true),
        (u64::MAX, 256, 100_000, false, true),
        (u64::MAX, 2, 500 << 20, false, true),
        (u64::MAX, 256, 17 << 20, false, false),
        (400_000, 1, 100_000, false, false),
        (u64::MAX, 1, 100_000, true, false),
    ] {
        let mut harness = Harness::leading(ReplicaOptions {
            retention: Some(crate::retention::Retention {
                time: Some(Span::millis(100)),
                ..Default::default()
            }),
            ..ReplicaOptions::default()
        });
        let large = encoded(Command::put("x", vec![0; 100_000]));
        for _ in 0..2 {
            let write = raftwerk_kv::Request::upgrade_format(&large, 6).unwrap();
            assert!(is_applied(
                &harness.call(ReplicaRequest::Write(write.into()))
            ));
        }
        let usage = MemoryUsage {
            headroom,
            replicas,
            history,
            watch_bytes: 0,
        };
        harness.replica.fit_memory(harness.now, usage);
        harness.host.full = is_disk_full;
        for _ in 0..5 {
            harness.now = harness.now + Span::millis(100);
            harness.run();
        }
        assert_eq!(
            harness.replica.store().history_bytes() > 0,
            stays,
            "{usage:?}"
        );
    }
}
