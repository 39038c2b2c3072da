//! Clusters that bootstrap by discovery, with the same command on every node.

use crate::common::wait_blocking;
use crate::namespaces::{Network, sh, status, try_sh, wait_for_log};
use raftwerk_disk::identity::JOINING_FILE;
use raftwerk_node::admission::joining::JoinState;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;
use std::path::Path;

/// The flags for every node. The long autopilot delays keep learners from being promoted. The
/// long election timeouts keep the leader in place on a busy host, because a leader change can leave
/// a write's outcome unknown or skip a node ID.
pub const NODE_FLAGS: &str = "--join node:7878 --expect 3 --autopilot-stable-ms 600000 \
                              --autopilot-dead-ms 600000 --election-ms-min 1500 \
                              --election-ms-max 2000";

#[test]
fn seven_nodes_bootstrap_and_survive_address_changes() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts(1..=7);
    // Machine N runs a node on data directory N.
    (1..=7).for_each(|n| net.start(n, NODE_FLAGS));
    let ids = net.wait_for_cluster();
    assert_eq!(
        BTreeSet::from_iter(ids.values().copied()),
        (1..=7).collect()
    );
    assert_eq!(
        status(1).unwrap().initial_members,
        [NodeId(1), NodeId(2), NodeId(3)]
    );
    sh("raftwerk put city Basel");
    // Every data directory moves to the next machine, so all addresses change.
    (1..=7).for_each(|n| net.kill(n));
    net.set_dns_hosts(2..=8);
    (1..=7).for_each(|n| net.start_with_data(n + 1, n, NODE_FLAGS));
    assert!(net.wait_for_cluster().values().eq(ids.values()));
    assert_eq!(sh("raftwerk get city --endpoint node:7878"), "Basel");
}

/// As in Compose and Kubernetes, where every restart brings a new address.
#[test]
fn cluster_with_auth_but_no_tls_moves_heals_and_grows() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    let as_root = |line: &str| sh(&format!("raftwerk {line} --user root:secret --timeout 60"));
    net.set_dns_hosts(1..=3);
    (1..=3).for_each(|n| net.start(n, NODE_FLAGS));
    let ids = net.wait_for_cluster();
    sh("raftwerk put city Basel");
    let has_all_keys = "grep -F '\"holders\":[[1,3]]' d?/node-key.json | wc -l";
    wait_blocking("the keys", || (sh(has_all_keys) == "3").then_some(()));
    sh(ENABLE_AUTH);
    (1..=3).for_each(|n| net.kill(n));
    net.set_dns_hosts(2..=4);
    (1..=3).for_each(|n| net.start_with_data(n + 1, n, NODE_FLAGS));
    assert!(net.wait_for_cluster().values().eq(ids.values()));
    // One node loses its volume, and returns at yet another address.
    net.kill(4);
    net.set_dns_hosts([2, 3, 5]);
    net.start_with_data(5, 5, NODE_FLAGS);
    wait_for_log(
        "root must run `raftwerk member add 4 http://10.9.0.5:7878`",
        1,
    );
    as_root(&format!(
        "member remove {} --endpoint 10.9.0.2:7878",
        ids[&3]
    ));
    as_root("member add 4 http://10.9.0.5:7878 --endpoint 10.9.0.2:7878");
    assert_eq!(net.wait_for_cluster()[&5], 4);
    assert_eq!(as_root("get city --endpoint 10.9.0.5:7878"), "Basel");
}

/// Whether a data directory holds an assigned ID. The log cannot tell, because a node may be killed
/// between storing its ID and logging it.
fn has_node_id(data: &u8) -> bool {
    let json = std::fs::read(format!("d{data}/{JOINING_FILE}")).unwrap_or_default();
    serde_json::from_slice::<JoinState>(&json).is_ok_and(|state| state.assignment.is_some())
}

#[test]
fn bootstrap_survives_crashes_at_every_stage() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts(1..=5);
    (1..=4).for_each(|n| net.start(n, NODE_FLAGS));
    // DNS lists five machines, but only four run. Each logs that machine 5 does not respond, and no
    // cluster forms yet.
    wait_for_log("respond: http://10.9.0.5:7878", 4);
    sh("raftwerk health");
    assert!(status(1).is_none());
    net.start(5, NODE_FLAGS);
    wait_for_log("has proposed", 1);
    // Kill all nodes after the proposal, when one node has an ID, and when four have one. Restart
    // data directory N on machine N + `shift`, which is one machine further than before.
    for (assigned, shift) in [(0, 1), (1, 2), (4, 3)] {
        wait_blocking("node IDs", || {
            ((1..=5).filter(has_node_id).count() >= assigned).then_some(())
        });
        (1..=5).for_each(|n| net.kill(n + shift - 1));
        net.set_dns_hosts(1 + shift..=5 + shift);
        (1..=5).for_each(|n| net.start_with_data(n + shift, n, NODE_FLAGS));
    }
    net.wait_for_cluster();
}

#[test]
fn removed_node_with_ranges_rejoins_on_old_volume() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts(1..=3);
    // A new node gets replicas only when it counts as stable.
    let flags = NODE_FLAGS.replace("stable-ms 600000", "stable-ms 500") + " --ranges low=a..m";
    (1..=3).for_each(|n| net.start(n, &flags));
    // The ID of the node on machine 3.
    let old = net.wait_for_cluster()[&3];
    let wait_for_ranges = "timeout 60 sh -c 'until [ -e d3/ranges ]; do sleep 0.1; done'";
    sh(&format!(
        "{wait_for_ranges}; raftwerk put b kept --timeout 60"
    ));
    net.kill(3);
    // With only three nodes, a drain is accepted only once the node is known to be down.
    let drain = format!("raftwerk drain {old} --timeout 60");
    wait_blocking("the drain", || try_sh(&drain).ok());
    sh(&format!("raftwerk member remove {old} --timeout 60"));
    net.start(3, &flags);
    // Machine 3 rejoins as node 4, and sets its old data aside.
    assert_eq!(net.wait_for_cluster()[&3], 4);
    assert!(Path::new("d3/before-removal/ranges").exists());
    sh(wait_for_ranges);
    assert_eq!(sh("raftwerk get b --timeout 60").trim(), "kept");
}

#[test]
fn removed_node_rejoins_with_a_new_id() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts([1]);
    let flags = NODE_FLAGS.replace("--expect 3", "--expect 1");
    net.start(1, &flags);
    net.wait_for_cluster();
    net.start(2, &flags);
    // `wait_for_cluster` maps each machine to the ID of its node.
    assert_eq!(net.wait_for_cluster()[&2], 2);
    net.kill(2);
    sh("raftwerk member remove 2; touch d2/extra");
    net.start(2, &flags);
    assert_eq!(
        net.wait_for_cluster()[&2],
        3,
        "a node that was removed while it was down should get a new ID"
    );
    assert!(Path::new("d2/before-removal/extra").exists());
    sh("raftwerk member remove 3");
    assert_eq!(
        net.wait_for_cluster()[&2],
        4,
        "a node that was removed while it ran should get a new ID"
    );
    assert_eq!(sh("find d2 -name extra"), "");
}

#[test]
fn keep_size_holds_back_only_a_new_preemptible_node() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts([1]);
    let flags = NODE_FLAGS.replace("--expect 3", "--expect 1");
    net.start(1, &format!("{flags} --keep-size"));
    net.wait_for_cluster();
    let extra = format!("{flags} --preemptible");
    net.start(2, &format!("{extra} --keep-size"));
    wait_for_log("standing by", 1);
    assert_eq!(status(1).unwrap().members.len(), 1);
    net.kill(2);
    net.start(2, &extra);
    assert_eq!(net.wait_for_cluster()[&2], 2);
    // A member restarts as usual, and stands by again once it is removed.
    net.kill(2);
    net.start(2, &format!("{extra} --keep-size"));
    assert_eq!(net.wait_for_cluster()[&2], 2);
    sh("raftwerk member remove 2");
    wait_for_log("standing by", 2);
}

const ENABLE_AUTH: &str = "raftwerk access add-user root secret --timeout 60; \
                           raftwerk access grant root root --timeout 60; \
                           raftwerk access enable --timeout 60";

#[test]
fn node_joins_by_srv_with_tls_and_auth() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    net.set_dns_hosts(1..=3);
    let tls = "--listen https://0.0.0.0:7878 --tls-dir tls --dns 0.0.0.0:53";
    (1..=3).for_each(|n| net.start(n, &format!("{NODE_FLAGS} {tls}")));
    wait_for_log("following node", 2);
    let client_env = "export RAFTWERK_CACERT=tls/ca.pem RAFTWERK_ENDPOINT=https://node:7878";
    sh(&format!("{client_env}; {ENABLE_AUTH}"));
    net.start(
        4,
        &format!("--join srv://raftwerk.internal --expect 3 {tls}"),
    );
    wait_for_log("node 4: following node", 1);
}

#[test]
fn join_with_auth_but_no_tls_needs_root() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    let flags = "--join 10.9.0.1:7878 --expect 1 --dns 0.0.0.0:8600";
    net.start(1, flags);
    sh(ENABLE_AUTH);
    let status = sh("raftwerk status --check --user root:secret --timeout 60");
    assert!(
        status.contains("read passwords and data in transit"),
        "{status}"
    );
    // Node 2 finds the cluster through node 1's DNS server. Without TLS, it cannot prove that it is
    // a node, so it waits until root has added it.
    net.start(2, "--join srv://raftwerk.internal@10.9.0.1:8600");
    wait_for_log("root must run", 1);
    sh("raftwerk member add 2 http://10.9.0.2:7878 --user root:secret");
    net.wait_for_cluster();
}

#[test]
fn invalid_flags_fail_before_writing_data() {
    let Some(_net) = Network::enter() else { return };
    for (args, expected) in [
        ("node --data d --join srv://a:1", "srv://example.com"),
        ("node --data d --join node", "has no port"),
        (
            "node --data d --join 10.9.0.1:7878",
            "--listen http://10.9.0.100:7878",
        ),
        (
            "node --data d --join :1 --dns https://:53",
            "not support TLS",
        ),
        ("register a/b --port 1", "web.example.com"),
        ("register a --port 1 --timeout 1 -- mkdir d", "10.9.0.1"),
    ] {
        let message = try_sh(&format!("raftwerk {args}")).unwrap_err();
        assert!(
            message.contains(expected) && !Path::new("d").exists(),
            "{message}"
        );
    }
}

/// A container that is recreated without its volume keeps its name, but not its address.
#[test]
fn wiped_node_at_a_new_address_acknowledges_no_write() {
    let Some(mut net) = Network::enter() else {
        return;
    };
    let first = "--bootstrap --advertise node:7878";
    net.set_dns_hosts([1]);
    net.start(1, first);
    (2..=3).for_each(|n| net.start(n, "--join 10.9.0.1:7878"));
    net.wait_for_cluster();
    wait_blocking("three voters", || {
        let members = status(2)?.members;
        (members
            .iter()
            .filter(|member| member.kind == "voter")
            .count()
            == 3)
            .then_some(())
    });
    net.kill(1);
    // By now, both survivors have looked up the old address.
    wait_blocking("a new leader", || {
        status(2)?.leader.filter(|id| *id != NodeId(1))
    });
    net.set_dns_hosts([4]);
    net.start(4, first);
    wait_blocking("the node rejects a write", || {
        let put = "curl -si --noproxy '*' -X PUT -d Bern http://10.9.0.4:7878/v1/kv/city";
        let response = try_sh(put).ok()?;
        assert!(!response.starts_with("HTTP/1.1 200"), "{response}");
        response.starts_with("HTTP/1.1 503").then_some(())
    });
    wait_for_log("instead of --bootstrap", 1);
}
