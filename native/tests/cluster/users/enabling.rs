//! `access enable` at a follower that falls behind while it waits for its own change.

use super::{ANONYMOUS, ROOT, send_as, send_ok};
use crate::common::{Cluster, TIMEOUT, wait_for};
use raftwerk_api::limits::LEADERLESS_TIMEOUT;
use raftwerk_core::ClusterId;
use raftwerk_launcher::Port;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::ids::NodeId;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Part of the settings in the forwarded write that enables authentication.
const ENABLED: &[u8] = br#""enabled":true"#;

/// A TCP proxy that holds back the request that contains [`ENABLED`].
struct Proxy {
    target: SocketAddr,
    is_holding: Notify,
    release: Notify,
}

impl Proxy {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(Arc::clone(&self).relay(client));
        }
    }

    async fn relay(self: Arc<Self>, client: TcpStream) -> io::Result<()> {
        let (mut from_server, mut to_server) = TcpStream::connect(self.target).await?.into_split();
        let (mut from_client, mut to_client) = client.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from_client.read(&mut buffer).await?;
            if length == 0 {
                return Ok(());
            }
            let chunk = &buffer[..length];
            if chunk.windows(ENABLED.len()).any(|bytes| bytes == ENABLED) {
                self.is_holding.notify_one();
                self.release.notified().await;
            }
            to_server.write_all(chunk).await?;
        }
    }
}

/// Starts three nodes. Node 1 leads, and its peers reach it through a proxy on `port`.
async fn start_with_proxied_leader(port: &Port) -> (Cluster, Arc<Proxy>) {
    let mut cluster = Cluster::new(3);
    let proxy = Arc::new(Proxy {
        target: cluster.options(1).listen,
        is_holding: Notify::new(),
        release: Notify::new(),
    });
    let listener = TcpListener::bind(("127.0.0.1", port.number)).await.unwrap();
    tokio::spawn(Arc::clone(&proxy).serve(listener));
    let mut urls = cluster.urls.clone();
    urls[0] = (NodeId(1), format!("http://127.0.0.1:{}", port.number));
    for id in 1..=3 {
        let mut options =
            NodeOptions::new(NodeId(id), cluster.data(id), ClusterId(1), urls.clone());
        options.listen = cluster.options(id).listen;
        options.api.enable_chaos = true;
        options.disk_reserve = Some(0);
        options.heartbeat_ms = Some(30);
        // No election timer fires during the test.
        options.election_ms_min = Some(600_000);
        options.election_ms_max = Some(900_000);
        cluster.start_with(options);
    }
    for id in 1..=3 {
        let is_connected = async || cluster.try_metric(id, "peers_connected").await == Some(2);
        wait_for("peer connections", is_connected).await;
    }
    cluster.elect(1).await;
    cluster.put_with_retry(3, "key", "value").await;
    (cluster, proxy)
}

/// The node that serves `access enable` must also tell the ranges (shards) about the change, and it
/// acts on the settings that it has applied itself. So it must not report success while it lags
/// behind its own change: the ranges would not have been told.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enabling_waits_until_its_own_node_has_applied_the_change() {
    let port = Port::for_node();
    let (cluster, proxy) = start_with_proxied_leader(&port).await;
    for request in [
        r#"POST /v1/access {"do":"add_user","user":"root","password":"pw"}"#,
        r#"POST /v1/access {"do":"grant","user":"root","role":"root"}"#,
    ] {
        send_ok(&cluster, 3, ANONYMOUS, request).await;
    }

    // Node 3 forwards the write to the leader. While the proxy holds that request, cut the leader's
    // link to node 3, so that the write commits but node 3 does not receive it.
    let enable = cluster.client(3).post("/v1/access", r#"{"do":"enable"}"#);
    let mut enable = tokio::spawn(enable);
    timeout(TIMEOUT, proxy.is_holding.notified()).await.unwrap();
    cluster.chaos(1, r#"{"fault":"cut","from":1,"to":3}"#).await;
    proxy.release.notify_one();

    // After an ordinary write, a node waits only `LEADERLESS_TIMEOUT` for its own replica.
    let early = timeout(LEADERLESS_TIMEOUT * 2, &mut enable).await;
    assert!(early.is_err(), "it returned while lagging: {early:?}");

    send_ok(&cluster, 1, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await;
    let response = enable.await.unwrap();
    assert!(response.status.is_success(), "{response:?}");
    let anonymous = send_as(&cluster, 3, ANONYMOUS, "GET /v1/kv/key?read=stale").await;
    assert_eq!(anonymous.status, 401);
}
