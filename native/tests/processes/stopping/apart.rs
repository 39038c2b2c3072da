//! The nodes of a cluster take their snapshots one after the other.

use crate::common::{Cluster, TIMEOUT};
use std::collections::BTreeSet;
use std::time::Instant;

/// The last entries of the snapshots that a node took.
fn taken(cluster: &Cluster, id: u64) -> BTreeSet<String> {
    let log = cluster.log(id);
    let ends = log.lines().filter_map(|line| {
        let (_, end) = line.split_once("wrote a snapshot up to ")?;
        Some(end.split_once(',')?.0.to_string())
    });
    ends.collect()
}

#[tokio::test]
async fn no_two_nodes_take_a_snapshot_at_the_same_entry() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0", "--snapshot-entries", "240"]);
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let end = Instant::now() + TIMEOUT;
    while cluster
        .ids()
        .iter()
        .any(|id| taken(&cluster, *id).len() < 3)
    {
        assert!(Instant::now() < end, "too few snapshots");
        let put = cluster.client(leader).put("/v1/kv/key", "value");
        assert_eq!(put.await.status, 200);
    }
    let [one, two, three] = [1, 2, 3].map(|id| taken(&cluster, id));
    let both = [&one & &two, &one & &three, &two & &three];
    assert!(
        both.iter().all(BTreeSet::is_empty),
        "{one:?} {two:?} {three:?}"
    );
}
