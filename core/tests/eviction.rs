//! Evicting applied entries from memory while they stay on disk.

use crate::kit::*;
use raftwerk_core::*;

/// S1 leads, and eviction keeps two entries.
fn new_cluster() -> Cluster {
    let mut cluster = Cluster::with(3, |config| {
        config.limits.snapshot_entries = 2;
        config.limits.retained_entries = 2;
    });
    cluster.elect(S1);
    cluster
}

/// Commits ten commands, and then evicts the applied entries from every node's memory.
fn commit_and_evict(cluster: &mut Cluster) {
    cluster.commit_all(S1, &["x"; 10]);
    for id in 1..=3 {
        cluster.feed(id, [Input::Evict]);
    }
}

#[test]
fn evicted_entries_stay_on_disk_until_a_snapshot_covers_them() {
    let mut cluster = new_cluster();
    commit_and_evict(&mut cluster);
    commit_and_evict(&mut cluster);
    assert_eq!(
        cluster.log_terms(S1).len(),
        2,
        "only two entries stay in memory"
    );
    assert_eq!(
        cluster.node(S1).disk.entries.len(),
        22,
        "the disk has the bootstrap entry, the no-op and 20 commands"
    );
    cluster.restart(S2);
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.applied_commands(S2).len(), 20);
    cluster.take_snapshot(S1);
    assert_eq!(cluster.node(S1).disk.entries.len(), 2);
}

#[test]
fn a_leader_keeps_the_entries_that_a_peer_lacks() {
    let mut cluster = new_cluster();
    cluster.partition(&[S3], &[S1, S2]);
    commit_and_evict(&mut cluster);
    cluster.blocked_links.clear();
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.applied_commands(S3).len(), 10);
    assert!(!cluster.view(S1).needs_snapshot() && cluster.node(S3).installed_snapshots.is_empty());
}

#[test]
fn new_leader_snapshots_for_a_peer_behind_evicted_entries() {
    for has_older_snapshot in [false, true] {
        let mut cluster = new_cluster();
        cluster.partition(&[S3], &[S1, S2]);
        commit_and_evict(&mut cluster);
        if has_older_snapshot {
            cluster.take_snapshot(S2);
        }
        commit_and_evict(&mut cluster);
        // S1 fails. The new leader S2 has evicted the entries that S3 lacks.
        cluster.stop(S1);
        cluster.blocked_links.clear();
        cluster.run_for(Span::millis(2_000));
        assert!(
            cluster.view(S2).needs_snapshot() && cluster.node(S3).installed_snapshots.is_empty()
        );
        cluster.take_snapshot(S2);
        assert!(!cluster.view(S2).needs_snapshot());
        cluster.run_heartbeats(S2);
        cluster.commit_all(S2, &["y"]);
        // Two batches of ten commands, and "y".
        assert_eq!(cluster.applied_commands(S3).len(), 21);
    }
}
