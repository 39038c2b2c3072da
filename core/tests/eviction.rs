//! Evicting applied entries from memory while they stay on disk.

use crate::kit::*;
use raftwerk_core::*;

/// S1 leads, and eviction keeps two entries.
fn cluster() -> Cluster {
    let mut c = Cluster::with(3, |config| {
        (
            config.limits.snapshot_entries,
            config.limits.retained_entries,
        ) = (2, 2);
    });
    c.elect(1);
    c
}

fn commit_and_evict(c: &mut Cluster) {
    c.commit_all(1, &["x"; 10]);
    for id in 1..=3 {
        c.feed(id, [Input::Evict]);
    }
}

#[test]
fn evicted_entries_stay_on_disk_until_a_snapshot_covers_them() {
    let mut c = cluster();
    commit_and_evict(&mut c);
    commit_and_evict(&mut c);
    assert_eq!((c.terms(1).len(), c.node(1).disk.entries.len()), (2, 22));
    c.restart(2);
    c.beat(1);
    assert_eq!(c.commands(2).len(), 20);
    c.snapshot(1);
    assert_eq!(c.node(1).disk.entries.len(), 2);
}

#[test]
fn a_leader_keeps_the_entries_that_a_peer_lacks() {
    let mut c = cluster();
    c.partition(&[3], &[1, 2]);
    commit_and_evict(&mut c);
    c.cut.clear();
    c.beat(1);
    assert_eq!(c.commands(3).len(), 10);
    assert!(!c.view(1).needs_snapshot() && c.node(3).installed.is_empty());
}

#[test]
fn a_new_leader_requests_a_snapshot_for_a_peer_that_lacks_evicted_entries() {
    for has_older_snapshot in [false, true] {
        let mut c = cluster();
        c.partition(&[3], &[1, 2]);
        commit_and_evict(&mut c);
        if has_older_snapshot {
            c.snapshot(2);
        }
        commit_and_evict(&mut c);
        c.nodes.remove(&1);
        c.cut.clear();
        c.run(Span::millis(2_000));
        assert!(c.view(2).needs_snapshot() && c.node(3).installed.is_empty());
        c.snapshot(2);
        assert!(!c.view(2).needs_snapshot());
        c.beat(2);
        c.commit_all(2, &["y"]);
        assert_eq!(c.commands(3).len(), 21);
    }
}
