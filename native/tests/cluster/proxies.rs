//! A leader keeps its role while the TCP proxies between the nodes restart.

use crate::common::{Cluster, wait_for};
use raftwerk_core::ClusterId;
use raftwerk_launcher::Port;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::ids::NodeId;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Long enough for several failed reconnects and early pre-votes.
const OUTAGE: Duration = Duration::from_millis(200);

struct Proxy {
    port: Port,
    target: SocketAddr,
    task: JoinSet<()>,
}

impl Proxy {
    async fn start(&mut self) {
        let listener = TcpListener::bind(("127.0.0.1", self.port.number));
        let listener = listener.await.unwrap();
        let target = self.target;
        self.task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut client, _)) = listener.accept().await {
                connections.spawn(async move {
                    let mut server = TcpStream::connect(target).await?;
                    tokio::io::copy_bidirectional(&mut client, &mut server).await
                });
            }
        });
    }
}

async fn wait_for_connections(cluster: &Cluster) {
    for id in 1..=3 {
        let is_connected = async || cluster.try_metric(id, "peers_connected").await == Some(2);
        wait_for("peer connections", is_connected).await;
    }
}

#[tokio::test]
async fn proxy_restarts_cause_no_election() {
    let mut cluster = Cluster::new(3);
    let mut proxies = Vec::from_iter((1..=3).map(|id| Proxy {
        port: Port::for_node(),
        target: cluster.options(id).listen,
        task: JoinSet::new(),
    }));
    let url = |proxy: &Proxy| format!("http://127.0.0.1:{}", proxy.port.number);
    let urls = Vec::from_iter((1..).map(NodeId).zip(proxies.iter().map(url)));
    for (id, proxy) in (1..).zip(&mut proxies) {
        proxy.start().await;
        let mut options =
            NodeOptions::new(NodeId(id), cluster.data(id), ClusterId(1), urls.clone());
        options.listen = proxy.target;
        options.api.enable_chaos = true;
        options.disk_reserve = Some(0);
        options.heartbeat_ms = Some(30);
        // No election timer fires during the test.
        options.election_ms_min = Some(600_000);
        options.election_ms_max = Some(900_000);
        cluster.start_with(options);
    }
    wait_for_connections(&cluster).await;
    cluster.elect(1).await;
    cluster.put_with_retry(2, "key", "value").await;
    let term = cluster.status(1).await.term;

    // Each round stops the proxies in front of these nodes, and restarts them after an outage.
    for ids in [&[1][..], &[2], &[1, 2], &[2, 3], &[1, 2, 3]] {
        for id in ids {
            proxies[id - 1].task.shutdown().await;
        }
        tokio::time::sleep(OUTAGE).await;
        // The leader's proxy returns last.
        for id in ids.iter().rev() {
            proxies[id - 1].start().await;
        }
        wait_for_connections(&cluster).await;
        cluster.put_with_retry(2, "key", "value").await;
        for id in 1..=3 {
            assert_eq!(cluster.status(id).await.term, term, "proxies {ids:?}");
        }
        // A follower can take a lost connection as a hint that its leader has failed, and campaign
        // early. That hint is suppressed right after a reconnect. Wait until the suppression has
        // ended, or the next round could not detect a false hint.
        tokio::time::sleep(OUTAGE).await;
    }
}
