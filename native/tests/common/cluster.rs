//! A test cluster, and the operations that work with either launcher.

use super::{Client, TIMEOUT, problem, wait_until};
use crate::launcher::{Launcher, MAY_BE_UNREACHABLE};
use futures_util::StreamExt;
use futures_util::future::join_all;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{Item, ListPage, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::view::NodeView;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

/// The errors with which a read can fail while leadership changes.
const LEADER_CHANGE_ERRORS: [&str; 6] = [
    "leader_lost",
    "no_leader",
    "no_majority",
    "not_ready",
    "timeout",
    "transferring",
];

/// Nodes with IDs from 1. Dereferences to the launcher that starts and stops them.
pub struct Cluster {
    launcher: Launcher,
    connections: Client,
}

/// A hash of a node's store, and the log index and revision that it was taken at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreDigest {
    pub hash: u64,
    pub applied: u64,
    pub revision: u64,
}

impl From<Launcher> for Cluster {
    fn from(launcher: Launcher) -> Cluster {
        Cluster {
            launcher,
            connections: Client::default(),
        }
    }
}

impl Deref for Cluster {
    type Target = Launcher;

    fn deref(&self) -> &Launcher {
        &self.launcher
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Launcher {
        &mut self.launcher
    }
}

impl Cluster {
    /// Returns a client with pooled HTTP connections and its own gRPC connection.
    pub fn client(&self, id: u64) -> Client {
        self.connections.with_url(self.url(id).as_ref())
    }

    pub fn close_idle_connections(&mut self) {
        self.connections = Client::default();
    }

    /// Reads a key, which may be followed by a query string.
    pub async fn get(&self, id: u64, key: &str) -> Response {
        self.client(id).get(&format!("/v1/kv/{key}")).await
    }

    /// Writes a key, which may be followed by a query string.
    pub async fn put(&self, id: u64, key: &str, value: &[u8]) -> Response {
        self.client(id).put(&format!("/v1/kv/{key}"), value).await
    }

    /// Writes a key, retrying while the cluster is unavailable.
    pub async fn put_with_retry(&self, id: u64, key: &str, value: &str) {
        let is_final = |response: &Response| !matches!(response.status.as_u16(), 503 | 504);
        let response = wait_until(|| self.put(id, key, value.as_bytes()), is_final).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    /// Injects a fault, given as JSON.
    pub async fn chaos(&self, id: u64, fault: &str) {
        let response = self.client(id).post("/v1/chaos", fault).await;
        assert_eq!(response.status, 204, "{fault}");
    }

    pub async fn status(&self, id: u64) -> Status {
        self.try_status(id).await.expect("the node responds")
    }

    pub async fn try_status(&self, id: u64) -> Option<Status> {
        let status = self.client(id).try_json("/v1/cluster").await;
        assert!(status.is_some() || MAY_BE_UNREACHABLE, "node {id} is down");
        status
    }

    pub async fn wait_for_status(
        &self,
        id: u64,
        what: &str,
        accept: impl Fn(&Status) -> bool,
    ) -> Status {
        let probe = || async { (what, self.status(id).await) };
        wait_until(probe, |(_, status)| accept(status)).await.1
    }

    /// Waits until all of the launcher's `ids` agree on a leader.
    pub async fn leader(&self) -> u64 {
        self.leader_of(&self.ids()).await
    }

    /// Waits until `nodes` agree that one of them is the leader.
    pub async fn leader_of(&self, nodes: &[u64]) -> u64 {
        let probe = || async {
            let mut views = Vec::new();
            for id in nodes {
                let status = self.try_status(*id).await;
                views.push(status.and_then(|status| Some((status.node, status.leader?))));
            }
            views
        };
        // A node that has rejoined reports another ID than the launcher's.
        let agreed = |views: &[Option<(NodeId, NodeId)>]| {
            let (_, leader) = views[0]?;
            let agrees = |view: &Option<_>| view.is_some_and(|(_, other)| other == leader);
            let index = views
                .iter()
                .position(|view| *view == Some((leader, leader)))?;
            views.iter().all(agrees).then_some(nodes[index])
        };
        agreed(&wait_until(probe, |views| agreed(views).is_some()).await).unwrap()
    }

    /// Reads a node's metric, named without the `raftwerk_` prefix.
    pub async fn metric(&self, id: u64, name: &str) -> u64 {
        self.try_metric(id, name).await.expect("the node responds")
    }

    /// Returns `None` if the node does not respond. The metric must exist.
    pub async fn try_metric(&self, id: u64, name: &str) -> Option<u64> {
        Some(self.series(id, name, "").await?.expect(name))
    }

    /// Returns `None` if the node does not respond or has no such series.
    pub async fn range_metric(&self, id: u64, range: &str, name: &str) -> Option<u64> {
        let labels = format!(",range=\"{range}\"");
        self.series(id, &format!("range_{name}"), &labels).await?
    }

    /// Counts the Raft messages of one kind that a node has sent.
    pub async fn messages_sent(&self, id: u64, kind: &str) -> u64 {
        let labels = format!(",kind=\"{kind}\"");
        let count = self.series(id, "messages_sent_total", &labels).await;
        count.flatten().expect(kind)
    }

    /// Returns `None` if the node does not respond, and `Some(None)` if it has no such series.
    async fn series(&self, id: u64, name: &str, labels: &str) -> Option<Option<u64>> {
        let prefix = format!("raftwerk_{name}{{node=\"{id}\"{labels}}} ");
        let response = self.client(id).try_get("/metrics").await.ok()?;
        // A node that waits to join has no metrics yet.
        if response.status == 503 {
            return None;
        }
        let text = str::from_utf8(&response.body).unwrap();
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        Some(value.map(|value| value.parse().unwrap()))
    }

    /// Lists every key with follower reads. A read fails during a leader change, and is then repeated.
    pub async fn all_keys(&self, id: u64) -> BTreeMap<String, Item> {
        let mut all = BTreeMap::new();
        let mut after = String::new();
        loop {
            let path = format!("/v1/kv?read=follower&limit=1000{after}");
            let client = self.client(id);
            let is_final = |response: &Response| {
                response.status == 200 || !LEADER_CHANGE_ERRORS.contains(&&*problem(response).kind)
            };
            let response = wait_until(|| client.get(&path), is_final).await;
            assert_eq!(response.status, 200, "{response:?}");
            let page: ListPage = serde_json::from_slice(&response.body).unwrap();
            let last = page.items.last().map(|item| item.key.clone());
            all.extend(page.items.into_iter().map(|item| (item.key.clone(), item)));
            match last {
                Some(last) if page.more => after = format!("&after={last}"),
                _ => return all,
            }
        }
    }

    /// Waits until all nodes have applied the same entries, and returns the digest of each. Equal
    /// revisions are not enough, because the hash also covers entries that change no key.
    pub async fn digests(&self) -> Vec<StoreDigest> {
        let probe = || join_all(self.ids().into_iter().map(|id| self.digest(id)));
        wait_until(probe, |all| {
            all.iter().all(|digest| digest.applied == all[0].applied)
        })
        .await
    }

    async fn digest(&self, id: u64) -> StoreDigest {
        let view = self.view(id).await;
        StoreDigest {
            hash: view.store.digest,
            applied: view.applied,
            revision: view.store.revision,
        }
    }

    /// A node's current Raft state in `main`.
    pub async fn view(&self, id: u64) -> Box<NodeView> {
        let mut socket = self.client(id).websocket("/v1/observe").await;
        loop {
            let next = tokio::time::timeout(TIMEOUT, socket.next()).await;
            let message = next.unwrap().unwrap().unwrap();
            if let Ok(report) = serde_json::from_slice::<Report>(&message.into_data())
                && let ReportKind::View(view) = report.kind
            {
                return view;
            }
        }
    }
}
