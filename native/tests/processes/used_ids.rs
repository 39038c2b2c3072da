//! A member ID is never used twice.

use crate::common::Cluster;

#[test]
fn a_leader_learns_of_former_members_from_its_snapshot() {
    let mut cluster = Cluster::start(1, &["--snapshot-entries=4", "--snapshot-keep=1"]);
    let stopped = Cluster::new(1, &[]);
    let add = format!("member add 9 {}", stopped.url(1));
    cluster.run(1, &add).unwrap();
    cluster.run(1, "member remove 9").unwrap();
    let put = format!("put k {}", "v".repeat(50_000));
    for _ in 0..20 {
        cluster.run(1, &put).unwrap();
    }
    cluster.kill(1);
    // `used.json` lists the IDs that were ever used, as inclusive intervals. Reset it to only ID 1,
    // as if the node had been down while member 9 joined and left. The node has no peers, so only
    // its snapshot can tell it about that member.
    std::fs::write(cluster.data(1).join("used.json"), "[[1,1]]").unwrap();
    cluster.restart(1);
    let rejected = cluster.run(1, &add).unwrap_err();
    assert!(rejected.contains("earlier member"), "{rejected}");
}
