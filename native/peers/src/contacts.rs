//! Decides which nodes a node stays in contact with, and which it forgets.
//!
//! Ids are never used again, so nodes that are gone for good would in the end fill every list, and
//! be dialled for ever. A link is kept while its node is *served*: while it is a member, or while
//! this node, as the leader, still notifies it that it was removed. All others are forgotten whenever
//! the loop says which nodes it serves ([`Peers::serve_only`]): they are not dialled any more,
//! their own connections are closed, and their addresses are dropped. A forgotten node that greets
//! again is known until its connection ends, so that it can be answered: it may soon become a
//! member, or it may have been away when it was removed, and asks for votes.

use super::Peers;
use raftwerk_core::Members;
use raftwerk_node::admission::UsedIds;
use raftwerk_wire::frame::PeerHello;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tracing::info;

/// How long the connection of a process that has ended may still seem open.
const LAST_LIFE: Duration = Duration::from_millis(200);

/// What decides whether a node is forgotten.
#[derive(Default)]
pub(super) struct Contacts {
    /// The nodes that are served; `None` until members are known.
    pub served: Option<BTreeSet<u64>>,
    /// The newest committed members, as far as this node knows.
    pub members: Option<BTreeSet<u64>>,
    /// Open incoming connections by node. Dropping the sender in one closes it.
    open: BTreeMap<u64, Vec<Incoming>>,
    /// How many connections there were so far.
    count: u64,
    /// Ids that nodes ever had.
    used: UsedIds,
    /// Members that have reported which ids they know as used. The others may know of members that
    /// came and went without this node.
    pub reported: BTreeSet<u64>,
}

/// An incoming connection that is open.
struct Incoming {
    number: u64,
    /// The life of the process at the other end, once this node has accepted its greeting.
    boot: Option<u64>,
    _close: oneshot::Sender<()>,
}

/// An incoming connection, for the task that serves it. It is removed when this is dropped.
pub(super) struct Presence {
    peers: Arc<Peers>,
    node: u64,
    number: u64,
    /// Completes when the connection has to be closed.
    pub closed: oneshot::Receiver<()>,
}

impl Presence {
    /// Notes that this node has accepted the greeting of the process at the other end.
    pub fn greeted(&self, boot: u64) {
        let mut contacts = self.peers.contacts();
        let open = contacts.open.get_mut(&self.node).into_iter().flatten();
        for open in open.filter(|open| open.number == self.number) {
            open.boot = Some(boot);
        }
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        let forgotten = {
            let mut contacts = self.peers.contacts();
            if let Some(open) = contacts.open.get_mut(&self.node) {
                open.retain(|open| open.number != self.number);
                if open.is_empty() {
                    contacts.open.remove(&self.node);
                }
            }
            !contacts.serves(self.node) && !contacts.open.contains_key(&self.node)
        };
        if forgotten {
            self.peers.drop_links(&[self.node]);
        }
    }
}

impl Contacts {
    /// No contacts yet.
    pub fn new(used: UsedIds) -> Contacts {
        Contacts {
            used,
            ..Contacts::default()
        }
    }

    fn serves(&self, node: u64) -> bool {
        self.served.as_ref().is_none_or(|all| all.contains(&node))
    }
}

impl Peers {
    /// Serves only these nodes from now on, and forgets all others.
    pub fn serve_only(self: &Arc<Self>, nodes: BTreeSet<u64>) {
        let known = self.ids().filter(|id| !nodes.contains(id));
        let forgotten: Vec<u64> = known.collect();
        let is_new = {
            let mut contacts = self.contacts();
            contacts.open.retain(|id, _| nodes.contains(id));
            contacts.served.replace(nodes.clone()) != Some(nodes)
        };
        for gone in self.drop_links(&forgotten) {
            info!(parent: &self.span, "forgets node {gone}, which is not a member");
        }
        if is_new {
            self.keep_addresses();
        }
    }

    /// Notes that the ids of these members are used. They are committed.
    pub fn note_used(self: &Arc<Self>, members: &Members) {
        self.add_used(members.all().into_iter().map(|node| [node.0, node.0]));
    }

    /// Notes used ids that another node has reported.
    pub(super) fn add_used(self: &Arc<Self>, ranges: impl IntoIterator<Item = [u64; 2]>) {
        if self.contacts().used.add(ranges) {
            let peers = Arc::clone(self);
            self.in_background(move || peers.disks.keep_used(|| peers.used()));
        }
    }

    /// Notes that this node may have missed members that came and went, so it has to ask all
    /// others.
    pub fn note_missed(&self) {
        self.contacts().reported.clear();
    }

    /// Whether another member still has to report which ids were used. Each may know one that the
    /// others missed.
    pub(super) fn misses_ids(&self) -> bool {
        let (me, contacts) = (self.hello.node.0, self.contacts());
        let members = contacts.members.as_ref().filter(|all| all.contains(&me));
        let mut others = members.into_iter().flatten().filter(|id| **id != me);
        others.any(|id| !contacts.reported.contains(id))
    }

    /// Ids that nodes ever had.
    #[must_use]
    pub fn used(&self) -> UsedIds {
        self.contacts().used.clone()
    }

    /// Whether a node is served.
    pub(super) fn serves(&self, node: u64) -> bool {
        self.contacts().serves(node)
    }

    /// Whether no other process is connected with the id of this one. The end of an earlier life
    /// may be noticed a moment after the beginning of the next.
    pub(super) async fn is_only(&self, theirs: &PeerHello) -> bool {
        let end = Instant::now() + LAST_LIFE;
        let other = || {
            let contacts = self.contacts();
            let open = contacts.open.get(&theirs.node.0);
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

    /// Registers a connection that a node has opened.
    pub(super) fn register(self: &Arc<Self>, node: u64) -> Presence {
        let (close, closed) = oneshot::channel();
        let mut contacts = self.contacts();
        contacts.count += 1;
        let number = contacts.count;
        contacts.open.entry(node).or_default().push(Incoming {
            number,
            boot: None,
            _close: close,
        });
        Presence {
            peers: Arc::clone(self),
            node,
            number,
            closed,
        }
    }

    pub(super) fn contacts(&self) -> std::sync::MutexGuard<'_, Contacts> {
        self.contacts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
