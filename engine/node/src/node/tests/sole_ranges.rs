//! When the only voter of a range elects itself.

use super::*;
use raftwerk_core::trace::Role;

/// Starts such a replica with a log from `term`, and returns how many heartbeats it waits.
fn heartbeats_until_election(is_on_leader_of_main: bool, term: u64) -> u64 {
    let mut cluster = Cluster::new();
    cluster.run_for_millis(3_000);
    let node = (cluster.leader() + usize::from(!is_on_leader_of_main)) % 3;
    let (group, id) = (GroupId(1), ReplicaId(1));
    let mut durable = Durable::bootstrap(&Members::of_voters([id]));
    durable.hard_state.term = raftwerk_core::Term(term);
    let started_at = cluster.now;
    cluster.start(node, group, id, durable);
    let is_elected = (0..20_000).any(|_| {
        cluster.now = cluster.now + Span::millis(1);
        cluster.run_replica(node, group, &[]);
        cluster.nodes[node][group].raft().view().role() == Role::Leader
    });
    assert!(is_elected);
    let view = cluster.nodes[node][group].raft().view();
    cluster.now.since(started_at).0 / view.config().timing.heartbeat.0
}

#[test]
fn only_a_range_that_the_leader_of_main_creates_does_not_wait_for_a_newer_log() {
    assert_eq!(heartbeats_until_election(true, 0), 0);
    assert_eq!(heartbeats_until_election(false, 0), 5);
    assert_eq!(heartbeats_until_election(true, 1), 5);
}
