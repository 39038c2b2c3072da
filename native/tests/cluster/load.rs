//! Load makes requests wait, and a client that reads slowly hurts no other.

use super::faults::metric;
use super::rig::Rig;
use super::wait::{BOUND, wait_for};
use axum::http::{Method, Request};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::join_all;
use prost::Message;
use raftwerk_api::etcd::proto::etcdserverpb as pb;
use raftwerk_api::limits::REQUEST;
use raftwerk_net::client::channel::{Channel, ChannelOptions, Responses};
use raftwerk_net::client::{Client, Limits};
use raftwerk_wire::client::ListPage;
use raftwerk_wire::peer_url::PeerUrl;
use serde_json::Value;
use std::pin::pin;
use tokio::time::timeout;

/// One gRPC connection to a node.
struct Grpc(Channel, PeerUrl);

impl Grpc {
    fn to(rig: &Rig, id: u64) -> Grpc {
        let options = ChannelOptions {
            limits: Limits::default(),
            window_bytes: 1 << 20,
            pings: false,
        };
        let url = PeerUrl::parse(rig.url(id)).expect("a URL");
        Grpc(Channel::new(Client::default(), options), url)
    }

    async fn begin(&self, method: &str, request: impl Message) -> Responses {
        let head = Request::post(format!("http://node/etcdserverpb.KV/{method}"));
        let begun = self.0.call(&self.1, head.body(()).expect("a head")).await;
        let (requests, responses) = begun.expect("it begins");
        requests.finish(Some(&request.encode_to_vec()));
        responses
    }

    async fn begin_put(&self, key: String, bytes: usize) -> Responses {
        let request = pb::PutRequest {
            key: key.into(),
            value: vec![7; bytes].into(),
            prev_kv: true,
            ..Default::default()
        };
        self.begin("Put", request).await
    }

    async fn put(&self, key: String, bytes: usize) -> pb::PutResponse {
        response(self.begin_put(key, bytes).await).await
    }
}

async fn response<M: Message + Default>(mut responses: Responses) -> M {
    let message = timeout(BOUND, responses.next()).await;
    let message = message.expect("it ends").expect("it succeeds");
    M::decode(message.expect("a response")).expect("of this type")
}

/// Together they are more than a leader keeps uncommitted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_writes_at_leader_and_follower_is_written() {
    let rig = Rig::started(2).await;
    let nodes = [1, 2].map(|id| Grpc::to(&rig, id));
    let puts = (0..240).map(|key| nodes[key % 2].put(format!("key-{key}"), 100_000));
    let headers = join_all(puts).await.into_iter().flat_map(|put| put.header);
    assert_eq!(headers.map(|header| header.revision).max(), Some(241));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_wait_for_room_in_the_log_for_longer_than_an_attempt_takes() {
    let mut rig = Rig::new(2);
    for id in [1, 2] {
        let mut options = rig.options(id);
        (options.election_ms_min, options.election_ms_max) = (Some(50_000), Some(60_000));
        rig.start_with(options).expect("it starts");
    }
    let has_met = async || rig.status(1).await.members.iter().all(|one| one.connected);
    wait_for("the nodes are connected", has_met).await;
    rig.chaos(1, r#"{"fault":"time_out","node":1}"#).await;
    let nodes = [rig.leader().await, 2].map(|id| Grpc::to(&rig, id));
    nodes[1].put("first".into(), 1).await;

    // The leader commits nothing, and small writes fill the 16 MiB that it keeps uncommitted.
    rig.chaos(1, r#"{"fault":"cut","from":1,"to":2}"#).await;
    let last_index = async || metric(&rig, 1, "raftwerk_log_last_index").await;
    let full = last_index().await + 1_036;
    let _fillers = join_all((0..1_036).map(|_| nodes[0].begin_put("filler".into(), 16_000))).await;
    wait_for("the log is full", async || last_index().await >= full).await;

    let late = [0, 1].map(async |at| {
        let mut responses = nodes[at].begin_put(format!("late-{at}"), 250_000).await;
        responses.next().await.map(drop)
    });
    let mut any = pin!(futures_util::future::select_all(late.map(Box::pin)));
    let ended = timeout(REQUEST + REQUEST / 10, &mut any).await;
    assert!(ended.is_err(), "{:?}", ended.map(|(how, ..)| how));
    rig.chaos(1, r#"{"fault":"heal"}"#).await;
    for key in ["late-0", "late-1"] {
        wait_for(key, async || rig.get(1, key).await.status == 200).await;
    }
}

/// The lists together are longer than the memory for all answers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_that_are_not_read_keep_nobody_waiting() {
    let rig = Rig::started(1).await;
    let (slow, polite) = (Grpc::to(&rig, 1), Grpc::to(&rig, 1));
    for key in 0..8 {
        polite.put(format!("key-{key}"), 500_000).await;
    }
    let all = pb::RangeRequest {
        key: "key-".into(),
        range_end: "key.".into(),
        ..Default::default()
    };
    let lists = join_all((0..20).map(|_| slow.begin("Range", all.clone()))).await;
    let previous = polite.put("key-0".into(), 500_000).await.prev_kv;
    assert_eq!(previous.unwrap().value.len(), 500_000);
    assert_eq!(rig.get(1, "key-1").await.body.len(), 500_000);

    let ask = br#"{"key":"a2V5LTI="}"#;
    let answer = rig.send(1, Method::POST, "/v3/kv/range", &[], ask).await;
    let answer: Value = serde_json::from_slice(&answer.unwrap().body).unwrap();
    assert!(answer["kvs"][0]["value"] == BASE64_STANDARD.encode(vec![7; 500_000]));
    let page = rig.send(1, Method::GET, "/v1/kv?limit=1", &[], b"").await;
    let page: ListPage = serde_json::from_slice(&page.unwrap().body).unwrap();
    assert!(page.more && page.items[0].value.len() == 500_000);

    for list in lists {
        assert_eq!(response::<pb::RangeResponse>(list).await.kvs.len(), 8);
    }
}
