//! The health that the leader of `main` assigns to a member that acknowledges no entries.

use super::*;
use raftwerk_wire::ranges::Health;

/// The test driver never finishes a snapshot, like a very slow disk.
#[test]
fn voter_that_waits_for_the_leaders_snapshot_is_not_stalled() {
    let stalled_after = Span::millis(1_000);
    let mut cluster = Cluster::with_nodes(Cluster {
        stalled_after: Some(stalled_after),
        ..Cluster::default()
    });
    let known_leader = |cluster: &Cluster, node: usize| {
        let leadership = cluster.nodes[node].groups[MAIN.index()].leadership;
        leadership.leader.map(|id| id.index())
    };
    cluster.run_until(|cluster| known_leader(cluster, 0).is_some());
    let old_leader = cluster.leader();
    let [leader, behind] = [1, 2].map(|offset| (old_leader + offset) % 3);
    cluster.isolated_node = Some(behind);
    for _ in 0..200 {
        cluster.start_put(old_leader, MAIN, "a");
        cluster.next_result().unwrap();
    }
    // Only a follower evicts entries that a peer lacks.
    cluster.nodes[leader].replica_mut(MAIN).evict_all_applied();
    cluster.isolated_node = Some(old_leader);
    cluster.run_until(|cluster| cluster.nodes[leader][MAIN].raft().view().needs_snapshot());
    cluster.isolated_node = None;

    let health = |cluster: &mut Cluster| {
        let node = &mut cluster.nodes[leader];
        assert!(node[MAIN].raft().view().needs_snapshot());
        assert!(node.refresh_view(cluster.now, &cluster.env));
        node.view().nodes[behind].health
    };
    health(&mut cluster);
    let end = cluster.now + stalled_after + stalled_after;
    cluster.run_until(|cluster| cluster.now >= end);
    assert_eq!(health(&mut cluster), Health::Steady);

    // A leader that cannot write the snapshot must be able to replace the voter.
    cluster.nodes[leader].input(cluster.now, MAIN, ReplicaInput::SnapshotFailed);
    let end = cluster.now + stalled_after;
    cluster.run_until(|cluster| cluster.now >= end);
    assert_eq!(health(&mut cluster), Health::Alive);
}
