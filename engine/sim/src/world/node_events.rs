//! Replica events and host state that the lease, watch and permission workloads of `raftwerk-lab`
//! observe.

use crate::base::setup::Setup;
use crate::world::node::ApplyLimiter;
use raftwerk_kv::{CommandResult, Payload, Store};
use raftwerk_node::Reply;

use raftwerk_node::watches::OpenWatches;

/// An observable replica event.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// The replica started from its disk.
    Started,
    /// The replica installed a snapshot.
    Installed,
    /// The replica applied this command, with this response.
    Applied(Payload, CommandResult),
    /// The replica reported whether it knows a leader.
    KnowsLeader(bool),
    /// The replica replied to the [`GroupMut::call`](crate::GroupMut::call) with this number.
    Replied(u64, Reply),
}

/// The state that a host keeps for its replica.
#[derive(Clone, Debug)]
pub struct HostState {
    /// The open watches. The workload chooses the reader IDs.
    pub watches: OpenWatches<usize>,
    /// The readers that the replica has woken, until the workload takes them.
    pub woken: Vec<usize>,
    pub(crate) apply_limiter: Option<ApplyLimiter>,
}

impl HostState {
    /// Creates the state for a starting node.
    #[must_use]
    pub fn new(setup: &Setup) -> HostState {
        let watches = OpenWatches::default();
        HostState {
            watches,
            woken: Vec::new(),
            apply_limiter: ApplyLimiter::of(setup),
        }
    }
}

/// The events that no workload has taken yet, as (node ID, event, the node's store after the
/// event). `None` if recording is disabled.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeEvents(Option<Vec<(u64, NodeEvent, Store)>>);

impl NodeEvents {
    /// Creates a buffer that records events only if `is_enabled` is true.
    pub fn new(is_enabled: bool) -> NodeEvents {
        NodeEvents(is_enabled.then(Vec::new))
    }

    /// Records an event. `event` is called only if recording is enabled.
    pub fn add(&mut self, node: u64, store: &Store, event: impl FnOnce() -> NodeEvent) {
        if let Some(events) = &mut self.0 {
            events.push((node, event(), store.clone()));
        }
    }

    pub fn take(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        self.0.as_mut().map_or_default(std::mem::take)
    }
}
