//! Builds the views that the web UI renders.
//!
//! This module only shows state and computes no protocol state. A crashed node shows what its disk
//! holds, because nothing else remains.

use crate::hardware::network::{self, Content, Endpoint};
use crate::world::checks::Violation;
use crate::world::group::GroupView;
use crate::world::node::NodeRef;
use crate::world::operations::{self, client, client_outline};
use raftwerk_core::{NodeId, Time};
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::view::{
    ClusterView, DiskView, EntryView, InFlightClientMessage, InFlightMessage, LogView, MessageView,
    NodeCard, NodeCondition, NodeView, PartitionView, SnapshotView, ViolationView,
};

/// A message between nodes, as a scenario names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerMessage {
    /// The message ID.
    pub id: u64,
    /// The message kind.
    pub kind: &'static str,
    /// Sender.
    pub from: u64,
    /// Receiver.
    pub to: u64,
    /// Whether the message is held.
    pub held: bool,
}

/// Message IDs start at 1, so every message comes after this ID.
const BEFORE_FIRST_MESSAGE: u64 = 0;

/// How many entries of each log are shown.
const SHOWN_ENTRIES: usize = 64;

impl GroupView<'_> {
    /// The full view for the web UI. `now` is the playhead time.
    #[must_use]
    pub fn view(self, now: u64) -> ClusterView {
        let with_fields = |_id| true;
        let (flights, client_flights) = self.in_flight_messages(BEFORE_FIRST_MESSAGE, with_fields);
        ClusterView {
            nodes: self
                .replicas()
                .map(|node| full_node_view(node, now))
                .collect(),
            flights,
            client_flights,
            clients: self.clients.iter().map(client).collect(),
            checks: self.checks.view(),
            ..self.shared_view(now)
        }
    }

    /// A reduced view for the cluster animation, cheap enough for every frame. It has no log
    /// entries, keys, checks or earlier operations, and only the message with the ID `message`
    /// includes its fields.
    #[must_use]
    pub fn stage(self, now: u64, message: Option<u64>) -> ClusterView {
        let with_fields = |id| message == Some(id);
        let (flights, client_flights) = self.in_flight_messages(BEFORE_FIRST_MESSAGE, with_fields);
        ClusterView {
            nodes: self
                .replicas()
                .map(|node| reduced_node_view(node, now))
                .collect(),
            flights,
            client_flights,
            clients: self.clients.iter().map(client_outline).collect(),
            ..self.shared_view(now)
        }
    }

    /// In-flight messages between nodes, oldest first.
    #[must_use]
    pub fn peer_messages(self) -> Vec<PeerMessage> {
        let envelopes = self.world.network.in_flight(self.index).into_iter();
        let peers = envelopes.filter_map(|envelope| match (&envelope.content, envelope.from) {
            (Content::Peer(message), Endpoint::Node(from)) => Some(PeerMessage {
                id: envelope.id,
                kind: message.body.name(),
                from,
                to: message.to.0,
                held: envelope.is_held(),
            }),
            _ => None,
        });
        peers.collect()
    }

    /// The fields that the full view and the reduced view have in common.
    fn shared_view(self, now: u64) -> ClusterView {
        ClusterView {
            now,
            cuts: self.cuts(),
            clogs: self.world.network.clogged(),
            groups: self.partitions(),
            violation: self
                .violation()
                .map(|violation: &Violation| ViolationView::from(violation)),
            committed: self.committed(),
            settings: Some(self.settings()),
            ..ClusterView::default()
        }
    }

    /// In-flight messages with IDs above `after`. `with_fields` selects which include their fields.
    pub(crate) fn in_flight_messages(
        self,
        after: u64,
        with_fields: impl Fn(u64) -> bool,
    ) -> (Vec<InFlightMessage>, Vec<InFlightClientMessage>) {
        let mut peers = Vec::new();
        let mut clients = Vec::new();
        let envelopes = self.world.network.in_flight(self.index).into_iter();
        for envelope in envelopes.filter(|envelope| envelope.id > after) {
            let with_fields = with_fields(envelope.id);
            match (&envelope.content, envelope.from, envelope.to) {
                (Content::Peer(message), Endpoint::Node(from), _) => peers.push(InFlightMessage {
                    id: envelope.id,
                    from,
                    to: message.to.0,
                    sent: envelope.sent,
                    due: envelope.arrival_time(),
                    held: envelope.is_held(),
                    lost: envelope.lost || self.world.network.blocks(envelope),
                    content: if with_fields {
                        MessageView::from(message)
                    } else {
                        MessageView::outline(message)
                    }
                    .with_last_entry(message),
                }),
                (
                    Content::Chunk(_) | Content::ChunkAck(_),
                    Endpoint::Node(from),
                    Endpoint::Node(to),
                ) => {
                    let content = operations::snapshot_transfer(&envelope.content, with_fields);
                    peers.extend(content.map(|content| InFlightMessage {
                        id: envelope.id,
                        from,
                        to,
                        sent: envelope.sent,
                        due: envelope.arrival_time(),
                        held: envelope.is_held(),
                        lost: envelope.lost || self.world.network.blocks(envelope),
                        content,
                    }));
                }
                (Content::Request(request), _, Endpoint::Node(node)) => {
                    let content = operations::request(request, with_fields);
                    clients.push(client_message(envelope, request.client, node, content));
                }
                (Content::Reply(reply), Endpoint::Node(node), _) => {
                    let waiting = &self.clients[reply.client as usize - 1].current;
                    let op = waiting.as_ref().map(|waiting| &waiting.op);
                    let content = operations::response(reply, op, with_fields);
                    clients.push(client_message(envelope, reply.client, node, content));
                }
                _ => {}
            }
        }
        (peers, clients)
    }

    /// The sets of nodes that can reach each other, and whether each has a quorum.
    fn partitions(self) -> Vec<PartitionView> {
        let nodes: Vec<u64> = (1..=self.setup.nodes).collect();
        let is_running = |id: &u64| self.nodes[*id as usize - 1].condition == NodeCondition::Up;
        let running: Vec<u64> = nodes.iter().copied().filter(is_running).collect();
        let (voters, outgoing) = self.voters();
        let cuts = self.cuts();
        let mut partitions = find_partitions(&nodes, &cuts, &voters, &running);
        if !outgoing.is_empty() {
            // During joint consensus, a partition needs both majorities.
            let with_old_voters = find_partitions(&nodes, &cuts, &outgoing, &running);
            for (partition, old) in partitions.iter_mut().zip(with_old_voters) {
                partition.quorum &= old.quorum;
            }
        }
        partitions
    }

    /// The voters and, during joint consensus, the outgoing voters, as known to the node with the
    /// newest log.
    fn voters(self) -> (Vec<u64>, Vec<u64>) {
        let rafts = self.replicas().filter_map(|node| node.raft());
        let newest = rafts.max_by_key(|raft| raft.view().last());
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        match newest.and_then(|raft| raft.view().membership()) {
            Some(known) => (ids(&known.members.voters), ids(&known.members.outgoing)),
            // The membership is unknown, so assume that all nodes vote.
            None => ((1..=self.setup.nodes).collect(), Vec::new()),
        }
    }
}

fn client_message(
    envelope: &network::Envelope,
    client: u64,
    node: u64,
    content: MessageView,
) -> InFlightClientMessage {
    InFlightClientMessage {
        id: envelope.id,
        client,
        node,
        sent: envelope.sent,
        due: envelope.arrival_time(),
        held: envelope.is_held(),
        lost: envelope.lost,
        content,
    }
}

/// A node's full view. A crashed node is shown from its disk.
fn full_node_view(node: NodeRef, now: u64) -> NodeCard {
    let view = match node.raft().zip(node.store()) {
        Some((raft, store)) => {
            let mut view = NodeView::of(raft, store, now, SHOWN_ENTRIES);
            // Node views truncate long keys and values. The simulator shows them in full.
            let page = store.range(b"", None, view.store.items.len());
            for (shown, item) in view.store.items.iter_mut().zip(&page.items) {
                shown.key = String::from_utf8_lossy(&item.key).into_owned();
                shown.value = String::from_utf8_lossy(&item.value).into_owned();
            }
            to_simulation_time(node, view)
        }
        None => crashed_node_view(node, now, SHOWN_ENTRIES),
    };
    node_card(node, view)
}

/// A node's reduced view, without log entries or keys.
fn reduced_node_view(node: NodeRef, now: u64) -> NodeCard {
    let view = match node.raft() {
        Some(raft) => to_simulation_time(node, NodeView::outline(raft, now)),
        None => {
            let max_entries = 0;
            crashed_node_view(node, now, max_entries)
        }
    };
    node_card(node, view)
}

fn node_card(node: NodeRef, view: NodeView) -> NodeCard {
    let id = node.id;
    let condition = node.condition;
    NodeCard {
        id,
        condition,
        view: Some(view),
        age: 0,
        last_event: None,
    }
}

/// Converts a view's local times to simulation time.
fn to_simulation_time(node: NodeRef, mut view: NodeView) -> NodeView {
    let convert = |local: u64| node.clock.when(Time(local));
    let timers = [
        &mut view.election,
        &mut view.heartbeat,
        &mut view.check_quorum,
    ];
    for timer in timers.into_iter().flatten() {
        timer.set = convert(timer.set);
        timer.due = convert(timer.due);
    }
    // The ends of the leader lease and of the period in which the node grants no votes.
    for end in [&mut view.lease, &mut view.no_vote_until]
        .into_iter()
        .flatten()
    {
        *end = convert(*end);
    }
    view
}

/// The view of a crashed node, built from its disk, with the last `max_entries` entries of its log.
fn crashed_node_view(node: NodeRef, now: u64, max_entries: usize) -> NodeView {
    let hard_state = node.disk.hard_state();
    let device = node.disk.device();
    let entries = &device.entries;
    let term = hard_state.term.0;
    let vote = hard_state.vote.map(|vote| vote.0);
    let from = entries.len().saturating_sub(max_entries);
    let tail = (from..entries.len()).filter_map(|at| entries.get(at));
    let shown: Vec<EntryView> = tail.map(EntryView::from).collect();
    let last = device.last();
    NodeView {
        id: node.id,
        term,
        vote,
        clock: now,
        log: LogView {
            last: last.index.0,
            last_term: last.term.0,
            first_shown: shown.first().map_or(last.index.0 + 1, |entry| entry.index),
            entries: shown,
        },
        first: device.base + 1,
        snapshot: device.snapshot.as_ref().map(|snapshot| SnapshotView {
            last: snapshot.meta.last.index.0,
            last_term: snapshot.meta.last.term.0,
            bytes: snapshot.meta.bytes,
            installing: false,
        }),
        disk: DiskView {
            term,
            vote,
            durable: last.index.0,
            writing: 0,
        },
        ..NodeView::default()
    }
}
