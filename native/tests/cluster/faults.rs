//! Restarts, partitions, misconfigured peers and corrupt disks.

use crate::common::{Cluster, Writers, number, problem, wait_for};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::record::{HEADER_BYTES, Header};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_leader_rejects_writes_while_majority_continues() {
    let cluster = Cluster::started(3).await;
    let old = cluster.leader().await;
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != old).collect();
    for id in [1, 2, 3] {
        let json = format!("{{\"fault\":\"partition\",\"groups\":[[{old}],{rest:?}]}}");
        cluster.chaos(id, &json).await;
    }
    // Until the old leader notices the partition, the outcome of a write to it is unknown.
    let isolated = cluster.put(old, "lonely", b"1").await;
    let reported = problem(&isolated);
    match isolated.status.as_u16() {
        504 => assert!(reported.detail.contains("outcome unknown"), "{reported:?}"),
        503 => assert_eq!(reported.kind, "no_leader"),
        other => panic!("{other}: {reported:?}"),
    }
    let new = cluster.leader_of(&rest).await;
    assert_eq!(cluster.put(rest[0], "x", b"2").await.status, 200);
    let rejected = cluster.put(old, "x", b"3").await;
    assert_eq!(
        (rejected.status.as_u16(), problem(&rejected).kind.as_str()),
        (503, "no_leader")
    );
    assert!(rejected.headers.contains_key("retry-after"));
    let stale = cluster.get(old, "x?read=stale").await;
    assert_eq!(stale.status, 404, "it still serves what it has");
    for id in [1, 2, 3] {
        cluster.chaos(id, "{\"fault\":\"heal\"}").await;
    }
    cluster.leader().await;
    assert_eq!(cluster.get(old, "x?read=follower").await.body, "2");
    assert!(cluster.status(new).await.term > 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_follower_serves_pending_reads_after_heal() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let isolated = leader % 3 + 1;
    assert_eq!(cluster.put(leader, "x", b"1").await.status, 200);
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != isolated).collect();
    let json = format!("{{\"fault\":\"partition\",\"groups\":[[{isolated}],{rest:?}]}}");
    for id in [1, 2, 3] {
        cluster.chaos(id, &json).await;
    }
    let (quorum, follower, ()) = tokio::join!(
        cluster.get(isolated, "x?read=quorum"),
        cluster.get(isolated, "x?read=follower"),
        async {
            // Both reads must outlast the follower's election timeout.
            cluster
                .wait_for_status(isolated, "no leader", |status| status.leader.is_none())
                .await;
            for id in [1, 2, 3] {
                cluster.chaos(id, "{\"fault\":\"heal\"}").await;
            }
        }
    );
    assert_eq!((quorum.status.as_u16(), &quorum.body[..]), (200, &b"1"[..]));
    assert_eq!(
        (follower.status.as_u16(), &follower.body[..]),
        (200, &b"1"[..])
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_request_is_not_forwarded_again() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    // This header claims that node 9 has already forwarded the request. A follower must respond
    // with 421 and the leader's URL.
    let headers = [("raftwerk-forwarded", "9")];
    let response = cluster
        .client(follower)
        .with_headers(&headers)
        .put("/v1/kv/x", b"1")
        .await;
    assert_eq!(
        (response.status.as_u16(), number(&response, "raftwerk-node")),
        (421, follower)
    );
    assert_eq!(
        problem(&response).leader.as_deref(),
        Some(cluster.url(leader))
    );
    let response = cluster
        .client(leader)
        .with_headers(&headers)
        .put("/v1/kv/x", b"1")
        .await;
    assert_eq!(response.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_has_no_leader() {
    let mut cluster = Cluster::started(3).await;
    for id in [1, 2, 3] {
        cluster.stop(id).await;
    }
    cluster.start(2);
    let response = cluster.put(2, "x", b"1").await;
    assert_eq!(
        (response.status.as_u16(), problem(&response).kind.as_str()),
        (503, "no_leader")
    );
    let status = cluster.status(2).await;
    let other = status
        .members
        .iter()
        .find(|peer| peer.id == NodeId(3))
        .expect("a member");
    assert!(!other.connected);
    assert_eq!(cluster.client(2).get("/healthz").await.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misconfigured_peers_are_rejected_and_reported() {
    let mut cluster = Cluster::new(3);
    cluster.start(1);
    let mut wrong_cluster = cluster.options(2);
    wrong_cluster.cluster = ClusterId(0xbad);
    cluster.start_with(wrong_cluster);
    let mut wrong_members = cluster.options(3);
    // Node 3 is told that the initial members are 1 and 3.
    wrong_members.initial_cluster.pop();
    wrong_members.initial_cluster[1] = (NodeId(3), cluster.url(3).to_string());
    cluster.start_with(wrong_members);
    let names_both = |status: &Status| {
        is_rejected(status, 2, "wrong cluster") && is_rejected(status, 3, "initial-cluster")
    };
    cluster
        .wait_for_status(1, "node 1 reports both misconfigured peers", names_both)
        .await;
}

/// Whether a node reports `reason` for peer `id`. Asserts that the peer is not connected.
fn is_rejected(status: &Status, id: u64, reason: &str) -> bool {
    let member = status.members.iter().find(|member| member.id == NodeId(id));
    let member = member.expect("a member");
    assert!(!member.connected, "{status:?}");
    member
        .last_error
        .as_ref()
        .is_some_and(|err| err.contains(reason))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_node_is_not_mistaken_for_its_old_self() {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(3).await;
    std::fs::remove_dir_all(cluster.path.join("node-3")).expect("the path should exist");
    cluster.start(3);
    let is_rejected_by_both = |status: &Status| {
        assert_eq!(status.leader, None, "no leader may contact the wiped node");
        let reports_empty_disk = |member: &&MemberStatus| {
            member
                .last_error
                .as_ref()
                .is_some_and(|reason| reason.contains("empty disk"))
        };
        status.members.iter().filter(reports_empty_disk).count() == 2
    };
    cluster
        .wait_for_status(3, "both others refuse it", is_rejected_by_both)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_directory_is_validated_at_startup() {
    let mut cluster = Cluster::started(1).await;
    let taken = cluster
        .try_start(1)
        .expect_err("the port is in use")
        .to_string();
    assert!(taken.contains("cannot listen"), "{taken}");
    // A second node cannot use the directory while the first one runs.
    let mut other = cluster.options(1);
    other.listen = "127.0.0.1:0".parse().expect("the value should be valid");
    let listener = std::net::TcpListener::bind(other.listen).expect("free");
    let locked = raftwerk_server::RunningNode::start(other, listener)
        .err()
        .expect("locked");
    assert!(locked.to_string().contains("another process"), "{locked}");
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(1).await;

    // A data directory cannot be nested in another, or reused for another cluster.
    let mut inner = cluster.options(1);
    inner.data = cluster.path.join("node-1/inner");
    let message = cluster
        .try_start_with(inner)
        .expect_err("inside")
        .to_string();
    assert!(message.contains("data directory of node 1"), "{message}");
    assert!(!cluster.path.join("node-1/inner").exists());

    let mut wrong = cluster.options(1);
    wrong.cluster = ClusterId(3);
    let message = cluster
        .try_start_with(wrong)
        .expect_err("another cluster")
        .to_string();
    assert!(message.contains("cluster"), "{message}");

    // Garbage after the last record counts as a torn tail, and leaves the record intact.
    let log = cluster.path.join("node-1/log/log-0000000000000001.rwl");
    let mut bytes = std::fs::read(&log).expect("the log");
    let end = bytes
        .iter()
        .rposition(|b| *b != 0)
        .expect("there should be at least one item")
        .next_multiple_of(8);
    // The file is preallocated with zeros, and records are aligned to 8 bytes. Write one nonzero
    // byte a little past the last record.
    bytes[end + 8] = 7;
    std::fs::write(&log, &bytes).expect("the path should be writable");
    cluster.start(1);
    cluster.leader().await;
    let status = cluster.status(1).await;
    assert!(status.disk.contains("torn tail"), "{}", status.disk);
    assert_eq!(cluster.get(1, "x").await.body, "1");
    cluster.stop(1).await;

    let mut bytes = std::fs::read(&log).expect("the log");
    // The third record has the first entry. Losing it is fatal for a sole voter.
    let after = |offset| {
        offset
            + Header::read(&bytes[offset..])
                .expect("a record")
                .record_bytes()
    };
    let third = after(after(0));
    bytes[third + HEADER_BYTES] ^= 1;
    std::fs::write(&log, &bytes).expect("the path should be writable");
    for _ in 0..2 {
        let message = cluster
            .try_start(1)
            .expect_err("the log is corrupt")
            .to_string();
        assert!(
            message.contains("no other voter") && message.contains("raftwerk recover"),
            "{message}"
        );
    }
    assert_eq!(std::fs::read(&log).expect("the log"), bytes);

    std::fs::remove_dir_all(cluster.path.join("node-1/log")).expect("the path should exist");
    let message = cluster.try_start(1).expect_err("no log").to_string();
    assert!(message.contains("log"), "{message}");
}

/// Flips a bit in the body of a record with entries in the middle of a node's log.
fn corrupt_wal_record(cluster: &Cluster, id: u64) {
    let path = cluster
        .path
        .join(format!("node-{id}/log/log-0000000000000001.rwl"));
    let mut bytes = std::fs::read(&path).expect("the log");
    let mut offset = 0;
    let mut bodies = Vec::new();
    while let Some(header) = Header::read(&bytes[offset..]) {
        let record = header
            .body(&bytes[offset..])
            .and_then(raftwerk_wire::record::read_body);
        if matches!(record, Some(raftwerk_wire::record::Record::Change { .. })) {
            bodies.push(offset + HEADER_BYTES);
        }
        offset += header.record_bytes();
    }
    assert!(bodies.len() > 10, "{}", bodies.len());
    bytes[bodies[bodies.len() / 2]] ^= 0x20;
    std::fs::write(&path, &bytes).expect("the path should be writable");
}

/// An acknowledged record is corrupted while its node is down. The node restarts as suspect and
/// does not vote, so one more node is not a quorum. With both peers up, it recovers the entries and
/// votes again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_corrupt_log_does_not_vote_until_recovered() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let victim = leader % 3 + 1;
    for n in 0..20 {
        assert_eq!(
            cluster.put(1 + n % 3, &format!("k{n}"), b"v").await.status,
            200
        );
        // A write can commit without the victim. Wait for the victim, so that each write gets a
        // record of its own in its log.
        let last = cluster.status(leader).await.last;
        let is_durable = async || cluster.metric(victim, "log_durable_index").await >= last;
        wait_for("the victim has synced the write", is_durable).await;
    }
    let second = victim % 3 + 1;
    let third = (victim + 1) % 3 + 1;
    for id in [1, 2, 3] {
        cluster.stop(id).await;
    }
    corrupt_wal_record(&cluster, victim);
    cluster.start_with(cluster.stable_options(victim));
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    assert!(
        status
            .suspect
            .is_some_and(|reason| reason.contains("cannot be read"))
    );
    assert_eq!(cluster.metric(victim, "suspect").await, 1);

    cluster.start(second);
    let has_replied = async || cluster.messages_sent(victim, "PreVoteReply").await >= 3;
    wait_for("the suspect node has rejected pre-votes", has_replied).await;
    for id in [victim, second] {
        assert_eq!(cluster.status(id).await.leader, None, "node {id}");
    }

    cluster.start_with(cluster.stable_options(third));
    cluster.leader().await;
    cluster
        .wait_for_status(victim, "trusted", |status| status.suspect.is_none())
        .await;
    let disk = cluster.status(victim).await.disk;
    assert!(disk.ends_with("have since been recovered"), "{disk}");
    for n in 0..20 {
        let read = cluster.get(victim, &format!("k{n}?read=follower")).await;
        assert_eq!(read.body, "v");
    }
    // The recovered node's vote is now needed to elect a leader.
    cluster.stop(second).await;
    cluster.leader().await;
    let written = cluster.put(victim, "after", b"1").await;
    assert_eq!(written.status, 200, "{written:?}");
    // It is no longer suspect after a restart.
    cluster.stop(victim).await;
    cluster.start(victim);
    assert_eq!(cluster.status(victim).await.suspect, None);
    cluster.leader().await;
    assert_eq!(cluster.get(victim, "after").await.body, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fault_is_forwarded_to_the_affected_nodes() {
    let mut cluster = Cluster::started(3).await;
    let everywhere = async |cluster: &Cluster, json: &str| {
        let path = "/v1/chaos?everywhere=true";
        cluster.client(1).post(path, json.as_bytes()).await
    };
    // Cut the leader's outgoing links through node 1, so that the others elect a new leader.
    let leader = cluster.leader().await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != leader).collect();
    for to in &others {
        let json = format!("{{\"fault\":\"cut\",\"from\":{leader},\"to\":{to}}}");
        assert_eq!(everywhere(&cluster, &json).await.status, 204);
    }
    cluster.leader_of(&others).await;

    // Isolating every node leaves no leader, and healing restores one.
    let split = "{\"fault\":\"partition\",\"groups\":[[1],[2],[3]]}";
    assert_eq!(everywhere(&cluster, split).await.status, 204);
    for id in [1, 2, 3] {
        cluster
            .wait_for_status(id, "no leader", |status| status.leader.is_none())
            .await;
    }
    assert_eq!(
        everywhere(&cluster, "{\"fault\":\"heal\"}").await.status,
        204
    );
    cluster.leader().await;

    // The error names the node that did not apply the fault.
    cluster.stop(3).await;
    let response = everywhere(&cluster, "{\"fault\":\"heal\"}").await;
    assert_eq!(
        (response.status.as_u16(), problem(&response).kind.as_str()),
        (502, "not_everywhere")
    );
    assert!(problem(&response).detail.contains("node 3"), "{response:?}");
    for (json, kind) in [
        ("{\"fault\":\"cut\",\"from\":2,\"to\":9}", "unknown_node"),
        ("{\"fault\":\"freeze\",\"node\":2}", "not_here"),
    ] {
        let response = everywhere(&cluster, json).await;
        assert_eq!(
            (response.status.as_u16(), problem(&response).kind.as_str()),
            (400, kind)
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_loses_no_acknowledged_write() {
    let mut cluster = Cluster::started(3).await;
    let writers = Writers::start(&cluster);
    for id in cluster.ids() {
        writers.wait_for_writes(50).await;
        cluster.stop(id).await;
        let mut options = cluster.options(id);
        options.election_ms_min = Some(1_500);
        options.election_ms_max = Some(2_000);
        cluster.start_with(options);
    }
    writers.wait_for_writes(50).await;
    writers.finish(&cluster).await;
}
