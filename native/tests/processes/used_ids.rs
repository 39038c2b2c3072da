//! A member ID is never used twice.

use crate::common::{Cluster, wait_blocking};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_knows_the_members_that_joined_and_left_while_it_was_down() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries=4", "--snapshot-keep=1"]);
    cluster.leader().await;
    // Without node certificates, nodes then cannot ask each other for the used IDs.
    cluster.add_users().await;
    let run = |cluster: &Cluster, line: &str| cluster.run(1, &format!("{line} --user root:r"));
    run(&cluster, "transfer 1").unwrap();
    cluster.kill(3);
    let stopped = Cluster::new(1, &[]);
    let add = format!("member add 9 {}", stopped.url(1));
    run(&cluster, &add).unwrap();
    run(&cluster, "member remove 9").unwrap();
    for _ in 0..20 {
        run(&cluster, &format!("put k {}", "v".repeat(50_000))).unwrap();
    }
    cluster.restart(3);
    wait_blocking("node 3 leads", || run(&cluster, "transfer 3").ok());
    assert!(cluster.log(3).contains("installed a snapshot"));
    let rejected = run(&cluster, &add).unwrap_err();
    assert!(rejected.contains("used"), "{rejected}");
}
