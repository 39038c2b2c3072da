//! A disk that runs full, in a cluster.

use super::faults::metric;
use super::rig::{Rig, number};
use super::wait::wait_for;

/// A full disk is the leader's reason to refuse a write, and nobody else's: a follower passes it on
/// (trap D7). This one wants more in reserve than its disk has, so it is full to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn d7_a_follower_without_space_passes_writes_on() {
    let mut rig = Rig::started(3).await;
    rig.stop(3).await;
    rig.leader().await;
    let mut full = rig.options(3);
    full.disk_reserve = Some(u64::MAX);
    // Nor does it come to lead.
    (full.election_ms_min, full.election_ms_max) = (Some(30_000), Some(60_000));
    rig.start_with(full).expect("it starts");
    rig.leader().await;
    let is_low = async || metric(&rig, 3, "raftwerk_disk_low").await == 1;
    wait_for("the disk is low", is_low).await;
    assert!(rig.status(3).await.disk_full && !rig.status(1).await.disk_full);
    let put = rig.put(3, "key", b"value").await;
    assert_eq!(put.status, 200, "{:?}", put.body);
    assert_ne!(number(&put, "raftwerk-node"), 3, "who leads did it");
    assert_eq!(rig.get(3, "key").await.body, "value");
}
