//! Nodes stagger their snapshots.

use crate::common::Cluster;
use crate::common::members::STABLE_TIMING;
use std::collections::BTreeSet;

/// Several times as many writes as three snapshots take.
const MAX_WRITES: u64 = 5_000;

/// The last included entry of each snapshot that a node has written, from its log output.
fn snapshot_positions(cluster: &Cluster, id: u64) -> BTreeSet<String> {
    let log = cluster.log(id);
    let ends = log.lines().filter_map(|line| {
        let (_, end) = line.split_once("wrote a snapshot up to ")?;
        Some(end.split_once(',')?.0.to_string())
    });
    ends.collect()
}

#[tokio::test]
async fn nodes_snapshot_at_different_indexes() {
    let flags = ["--disk-reserve=0", "--snapshot-entries=240"];
    let cluster = Cluster::start(3, &[STABLE_TIMING, flags].concat());
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let mut writes = 0;
    while cluster
        .ids()
        .iter()
        .any(|id| snapshot_positions(&cluster, *id).len() < 3)
    {
        assert!(writes < MAX_WRITES, "too few snapshots");
        writes += 1;
        let put = cluster.client(leader).put("/v1/kv/key", "value");
        assert_eq!(put.await.status, 200);
    }
    let [one, two, three] = [1, 2, 3].map(|id| snapshot_positions(&cluster, id));
    let overlaps = [&one & &two, &one & &three, &two & &three];
    assert!(
        overlaps.iter().all(BTreeSet::is_empty),
        "{one:?} {two:?} {three:?}"
    );
}
