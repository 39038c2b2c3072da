//! Fast failover of `main` and of ranges when a process is killed.

use super::NodeCount;
use crate::common::{Cluster, wait_for};

#[tokio::test]
async fn every_group_fails_over_without_an_election_timeout() {
    let mut cluster = Cluster::start(3, &super::SHARDED_FLAGS);
    cluster.leader().await;
    cluster.run(1, "range add low b..f").unwrap();
    cluster.run(1, "range add high m..t").unwrap();
    // A node gets these flags when it next restarts, so all three have them after round 2. From
    // then on, no election timer fires, and only the fast failover can elect a leader.
    let flags = ["--election-ms-min=600000", "--heartbeat-ms=250"];
    cluster.flags.extend(flags.map(String::from));
    for round in 0..6 {
        for node in 1..=3 {
            let is_connected =
                async || cluster.try_metric(node, "peers_connected").await == Some(2);
            wait_for("peer connections", is_connected).await;
            cluster.wait_until_settled(node, NodeCount(3)).await;
        }
        let view = cluster.wait_until_settled(1, NodeCount(3)).await;
        // Kill each node once, then the leader of `main`, and then the leader of each range.
        let victim = match round {
            0..3 => round as u64 + 1,
            3 => cluster.leader().await,
            _ => {
                // Each range's leader sends a report that names its own replica.
                let report = &view.reports[round - 4];
                let range = view.map.group(report.group).unwrap();
                range.node_of(report.replica).unwrap().0
            }
        };
        cluster.kill(victim);
        for key in ["a", "c", "n"] {
            cluster.put_with_retry(victim % 3 + 1, key, "value").await;
        }
        cluster.restart(victim);
    }
}
