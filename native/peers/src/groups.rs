//! Routes peer messages to the Raft groups that share this node's connections.
//!
//! Within a range's group, member IDs are replica IDs rather than node IDs. A message for a replica
//! that this node does not host is dropped, as a network might drop it.

use parking_lot::Mutex;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::NodeInput;
use raftwerk_channels::observe::Observer;
use raftwerk_disk::snapshots::ChunkQueue;
use raftwerk_disk::wal::MAIN;
use raftwerk_wire::frame::{Chunk, Frame};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::ranges::{LeaderReport, MAX_GROUPS};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// The message destinations of all groups on this node.
pub struct Groups {
    /// The inbox of `main`, and of the node as a whole.
    pub(crate) main: Arc<Inbox>,
    /// The queue for snapshot chunks of `main`, once its snapshot thread runs.
    main_chunks: OnceLock<ChunkQueue>,
    /// The range groups, indexed by group ID minus one and created on first use.
    ranges: Vec<OnceLock<Box<Group>>>,
}

/// What this node knows about the group of a range.
#[derive(Default)]
pub struct Group {
    /// The group's leader, as published by the event loop.
    pub leader: watch::Sender<Leadership>,
    /// Set while this node reaches the group's leader only through another replica.
    pub relay: watch::Sender<Option<Relay>>,
    state: Mutex<GroupState>,
}

/// An indirect route to the leader of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The node that passes requests on. It hosts a replica of the range.
    pub via: NodeId,
    /// The leader's node.
    pub leader: NodeId,
}

#[derive(Default)]
struct GroupState {
    local_replica: Option<Arc<LocalReplica>>,
    /// The newest replica ID on each node, learned from the range map or from messages, whichever
    /// comes first.
    replica_id_by_node: BTreeMap<NodeId, ReplicaId>,
}

/// A replica that runs on this node.
pub struct LocalReplica {
    /// The replica's ID in its group.
    pub id: ReplicaId,
    /// The queue for its messages and events.
    pub inbox: Arc<Inbox>,
    /// The source of its observe stream.
    pub observer: Arc<Observer>,
    /// Its metrics.
    pub metrics: Arc<Metrics>,
    /// The queue for its snapshot chunks.
    pub chunks: ChunkQueue,
    /// Closed when the replica stops.
    pub stopped: watch::Receiver<()>,
}

impl Group {
    /// The replica on this node.
    pub fn replica(&self) -> Option<Arc<LocalReplica>> {
        self.state.lock().local_replica.clone()
    }

    /// Replaces the replica on this node, and returns the previous one.
    pub fn set_replica(&self, replica: Option<Arc<LocalReplica>>) -> Option<Arc<LocalReplica>> {
        std::mem::replace(&mut self.state.lock().local_replica, replica)
    }

    /// Records which node hosts a replica.
    pub fn locate(&self, replica: ReplicaId, node: NodeId) {
        let mut state = self.state.lock();
        // Replica IDs only grow, so a lower one belongs to a replica that was removed from that
        // node.
        let newest = state.replica_id_by_node.entry(node).or_default();
        *newest = replica.max(*newest);
    }

    /// Records where the map places the replicas. Each message searches this table, so it forgets a
    /// retired replica, but only once its node has left: a leader still has to notify the replica.
    pub fn locate_all(&self, range: &KeyRange, has_left: impl Fn(NodeId) -> bool) {
        for replica in &range.replicas {
            self.locate(replica.id, replica.node);
        }
        self.state
            .lock()
            .replica_id_by_node
            .retain(|node, replica| !(range.has_retired(*replica) && has_left(*node)));
    }

    fn report_peer(&self, node: NodeId, event: impl Fn(ReplicaId) -> PriorityEvent) {
        let state = self.state.lock();
        let peer = state.replica_id_by_node.get(&node);
        if let (Some(local), Some(peer)) = (&state.local_replica, peer) {
            local.inbox.push_event(event(*peer));
        }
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

    /// Sets the queue for the snapshot chunks of `main`.
    pub fn set_main_chunk_queue(&self, queue: ChunkQueue) {
        let _ = self.main_chunks.set(queue);
    }

    fn existing(&self) -> impl Iterator<Item = &Group> {
        self.ranges.iter().filter_map(|slot| Some(&**slot.get()?))
    }

    /// The group of a range.
    ///
    /// # Panics
    /// If the group ID is 0 or out of range.
    pub fn get(&self, group: GroupId) -> &Group {
        self.ranges[group.index() - 1].get_or_init(Box::default)
    }

    /// The ID of a group's replica on this node, whose own ID is `node`.
    pub fn local_id(&self, group: GroupId, node: NodeId) -> Option<ReplicaId> {
        match group {
            MAIN => Some(node.main_replica()),
            _ => self.get(group).replica().map(|replica| replica.id),
        }
    }

    /// The indirect route to a group's leader, if one is in use. `main` never has one.
    pub fn relay(&self, group: GroupId) -> Option<Relay> {
        (group != MAIN).then(|| *self.get(group).relay.borrow())?
    }

    /// An indirect route to this node, if any range uses one.
    pub fn relay_to(&self, node: NodeId) -> Option<Relay> {
        let mut relays = self.existing().filter_map(|group| *group.relay.borrow());
        relays.find(|relay| relay.leader == node)
    }

    /// The replicas on this node.
    pub fn replicas(&self) -> impl Iterator<Item = Arc<LocalReplica>> {
        self.existing().filter_map(Group::replica)
    }

    /// The node that hosts a group member, or 0 if it is unknown. Member IDs are node IDs in the
    /// default group, `MAIN`, and replica IDs in a range's group.
    pub fn node_of(&self, group: GroupId, member: ReplicaId) -> NodeId {
        if group == MAIN {
            return NodeId::of_main_replica(member);
        }
        let state = self.get(group).state.lock();
        let found = state
            .replica_id_by_node
            .iter()
            .find(|(_, replica)| **replica == member);
        found.map_or(NodeId(0), |(node, _)| *node)
    }

    /// Delivers a node's reports about the ranges that it leads. They are dropped if the inbox is
    /// full.
    pub(crate) fn deliver_reports(&self, node: NodeId, reports: Vec<LeaderReport>) {
        self.main
            .push_event(PriorityEvent::Node(NodeInput::Reports(node, reports)));
    }

    /// Delivers a Raft message. Returns false if the replica does not exist or its inbox is full.
    pub(crate) fn deliver_message(&self, node: NodeId, frame: Box<Frame>) -> bool {
        if frame.group == MAIN {
            return self.main.push_message(frame).is_ok();
        }
        let group = self.get(frame.group);
        // In a range's group, `from` and `to` are replica IDs. Remember which node hosts the
        // sender, so that a response can be routed back.
        group.locate(frame.message.from, node);
        let replica = group
            .replica()
            .filter(|replica| replica.id == frame.message.to);
        replica.is_some_and(|replica| replica.inbox.push_message(frame).is_ok())
    }

    /// Delivers a snapshot chunk to its group's snapshot thread.
    pub(crate) fn deliver_chunk(&self, node: NodeId, chunk: Chunk) {
        if chunk.group == MAIN {
            if let Some(queue) = self.main_chunks.get() {
                queue.push(node, chunk);
            }
        } else if let Some(replica) = self.get(chunk.group).replica() {
            replica.chunks.push(node, chunk);
        }
    }

    /// Sends an event to this node's replica of a group.
    pub(crate) fn report(&self, group: GroupId, report: PriorityEvent) {
        if group == MAIN {
            self.main.push_event(report);
        } else if let Some(replica) = self.get(group).replica() {
            replica.inbox.push_event(report);
        }
    }

    /// Reports an event about a node to every group, using that node's ID in the group.
    pub(crate) fn report_peer(&self, node: NodeId, event: impl Fn(ReplicaId) -> PriorityEvent) {
        self.main.push_event(event(node.main_replica()));
        for group in self.existing() {
            group.report_peer(node, &event);
        }
    }

    /// Like [`Self::report_peer`], for one group.
    pub(crate) fn report_peer_in(
        &self,
        group: GroupId,
        node: NodeId,
        event: impl Fn(ReplicaId) -> PriorityEvent,
    ) {
        if group == MAIN {
            self.main.push_event(event(node.main_replica()));
        } else if let Some(range) = self.ranges[group.index() - 1].get() {
            range.report_peer(node, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ranges::Replica;

    /// Replica N runs on node N. Replica 1 stays, although its node is unknown here.
    #[test]
    fn retired_replicas_are_forgotten_with_their_nodes() {
        let group = Group::default();
        let replica = |id| Replica {
            id: ReplicaId(id),
            node: NodeId(id),
            arriving: false,
            leaving: false,
        };
        for newest in 2..=100 {
            let range = KeyRange {
                replicas: vec![replica(1), replica(newest)],
                last_replica: ReplicaId(newest),
                ..KeyRange::default()
            };
            group.locate_all(&range, |node| node.0 < newest - 1);
        }
        let nodes = Vec::from_iter(group.state.lock().replica_id_by_node.keys().copied());
        assert_eq!(nodes, [1, 99, 100].map(NodeId));
    }
}
