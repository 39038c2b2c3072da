//! The return of leadership to a range's preferred replica while disks are slow.

use super::*;

const RANGE: GroupId = GroupId(1);
const SLOW: Span = Span::millis(400);

impl Cluster {
    /// A cluster whose range is about to lose its leader. Returns that preferred node's index.
    fn with_preferred_leader() -> (Cluster, usize) {
        let mut cluster = Cluster::with_nodes(Cluster {
            has_adaptive_timeouts: true,
            // Over half of the election timeout, which must not count as latency.
            round: Some(Span::millis(80)),
            return_after: Span::millis(500),
            ..Cluster::default()
        });
        let [name, from, to] = ["r", "b", "c"].map(Into::into);
        let change = RangeChange::Add { name, from, to };
        cluster.run_for_millis(1_000);
        cluster.nodes[0].change_ranges(cluster.now, change, TestCaller::Client);
        cluster.run_for_millis(2_000);
        let range = cluster.nodes[0].view().map.group(RANGE).unwrap();
        let preferred = range.node_of(range.preferred).unwrap().index();
        assert_eq!(cluster.range_leader(0).1, Some(preferred));
        (cluster, preferred)
    }

    /// The range's term and the index of its leader, as a node knows them.
    fn range_leader(&self, node_index: usize) -> (u64, Option<usize>) {
        let leadership = self.nodes[node_index].groups[RANGE.index()].leadership;
        (leadership.term, leadership.leader.map(NodeId::index))
    }

    /// Isolates a node until another one leads the range, and returns the new leader.
    fn depose(&mut self, node_index: usize) -> usize {
        let witness = (node_index + 1) % 3;
        self.isolated_node = Some(node_index);
        let successor = |cluster: &Cluster| {
            let (_, leader) = cluster.range_leader(witness);
            leader.filter(|leader| *leader != node_index)
        };
        self.run_until(|cluster| successor(cluster).is_some());
        self.isolated_node = None;
        successor(self).unwrap()
    }
}

#[test]
fn leadership_returns_only_once_the_disks_are_fast() {
    for are_others_slow in [true, false] {
        let (mut cluster, preferred) = Cluster::with_preferred_leader();
        if are_others_slow {
            cluster.fsync_latency = [SLOW; 3];
        }
        cluster.fsync_latency[preferred] = SLOW;
        let leader = cluster.depose(preferred);
        let leadership = cluster.range_leader(leader);
        for _ in 0..10 {
            cluster.start_put(leader, RANGE, "b1");
            cluster.next_result().unwrap();
            cluster.run_for_millis(2_000);
        }
        assert_eq!(cluster.range_leader(leader), leadership);

        cluster.fsync_latency = Default::default();
        cluster.start_put(leader, RANGE, "b1");
        cluster.run_for_millis(1_000);
        assert_eq!(cluster.range_leader(leader).1, Some(preferred));
    }
}

#[test]
fn leadership_returns_to_a_replica_that_was_away() {
    let (mut cluster, preferred) = Cluster::with_preferred_leader();
    let leader = cluster.depose(preferred);
    cluster.isolated_node = Some(preferred);
    cluster.env.disconnected = Some(NodeId(preferred as u64 + 1));
    cluster.start_put(leader, RANGE, "b1");
    cluster.run_for_millis(5_000);
    cluster.isolated_node = None;
    cluster.env.disconnected = None;
    cluster.run_for_millis(1_500);
    assert_eq!(cluster.range_leader(leader).1, Some(preferred));
}
