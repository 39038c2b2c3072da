//! Writes to different ranges that share a batch.

use super::*;
use crate::request::AdminRequest;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::assert_matches;

/// A cluster with the ranges 1 and 2, which the first node leads. Range 1 has a write that cannot
/// commit, and a write to range 2 waits for it.
fn with_waiting_write() -> Cluster {
    let mut cluster = Cluster::new();
    for (group, from, to) in [(1, "a", "b"), (2, "b", "c")] {
        let add = RangeChange::Add {
            name: from.into(),
            from: from.into(),
            to: to.into(),
        };
        cluster.change_ranges(0, add);
        cluster.start_put(0, GroupId(group), from);
        cluster.next_result().unwrap();
    }
    for group in [1, 2] {
        let leader = |cluster: &Cluster| cluster.nodes[0].groups[group as usize].leadership.leader;
        let old_leader = leader(&cluster).unwrap();
        if old_leader != NodeId(1) {
            let replica = cluster.nodes[0][GroupId(group)].raft().view().id().0;
            let transfer = ReplicaRequest::Admin(AdminRequest::Transfer(Some(ReplicaId(replica))));
            cluster.nodes[old_leader.index()].enqueue(GroupId(group), transfer, Recipient::Discard);
            cluster.run_until(|cluster| leader(cluster) == Some(NodeId(1)));
        }
        cluster.run_until(|cluster| !cluster.nodes[0][GroupId(group)].is_replicating());
    }
    cluster.isolated_group = Some(GroupId(1));
    cluster.start_put(0, GroupId(1), "a");
    cluster.step();
    assert!(
        cluster.nodes[0][GroupId(1)].is_replicating(),
        "a lone write waited"
    );
    cluster.start_put(0, GroupId(2), "b");
    cluster.step();
    assert!(!cluster.nodes[0][GroupId(2)].is_replicating());
    cluster
}

#[test]
fn write_without_quorum_delays_only_one_batch() {
    let mut cluster = with_waiting_write();
    assert!(cluster.nodes[0].deadline() <= cluster.now + Span::millis(2));
    cluster.next_result().unwrap();
    cluster.start_put(0, GroupId(2), "b");
    cluster.step();
    assert!(cluster.nodes[0][GroupId(1)].is_replicating());
    assert!(cluster.nodes[0][GroupId(2)].is_replicating());
}

#[test]
fn transfer_does_not_overtake_batched_write() {
    let mut cluster = with_waiting_write();
    cluster.start_put(0, GroupId(1), "a");
    let node = &mut cluster.nodes[0];
    let transfer = ReplicaRequest::Admin(AdminRequest::Transfer(None));
    node.enqueue(GroupId(2), transfer, Recipient::Discard);
    node.advance(cluster.now, &cluster.env);
    assert_matches!(
        node.next_work(GroupId(2)),
        Some(Work::Request(ReplicaRequest::Write(_)))
    );
    assert!(
        node.next_work(GroupId(1)).is_none(),
        "range 1 left the batch too"
    );
    cluster.next_result().unwrap();
}

#[test]
fn batched_write_is_retried_if_its_replica_stops() {
    let mut cluster = with_waiting_write();
    cluster.nodes[0].stop(GroupId(2));
    // Let the write to range 1 commit too, so that both results must be successes.
    cluster.isolated_group = None;
    cluster.next_result().unwrap();
    cluster.next_result().unwrap();
}
