//! Snapshot transfer: turns the results of `node::snapshots` into inputs and messages.

use super::GroupMut;
use crate::base::cause::{NO_CAUSE, TraceEventId};
use crate::hardware::network::{Chunk, ChunkAck, Content, Endpoint};
use crate::world::checks::Check;
use crate::world::node::{ChunkOutcome, StreamStart, StreamStep};
use raftwerk_core::{Lane, NodeId, SnapshotMeta};
use raftwerk_node::ReplicaInput;

impl GroupMut<'_> {
    /// Starts sending a snapshot at the core's request. `lane` is the leader's replication session
    /// with the peer.
    pub(super) fn open_stream(
        &mut self,
        node_index: usize,
        to: NodeId,
        lane: Lane,
        meta: &SnapshotMeta,
    ) {
        let now = self.world.now;
        let model = self.setup.snapshots;
        match self
            .node_mut(node_index)
            .open_stream(now, to, lane, meta, &model)
        {
            StreamStart::Chunk(chunk) => {
                self.send_to_peer(node_index, to.0, Content::Chunk(Box::new(chunk)))
            }
            // The call above has already told the core that its snapshot is corrupt.
            StreamStart::Corrupt => {}
            StreamStart::Missing => {
                let node = self.nodes[node_index].id;
                let last = meta.last;
                let detail = format!("S{node} is to send a snapshot up to {last} it does not have");
                self.checks.fail(Check::Node, detail);
            }
        }
    }

    /// Handles a snapshot chunk. Returns `cause`, the ID of the trace event that sent it.
    pub(super) fn on_chunk(
        &mut self,
        node_index: usize,
        from: u64,
        chunk: &Chunk,
        cause: TraceEventId,
    ) -> TraceEventId {
        let now = self.world.now;
        let setup = self.setup.clone();
        let ChunkOutcome { ack, staged } = self
            .node_mut(node_index)
            .receive_chunk(now, from, chunk, &setup);
        if let Some(ack) = ack {
            self.send_to_peer(node_index, from, Content::ChunkAck(ack));
        }
        // The whole snapshot is already on disk, so tell the core that it can be installed.
        if let Some((lane, meta)) = staged {
            self.handle_input(node_index, cause, ReplicaInput::Staged(lane, meta));
        }
        cause
    }

    /// Handles a chunk acknowledgement. Returns `cause`.
    pub(super) fn on_chunk_ack(
        &mut self,
        node_index: usize,
        from: u64,
        ack: &ChunkAck,
        cause: TraceEventId,
    ) -> TraceEventId {
        let now = self.world.now;
        let model = self.setup.snapshots;
        if let Some(step) = self
            .node_mut(node_index)
            .on_chunk_ack(now, from, ack, &model)
        {
            self.continue_stream(node_index, from, step, cause);
        }
        cause
    }

    /// Resends unacknowledged chunks.
    pub(super) fn resend(&mut self, node_index: usize) -> TraceEventId {
        let now = self.world.now;
        let model = self.setup.snapshots;
        while let Some((to, step)) = self.node_mut(node_index).resend(now, &model) {
            self.continue_stream(node_index, to, step, NO_CAUSE);
        }
        NO_CAUSE
    }

    /// Sends the next chunk, or tells the core how the transfer in its replication session (`lane`)
    /// ended.
    fn continue_stream(
        &mut self,
        node_index: usize,
        to: u64,
        step: StreamStep,
        cause: TraceEventId,
    ) {
        match step {
            StreamStep::Send(chunk) => {
                self.send_to_peer(node_index, to, Content::Chunk(Box::new(chunk)))
            }
            StreamStep::End(lane, outcome) => {
                self.handle_input(
                    node_index,
                    cause,
                    ReplicaInput::Streamed(NodeId(to), lane, outcome),
                );
            }
        }
    }

    /// Tells the core that the node's own snapshot is on disk.
    pub(super) fn snapshot_taken(&mut self, node_index: usize) -> TraceEventId {
        if let Some(meta) = self.node_mut(node_index).snapshot_taken() {
            self.handle_input(node_index, NO_CAUSE, ReplicaInput::SnapshotTaken(meta));
        }
        NO_CAUSE
    }

    /// Tells the sender and the core that a received snapshot is on disk.
    pub(super) fn snapshot_synced(&mut self, node_index: usize) -> TraceEventId {
        if let Some(synced) = self.node_mut(node_index).snapshot_synced() {
            self.send_to_peer(node_index, synced.sender, Content::ChunkAck(synced.ack));
            self.handle_input(
                node_index,
                NO_CAUSE,
                ReplicaInput::Staged(synced.lane, synced.meta),
            );
        }
        NO_CAUSE
    }

    fn send_to_peer(&mut self, node_index: usize, to: u64, content: Content) {
        let from = Endpoint::Node(self.nodes[node_index].id);
        let to = Endpoint::Node(to);
        self.transmit(from, to, content);
    }
}
