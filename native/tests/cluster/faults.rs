//! Restarts, partitions, wrong neighbours, damaged disks.

use crate::common::{Cluster, Writers, number, problem, wait_for};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::record::{HEADER_BYTES, Header};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_off_leader_says_so_and_the_rest_goes_on() {
    let cluster = Cluster::started(3).await;
    let old = cluster.leader().await;
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != old).collect();
    for id in [1, 2, 3] {
        let json = format!("{{\"fault\":\"partition\",\"groups\":[[{old}],{rest:?}]}}");
        cluster.chaos(id, &json).await;
    }
    // Written before it notices: it cannot be known whether the write happens.
    let lonely = cluster.put(old, "lonely", b"1").await;
    let reported = problem(&lonely);
    match lonely.status.as_u16() {
        504 => assert!(reported.detail.contains("outcome unknown"), "{reported:?}"),
        503 => assert_eq!(reported.kind, "no_leader"),
        other => panic!("{other}: {reported:?}"),
    }
    let new = cluster.leader_of(&rest).await;
    assert_eq!(cluster.put(rest[0], "x", b"2").await.status, 200);
    let refused = cluster.put(old, "x", b"3").await;
    assert_eq!(
        (refused.status.as_u16(), problem(&refused).kind.as_str()),
        (503, "no_leader")
    );
    assert!(refused.headers.contains_key("retry-after"));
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
async fn reads_of_a_cut_off_follower_are_answered_when_it_hears_the_same_leader_again() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let lonely = leader % 3 + 1;
    // A restarted node has the short timeouts.
    cluster.stop(lonely).await;
    cluster.start(lonely);
    cluster.leader().await;
    assert_eq!(cluster.put(leader, "x", b"1").await.status, 200);
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != lonely).collect();
    let json = format!("{{\"fault\":\"partition\",\"groups\":[[{lonely}],{rest:?}]}}");
    for id in [1, 2, 3] {
        cluster.chaos(id, &json).await;
    }
    let (quorum, follower, ()) = tokio::join!(
        cluster.get(lonely, "x?read=quorum"),
        cluster.get(lonely, "x?read=follower"),
        async {
            // Longer than both wait for others before they are asked for again.
            tokio::time::sleep(std::time::Duration::from_millis(900)).await;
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
    let headers = [("raftwerk-forwarded", "9")];
    let answer = cluster
        .client(follower)
        .with_headers(&headers)
        .put("/v1/kv/x", b"1")
        .await;
    assert_eq!(
        (answer.status.as_u16(), number(&answer, "raftwerk-node")),
        (421, follower)
    );
    assert_eq!(
        problem(&answer).leader.as_deref(),
        Some(cluster.url(leader))
    );
    let answer = cluster
        .client(leader)
        .with_headers(&headers)
        .put("/v1/kv/x", b"1")
        .await;
    assert_eq!(answer.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_has_no_leader() {
    let mut cluster = Cluster::started(3).await;
    for id in [1, 2, 3] {
        cluster.stop(id).await;
    }
    cluster.start(2);
    let answer = cluster.put(2, "x", b"1").await;
    assert_eq!(
        (answer.status.as_u16(), problem(&answer).kind.as_str()),
        (503, "no_leader")
    );
    let status = cluster.status(2).await;
    let other = status.members.iter().find(|m| m.id == 3).expect("a member");
    assert!(!other.connected);
    assert_eq!(cluster.client(2).get("/healthz").await.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_are_refused_and_named() {
    let mut cluster = Cluster::new(3);
    cluster.start(1);
    let mut stranger = cluster.options(2);
    stranger.cluster = ClusterId(0xbad);
    cluster.start_with(stranger);
    let mut confused = cluster.options(3);
    confused.initial_cluster.pop();
    confused.initial_cluster[1] = (3, cluster.url(3).to_string());
    cluster.start_with(confused);
    let names_both = |status: &Status| {
        is_refused(status, 2, "wrong cluster") && is_refused(status, 3, "initial-cluster")
    };
    cluster
        .wait_for_status(1, "both are named", names_both)
        .await;
}

/// Whether a node gives this reason why it has no connection to another, which it must not have.
fn is_refused(status: &Status, id: u64, reason: &str) -> bool {
    let member = status.members.iter().find(|member| member.id == id);
    let member = member.expect("a member");
    assert!(!member.connected, "{status:?}");
    member
        .trouble
        .as_ref()
        .is_some_and(|why| why.contains(reason))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_is_not_taken_for_the_old_one() {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(3).await;
    std::fs::remove_dir_all(cluster.path.join("node-3")).expect("it was there");
    cluster.start(3);
    let is_out = |status: &Status| {
        assert_eq!(status.leader, None, "nobody may talk to it");
        let knows = |member: &&MemberStatus| {
            member
                .trouble
                .as_ref()
                .is_some_and(|why| why.contains("empty disk"))
        };
        status.members.iter().filter(knows).count() == 2
    };
    cluster
        .wait_for_status(3, "both others refuse it", is_out)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_data_directory_is_guarded() {
    let mut cluster = Cluster::started(1).await;
    let taken = cluster.try_start(1).expect_err("it runs").to_string();
    assert!(taken.contains("cannot listen"), "{taken}");
    let mut other = cluster.options(1);
    other.listen = "127.0.0.1:0".parse().expect("good");
    let listener = std::net::TcpListener::bind(other.listen).expect("free");
    let locked = raftwerk_server::Node::start(other, listener)
        .err()
        .expect("locked");
    assert!(locked.to_string().contains("another process"), "{locked}");
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(1).await;

    let mut inner = cluster.options(1);
    inner.data = cluster.path.join("node-1/inner");
    let why = cluster
        .try_start_with(inner)
        .expect_err("inside")
        .to_string();
    assert!(why.contains("data directory of node 1"), "{why}");
    assert!(!cluster.path.join("node-1/inner").exists());

    let mut wrong = cluster.options(1);
    wrong.cluster = ClusterId(3);
    let why = cluster
        .try_start_with(wrong)
        .expect_err("another cluster")
        .to_string();
    assert!(why.contains("cluster"), "{why}");

    // What follows the last record is torn; the record itself is not.
    let log = cluster.path.join("node-1/log/log-0000000000000001.rwl");
    let mut bytes = std::fs::read(&log).expect("the log");
    let end = bytes
        .iter()
        .rposition(|b| *b != 0)
        .expect("not empty")
        .next_multiple_of(8);
    bytes[end + 8] = 7;
    std::fs::write(&log, &bytes).expect("writable");
    cluster.start(1);
    cluster.leader().await;
    let status = cluster.status(1).await;
    assert!(status.disk.contains("torn tail"), "{}", status.disk);
    assert_eq!(cluster.get(1, "x").await.body, "1");
    cluster.stop(1).await;

    let mut bytes = std::fs::read(&log).expect("the log");
    bytes[HEADER_BYTES] ^= 1;
    std::fs::write(&log, &bytes).expect("writable");
    for _ in 0..2 {
        let why = cluster.try_start(1).expect_err("rot").to_string();
        assert!(
            why.contains("no other voter") && why.contains("damaged-"),
            "{why}"
        );
    }
    let kept = log.with_file_name("damaged-1-log-0000000000000001.rwl");
    assert_eq!(std::fs::read(&kept).expect("a copy"), bytes);

    std::fs::remove_dir_all(cluster.path.join("node-1/log")).expect("it was there");
    let why = cluster.try_start(1).expect_err("no log").to_string();
    assert!(why.contains("log"), "{why}");
}

/// Flips a bit in the body of a record in the middle of a node's log.
fn rot(cluster: &Cluster, id: u64) {
    let path = cluster
        .path
        .join(format!("node-{id}/log/log-0000000000000001.rwl"));
    let mut bytes = std::fs::read(&path).expect("the log");
    let (mut at, mut bodies) = (0, Vec::new());
    while let Some(header) = Header::read(&bytes[at..]) {
        bodies.push(at + HEADER_BYTES);
        at += header.record_bytes();
    }
    assert!(bodies.len() > 10, "{}", bodies.len());
    bytes[bodies[bodies.len() / 2]] ^= 0x20;
    std::fs::write(&path, &bytes).expect("writable");
}

/// A promised record rots while its node is down. The node starts, suspect: with one other it is
/// no majority that elects. With both it gets back what it lost, serves it, and votes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_log_rotted_keeps_its_vote_until_it_has_everything_again() {
    let mut cluster = Cluster::started(3).await;
    for n in 0..20 {
        assert_eq!(
            cluster.put(1 + n % 3, &format!("k{n}"), b"v").await.status,
            200
        );
    }
    let victim = cluster.leader().await % 3 + 1;
    let (second, third) = (victim % 3 + 1, (victim + 1) % 3 + 1);
    for id in [1, 2, 3] {
        cluster.stop(id).await;
    }
    rot(&cluster, victim);
    cluster.start_with(cluster.stable_options(victim));
    let status = cluster.status(victim).await;
    assert!(status.disk.starts_with("suspect"), "{}", status.disk);
    assert!(
        status
            .suspect
            .is_some_and(|lost| lost.contains("cannot be read"))
    );
    assert_eq!(cluster.metric(victim, "suspect").await, 1);

    cluster.start(second);
    let has_refused = async || cluster.messages_sent(victim, "PreVoteReply").await >= 3;
    wait_for("it is asked for its vote", has_refused).await;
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
    // Now its vote counts: without it there is no leader.
    cluster.stop(second).await;
    cluster.leader().await;
    let written = cluster.put(victim, "after", b"1").await;
    assert_eq!(written.status, 200, "{written:?}");
    // And it is not suspect at its next start.
    cluster.stop(victim).await;
    cluster.start(victim);
    assert_eq!(cluster.status(victim).await.suspect, None);
    cluster.leader().await;
    assert_eq!(cluster.get(victim, "after").await.body, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_passes_a_fault_on_to_those_whom_it_concerns() {
    let mut cluster = Cluster::started(3).await;
    let everywhere = async |cluster: &Cluster, json: &str| {
        let path = "/v1/chaos?everywhere=true";
        cluster.client(1).post(path, json.as_bytes()).await
    };
    // Whoever leads sends no more, wherever that was asked for; so the others elect another.
    let leader = cluster.leader().await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != leader).collect();
    for to in &others {
        let json = format!("{{\"fault\":\"cut\",\"from\":{leader},\"to\":{to}}}");
        assert_eq!(everywhere(&cluster, &json).await.status, 204);
    }
    cluster.leader_of(&others).await;

    // A split of all from all leaves no leader, and healing one.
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

    // Who did not do it is named.
    cluster.stop(3).await;
    let answer = everywhere(&cluster, "{\"fault\":\"heal\"}").await;
    assert_eq!(
        (answer.status.as_u16(), problem(&answer).kind.as_str()),
        (502, "not_everywhere")
    );
    assert!(problem(&answer).detail.contains("node 3"), "{answer:?}");
    for (json, kind) in [
        ("{\"fault\":\"cut\",\"from\":2,\"to\":9}", "unknown_node"),
        ("{\"fault\":\"crash\",\"node\":2}", "not_here"),
    ] {
        let answer = everywhere(&cluster, json).await;
        assert_eq!(
            (answer.status.as_u16(), problem(&answer).kind.as_str()),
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
        (options.election_ms_min, options.election_ms_max) = (Some(1_500), Some(2_000));
        cluster.start_with(options);
    }
    writers.wait_for_writes(50).await;
    writers.finish(&cluster).await;
}
