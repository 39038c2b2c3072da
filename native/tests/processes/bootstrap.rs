//! Clusters that one node creates with `--bootstrap`, and that others join without further flags.

mod mistakes;
mod rollback;
mod turnover;

use crate::common::members::{Learners, STABLE_TIMING, Voters, wait_for_members};
use crate::common::{Cluster, wait_blocking};
use crate::node_key::wait_for_keys;
use raftwerk_launcher::Process;

const SUCCESS: &str = "status: 0";
const FAST_REPLACEMENT: &str = "--autopilot-dead-ms 4s";

/// Starts the Nth node, and waits until it has an ID.
fn node(cluster: &Cluster, n: u64, flags: &str) -> Process {
    let timing = STABLE_TIMING.join(" ");
    cluster.launch(
        n,
        &format!("node --data n{n} --disk-reserve 0 {timing} {flags}"),
    )
}

/// Starts the Nth node with the README's command.
fn start(cluster: &Cluster, n: u64, flags: &str) -> Process {
    let role = if n == 1 { "--bootstrap" } else { "--join @1" };
    node(cluster, n, &format!("--listen @{n} {role} {flags}"))
}

async fn three_voters(cluster: &Cluster, flags: &str) -> [Process; 3] {
    let nodes = [1, 2, 3].map(|n| start(cluster, n, flags));
    wait_for_members(cluster, 2, Voters(&[1, 2, 3]), Learners(&[])).await;
    cluster.expect_cli("put city Basel --endpoint @3", SUCCESS);
    for n in 1..=3 {
        wait_for_keys(&cluster.directory().join(format!("n{n}")), 3).await;
    }
    nodes
}

fn assert_quiet(cluster: &Cluster) {
    cluster.expect_cli("status --check --endpoint @1", SUCCESS);
    for n in 1..=3 {
        let log = cluster.log(n);
        assert!(
            log.contains(&format!("web console: {}", cluster.url(n))),
            "{log}"
        );
        assert!(log.contains(&format!("--join {}", cluster.url(n))), "{log}");
        assert!(!log.to_lowercase().contains("warn"), "{log}");
    }
}

#[tokio::test]
async fn cluster_starts_and_restarts_quietly_and_grows_under_any_leader() {
    let cluster = Cluster::reserve_addresses(5);
    std::fs::create_dir(cluster.directory().join("n1")).unwrap();
    let nodes = three_voters(&cluster, "").await;
    assert_quiet(&cluster);
    drop(nodes);
    let _nodes = [3, 2, 1].map(|n| start(&cluster, n, ""));
    cluster.expect_cli("get city --endpoint @1", "Basel");
    assert_quiet(&cluster);
    cluster.expect_cli("transfer 2 --endpoint @2", SUCCESS);
    let _more = [4, 5].map(|n| start(&cluster, n, ""));
    wait_for_members(&cluster, 2, Voters(&[1, 2, 3, 4, 5]), Learners(&[])).await;
}

#[test]
fn sole_voter_serves_without_waiting_for_its_election_timeout() {
    let cluster = Cluster::reserve_addresses(1);
    let line = "node --data n1 --disk-reserve 0 --listen @1 --bootstrap --election-ms-min 600000 \
                --ranges users=u..v";
    for _start in 0..2 {
        let _node = cluster.launch(1, line);
        cluster.expect_cli("range list --endpoint @1", "users");
        for key in ["city", "user"] {
            cluster.expect_cli(&format!("put {key} 1 --endpoint @1"), SUCCESS);
        }
    }
}

#[tokio::test]
async fn wiped_node_stops_serving_and_its_advice_works() {
    let cluster = Cluster::reserve_addresses(3);
    let [first, _second, _third] = three_voters(&cluster, FAST_REPLACEMENT).await;
    drop(first);
    let data = cluster.directory().join("n1");
    std::fs::remove_dir_all(&data).unwrap();
    let wiped = cluster.spawn(1, "node --data n1 --disk-reserve 0 --listen @1 --bootstrap");
    // The first write that reaches the node waits for an election, which its peers must prevent.
    wait_blocking("the node rejects a write", || {
        let response = cluster.curl("-X PUT -d Bern @1/v1/kv/city");
        assert!(!response.starts_with("HTTP/1.1 200"), "{response}");
        response.starts_with("HTTP/1.1 503").then_some(())
    });
    cluster.expect_log(1, "instead of --bootstrap");
    for path in ["readyz", "v1/kv/city", "v1/kv/city?read=stale"] {
        let response = cluster.curl(&format!("@1/{path}"));
        assert!(response.starts_with("HTTP/1.1 503"), "{response}");
    }
    drop(wiped);
    std::fs::rename(&data, data.with_extension("old")).unwrap();
    let _rejoined = node(&cluster, 1, "--listen @1 --join @2");
    wait_for_members(&cluster, 2, Voters(&[2, 3, 4]), Learners(&[])).await;
    cluster.expect_cli("get city --endpoint @1", "Basel");
}

#[tokio::test]
async fn replacement_at_the_same_address_takes_the_vote_without_a_timeout() {
    let cluster = Cluster::reserve_addresses(3);
    let flags = "--autopilot-dead-ms 1h";
    let [_first, second, _third] = three_voters(&cluster, flags).await;
    drop(second);
    std::fs::remove_dir_all(cluster.directory().join("n2")).unwrap();
    let _replacement = start(&cluster, 2, flags);
    wait_for_members(&cluster, 1, Voters(&[1, 3, 4]), Learners(&[])).await;
    for n in [1, 3] {
        cluster.expect_log(n, "2 is removed");
        let log = cluster.log(n);
        assert_eq!(log.matches("4 becomes a voter").count(), 1, "{log}");
    }
}

#[test]
fn mistaken_addition_to_another_cluster_does_not_stop_a_node() {
    let cluster = Cluster::reserve_addresses(2);
    let _nodes = [1, 2].map(|n| node(&cluster, n, &format!("--listen @{n} --bootstrap")));
    cluster.expect_change("member add 2 @2 --endpoint @1", SUCCESS);
    cluster.expect_log(1, "wrong cluster");
    cluster.expect_cli("put city Bern --endpoint @2", SUCCESS);
}

#[tokio::test]
async fn replaced_first_node_rejoins_with_the_same_command() {
    let cluster = Cluster::reserve_addresses(4);
    let [first, _second, _third] = three_voters(&cluster, FAST_REPLACEMENT).await;
    let _fourth = start(&cluster, 4, FAST_REPLACEMENT);
    wait_for_members(&cluster, 4, Voters(&[1, 2, 3]), Learners(&[4])).await;
    drop(first);
    wait_for_members(&cluster, 2, Voters(&[2, 3, 4]), Learners(&[])).await;
    for _ in 0..2 {
        let _first = start(&cluster, 1, "");
        wait_for_members(&cluster, 1, Voters(&[2, 3, 4]), Learners(&[5])).await;
        cluster.expect_cli("get city --endpoint @1", "Basel");
    }
}

#[tokio::test]
async fn keep_size_keeps_the_first_node_while_another_leads() {
    let cluster = Cluster::reserve_addresses(5);
    let first = start(&cluster, 1, "--keep-size");
    let _others = [2, 3, 4].map(|n| start(&cluster, n, FAST_REPLACEMENT));
    wait_for_members(&cluster, 2, Voters(&[1, 2, 3]), Learners(&[4])).await;
    drop(first);
    wait_for_members(&cluster, 2, Voters(&[2, 3, 4]), Learners(&[1])).await;
    // Without the flag, node 1 is removed next, and returns as node 6.
    let _fifth = node(
        &cluster,
        5,
        &format!("--listen @5 --join @2 {FAST_REPLACEMENT}"),
    );
    let _first = start(&cluster, 1, "--keep-size");
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3, 4, 5]), Learners(&[])).await;
}

#[test]
fn nodes_join_with_tls_and_authentication() {
    let cluster = Cluster::reserve_addresses(3);
    let join_by_port = format!("--join https://:{}", cluster.port(1));
    let secure = |n, role| {
        node(
            &cluster,
            n,
            &format!("--listen https://@{n} --tls-dir tls {role}"),
        )
    };
    let first = secure(1, "--bootstrap");
    for change in ["add-user root secret", "grant root root", "enable"] {
        let line = format!("access {change} --cacert tls/ca.pem --endpoint https://@1");
        cluster.expect_change(&line, SUCCESS);
    }
    let _others = [secure(2, "--join @1"), secure(3, &join_by_port)];
    for n in [2, 3] {
        cluster.expect_log(1, &format!("Node {n} becomes a voter"));
    }
    drop(first);
    let put = "put city Basel --cacert tls/ca.pem --user root:secret --endpoint https://@2";
    cluster.expect_cli(put, SUCCESS);
    std::fs::remove_dir_all(cluster.directory().join("n1")).unwrap();
    let _wiped = secure(1, "--bootstrap");
    cluster.expect_log(1, "copy any `tls` subdirectory");
    cluster.expect_log(1, "instead of --bootstrap");
}

#[tokio::test]
async fn status_mentions_a_shrunk_cluster_until_it_has_grown_back() {
    let cluster = Cluster::reserve_addresses(5);
    let [.., fifth] = &mut [1, 2, 3, 4, 5].map(|n| start(&cluster, n, FAST_REPLACEMENT));
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3, 4, 5]), Learners(&[])).await;
    fifth.kill().unwrap();
    cluster.expect_cli(
        "status --endpoint @2",
        "shrunk by itself from 5 voters to 3",
    );
    cluster.expect_cli("status --check --endpoint @2", SUCCESS);
    let _fifth = start(&cluster, 5, FAST_REPLACEMENT);
    cluster
        .wait_for_status(2, "no note", |status| status.shrunk_from.is_none())
        .await;
}

#[test]
fn status_explains_a_fragile_quorum() {
    let cluster = Cluster::reserve_addresses(3);
    let _first = start(&cluster, 1, "--preemptible");
    cluster.expect_cli(
        "status --endpoint @1",
        "quorum depends on preemptible nodes",
    );
    cluster.expect_cli("status --check --endpoint @1", SUCCESS);
    for n in [2, 3] {
        cluster.expect_change(&format!("member add {n} @{n} --endpoint @1"), SUCCESS);
    }
    cluster.expect_cli("status --endpoint @1", "It promotes learners by itself");
}

#[tokio::test]
async fn voters_are_spread_over_zones() {
    let cluster = Cluster::reserve_addresses(5);
    let start_in = |(n, zone)| start(&cluster, n, &format!("--zone {zone}"));
    let _nodes = [(1, "a"), (2, "a"), (3, "b")].map(start_in);
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3]), Learners(&[])).await;
    let _fourth = start_in((4, "c"));
    wait_for_members(&cluster, 1, Voters(&[1, 3, 4]), Learners(&[2])).await;
    let _fifth = start_in((5, "a"));
    cluster.expect_cli("status --endpoint @1", "Zone a has 3 of the 5 voters");
}

#[test]
fn cluster_is_created_only_by_the_flag_alone() {
    let cluster = Cluster::reserve_addresses(2);
    cluster.expect_cli(
        "node --data d --listen @1",
        "raftwerk node --data n1 --bootstrap\n",
    );
    for flag in [
        "--join @2",
        "--id 1",
        "--cluster 1",
        "--expect 3",
        "--initial-cluster 1=@1",
    ] {
        let line = format!("node --data d --listen @1 --bootstrap {flag}");
        cluster.expect_cli(&line, "cannot be used with");
    }
    assert!(!cluster.directory().join("d").exists());
}
