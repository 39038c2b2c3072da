//! Replica events and host state that the lease, watch and permission workloads of `raftwerk-lab`
//! observe.

use crate::node::Turns;
use crate::setup::Setup;
use raftwerk_kv::{Answer, Payload, Store};
use raftwerk_node::Reply;

use raftwerk_node::watches::OpenWatches;

/// Most open watches of a node.
const MAX_WATCHES: usize = 8;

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

/// What the host of a replica keeps for it.
#[derive(Clone, Debug)]
pub struct HostState {
    /// The open watches. A reader is a number that the laboratory chooses.
    pub watches: OpenWatches<usize>,
    /// The readers that the replica has woken, until the laboratory takes them.
    pub woken: Vec<usize>,
    pub(crate) turns: Option<Turns>,
}

impl HostState {
    /// That of a node that starts.
    #[must_use]
    pub fn new(setup: &Setup) -> HostState {
        let watches = OpenWatches::new(MAX_WATCHES);
        HostState {
            watches,
            woken: Vec::new(),
            turns: Turns::of(setup),
        }
    }
}

/// The events that nobody has taken yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeEvents(Option<Vec<(u64, NodeEvent, Store)>>);

impl NodeEvents {
    /// A record that stays empty unless it is on.
    pub fn new(on: bool) -> NodeEvents {
        NodeEvents(on.then(Vec::new))
    }

    pub fn add(&mut self, node: u64, store: &Store, event: impl FnOnce() -> NodeEvent) {
        if let Some(events) = &mut self.0 {
            events.push((node, event(), store.clone()));
        }
    }

    pub fn take(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        self.0.as_mut().map(std::mem::take).unwrap_or_default()
    }
}
