//! Decides which nodes this node stays connected to, and which it forgets.
//!
//! IDs are never reused, so departed nodes would otherwise accumulate and be dialed forever. A node
//! is *kept* while it is a member, or while this leader is still notifying it of its removal. When
//! the event loop updates the set of kept nodes (`Peers::serve_only`), all other nodes are no
//! longer dialed, their connections are closed, and their addresses are dropped.
//!
//! A forgotten node that reconnects is known until that connection closes, so that it can get
//! responses. It may be about to join, or may have missed its removal and be requesting votes.

use crate::lock;
use raftwerk_wire::frame::PeerHello;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How long the connection of an exited process may still appear open.
const STALE_CONNECTION_GRACE: Duration = Duration::from_millis(200);

/// The nodes that this node stays connected to, and the incoming connections that are open.
#[derive(Default)]
pub(crate) struct Contacts(Mutex<State>);

#[derive(Default)]
struct State {
    /// The nodes whose connections and addresses are kept: the members, and removed nodes that are
    /// still being notified. `None` means all nodes, as is the case until the members are known.
    kept: Option<BTreeSet<u64>>,
    /// Open incoming connections by node. Dropping an entry closes its connection.
    open: BTreeMap<u64, Vec<Incoming>>,
    /// The number of connections so far, which gives each a unique number.
    count: u64,
}

/// An incoming connection that is open.
struct Incoming {
    number: u64,
    /// The random ID of the peer's process, which is new on every start. Set once the handshake is
    /// accepted.
    boot: Option<u64>,
    _close: oneshot::Sender<()>,
}

impl State {
    fn keeps(&self, node: u64) -> bool {
        self.kept.as_ref().is_none_or(|all| all.contains(&node))
    }
}

impl Contacts {
    /// Whether this node keeps its connection to `node`, and remembers that node's address.
    pub fn keeps(&self, node: u64) -> bool {
        lock(&self.0).keeps(node)
    }

    /// Keeps only these nodes, and closes the connections of all others. Returns whether the set of
    /// kept nodes has changed.
    pub fn keep_only(&self, nodes: BTreeSet<u64>) -> bool {
        let mut state = lock(&self.0);
        state.open.retain(|id, _| nodes.contains(id));
        state.kept.replace(nodes.clone()) != Some(nodes)
    }

    pub fn keep_all(&self) {
        lock(&self.0).kept = None;
    }

    /// Registers a connection that a node has opened, and returns its number. Dropping `close`
    /// closes it.
    pub fn register(&self, node: u64, close: oneshot::Sender<()>) -> u64 {
        let mut state = lock(&self.0);
        state.count += 1;
        let number = state.count;
        state.open.entry(node).or_default().push(Incoming {
            number,
            boot: None,
            _close: close,
        });
        number
    }

    /// Records that a connection's handshake was accepted.
    pub fn mark_accepted(&self, peer_hello: &PeerHello, number: u64) {
        let mut state = lock(&self.0);
        let open = state.open.get_mut(&peer_hello.node.0).into_iter().flatten();
        for open in open.filter(|open| open.number == number) {
            open.boot = Some(peer_hello.boot);
        }
    }

    /// Whether a node has an open connection to this one, and its handshake was accepted.
    pub fn is_connected(&self, node: u64) -> bool {
        let state = lock(&self.0);
        let mut open = state.open.get(&node).into_iter().flatten();
        // `boot`, the ID of the peer's process run, is set once the handshake is accepted.
        open.any(|open| open.boot.is_some())
    }

    /// Unregisters a closed connection. Returns whether its node should now be forgotten, because
    /// it is not kept as a member and has no other open connection.
    pub fn unregister(&self, node: u64, number: u64) -> bool {
        let mut state = lock(&self.0);
        if let Some(open) = state.open.get_mut(&node) {
            open.retain(|open| open.number != number);
            if open.is_empty() {
                state.open.remove(&node);
            }
        }
        !state.keeps(node) && !state.open.contains_key(&node)
    }

    /// Whether no other process is connected with this node ID. Waits briefly, because a restarted
    /// node may reconnect before its old connection is seen to close.
    pub async fn is_sole_process(&self, peer_hello: &PeerHello) -> bool {
        let deadline = Instant::now() + STALE_CONNECTION_GRACE;
        let has_other_process = || {
            let state = lock(&self.0);
            let open = state.open.get(&peer_hello.node.0);
            let mut boots = open.into_iter().flatten().filter_map(|open| open.boot);
            boots.any(|boot| boot != peer_hello.boot)
        };
        while has_other_process() {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(STALE_CONNECTION_GRACE / 10).await;
        }
        true
    }
}
