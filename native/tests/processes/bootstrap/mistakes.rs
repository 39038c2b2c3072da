//! New disks, copies and changed addresses. The simulator covers the rules; these tests cover the
//! connections and files that carry them out.

use super::{FAST_REPLACEMENT, SUCCESS, node, start, three_voters};
use crate::common::members::{Learners, Voters, wait_for_members};
use crate::common::{Cluster, wait_for};
use crate::node_key::wait_for_keys;
use raftwerk_launcher::Signal;

#[tokio::test]
async fn first_node_is_not_needed_after_its_removal() {
    let cluster = Cluster::reserve_addresses(5);
    let [first, _second, _third] = three_voters(&cluster, "").await;
    let fourth = start(&cluster, 4, "");
    wait_for_members(&cluster, 4, Voters(&[1, 2, 3]), Learners(&[4])).await;
    first.signal(Signal::TERM).unwrap();
    fourth.signal(Signal::TERM).unwrap();
    for n in [1, 4] {
        cluster.expect_log(2, &format!("connection to node {n} ended: it has stopped"));
    }
    drop((first, fourth));
    for n in [4, 1] {
        cluster.expect_change(&format!("member remove {n} --endpoint @2"), SUCCESS);
    }
    let wipe = |n: u64| std::fs::remove_dir_all(cluster.directory().join(format!("n{n}"))).unwrap();
    wipe(1);
    let _wiped = start(&cluster, 1, "");
    cluster.expect_log(1, "instead of --bootstrap");
    // At a new address, the fourth node rejoins with its data, and then on a new disk.
    let by_name = cluster.expand("@1").replace("127.0.0.1", "localhost");
    for _ in 0..2 {
        let fourth = node(
            &cluster,
            4,
            &format!("--listen @5 --join {by_name} --preemptible"),
        );
        cluster.expect_cli("get city --endpoint @5", "Basel");
        assert!(
            !cluster.log(4).contains("node 4: listening"),
            "it ran with its old ID"
        );
        drop(fourth);
        wipe(4);
    }
}

#[tokio::test]
async fn younger_cluster_yields_and_allows_a_backup() {
    let cluster = Cluster::reserve_addresses(2);
    let grow = async |name: &str| {
        let first = cluster.launch(1, &format!("node --data {name}1 --listen @1 --bootstrap"));
        let second = cluster.launch(2, &format!("node --data {name}2 --listen @2 --join @1"));
        cluster.expect_cli(&format!("put {name} kept --endpoint @2"), SUCCESS);
        wait_for_members(&cluster, 2, Voters(&[1]), Learners(&[2])).await;
        drop((first, second));
    };
    grow("old").await;
    grow("new").await;
    let older = cluster.launch(1, "node --data old1 --listen @1 --bootstrap");
    let stray = cluster.launch(2, "node --data new2 --listen @2");
    cluster.expect_log(2, "connection rejected: wrong cluster");
    cluster.expect_cli("get old --endpoint @1", "kept");
    drop((older, stray));

    let _learner = cluster.launch(2, "node --data old2 --listen @2 --join @1");
    for _ in 0..2 {
        let _younger = cluster.launch(1, "node --data new1 --listen @1 --bootstrap");
        cluster.expect_log(1, "instead of --bootstrap");
        cluster.expect_curl("@1/v1/kv/new?read=stale", "HTTP/1.1 503");
        cluster.expect_cli(
            "backup last --force --read stale --uncommitted --endpoint @1",
            "1 key",
        );
        // The users and ranges are known only once the log is applied.
        wait_for("the log is applied", async || {
            let status = cluster.try_status(1).await;
            status.is_some_and(|status| status.applied == status.commit)
        })
        .await;
    }
    std::fs::remove_file(cluster.directory().join("new1/forgot.json")).ok();
    let _kept = cluster.launch(1, "node --data new1 --listen @1");
    cluster.expect_cli("get new --endpoint @1", "kept");
}

#[test]
fn join_that_names_another_cluster_is_reported() {
    let cluster = Cluster::reserve_addresses(2);
    let _first = start(&cluster, 1, "");
    drop(node(&cluster, 2, "--listen @2 --bootstrap"));
    let _second = start(&cluster, 2, "");
    cluster.expect_log(2, "--join names another cluster");
    cluster.expect_cli("status --endpoint @2", "--join names another cluster");
}

#[tokio::test]
async fn members_exchange_addresses_but_a_copy_never_starts() {
    let cluster = Cluster::reserve_addresses(4);
    drop(three_voters(&cluster, "").await);
    let mut nodes = vec![
        node(&cluster, 1, "--listen @2 --bootstrap"),
        node(&cluster, 2, "--listen @3 --join @1"),
        node(&cluster, 3, "--listen @1 --join @1"),
    ];
    for n in 1..=3 {
        cluster.expect_cli(&format!("get city --endpoint @{n}"), "Basel");
    }
    // This may fail for a temporary file, which the copy does not need.
    cluster.command_line("cp", "-a n3 n4").output().unwrap();
    for _ in 0..2 {
        let _copy = cluster.spawn(4, "node --data n4 --listen @4");
        cluster.expect_log(4, "this data directory was copied");
        nodes.truncate(2);
    }
}

#[tokio::test]
async fn recovered_cluster_stops_a_wiped_first_node_but_not_the_original() {
    let cluster = Cluster::reserve_addresses(2);
    let first = start(&cluster, 1, "");
    let learner = start(&cluster, 2, "");
    wait_for_members(&cluster, 2, Voters(&[1]), Learners(&[2])).await;
    cluster.expect_cli("put city Basel --endpoint @1", SUCCESS);
    cluster.expect_cli("get city --read stale --endpoint @2", "Basel");
    drop(learner);
    cluster.expect_cli("recover n2 --yes", SUCCESS);
    let _recovered = node(&cluster, 2, "--listen @2 --keep-size");
    cluster.expect_cli("put city Bern --endpoint @2", SUCCESS);
    for n in [1, 2] {
        cluster.expect_log(n, "was recovered from");
        cluster.expect_cli(&format!("status --endpoint @{n}"), "both are running");
    }
    drop(first);
    let first = start(&cluster, 1, "");
    cluster.expect_cli("get city --endpoint @1", "Basel");
    drop(first);
    let wipe = || std::fs::remove_dir_all(cluster.directory().join("n1")).unwrap();
    wipe();
    let wiped = start(&cluster, 1, "");
    cluster.expect_log(1, "instead of --bootstrap");
    drop(wiped);
    wipe();
    let _replaced = node(
        &cluster,
        1,
        "--listen @1 --join @2 --keep-size --preemptible",
    );
    cluster.expect_cli("get city --endpoint @1", "Bern");
}

/// The leader advertises an unused port, so its learner follows it without ever reaching it.
#[tokio::test]
async fn request_is_not_forwarded_to_an_address_that_the_leader_has_left() {
    let cluster = Cluster::reserve_addresses(4);
    let nodes = [1, 2].map(|n| start(&cluster, n, ""));
    wait_for_members(&cluster, 2, Voters(&[1]), Learners(&[2])).await;
    cluster.expect_cli("put city Basel --endpoint @2", SUCCESS);
    // A restarted node without a key accepts no leader before it has reached a member.
    wait_for_keys(&cluster.directory().join("n2"), 2).await;
    drop(nodes);
    let _other = node(
        &cluster,
        3,
        "--listen @1 --cluster ace --id 1 --initial-cluster 1=@1",
    );
    cluster.expect_cli("put city Bern --endpoint @1", SUCCESS);
    let _moved = node(&cluster, 1, "--listen @3 --advertise @4");
    let _learner = node(&cluster, 2, "--listen @2");
    cluster.expect_log(2, "following node 1");
    cluster.curl("-X PUT -d Chur @2/v1/kv/city");
    cluster.expect_cli("get city --endpoint @1", "Bern");
}

#[tokio::test]
async fn old_members_stop_beside_their_successor_and_their_advice_works() {
    let cluster = Cluster::reserve_addresses(3);
    drop(three_voters(&cluster, "").await);
    cluster.expect_cli("recover n3 --yes", SUCCESS);
    let _recovered = node(&cluster, 3, "--listen @3");
    cluster.expect_cli("put city Bern --endpoint @3", SUCCESS);
    let old = [1, 2].map(|n| {
        let process = start(&cluster, n, "");
        cluster.expect_log(n, &format!("with --join {} instead of", cluster.url(3)));
        process
    });
    cluster.expect_curl("-X PUT -d Chur @1/v1/kv/city", "has stopped serving");
    cluster.expect_cli("status --check --endpoint @3", SUCCESS);
    drop(old);
    std::fs::remove_dir_all(cluster.directory().join("n1")).unwrap();
    let _replaced = node(&cluster, 1, "--listen @1 --join @3");
    cluster.expect_cli("get city --endpoint @1", "Bern");
}

#[tokio::test]
async fn restored_store_serves_beside_an_old_host_and_both_warn() {
    let cluster = Cluster::reserve_addresses(3);
    let old = three_voters(&cluster, "").await;
    cluster.expect_cli("backup saved --endpoint @1", SUCCESS);
    drop(old);
    let create = || cluster.launch(1, "node --data new --listen @1 --bootstrap");
    let restored = create();
    cluster.expect_change("restore saved --endpoint @1", SUCCESS);
    drop(restored);
    let _old = [2, 3].map(|n| start(&cluster, n, ""));
    cluster.expect_cli("put city Bern --endpoint @2", SUCCESS);
    let _restored = create();
    for n in 1..=3 {
        cluster.expect_log(n, "it has met cluster");
    }
    cluster.expect_cli("get city --endpoint @1", "Basel");
}

#[tokio::test]
async fn original_rejoins_under_a_new_id_after_its_backup_was_tried() {
    let cluster = Cluster::reserve_addresses(4);
    let [_first, _second, third] = three_voters(&cluster, FAST_REPLACEMENT).await;
    drop(third);
    cluster.command_line("cp", "-a n3 n4").output().unwrap();
    let backup = node(&cluster, 4, "--listen @4");
    for n in [1, 2] {
        cluster.expect_log(n, "node 3 has moved");
    }
    drop(backup);
    let _original = cluster.spawn(3, "node --data n3 --listen @3");
    wait_for_members(&cluster, 1, Voters(&[1, 2, 4]), Learners(&[])).await;
    cluster.expect_cli("get city --endpoint @3", "Basel");
    assert!(cluster.directory().join("n3/before-removal/log").exists());
}

#[tokio::test]
async fn moving_a_cluster_stops_no_other_at_its_old_addresses() {
    let cluster = Cluster::reserve_addresses(6);
    drop(three_voters(&cluster, "").await);
    let _other = cluster.launch(1, "node --data other --listen @1 --bootstrap");
    cluster.expect_cli("put city Bern --endpoint @1", SUCCESS);
    let moved = |n: u64| {
        let line = format!("node --data n{n} --listen @{} --join @4,@5,@6", n + 3);
        cluster.launch(n + 3, &line)
    };
    // The first node comes last, so the other two elect a leader that dials its old address.
    let _majority = [2, 3].map(moved);
    cluster.expect_cli("put city Chur --endpoint @5", SUCCESS);
    let _first = moved(1);
    cluster.expect_cli("status --check --endpoint @4", SUCCESS);
    cluster.expect_cli("get city --endpoint @1", "Bern");
}
