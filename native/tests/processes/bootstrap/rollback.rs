//! The first node returns with its data directory from before the others joined.

use super::{SUCCESS, node, start};
use crate::common::members::{Learners, Voters, wait_for_members};
use crate::common::{Cluster, wait_blocking};
use raftwerk_launcher::Process;
use std::process::Command;

/// Runs the first node alone, copies its directory, and starts it again.
fn start_with_image(cluster: &Cluster, flags: &str) -> Process {
    let alone = start(cluster, 1, flags);
    cluster.expect_cli("put city Bern --endpoint @1", SUCCESS);
    cluster.expect_cli("range add users u..v --endpoint @1", SUCCESS);
    cluster.expect_cli("put user Bern --endpoint @1", SUCCESS);
    drop(alone);
    let mut copy = Command::new("cp");
    copy.args(["-a", "n1", "image"])
        .current_dir(cluster.directory());
    assert!(copy.status().unwrap().success());
    start(cluster, 1, flags)
}

fn put_image_back(cluster: &Cluster) {
    let data = cluster.directory().join("n1");
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(cluster.directory().join("image"), data).unwrap();
}

/// The leader stays the same, so it remembers entries that the node no longer has.
#[tokio::test]
async fn rolled_back_node_catches_up_in_every_group_and_deposes_nobody() {
    let cluster = Cluster::reserve_addresses(3);
    let flags = "--autopilot-dead-ms 1h";
    let first = start_with_image(&cluster, flags);
    let mut others = [2, 3].map(|n| start(&cluster, n, flags));
    wait_for_members(&cluster, 2, Voters(&[1, 2, 3]), Learners(&[])).await;
    wait_blocking("the range has three voters", || {
        let ranges = cluster.curl("@2/v1/ranges");
        (ranges.matches(r#""arriving":false"#).count() == 3).then_some(())
    });
    for group in ["", "--range users"] {
        cluster.expect_cli(&format!("transfer 2 {group} --endpoint @2"), SUCCESS);
    }
    let expect_everywhere = |value: &str| {
        for key in ["city", "user"] {
            cluster.expect_cli(&format!("put {key} {value} --endpoint @1"), SUCCESS);
            for n in 1..=3 {
                cluster.expect_curl(&format!("@{n}/v1/kv/{key}?read=stale"), value);
            }
        }
    };
    expect_everywhere("Basel");
    drop(first);
    put_image_back(&cluster);
    let _rolled_back = start(&cluster, 1, flags);
    expect_everywhere("Chur");
    for other in &mut others {
        other.ensure_running().unwrap();
    }
    cluster.expect_cli("status --check --endpoint @1", SUCCESS);
}

#[tokio::test]
async fn rolled_back_sole_voter_names_recover_and_that_keeps_the_writes() {
    let cluster = Cluster::reserve_addresses(2);
    let first = start_with_image(&cluster, "");
    let learner = start(&cluster, 2, "");
    wait_for_members(&cluster, 2, Voters(&[1]), Learners(&[2])).await;
    cluster.expect_cli("put city Basel --endpoint @1", SUCCESS);
    cluster.expect_curl("@2/v1/kv/city?read=stale", "Basel");
    drop(first);
    put_image_back(&cluster);
    let rolled_back = start(&cluster, 1, "");
    cluster.expect_cli("status --endpoint @1", "raftwerk recover");
    wait_blocking("the position is stored", || {
        let stored = std::fs::read_to_string(cluster.directory().join("n1/locations.json"));
        stored.ok().filter(|json| json.contains("newer_logs"))
    });
    drop((rolled_back, learner));

    // Now no peer tells it. The write waits longer than a sole voter does.
    let alone = start(&cluster, 1, "");
    cluster.expect_cli("put city Chur --endpoint @1 --timeout 2", "status: 1");
    cluster.expect_curl("@1/v1/cluster", "outdated_directory");
    assert_eq!(cluster.status(1).await.leader, None);
    drop(alone);
    cluster.expect_cli("recover n2 --yes --accept-loss", SUCCESS);
    let _recovered = node(&cluster, 2, "--listen @2");
    cluster.expect_cli("get city --endpoint @2", "Basel");
}
