//! Nodes that restart at a new address, and nodes whose flags differ from their peers'.

use crate::common::Cluster;
use raftwerk_launcher::Port;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;

fn member(status: &Status, id: u64) -> &MemberStatus {
    let mut members = status.members.iter();
    members
        .find(|member| member.id == NodeId(id))
        .expect("a member")
}

/// Peers learn a node's new address from its handshake, even if their own flags still list the old
/// one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_can_restart_at_a_new_address() {
    let mut cluster = Cluster::started(3).await;
    cluster.put_with_retry(1, "x", "1").await;
    let original_options = cluster.options(1);
    let mut moved = cluster.options(2);
    cluster.stop(2).await;
    let port = Port::for_node();
    moved.listen.set_port(port.number);
    let url = format!("http://{}", moved.listen);
    moved.advertise = Some(url.clone());
    cluster.start_with(moved);
    cluster.urls[1].1.clone_from(&url);
    for id in [1, 3] {
        let is_at_new_url = |status: &Status| {
            let member = member(status, 2);
            member.connected && member.url == url
        };
        cluster.wait_for_status(id, "moved", is_at_new_url).await;
    }
    cluster.leader().await;
    assert_eq!(cluster.get(2, "x?read=follower").await.body, "1");

    cluster.stop(1).await;
    cluster.start_with(original_options);
    let is_at_new_url =
        |status: &Status| member(status, 2).connected && member(status, 2).url == url;
    cluster
        .wait_for_status(1, "node 1 remembers the new URL", is_at_new_url)
        .await;
    cluster.put_with_retry(1, "x", "2").await;
    assert_eq!(cluster.get(2, "x?read=follower").await.body, "2");
}

/// Flags that must match across the cluster are compared, and each node reports the peers that
/// differ.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mismatched_autopilot_flag_is_reported_until_fixed() {
    let mut cluster = Cluster::new(3);
    for id in [1, 2] {
        let mut options = cluster.options(id);
        // Nodes 1 and 2 get `--autopilot 3`, but node 3 starts without that flag.
        options.autopilot = Some(3);
        cluster.start_with(options);
    }
    cluster.start(3);
    cluster.leader().await;
    // The error lists the peer's flags, then "not", and then the reporting node's own flags.
    let reports_mismatch = |status: &Status, id| {
        let last_error = member(status, id).last_error.as_deref();
        last_error.is_some_and(|reason| reason.contains("--autopilot off, --lease-reads off, not"))
    };
    for id in [1, 2] {
        let status = cluster
            .wait_for_status(id, "the mismatch is reported", |status| {
                reports_mismatch(status, 3)
            })
            .await;
        let matching_peer = if id == 1 { 2 } else { 1 };
        assert!(!reports_mismatch(&status, matching_peer), "{status:?}");
    }
    // Node 3 reports the mismatch too, as an error of its peer.
    let differs = |id: u64| {
        move |status: &Status| {
            let last_error = member(status, id).last_error.as_deref();
            last_error.is_some_and(|reason| reason.contains("other flags than node 3"))
        }
    };
    cluster
        .wait_for_status(3, "the mismatch is reported", differs(1))
        .await;
    cluster.stop(3).await;
    // Once node 3 restarts with the same flag as its peers, the error disappears.
    let mut matching = cluster.options(3);
    matching.autopilot = Some(3);
    cluster.start_with(matching);
    for id in [1, 2] {
        let is_resolved =
            |status: &Status| member(status, 3).connected && !reports_mismatch(status, 3);
        let status = cluster.wait_for_status(id, "alike", is_resolved).await;
        assert_eq!(member(&status, 3).last_error, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_the_audit_prefixes_is_reported() {
    let mut cluster = Cluster::new(3);
    for (id, prefixes) in [(1, &["a/", "b/"][..]), (2, &["b/", " a/"]), (3, &[])] {
        let mut options = cluster.options(id);
        options.api.audit_prefixes = prefixes.iter().map(ToString::to_string).collect();
        cluster.start_with(options);
    }
    let reports_only_node_3 = |status: &Status| {
        let error = member(status, 3).last_error.as_deref();
        error.is_some_and(|reason| reason.contains("no --audit-prefixes, not"))
            && member(status, 2).connected
    };
    cluster.leader().await;
    let status = cluster
        .wait_for_status(1, "the mismatch is reported", reports_only_node_3)
        .await;
    assert_eq!(member(&status, 2).last_error, None);
}
