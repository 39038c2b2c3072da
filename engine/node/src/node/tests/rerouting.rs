//! Requests that wait for a newer map.

use super::*;
use raftwerk_wire::ids::GroupId;

impl Cluster {
    fn reroute(&mut self, node_index: usize, rerouting: Rerouting) -> Option<Rerouting> {
        self.nodes[node_index].reroute(self.now, rerouting, TestCaller::Client);
        self.run_until(|cluster| !cluster.rerouted.is_empty());
        self.rerouted.remove(0)
    }
}

#[test]
fn gives_up_after_eight_attempts_without_map_change() {
    let mut cluster = Cluster::new();
    let first = Some(Rerouting::new(cluster.now, None));
    let attempts = std::iter::successors(first, |last| cluster.reroute(0, *last));
    assert_eq!(attempts.count(), 8);
}

#[test]
fn a_request_gives_up_if_main_cannot_be_read() {
    let mut cluster = Cluster::new();
    let node_index = (cluster.leader() + 1) % 3;
    cluster.isolated_node = Some(node_index);
    assert!(
        cluster
            .reroute(node_index, Rerouting::new(cluster.now, None))
            .is_none()
    );
}

/// A request that waits for a key migration is released each time that the migration advances.
#[test]
fn retries_at_each_migration_step() {
    let mut cluster = Cluster::new();
    cluster.start_put(0, MAIN, "b1");
    cluster.next_result().unwrap();
    let name = "r".into();
    let from = "b".into();
    let to = "c".into();
    cluster.nodes[0].change_ranges(
        cluster.now,
        RangeChange::Add { name, from, to },
        TestCaller::Client,
    );
    cluster.run_until(|cluster| cluster.nodes[0].view().map.migration.is_some());
    let mut rerouting = Rerouting::new(cluster.now, None);
    while let known @ Some(_) = cluster.nodes[0].view().map.migration.clone() {
        rerouting = cluster.reroute(0, rerouting).unwrap();
        assert_ne!(cluster.nodes[0].view().map.migration, known);
    }
    assert_eq!(cluster.nodes[0].view().map.group_of(b"b1"), GroupId(1));
}

#[test]
fn an_unreachable_replica_is_retried_without_a_leader_until_the_timeout() {
    let mut cluster = Cluster::new();
    cluster.isolated_node = Some(0);
    let started = cluster.now;
    let mut next = Some(Rerouting::new(cluster.now, None));
    while let Some(last) = next {
        cluster.nodes[0].reroute(cluster.now, last.after_unreachable(), TestCaller::Client);
        cluster.run_until(|cluster| !cluster.rerouted.is_empty());
        next = cluster.rerouted.remove(0);
    }
    assert_eq!(cluster.now.since(started), crate::forward::FORWARD_TIMEOUT);
}
