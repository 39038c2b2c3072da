//! What replicas do, recorded for a laboratory. Its clients keep leases and watches, which the page
//! has no room for.

use raftwerk_kv::{Answer, Payload, Store};
use raftwerk_node::Reply;

/// The page has no laboratory, so it need not contain what only that uses.
pub(crate) const LABORATORY: bool = cfg!(not(target_family = "wasm"));

/// Something that a replica has done.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// It has started from its disk.
    Started,
    /// It has replaced its store by that of a snapshot.
    Installed,
    /// It has applied this command, with this answer.
    Applied(Payload, Answer),
    /// It has told its driver whether it knows a leader.
    KnowsLeader(bool),
    /// It has replied to the [`World::call`](crate::World::call) with this number.
    Replied(u64, Reply),
}

/// The events that nobody has taken yet.
#[derive(Debug, Default)]
pub(crate) struct NodeEvents {
    on: bool,
    events: Vec<(u64, NodeEvent, Store)>,
}

impl Clone for NodeEvents {
    /// Written out, so that the page does not contain the code that copies events.
    fn clone(&self) -> NodeEvents {
        let mut copy = NodeEvents::new(self.on);
        if LABORATORY {
            copy.events = self.events.clone();
        }
        copy
    }
}

impl NodeEvents {
    /// A record that stays empty unless it is on.
    pub fn new(on: bool) -> NodeEvents {
        let events = Vec::new();
        NodeEvents { on, events }
    }

    pub fn add(&mut self, node: u64, store: &Store, event: impl FnOnce() -> NodeEvent) {
        if LABORATORY && self.on {
            self.events.push((node, event(), store.clone()));
        }
    }

    pub fn take(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        std::mem::take(&mut self.events)
    }
}
