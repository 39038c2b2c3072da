//! Many watches and leases: they survive a rolling restart, and memory limits their number.

use crate::common::grpc::{pb, response, watch_request};
use crate::common::{Client, Cluster, TIMEOUT, wait_for};
use futures_util::future::join_all;
use pb::watch_request::RequestUnion;
use prost::Message;
use raftwerk_net::client::channel::{CallError, Requests, Responses};
use raftwerk_net::grpc::Code;
use raftwerk_net::limits::WATCHES;
use rustix::process::Signal;
use std::assert_matches;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const WATCH: &str = "etcdserverpb.Watch/Watch";

/// The key that all watches wait for.
const CONFIG: &str = "config";

/// Long enough that a busy host causes no election.
const TIMING: [&str; 2] = ["--election-ms-min=3000", "--election-ms-max=4000"];

/// One client's watches, and its lease.
struct Service {
    node: u64,
    /// The revision from which its watches resume.
    next_revision: i64,
    streams: Option<(Requests, Responses)>,
}

impl Service {
    /// Enough for six services to exceed the limit of a node whose memory is unknown.
    const WATCHES: usize = WATCHES / 6 + 1;

    async fn connect(&mut self, cluster: &Cluster, lease: i64) {
        let client = Client::new(&cluster.url(self.node));
        let (mut requests, mut responses) = client.try_grpc(WATCH).await.unwrap();
        // Only the first watch has had events, and the others resume across the whole history.
        let busy = watch_request(CONFIG, "", self.next_revision).encode_to_vec();
        let quiet = watch_request("quiet/", "quiet0", 2).encode_to_vec();
        let send = async {
            for _ in 1..Service::WATCHES {
                requests.send(&quiet).await;
            }
            requests.send(&busy).await;
        };
        let receive = async {
            for _ in 0..Service::WATCHES {
                let created: pb::WatchResponse = response(&mut responses).await;
                assert!(created.created && !created.canceled, "{created:?}");
            }
        };
        tokio::join!(send, receive);
        self.streams = Some((requests, responses));
        let renewal = pb::LeaseKeepAliveRequest { id: lease };
        let mut renewed = client
            .grpc("etcdserverpb.Lease/LeaseKeepAlive", renewal)
            .await;
        assert!(
            response::<pb::LeaseKeepAliveResponse>(&mut renewed)
                .await
                .ttl
                > 0
        );
    }

    async fn next_events(&mut self) -> Vec<i64> {
        let (_, responses) = self.streams.as_mut().unwrap();
        let update: pb::WatchResponse = response(responses).await;
        assert!(!update.canceled, "{update:?}");
        self.next_revision = update.header.unwrap().revision + 1;
        let events = update.events.into_iter();
        events.map(|event| event.kv.unwrap().version).collect()
    }
}

#[tokio::test]
async fn watches_and_leases_survive_a_rolling_restart() {
    let mut cluster = Cluster::start(3, &TIMING);
    let leader = cluster.leader().await;
    let first_term = cluster.status(leader).await.term;
    let client = cluster.client(leader);
    let puts = (0..100).map(|key| format!(r#"{{"do":"put","key":"other/{key}","value":""}}"#));
    let transaction = format!(r#"{{"then":[{}]}}"#, Vec::from_iter(puts).join(","));
    for _ in 0..200 {
        assert_eq!(client.post("/v1/txn", &transaction).await.status, 200);
    }
    let mut services = Vec::new();
    for lease in 1..=6_i64 {
        let grant = format!(r#"{{"ID":{lease},"TTL":120}}"#);
        assert_eq!(client.post("/v3/lease/grant", &grant).await.status, 200);
        let mut service = Service {
            node: lease.cast_unsigned() % 3 + 1,
            next_revision: 2,
            streams: None,
        };
        service.connect(&cluster, lease).await;
        services.push((service, lease));
    }

    let mut handovers = 0;
    for (node, version) in (1..=3).zip(1..) {
        handovers += u64::from(cluster.leader().await == node);
        cluster.signal(node, Signal::TERM);
        assert_eq!(cluster.wait_for_exit(node).await.0, Some(0));
        // Clients move to the next node, so the last restart moves them all.
        let next = node % 3 + 1;
        assert_eq!(cluster.put(next, CONFIG, b"").await.status, 200);
        let resume = async |(service, lease): &mut (Service, i64)| {
            if service.node == node {
                service.node = next;
                service.connect(&cluster, *lease).await;
            }
            assert_eq!(service.next_events().await, [version]);
        };
        join_all(services.iter_mut().map(resume)).await;
        cluster.restart(node);
        cluster.leader().await;
        wait_for("the node to serve", async || {
            let read = cluster.client(node).try_get("/v1/kv/config").await;
            read.is_ok_and(|read| read.status == 200)
        })
        .await;
    }
    assert!(cluster.metric(1, "watches").await > WATCHES as u64);
    assert_eq!(cluster.status(1).await.term, first_term + handovers);

    // A progress request is answered only after the events that precede it.
    assert_eq!(cluster.put(1, "quiet/a", b"").await.status, 200);
    let (requests, responses) = services[0].0.streams.as_mut().unwrap();
    let request_union = Some(RequestUnion::ProgressRequest(Default::default()));
    requests
        .send(&pb::WatchRequest { request_union }.encode_to_vec())
        .await;
    for _ in 1..Service::WATCHES {
        assert_eq!(
            response::<pb::WatchResponse>(responses).await.events.len(),
            1
        );
    }
    assert_eq!(response::<pb::WatchResponse>(responses).await.watch_id, -1);
}

#[tokio::test]
async fn watches_are_refused_before_they_fill_a_node() {
    let cluster = Cluster::start(2, &[&TIMING[..], &["--memory-bytes=128MiB"]].concat());
    cluster.leader().await;
    let client = cluster.client(1);
    let (mut requests, mut responses) = client.try_grpc(WATCH).await.unwrap();
    let watch = |key: String, start_revision| {
        let create = pb::WatchCreateRequest {
            key: key.into(),
            start_revision,
            ..Default::default()
        };
        let request_union = Some(RequestUnion::CreateRequest(create));
        pb::WatchRequest { request_union }.encode_to_vec()
    };
    let long_key = |number: usize| format!("{number:08000}");
    requests.send(&watch(CONFIG.into(), 0)).await;
    response::<pb::WatchResponse>(&mut responses).await;
    // Memory is measured a few times per second, so an early refusal may be temporary.
    let mut count = 0;
    wait_for("high memory", async || {
        loop {
            count += 1;
            requests.send(&watch(long_key(count), 0)).await;
            let created: pb::WatchResponse = response(&mut responses).await;
            if created.canceled {
                assert!(created.cancel_reason.contains("too many requests"));
                break cluster.metric(1, "memory_high").await == 1;
            }
        }
    })
    .await;
    let status = cluster.wait_for_status(1, "the problem", |status| {
        let mut problems = status.problems.iter();
        problems.any(|problem| problem.kind == "watches_refused")
    });
    assert!(!status.await.memory_full);
    assert_eq!(cluster.put(1, CONFIG, b"").await.status, 200);
    assert_eq!(
        response::<pb::WatchResponse>(&mut responses)
            .await
            .events
            .len(),
        1
    );

    // A client that resumes its watches is sent to the other node instead.
    // If it keeps returning, it has found no room there, and is told of the refusal.
    let mut ended_streams = 0;
    wait_for("a cancelled watch", async || {
        let (mut requests, mut responses) = client.try_grpc(WATCH).await.unwrap();
        loop {
            count += 1;
            requests.send(&watch(long_key(count), 3)).await;
            match timeout(TIMEOUT, responses.next()).await.unwrap() {
                Ok(created) => {
                    if pb::WatchResponse::decode(created.unwrap()).unwrap().canceled {
                        break true;
                    }
                }
                Err(error) => {
                    assert_matches!(error, CallError::Status(status) if status.code == Code::Unavailable);
                    ended_streams += 1;
                    break false;
                }
            }
        }
    })
    .await;
    assert!(ended_streams > 0);

    // A pooling client would keep the connection of a refused HTTP watch, so the node closes it.
    let mut accepted = Vec::new();
    let mut refused = loop {
        let address = cluster.url(1).replace("http://", "");
        let mut socket = TcpStream::connect(&address).await.unwrap();
        let request = format!("GET /v1/watch?key=a HTTP/1.1\r\nHost: {address}\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut status_line = [0; 12];
        socket.read_exact(&mut status_line).await.unwrap();
        if status_line == *b"HTTP/1.1 503" {
            break socket;
        }
        accepted.push(socket);
    };
    let mut rest = Vec::new();
    timeout(TIMEOUT, refused.read_to_end(&mut rest))
        .await
        .unwrap()
        .unwrap();

    // A stream without a watch would keep its connection beyond the limit, so it ends.
    let mut admitted = Vec::new();
    let (_requests, mut responses) = loop {
        let (mut requests, mut responses) = client.try_grpc(WATCH).await.unwrap();
        requests.send(&watch(long_key(count), 0)).await;
        if response::<pb::WatchResponse>(&mut responses).await.canceled {
            break (requests, responses);
        }
        admitted.push((requests, responses));
    };
    let end = timeout(TIMEOUT, responses.next()).await.unwrap();
    assert_matches!(end, Err(CallError::Status(status)) if status.code == Code::Unavailable);
}
