//! The peer socket under invalid input: frames are size-limited, each rejection gives a reason, and
//! the node stays healthy.

use crate::common::{Cluster, problem};
use futures_util::{SinkExt, StreamExt};
use raftwerk_core::{Body, ClusterId, Message, Term};
use raftwerk_wire::frame::{self, MAX_FRAME_BYTES, PROTOCOL, PeerHello, initial_members_checksum};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::newer::LEVEL;
use std::assert_matches;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message as Ws;

type Socket = WebSocketStream<TcpStream>;

const CLUSTER: ClusterId = ClusterId(0xfeed);

// WebSocket close codes for a rejected handshake, and for an invalid frame after the handshake.
const CLOSE_REJECTED: u16 = 4_001;
const CLOSE_PROTOCOL_ERROR: u16 = 1_002;

async fn open(cluster: &Cluster) -> Socket {
    let level = LEVEL.to_string();
    let headers = [
        ("raftwerk-level", level.as_str()),
        ("raftwerk-version", env!("CARGO_PKG_VERSION")),
    ];
    let client = cluster.client(1).with_headers(&headers);
    client.websocket("/v1/peer").await
}

/// A valid handshake from node 2 to node 1. `boot` and `disk` are random IDs of the sender's
/// process and data directory, so any values will do.
fn hello() -> PeerHello {
    PeerHello {
        cluster: CLUSTER,
        node: NodeId(2),
        boot: 7,
        disk: 9,
        to: NodeId(1),
        initial_members_checksum: initial_members_checksum([1, 2, 3].map(NodeId)),
        url: "http://127.0.0.1:9".to_string(),
    }
}

/// Opens a peer connection to node 1 and completes the handshake.
async fn handshaken(cluster: &Cluster) -> Socket {
    let mut socket = open(cluster).await;
    socket
        .send(Ws::binary(hello().encode()))
        .await
        .expect("the send should succeed");
    let response = timeout(Duration::from_secs(10), socket.next()).await;
    let response = response
        .expect("timed out")
        .expect("the socket should be open")
        .expect("the value should be valid");
    assert_matches!(response, Ws::Binary(_));
    socket
}

/// Sends one message and waits for the connection to close. Returns the close code and reason, if
/// any.
async fn send_expecting_close(mut socket: Socket, input: Ws) -> Option<(u16, String)> {
    // The node may close the connection before the send completes.
    let _ = socket.send(input).await;
    loop {
        let next = timeout(Duration::from_secs(10), socket.next()).await;
        match next.expect("the connection must end") {
            Some(Ok(Ws::Close(Some(close)))) => {
                return Some((u16::from(close.code), close.reason.to_string()));
            }
            None | Some(Err(_) | Ok(Ws::Close(None))) => return None,
            Some(Ok(_)) => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_handshake_is_rejected_with_a_reason() {
    let mut cluster = Cluster::new(3);
    cluster.start(1);
    let other_cluster = PeerHello {
        cluster: ClusterId(3),
        ..hello()
    };
    let wrong_address = PeerHello {
        to: NodeId(3),
        ..hello()
    };
    let duplicate_id = PeerHello {
        node: NodeId(1),
        ..hello()
    };
    let invalid_url = PeerHello {
        node: NodeId(9),
        url: "here".to_string(),
        ..hello()
    };
    let other_members = PeerHello {
        node: NodeId(9),
        initial_members_checksum: initial_members_checksum([1, 2].map(NodeId)),
        ..hello()
    };
    let mut unknown_version = hello().encode();
    // The first byte of a frame is the protocol version.
    unknown_version[0] = 200;
    for (input, expected) in [
        (Ws::binary(other_cluster.encode()), "wrong cluster"),
        (Ws::binary(wrong_address.encode()), "wrong address"),
        (Ws::binary(duplicate_id.encode()), "two nodes have the id 1"),
        (Ws::binary(invalid_url.encode()), "invalid address"),
        (
            Ws::binary(other_members.encode()),
            "different --initial-cluster",
        ),
        (Ws::binary(unknown_version), "protocol version 200"),
        (Ws::binary(vec![PROTOCOL, 2, 3]), "truncated"),
        (Ws::text("hello"), "no handshake"),
    ] {
        let reported = send_expecting_close(open(&cluster).await, input).await;
        let (code, reason) = reported.expect("a reason");
        assert!(
            code == CLOSE_REJECTED && reason.contains(expected),
            "{code} {reason}"
        );
    }
    let oversized = Ws::binary(vec![0; MAX_FRAME_BYTES + 1]);
    send_expecting_close(open(&cluster).await, oversized).await;
    let health = cluster.client(1).get("/healthz").await;
    assert_eq!(health.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_frame_after_handshake_closes_connection() {
    let mut cluster = Cluster::new(3);
    cluster.start(1);
    let message = |from| Message {
        cluster: CLUSTER,
        from: ReplicaId(from),
        to: ReplicaId(1),
        term: Term(0),
        body: Body::VoteReply { granted: false },
    };
    let main_group = 0;
    let serial = 1;
    let boot = hello().boot;
    let valid_frame = |from, group| {
        frame::encode(group, serial, boot, &message(from)).expect("the frame should fit")
    };
    let mut corrupt = valid_frame(2, GroupId(main_group));
    *corrupt
        .last_mut()
        .expect("there should be at least one item") ^= 1;
    for (input, expected) in [
        (Ws::binary(corrupt), "damaged"),
        // The handshake was made as node 2, and the highest valid group ID is 4,096.
        (
            Ws::binary(valid_frame(3, GroupId(main_group))),
            "from node 3",
        ),
        (Ws::binary(valid_frame(2, GroupId(4_097))), "group 4097"),
        (Ws::binary(hello().encode()), "second handshake"),
        (Ws::text("hello"), "sent text"),
    ] {
        let reported = send_expecting_close(handshaken(&cluster).await, input).await;
        let (code, reason) = reported.expect("a reason");
        assert!(
            code == CLOSE_PROTOCOL_ERROR && reason.contains(expected),
            "{code} {reason}"
        );
    }
    let oversized = Ws::binary(vec![0; MAX_FRAME_BYTES + 1]);
    send_expecting_close(handshaken(&cluster).await, oversized).await;
    // Event stream subscribers may send only small messages.
    send_expecting_close(
        cluster.client(1).websocket("/v1/observe").await,
        Ws::binary(vec![0; 4_097]),
    )
    .await;
    let health = cluster.client(1).get("/healthz").await;
    assert_eq!(health.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn faults_require_enable_chaos() {
    let mut cluster = Cluster::new(1);
    let mut options = cluster.options(1);
    options.api.enable_chaos = false;
    cluster.start_with(options);
    for fault in [
        "{\"fault\":\"heal\"}",
        "{\"fault\":\"time_out\",\"node\":1}",
        "{",
    ] {
        let response = cluster.client(1).post("/v1/chaos", fault.as_bytes()).await;
        assert_eq!(response.status, 403, "{fault}");
        assert!(problem(&response).detail.contains("--enable-chaos"));
    }
}
