//! The groups that share the connections of the node: where their messages go, and who leads them.
//!
//! Inside a range, ids are those of replicas. A message for a replica that this node does not have, yet or
//! any more, is dropped as a network would drop it.

use crate::lock;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::NodeInput;
use raftwerk_channels::observe::Observer;
use raftwerk_core::NodeId;
use raftwerk_disk::snapshots::ChunkQueue;
use raftwerk_wire::frame::{Chunk, Frame};
use raftwerk_wire::ranges::{LeaderReport, MAX_GROUPS};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::watch;

/// The groups, as the connections see them.
pub struct Groups {
    /// The inbox of `main`, and of the node as a whole.
    pub(crate) main: Arc<Inbox>,
    /// Where the chunks of its snapshots go, once its snapshot thread runs.
    main_chunks: OnceLock<ChunkQueue>,
    /// All but `main`, by number, each from its first use on.
    ranges: Vec<OnceLock<Box<Group>>>,
}

/// What this node knows about the group of a range.
#[derive(Default)]
pub struct Group {
    /// The node that leads it, as the event loop publishes that.
    pub leader: watch::Sender<Leadership>,
    state: Mutex<GroupState>,
}

#[derive(Default)]
struct GroupState {
    replica: Option<Arc<LocalReplica>>,
    /// The newest replica on each node, from the map and from messages: either may come first.
    replicas: BTreeMap<u64, u64>,
}

/// A replica that runs on this node.
pub struct LocalReplica {
    /// Its id in the group.
    pub id: u64,
    /// Its input.
    pub inbox: Arc<Inbox>,
    /// Its observe stream.
    pub observer: Arc<Observer>,
    /// Its numbers.
    pub metrics: Arc<Metrics>,
    /// Takes the chunks of its snapshots.
    pub chunks: ChunkQueue,
    /// Is closed when it ends.
    pub ended: watch::Receiver<()>,
}

impl Group {
    /// The replica on this node.
    pub fn replica(&self) -> Option<Arc<LocalReplica>> {
        lock(&self.state).replica.clone()
    }

    /// Returns the one before.
    pub fn set_replica(&self, replica: Option<Arc<LocalReplica>>) -> Option<Arc<LocalReplica>> {
        std::mem::replace(&mut lock(&self.state).replica, replica)
    }

    /// Notes the node of a replica.
    pub fn locate(&self, replica: u64, node: u64) {
        let mut state = lock(&self.state);
        let newest = state.replicas.entry(node).or_default();
        *newest = replica.max(*newest);
    }
}

impl Groups {
    pub(crate) fn new(main: Arc<Inbox>) -> Groups {
        Groups {
            main,
            main_chunks: OnceLock::new(),
            ranges: (0..MAX_GROUPS).map(|_| OnceLock::new()).collect(),
        }
    }

    /// From now on, the chunks of the snapshots of `main` go here.
    pub fn take_chunks(&self, queue: ChunkQueue) {
        let _ = self.main_chunks.set(queue);
    }

    fn used(&self) -> impl Iterator<Item = &Group> {
        self.ranges.iter().filter_map(|one| Some(&**one.get()?))
    }

    /// The group of a range.
    ///
    /// # Panics
    /// If no range can have this number.
    pub fn get(&self, group: u32) -> &Group {
        self.ranges[group as usize - 1].get_or_init(Box::default)
    }

    /// The replicas on this node.
    pub fn replicas(&self) -> impl Iterator<Item = Arc<LocalReplica>> {
        self.used().filter_map(Group::replica)
    }

    /// The node of a member of any group; 0 if it is not known.
    pub fn node_of(&self, group: u32, member: NodeId) -> u64 {
        if group == 0 {
            return member.0;
        }
        let state = lock(&self.get(group).state);
        let found = state
            .replicas
            .iter()
            .find(|(_, replica)| **replica == member.0);
        found.map_or(0, |(node, _)| *node)
    }

    /// Passes on the reports of a node about the ranges that it leads. They are lost if too many wait.
    pub(crate) fn pass_reports(&self, node: u64, reports: Vec<LeaderReport>) {
        self.main
            .urgent(Urgent::Node(NodeInput::Reports(node, reports)));
    }

    /// Passes a message from a node to its receiver. Returns whether that exists and has room.
    pub(crate) fn pass_message(&self, node: u64, frame: Box<Frame>) -> bool {
        if frame.group == 0 {
            return self.main.message(frame).is_ok();
        }
        let group = self.get(frame.group);
        group.locate(frame.message.from.0, node);
        let replica = group
            .replica()
            .filter(|replica| replica.id == frame.message.to.0);
        replica.is_some_and(|replica| replica.inbox.message(frame).is_ok())
    }

    /// Passes a chunk from a node to the snapshot thread of its group.
    pub(crate) fn pass_chunk(&self, node: u64, chunk: Chunk) {
        if chunk.group == 0 {
            if let Some(queue) = self.main_chunks.get() {
                queue.chunk(node, chunk);
            }
        } else if let Some(replica) = self.get(chunk.group).replica() {
            replica.chunks.chunk(node, chunk);
        }
    }

    /// Reports something to the replica of a group.
    pub(crate) fn report(&self, group: u32, report: Urgent) {
        if group == 0 {
            self.main.urgent(report);
        } else if let Some(replica) = self.get(group).replica() {
            replica.inbox.urgent(report);
        }
    }

    /// Reports an event about a node to every group, using that node's id in the group.
    pub(crate) fn report_peer(&self, node: u64, event: impl Fn(NodeId) -> Urgent) {
        self.main.urgent(event(NodeId(node)));
        for group in self.used() {
            let state = lock(&group.state);
            if let (Some(own), Some(peer)) = (&state.replica, state.replicas.get(&node)) {
                own.inbox.urgent(event(NodeId(*peer)));
            }
        }
    }
}
