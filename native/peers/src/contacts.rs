//! Decides which nodes this node stays connected to, and which it forgets.
//!
//! IDs are never reused, so departed nodes would otherwise accumulate and be dialed forever. The
//! event loop therefore names the nodes that count as members (`Peers::serve_only`). All other
//! nodes are no longer dialed, their connections are closed, and their addresses are dropped.
//!
//! A forgotten node that reconnects is known until that connection closes, so that it can get
//! responses. It may be about to join, or may have missed its removal and be requesting votes.

use parking_lot::Mutex;
use raftwerk_node::admission::OtherProcess;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How long the connection of an exited process may still appear open.
const STALE_CONNECTION_GRACE: Duration = Duration::from_millis(200);

/// A process that has sent a ping within this time is running.
const PING_LIFETIME: Duration = Duration::from_secs(1);

/// The nodes that this node stays connected to, and the incoming connections that are open.
#[derive(Default)]
pub(crate) struct Contacts(Mutex<State>);

#[derive(Default)]
struct State {
    /// The members, and the removed nodes that this leader is still notifying of their removal.
    /// With `None`, every node counts as a member, as is the case until the members are known.
    members: Option<BTreeSet<NodeId>>,
    /// Open incoming connections by node. Dropping an entry closes its connection.
    open: BTreeMap<NodeId, Vec<Incoming>>,
    /// The number of connections so far, which gives each a unique number.
    connection_count: u64,
}

/// An incoming connection that is open.
struct Incoming {
    number: u64,
    /// The peer's handshake, once it is accepted.
    accepted: Option<PeerHello>,
    last_ping: Instant,
    _close: oneshot::Sender<()>,
}

impl State {
    fn counts_as_member(&self, node: NodeId) -> bool {
        self.members.as_ref().is_none_or(|all| all.contains(&node))
    }
}

impl Contacts {
    /// Whether `node` counts as a member, so that this node stays connected to it and persists its
    /// address. Every node does until the members are known.
    pub fn counts_as_member(&self, node: NodeId) -> bool {
        self.0.lock().counts_as_member(node)
    }

    /// Counts only these nodes as members, and closes the connections of all others. Returns
    /// whether the set of members has changed.
    pub fn restrict_to(&self, nodes: BTreeSet<NodeId>) -> bool {
        let mut state = self.0.lock();
        state.open.retain(|id, _| nodes.contains(id));
        let previous = state.members.replace(nodes.clone());
        previous != Some(nodes)
    }

    pub fn count_all_as_members(&self) {
        self.0.lock().members = None;
    }

    /// Registers a connection that a node has opened, and returns its number. Dropping `close`
    /// closes it.
    pub fn register(&self, node: NodeId, close: oneshot::Sender<()>) -> u64 {
        let mut state = self.0.lock();
        state.connection_count += 1;
        let number = state.connection_count;
        state.open.entry(node).or_default().push(Incoming {
            number,
            accepted: None,
            last_ping: Instant::now(),
            _close: close,
        });
        number
    }

    /// Records that a connection's handshake was accepted, or that it has carried a ping since.
    pub fn mark_alive(&self, peer_hello: &PeerHello, number: u64) {
        let mut state = self.0.lock();
        let connections = state.open.get_mut(&peer_hello.node).into_iter().flatten();
        for connection in connections.filter(|connection| connection.number == number) {
            connection
                .accepted
                .get_or_insert_with(|| peer_hello.clone());
            connection.last_ping = Instant::now();
        }
    }

    /// Whether a node has an open connection to this one, and its handshake was accepted.
    pub fn is_connected(&self, node: NodeId) -> bool {
        let state = self.0.lock();
        let mut connections = state.open.get(&node).into_iter().flatten();
        connections.any(|connection| connection.accepted.is_some())
    }

    /// Unregisters a closed connection. Returns whether its node should now be forgotten, because
    /// it does not count as a member and has no other open connection.
    pub fn unregister(&self, node: NodeId, number: u64) -> bool {
        let mut state = self.0.lock();
        if let Some(connections) = state.open.get_mut(&node) {
            connections.retain(|connection| connection.number != number);
            if connections.is_empty() {
                state.open.remove(&node);
            }
        }
        !state.counts_as_member(node) && !state.open.contains_key(&node)
    }

    /// Finds another process that is connected with this node ID. Waits briefly, because a restarted
    /// node may reconnect before its old connection is seen to close.
    pub async fn other_process(&self, peer_hello: &PeerHello) -> Option<OtherProcess> {
        let deadline = Instant::now() + STALE_CONNECTION_GRACE;
        let classify = |connection: &Incoming| {
            // Each process has its own random boot ID.
            let accepted = connection.accepted.as_ref();
            let other = accepted.filter(|other| other.boot != peer_hello.boot)?;
            if other.disk == peer_hello.disk && connection.last_ping.elapsed() < PING_LIFETIME {
                Some(OtherProcess::RunningCopy)
            } else {
                Some(OtherProcess::Unconfirmed)
            }
        };
        loop {
            let other = self
                .0
                .lock()
                .open
                .get(&peer_hello.node)?
                .iter()
                .find_map(classify)?;
            if Instant::now() >= deadline {
                return Some(other);
            }
            sleep(STALE_CONNECTION_GRACE / 10).await;
        }
    }
}
