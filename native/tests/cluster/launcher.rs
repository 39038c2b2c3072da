//! Runs nodes inside the test process, on real sockets and directories.

use crate::common::{Cluster, TIMEOUT, wait_for};
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_launcher::Port;
use raftwerk_server::RunningNode;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::timeout;

pub const REQUEST_TIMEOUT: Duration = TIMEOUT;
/// Whether a started node may fail to respond. Here, its socket is bound before it starts.
pub const MAY_BE_UNREACHABLE: bool = false;

pub struct Launcher {
    /// The parent of the data directories. The first node to start creates it.
    pub path: PathBuf,
    pub urls: Vec<(NodeId, String)>,
    listeners: BTreeMap<u64, TcpListener>,
    nodes: BTreeMap<u64, RunningNode>,
    /// Keeps other tests off the port of a stopped node.
    _ports: Vec<Port>,
    _directory: TempDir,
}

impl Cluster {
    /// Reserves addresses for `count` nodes without starting them.
    pub fn new(count: usize) -> Cluster {
        let directory = tempfile::tempdir().expect("a directory");
        let ports = Vec::from_iter((0..count).map(|_| Port::for_node()));
        let url = |port: &Port| format!("http://127.0.0.1:{}", port.number);
        let bind = |port: &Port| TcpListener::bind(("127.0.0.1", port.number)).expect("free");
        Cluster::from(Launcher {
            path: directory.path().join("cluster"),
            urls: (1..).map(NodeId).zip(ports.iter().map(url)).collect(),
            listeners: (1..).zip(ports.iter().map(bind)).collect(),
            nodes: BTreeMap::new(),
            _ports: ports,
            _directory: directory,
        })
    }

    /// Starts all nodes with [`Launcher::stable_options`], and elects a leader.
    pub async fn started(count: usize) -> Cluster {
        let mut cluster = Cluster::new(count);
        let last = count as u64;
        for id in 1..=last {
            cluster.start_with(cluster.stable_options(id));
        }
        cluster.trigger_first_election(last).await;
        cluster
    }

    /// Fires a node's election timer instead of waiting for a long timeout. Returns the leader, which
    /// may be another node.
    pub async fn trigger_first_election(&self, id: u64) -> u64 {
        self.wait_until_connected().await;
        if self.status(id).await.leader.is_none() {
            let time_out = format!(r#"{{"fault":"time_out","node":{id}}}"#);
            self.chaos(id, &time_out).await;
        }
        self.leader().await
    }

    /// Waits until every running node is connected to all members. Agreeing on a leader shows only
    /// that they are connected to the leader.
    pub async fn wait_until_connected(&self) {
        let is_fully_connected =
            |status: &Status| status.members.iter().all(|member| member.connected);
        for id in self.ids() {
            self.wait_for_status(id, "connected", is_fully_connected)
                .await;
        }
    }

    /// Makes a node the first leader of a cluster whose election timers do not fire.
    pub async fn elect(&self, id: u64) {
        let time_out = format!(r#"{{"fault":"time_out","node":{id}}}"#);
        // Elections fail until all nodes participate. Each gets time to finish, because the next
        // timeout would cancel it.
        wait_for("the node leads", async || {
            self.chaos(id, &time_out).await;
            timeout(Duration::from_secs(1), self.leader()).await == Ok(id)
        })
        .await;
    }

    #[track_caller]
    pub fn start(&mut self, id: u64) {
        self.start_with(self.options(id));
    }

    #[track_caller]
    pub fn start_with(&mut self, options: NodeOptions) {
        self.try_start_with(options).expect("the node starts");
    }
}

/// Long election timeouts keep the leader in place on a busy host. A test needs them if it expects a
/// write to succeed at once, because a leader change makes the outcome unknown.
pub fn with_stable_leader(mut options: NodeOptions) -> NodeOptions {
    options.election_ms_min = Some(1_500);
    options.election_ms_max = Some(2_000);
    options
}

impl Launcher {
    pub fn options(&self, id: u64) -> NodeOptions {
        let data = self.data(id);
        let mut options = NodeOptions::new(NodeId(id), data, ClusterId(0xfeed), self.urls.clone());
        options.listen = self.urls[id as usize - 1].1["http://".len()..]
            .parse()
            .expect("the value should be valid");
        options.api.enable_chaos = true;
        options.heartbeat_ms = Some(30);
        options.election_ms_min = Some(150);
        options.election_ms_max = Some(300);
        // Many nodes share one disk here. The reserve has its own tests.
        options.disk_reserve = Some(0);
        options
    }

    /// The options of a node, [`with_stable_leader`].
    pub fn stable_options(&self, id: u64) -> NodeOptions {
        with_stable_leader(self.options(id))
    }

    pub fn try_start(&mut self, id: u64) -> Result<(), NodeError> {
        self.try_start_with(self.options(id))
    }

    pub fn try_start_with(&mut self, options: NodeOptions) -> Result<(), NodeError> {
        let listener = match self.listeners.remove(&options.id.0) {
            Some(listener) => listener,
            None => raftwerk_server::start::listen(options.listen)?,
        };
        raftwerk_server::logging::start(Default::default());
        self.nodes
            .insert(options.id.0, RunningNode::start(options, listener)?);
        Ok(())
    }

    /// Rebinds a node that has not started yet to the wildcard address.
    pub fn listen_everywhere(&mut self, id: u64) {
        let listener = self.listeners.remove(&id).expect("not started");
        let port = listener.local_addr().expect("bound").port();
        drop(listener);
        let listener = TcpListener::bind(("0.0.0.0", port)).expect("still free");
        self.listeners.insert(id, listener);
    }

    pub async fn stop(&mut self, id: u64) {
        if let Some(node) = self.nodes.remove(&id) {
            node.stop().await.expect("its files are complete");
        }
    }

    pub fn url(&self, id: u64) -> &str {
        &self.urls[id as usize - 1].1
    }

    /// The running nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    pub fn data(&self, id: u64) -> PathBuf {
        self.path.join(format!("node-{id}"))
    }
}
