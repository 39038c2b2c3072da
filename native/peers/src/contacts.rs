//! Decides which nodes a node stays in contact with, and which it forgets.
//!
//! Ids are never used again, so nodes that are gone for good would in the end fill every list, and
//! be dialled for ever. A link is kept while its node is *served*: while it is a member, or while
//! this node, as the leader, still notifies it that it was removed. All others are forgotten whenever
//! the loop says which nodes it serves (`Peers::serve_only`): they are not dialled any more,
//! their own connections are closed, and their addresses are dropped. A forgotten node that greets
//! again is known until its connection ends, so that it can be answered: it may soon become a
//! member, or it may have been away when it was removed, and asks for votes.

use crate::lock;
use raftwerk_wire::frame::PeerHello;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How long the connection of a process that has ended may still seem open.
const LAST_LIFE: Duration = Duration::from_millis(200);

/// The nodes that are served, and the incoming connections that are open.
#[derive(Default)]
pub(crate) struct Contacts(Mutex<State>);

#[derive(Default)]
struct State {
    /// The nodes that are served; `None` until members are known.
    served: Option<BTreeSet<u64>>,
    /// Open incoming connections by node. Dropping the sender in one closes it.
    open: BTreeMap<u64, Vec<Incoming>>,
    /// How many connections there were so far.
    count: u64,
}

/// An incoming connection that is open.
struct Incoming {
    number: u64,
    /// The life of the process at the other end, once this node has accepted its greeting.
    boot: Option<u64>,
    _close: oneshot::Sender<()>,
}

impl State {
    fn serves(&self, node: u64) -> bool {
        self.served.as_ref().is_none_or(|all| all.contains(&node))
    }
}

impl Contacts {
    /// Whether a node is served.
    pub fn serves(&self, node: u64) -> bool {
        lock(&self.0).serves(node)
    }

    /// Serves only these nodes, and closes the connections of all others. Returns whether the
    /// served nodes have changed.
    pub fn serve_only(&self, nodes: BTreeSet<u64>) -> bool {
        let mut state = lock(&self.0);
        state.open.retain(|id, _| nodes.contains(id));
        state.served.replace(nodes.clone()) != Some(nodes)
    }

    pub fn serve_all(&self) {
        lock(&self.0).served = None;
    }

    /// Registers a connection that a node has opened, and returns its number. Dropping `close`
    /// closes it.
    pub fn opened(&self, node: u64, close: oneshot::Sender<()>) -> u64 {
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

    /// Notes that this node has accepted the greeting on a connection.
    pub fn greeted(&self, theirs: &PeerHello, number: u64) {
        let mut state = lock(&self.0);
        let open = state.open.get_mut(&theirs.node.0).into_iter().flatten();
        for open in open.filter(|open| open.number == number) {
            open.boot = Some(theirs.boot);
        }
    }

    /// Whether a node has an open connection to this one, and its handshake was accepted.
    pub fn is_connected(&self, node: u64) -> bool {
        let state = lock(&self.0);
        let mut open = state.open.get(&node).into_iter().flatten();
        open.any(|open| open.boot.is_some())
    }

    /// Notes that a connection has ended. Returns whether its node has to be forgotten now.
    pub fn ended(&self, node: u64, number: u64) -> bool {
        let mut state = lock(&self.0);
        if let Some(open) = state.open.get_mut(&node) {
            open.retain(|open| open.number != number);
            if open.is_empty() {
                state.open.remove(&node);
            }
        }
        !state.serves(node) && !state.open.contains_key(&node)
    }

    /// Whether no other process is connected with the id of this one. The end of an earlier life
    /// may be noticed a moment after the beginning of the next.
    pub async fn is_only(&self, theirs: &PeerHello) -> bool {
        let end = Instant::now() + LAST_LIFE;
        let other = || {
            let state = lock(&self.0);
            let open = state.open.get(&theirs.node.0);
            let mut boots = open.into_iter().flatten().filter_map(|open| open.boot);
            boots.any(|boot| boot != theirs.boot)
        };
        while other() {
            if Instant::now() >= end {
                return false;
            }
            sleep(LAST_LIFE / 10).await;
        }
        true
    }
}
